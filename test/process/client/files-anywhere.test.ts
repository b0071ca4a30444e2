// timeout: 400 s
// long
/** `db.files` on each runtime, in a browser, with an older node, through faults, and with 2 GB. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect, type FileContent } from '../../../client/node.ts'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import { clientProgram, TOUR } from '../../support/file-tour.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import { DiskCluster } from '../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  leaderOf,
  type NodeOptions,
  NodeProcess,
  ROOT,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'

test.after.each(() => closeBrowser().then(cleanUp))

async function startAlone(options: NodeOptions = {}): Promise<{ url: string; token: string }> {
  const data = temporaryDirectory()
  const args = ['--expect', '1', ...(options.args ?? [])]
  const url = await new NodeProcess({ ...options, data, args }).url()
  await eventually('the bucket', async () => {
    return (await raft(['bucket', 'create', 'bucket', '--data', data])).code === 0
  })
  return { url, token: (await raft(['token', '--data', data])).stdout.trim() }
}

async function outputOf(runtime: RuntimeName, program: string): Promise<string> {
  const running = new Running({ command: [...runtimeCommand(runtime).slice(0, -1), program] })
  assert.is((await running.ended(300_000)).code, 0, `${runtime}: ${running.tail()}`)
  return running.stdout.trim()
}

for (const hasTls of [false, true])
  test(`Node, Bun and Deno ${hasTls ? 'with' : 'without'} TLS`, async () => {
    const args = Object.entries(hasTls ? LOCAL_CERTIFICATE : {}).flatMap(([part, pem]) => {
      const path = join(temporaryDirectory(), 'file.pem')
      writeFileSync(path, pem)
      return [`--tls-${part}`, path]
    })
    const { url, token } = await startAlone({ args })
    const program = clientProgram([url, { token, tls: { ca: AUTHORITY } }])
    for (const runtime of ['node', 'bun', 'deno'] as const)
      assert.is(await outputOf(runtime, program), 'done')
  })

if (!hasBrowser) console.log('SKIP no browser is installed here')
const inBrowser = hasBrowser ? test : test.skip
inBrowser('Chromium', async () => {
  const { url, token } = await startAlone()
  const contents = `import { connect } from 'raft-p2p/client'
    import { tour } from '${TOUR}'
    globalThis.toured = connect('${url}', { token: '${token}' }).then(tour)`
  const built = buildSync({ stdin: { contents, resolveDir: ROOT }, bundle: true, write: false })
  const { page } = await openPage(url)
  assert.is(await page.evaluate(`${built.outputFiles[0]?.text}; toured`), 'done')
})

const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip
withRelease('a node of the last release does all of it, and obeys ifMatch', async () => {
  const { url, token } = await startAlone({ cli: releaseCli(LAST_RELEASE) })
  const db = await connect(url, { token })
  try {
    assert.is(await (await import(TOUR)).tour(db), 'done')
    const { etag } = await db.files.put('bucket', 'a', 'old')
    const codeOf = (work: Promise<unknown>) => work.catch(({ code }) => code)
    const ifMatch = 'another'
    assert.is(await codeOf(db.files.put('bucket', 'a', 'new', { ifMatch })), 'compare-failed')
    assert.is(await codeOf(db.files.delete('bucket', 'a', { ifMatch })), 'compare-failed')
    await db.files.delete('bucket', 'a', { ifMatch: etag })
    assert.is(await db.files.stat('bucket', 'a'), null)
  } finally {
    db.close()
  }
})

test("the guide's program undoes a delete", async () => {
  const guide = readFileSync(join(ROOT, 'docs/operating/undo.md'), 'utf8')
  const program = /```js\n(.*?)```/s.exec(guide)?.[1] ?? ''
  const data = temporaryDirectory()
  await new NodeProcess({ data, args: ['--expect', '1'] }).ready()
  const env = { RAFT_P2P_DATA: data }
  await raft(['bucket', 'create', 'photos'], { env })
  await raft(['files', 'put', TOUR, 'photos/2024/a'], { env })
  await raft(['points', 'take'], { env })
  await raft(['files', 'rm', 'photos/2024/a'], { env })
  const command = [process.execPath, '--input-type=module', '-e', program]
  const running = new Running({ command, env, cwd: ROOT })
  assert.is((await running.ended()).code, 0, running.tail())
  assert.match(running.stdout, '+ photos/2024/a')
  assert.is((await raft(['files', 'get', 'photos/2024/a', '-'], { env })).code, 0)
})

test('a stream outlasts a change of leader, and a download the loss of its node', async () => {
  const cluster = await DiskCluster.of([{}, {}, {}])
  const first = await leaderOf(cluster.nodes)
  const next = first === cluster.n(1) ? 2 : 1
  const db = await connect(await first.url(), { topic: TOPIC, timeoutMs: 60_000 })
  const data = randomBytes(12e6)
  async function* interrupted(): AsyncGenerator<Uint8Array> {
    yield data.subarray(0, 6e6)
    await cluster.run(`leader transfer n${next}`)
    await eventually('the move', async () => (await db.status()).name === `n${next}`)
    yield data.subarray(6e6)
  }
  try {
    await db.files.put('bucket', 'a', interrupted())
    // The download takes over the upload's connection.
    const { body } = (await db.files.get('bucket', 'a', { start: 5 })) as FileContent
    const pieces: Uint8Array[] = []
    for await (const piece of body) if (pieces.push(piece) === 1) await first.kill()
    assert.ok(Buffer.concat(pieces).equals(data.subarray(5)))
  } finally {
    db.close()
  }
})

test('2 GB go up and down without being held in memory', async () => {
  const { url, token } = await startAlone()
  const work = `(async () => {
    const peakMb = () => process.resourceUsage().maxRSS >> 10
    const peaks = []
    for (const megabytes of [200, 2200]) {
      await db.files.put('bucket', 'a', (async function* () {
        for (let at = 0; at < megabytes; at++) yield Buffer.alloc(1e6, at)
      })())
      let bytes = 0
      for await (const piece of (await db.files.get('bucket', 'a')).body) bytes += piece.length
      peaks.push(bytes, peakMb())
    }
    return peaks.join(' ')
  })()`
  const output = await outputOf('node', clientProgram([url, { token }], work))
  const [, smallMb = 0, bytes, largeMb = 0] = output.split(' ').map(Number)
  assert.is(bytes, 2.2e9)
  assert.ok(largeMb < 2 * smallMb, output)
})

test.run()
