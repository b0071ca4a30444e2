// timeout: 240 s
// long
/** Large uploads between real nodes, of which one cannot take a bulk line. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, eventually } from '../../support/process/harness.ts'
import { chunkFilesOf, raw, startS3Cluster, startS3Node } from '../../support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'

const CHUNKS = 8
const ESTABLISHED = '01'

test.after.each(cleanUp)

function connectionsTo(ports: readonly number[]): number {
  const rows = readFileSync('/proc/net/tcp', 'latin1').split('\n')
  return rows
    .map((row) => row.trim().split(/\s+/))
    .filter(([, , far = '', state]) => {
      return state === ESTABLISHED && ports.includes(Number.parseInt(far.slice(-4), 16))
    }).length
}

for (const other of ['bun', LAST_RELEASE] as const)
  (other === 'bun' || haveRelease(other) ? test : test.skip)(
    `two nodes open a line, and a member on ${other} gets its copies over the link`,
    async () => {
      const odd = other === 'bun' ? { runtime: other } : { cli: releaseCli(other) }
      const { nodes, options, credentials } = await startS3Cluster(1, odd)
      const { runtime: _, cli: __, ...same } = options
      const usual = [await startS3Node(same), await startS3Node(same)]
      await agreed([...nodes, ...usual])
      const endpoint = String((await usual[0]?.running.waitForEvent('s3.listening'))?.url)
      const ports = await Promise.all(
        usual.map(async (one) => Number(new URL(await one.url()).port)),
      )
      await raw(endpoint, credentials, { method: 'PUT', path: '/films' })
      const before = connectionsTo(ports)
      let count = 0
      const upload = async (): Promise<void> => {
        const request = { path: `/films/${count++}`, body: randomBytes(CHUNKS * 2 * 1024 * 1024) }
        assert.is((await raw(endpoint, credentials, { method: 'PUT', ...request })).status, 200)
        assert.ok(
          (await raw(endpoint, credentials, { path: request.path })).body.equals(request.body),
        )
      }
      await eventually('a line', () => upload().then(() => connectionsTo(ports) > before), 60_000)
      await upload()
      const contentsOf = (at: number): Buffer[] =>
        chunkFilesOf([...nodes, ...usual][at] as (typeof nodes)[number])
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
