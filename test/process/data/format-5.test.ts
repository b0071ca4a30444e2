// timeout: 300 s
// long
/**
 * The data directory (test/fixtures/v5) and the backups (test/fixtures/backup-2) that 0.5.0 wrote
 * open whole. This needs no git history, and holds at any date.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import {
  BUCKET,
  bodyOf,
  ERASED,
  FAR_CRON,
  FILES,
  KEPT,
  LARGE_VALUE,
  ONE_COPY,
  WRITES,
} from '../../fixtures/v5/contents.ts'
import { pointsOf } from '../../fixtures/writing.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { startProxy } from '../../support/process/proxy.ts'
import type { AppNode } from '../functions/workerd/app-cluster.ts'
import { checkBucket, started } from './fixture-node.ts'
import { outputOf } from './versions.ts'

const FIXTURES = join(ROOT, 'test/fixtures')
const expected = JSON.parse(readFileSync(join(FIXTURES, 'v5/expected.json'), 'utf8'))

test.after.each(cleanUp)

const checkFiles = (app: AppNode, files: ReadonlyMap<string, Buffer>) =>
  checkBucket(app, files, [...ERASED, ...KEPT])

/** Only a roaming token opens the link of a proxy without the topic. */
async function checkRoamingUser({ node }: AppNode): Promise<void> {
  const { api } = await startProxy(['--connect', await node.url(), '--token', expected.token])
  const headers = { authorization: `Bearer ${expected.token}` }
  assert.is((await http(api, '/v1/kv/own/key', { headers })).text, 'value')
  assert.is((await http(api, '/v1/kv/own/large', { headers })).text, LARGE_VALUE)
  assert.match((await http(api, '/v1/kv/other', { headers })).text, 'permission denied')
}

async function checkApps(app: AppNode): Promise<void> {
  assert.equal(await app.until('', undefined, 'server'), ['grüß dich', 1])
  assert.equal(await app.ask('', 'server'), ['grüß dich', 2])

  const sql = (name: string, text: string) => app.until(`sql?${text}`, undefined, name)
  assert.equal(await sql('site', 'SELECT count FROM counter'), [WRITES])
  assert.equal(await sql('job', 'SELECT count FROM counter'), [WRITES])
  await app.ask("sql?INSERT INTO notes VALUES ('later')", 'job')

  assert.is((await app.until('status', undefined, 'site')).status, 'waiting')
  await app.ask('pay?cash', 'site')
  const ended = await app.until('status', ({ status }) => !/waiting|running/.test(status), 'site')
  assert.equal([ended.status, ended.output], ['complete', ['tea', 3, 'cash']])
  // The Workflow has not repeated its finished step, which adds the third row.
  for (const name of ['site', 'job'])
    assert.equal(await sql(name, 'SELECT * FROM notes'), ['site', 'job', 'ordered', 'later'])
}

test('a data directory serves its files, users and apps, and undo brings back what its points keep', async () => {
  const app = await started(unpackFixture(join(FIXTURES, 'v5'), temporaryDirectory()).data)
  const { node } = app
  const { clusterId, backup } = await node.status()
  assert.equal([clusterId, backup?.cron], [expected.clusterId, FAR_CRON])
  // The schedule may have added a point since the start.
  assert.equal((await pointsOf(node)).slice(0, 2), expected.points)
  assert.match(await app.raft('members'), /n3 .*away/)
  const single = await app.raft('files', 'check', '--one-copy')
  assert.equal(single.match(/\bfiles\/\S+/g), [`${BUCKET}/${ONE_COPY}`])
  await checkFiles(app, FILES)
  await checkRoamingUser(app)
  await checkApps(app)

  // The members that are off would keep the level of a later build from rising.
  for (const name of ['n2', 'n3']) await app.raft('members', 'remove', name, '--yes')
  await eventually('the level', async () => (await node.status()).featureLevel === FEATURE_LEVEL)
  const [first, second] = expected.points.map(({ id }: { id: number }) => [
    '--at',
    `${id}`,
    '--yes',
  ])
  await app.raft('undo', 'files', `${BUCKET}/kept/`, ...first)
  await checkFiles(app, new Map([...FILES, ...KEPT.map((key) => [key, bodyOf(key)] as const)]))
  await app.raft('undo', 'keys', 'own/', ...second)
  assert.is((await app.raft('get', 'own/deleted')).trim(), 'deleted')
  assert.equal(
    node.running.events.filter(({ event }) => /^(alert|backup)\./.test(event)),
    [],
  )
})

test('the plain backup verifies, and restores the files, users and apps', async () => {
  const target = temporaryDirectory()
  const data = temporaryDirectory()
  unpackFixture(join(FIXTURES, 'backup-2/plain'), target)
  const backup = (...words: string[]) =>
    outputOf('present', ['backup', ...words, target, '--no-encryption'])
  assert.match(await backup('verify'), /^OK 1 backup and \d+ chunks are whole/)
  await backup('restore', '--data', data)
  const app = await started(data)
  await checkFiles(app, FILES)
  await checkRoamingUser(app)
  await checkApps(app)
})

test.run()
