// timeout: 300 s
// long
/** A large site in a snapshot file, and its assets when they are lost in some way. */
import { hash, randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loseCopy } from '../../../support/process/chunk-damage.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  Running,
  runtimeCommand,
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

async function restore(input: string, ...flags: string[]) {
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
  assert.is((await running.ended(60_000)).code, 0, running.stderr)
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

step('it does from stdin too, into a folder for the chunks', async () => {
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
