// timeout: 240 s
// long
/** Large uploads between real nodes, of which one cannot take a bulk line. */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, eventually, type NodeProcess } from '../../support/process/harness.ts'
import { chunkFilesOf, raw, startS3Cluster, startS3Node } from '../../support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'

const CHUNKS = 8

test.after.each(cleanUp)

/** Counts the connections that these nodes have dialled to each other. */
async function connectionsAmong(nodes: readonly NodeProcess[]): Promise<number> {
  const ports = await Promise.all(nodes.map(async (one) => Number(new URL(await one.url()).port)))
  const own = `${spawnSync('ls', ['-l', ...nodes.map(({ pid }) => `/proc/${pid}/fd/`)]).stdout}`
  return readFileSync('/proc/net/tcp', 'latin1')
    .split('\n')
    .map((row) => row.trim().split(/\s+/))
    .filter(([, , far = '']) => ports.includes(Number.parseInt(far.slice(-4), 16)))
    .filter((fields) => own.includes(`socket:[${fields[9]}]`)).length
}

for (const other of ['bun', 'deno', LAST_RELEASE] as const)
  (other !== LAST_RELEASE || haveRelease(other) ? test : test.skip)(
    `two nodes open a line, and a member on ${other} gets its copies over the link`,
    async () => {
      const odd = other === LAST_RELEASE ? { cli: releaseCli(other) } : { runtime: other }
      const { nodes, options, credentials } = await startS3Cluster(1, odd)
      const { runtime: _, cli: __, ...same } = options
      const usual = [await startS3Node(same), await startS3Node(same)]
      await agreed([...nodes, ...usual])
      const endpoint = String((await usual[0]?.running.waitForEvent('s3.listening'))?.url)
      await raw(endpoint, credentials, { method: 'PUT', path: '/films' })
      await eventually('one link', async () => (await connectionsAmong(usual)) === 1)
      let count = 0
      const upload = async (): Promise<void> => {
        const request = { path: `/films/${count++}`, body: randomBytes(CHUNKS * 2 * 1024 * 1024) }
        assert.is((await raw(endpoint, credentials, { method: 'PUT', ...request })).status, 200)
        assert.ok(
          (await raw(endpoint, credentials, { path: request.path })).body.equals(request.body),
        )
      }
      await eventually(
        'a line',
        () => upload().then(async () => (await connectionsAmong(usual)) > 1),
        60_000,
      )
      await upload()
      const contentsOf = (at: number): Buffer[] =>
        chunkFilesOf([...nodes, ...usual][at] as NodeProcess)
          .sort()
          .map((path) => readFileSync(path))
      await eventually('all copies', () =>
        [0, 1, 2].every((at) => contentsOf(at).length === count * CHUNKS),
      )
      const [first, ...others] = [0, 1, 2].map((at) => Buffer.concat(contentsOf(at)))
      assert.ok(others.every((one) => first?.equals(one)))
    },
  )

test.run()
