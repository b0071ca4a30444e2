// timeout: 300 s
// long
/** A large site in a snapshot file, and its assets when they are lost in some way. */
import { hash, randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../../options/topic.ts'
import { loseCopy } from '../../../support/process/chunk-damage.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  Running,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { asAdmin, chunkFilesOf } from '../../../support/process/s3-cluster.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { story } from '../../../support/story.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

/** Each lost photo once delayed the whole site by many seconds, so there are many. */
const PHOTOS = Array.from({ length: 40 }, (_, at) => randomBytes(at === 0 ? 3_000_000 : 60_000))
const FILES = {
  'index.html': '<h1>home</h1>',
  ...Object.fromEntries(PHOTOS.map((bytes, at) => [`${at}.jpg`, bytes])),
}
const file = join(temporaryDirectory(), 'snapshot.raft')
const step = story(test)
let first: AppNode

test.after(cleanUp)

async function attempt(input: string, flags: readonly string[]) {
  const data = join(temporaryDirectory(), 'data')
  const { cli } = BUILD
  const command = [
    ...(cli ? [process.execPath, cli] : runtimeCommand('node')),
    'snapshot',
    'restore',
  ]
  const running = new Running({
    command: [...command, input, '--data', data, ...flags],
    stdin: true,
  })
  running.child.stdin?.end(input === '-' ? readFileSync(file) : '')
  return { data, running, code: (await running.ended(60_000)).code }
}

async function restore(input: string, ...flags: string[]) {
  const { data, running, code } = await attempt(input, [...flags, '--topic', TOPIC])
  assert.is(code, 0, running.stderr)
  const start = async () => {
    const app = first.with({ data, args: [...(first.node.options.args ?? []), ...flags] })
    await app.node.ready()
    return app
  }
  return { data, start, stdout: running.stdout, stderr: running.stderr }
}

async function expectPage(app: AppNode): Promise<void> {
  await eventually(
    'the page',
    async () => `${(await app.asset('site', '')).body}` === FILES['index.html'],
  )
}

/** Returns the numbers of the photos that get an error. A request that hangs fails the test. */
async function missingAt(app: AppNode): Promise<number[]> {
  await expectPage(app)
  const answers: Awaited<ReturnType<AppNode['asset']>>[] = []
  void Promise.all(
    PHOTOS.map(async (_, at) => (answers[at] = await app.asset('site', `${at}.jpg`))),
  ).catch(() => {})
  await eventually(
    () => `all answers\n${app.log}`,
    () => PHOTOS.every((_, at) => answers[at]),
    10_000,
  )
  await expectPage(app)
  return PHOTOS.flatMap((bytes, at) => {
    if (answers[at]?.body.equals(bytes)) return []
    assert.is(answers[at]?.status, 503)
    return [at]
  })
}

step('a snapshot file brings the keys and the whole site back', async () => {
  first = (await startApps([BUILD]))[0] as AppNode
  await first.raft('put', 'greeting', 'hello')
  await first.raft('deploy', 'site', writeFiles(temporaryDirectory(), FILES))
  const saved = JSON.parse(await first.raft('snapshot', 'save', file, '--json'))
  const bytes = readFileSync(file)
  assert.equal([saved.bytes, saved.sha256], [bytes.length, hash('sha256', bytes)])
  await first.killAll()
  const restored = await restore(file)
  const app = await restored.start()
  assert.equal(await missingAt(app), [])
  assert.is(await app.raft('get', 'greeting'), 'hello')
  assert.equal([saved.lacksObjectData, restored.stderr], [undefined, ''])
  await app.killAll()
})

step('HTTP, the library and the etcd API give the same file as the command', async () => {
  const app = await (await restore(file)).start()
  await expectPage(app)
  const url = await app.node.url()
  const token = (await app.raft('token', '--role', 'admin')).trim()
  const headers = { authorization: `Bearer ${token}` }
  const ways: Record<string, () => Promise<Buffer>> = {
    async http() {
      const answer = await fetch(`${url}/v1/snapshot`, { headers })
      const bytes = Buffer.from(await answer.arrayBuffer())
      assert.is(answer.headers.get('raft-snapshot-sha256'), hash('sha256', bytes))
      return bytes
    },
    library: () =>
      asAdmin(app.node, async (db) => {
        const { chunks, sizeBytes, checksum } = await db.snapshot()
        const bytes = await buffer(chunks)
        assert.equal([sizeBytes, checksum], [bytes.length, hash('sha256', bytes)])
        return bytes
      }),
    async etcd() {
      const init = { method: 'POST', headers, body: '{}' }
      const lines = (await (await fetch(`${url}/v3/maintenance/snapshot`, init)).text()).trim()
      const blobs = lines.split('\n').map((line) => JSON.parse(line).result.blob)
      return Buffer.concat(blobs.map((blob) => Buffer.from(blob, 'base64')))
    },
  }
  for (const [way, download] of Object.entries(ways)) {
    const bytes = await download()
    // etcdctl accepts only whole sectors that are followed by their checksum.
    assert.is(bytes.length % 512, 32, way)
    assert.is(hash('sha256', bytes.subarray(0, -32)), bytes.subarray(-32).toHex(), way)
    const path = join(temporaryDirectory(), way)
    writeFileSync(path, bytes)
    const { stdout, stderr } = await restore(path)
    assert.equal([stderr, /has \d+ large assets/.exec(stdout)?.[0]], ['', 'has 40 large assets'])
  }
  const state = await asAdmin(app.node, (db) => db.snapshot({ readsLevel: 1000 }))
  assert.ok(state.sizeBytes < 1_000_000, 'a caller that parses the state gets nothing else')
  await app.killAll()
})

step('a restore whose apps would not run is refused, unless that is asked for', async () => {
  for (const flags of [[], ['--topic', randomTopic()]]) {
    const { data, running, code } = await attempt(file, flags)
    assert.is.not(code, 0)
    assert.match(running.stderr, /1 app \(site\).*--topic-file.*--without-apps/s)
    assert.not(existsSync(join(data, 'identity.json')))
  }
  assert.is((await attempt(file, ['--without-apps'])).code, 0)
})

step('a restore works from stdin too, into a folder for the chunks', async () => {
  const app = await (await restore('-', '--objects-dir', temporaryDirectory())).start()
  assert.equal(await missingAt(app), [])
  await app.killAll()
})

step('a damaged asset costs only itself', async () => {
  const damaged = join(temporaryDirectory(), 'damaged.raft')
  const bytes = readFileSync(file)
  bytes.fill(0, bytes.indexOf(PHOTOS[7] as Buffer) + 10, bytes.indexOf(PHOTOS[7] as Buffer) + 20)
  writeFileSync(damaged, bytes)
  const restored = await restore(damaged)
  assert.match(restored.stderr, /lacks 1 large asset of site, and .* is damaged/)
  const app = await restored.start()
  assert.equal(await missingAt(app), [7])
  const { code, stderr, stdout } = await app.attempt(['snapshot', 'save', damaged, '--json'])
  assert.equal([code, JSON.parse(stdout).lacksObjectData], [0, true])
  assert.match(stderr, 'the snapshot lacks 1 large asset of site')
  const headers = { authorization: `Bearer ${(await app.raft('token', '--role', 'admin')).trim()}` }
  const routes = { GET: '/v1/snapshot', POST: '/v3/maintenance/snapshot' }
  for (const [method, path] of Object.entries(routes)) {
    const answer = await fetch(`${await app.node.url()}${path}`, { method, headers })
    assert.match(await answer.text(), /would lack 1 large asset of site.*snapshot save/, path)
    if (method === 'GET') assert.is(answer.ok, false)
  }
  const lost = `fn.assets/site/${hash('sha256', PHOTOS[7] as Buffer)}`
  assert.match((await app.attempt(['files', 'check'])).stdout, lost)
  await app.raft('files', 'rm', lost, '--yes')
  const answer = await fetch(`${await app.node.url()}/v1/snapshot`, { headers })
  assert.equal([answer.status, (await answer.bytes()).length > 3_000_000], [200, true])
  await app.killAll()
})

step('assets that were deleted, or whose chunks are gone from the disk, get an error', async () => {
  const restored = await restore(file)
  const app = await restored.start()
  await expectPage(app)
  await asAdmin(app.node, (db) =>
    db.files.delete('fn.assets', `site/${hash('sha256', PHOTOS[3] as Buffer)}`),
  )
  await app.killAll()
  const again = await restored.start()
  assert.equal(await missingAt(again), [3])
  await again.killAll()
  const last = await restored.start()
  for (const path of chunkFilesOf(last.node)) loseCopy(path)
  assert.equal(await missingAt(last), [...PHOTOS.keys()])
})

test.run()
