// timeout: 300 s
// long
/** `d1 vacuum` and `functions vacuum`. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../../stage/operator.ts'
import {
  cleanUp,
  eventually,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import type { AppNode } from '../workerd/app-cluster.ts'
import { BOXES, call, refusal, series, sqlApp, startNodes, storedContent } from './sql-app.ts'

const test = suite('vacuum')
let app: AppNode
const sql = (text: string) => app.ask(call('sql', text), 'shop')
const box = (...args: unknown[]) => app.ask(call('box', ...args), 'shop')
const vacuumOn = (runtime: 'node' | 'bun' | 'deno') =>
  new Running({
    command: [
      ...runtimeCommand(runtime),
      'd1',
      'vacuum',
      'shop',
      '--data',
      `${app.node.options.data}`,
    ],
    env: { ...app.node.options.env, TMPDIR: temporaryDirectory() },
  })

test.before(async () => {
  ;[app] = await startNodes({})
  await app.raft('deploy', sqlApp('shop', undefined, BOXES))
})
test.after(cleanUp)

test('deleted rows leave the bucket, and all else stays as it was', async () => {
  await app.raft(
    'd1',
    'execute',
    'shop',
    `CREATE TABLE mails (body, kind DEFAULT 'in' CHECK (kind IN ("in", "it's")));
    CREATE TABLE visits (id INTEGER PRIMARY KEY AUTOINCREMENT);
    CREATE TABLE tags (name PRIMARY KEY) WITHOUT ROWID;
    CREATE INDEX folded ON tags (lower(name)) WHERE name != "none";
    CREATE VIRTUAL TABLE words USING fts5 (text);
    CREATE VIRTUAL TABLE places USING rtree (id, west, east);
    ${series(5000)} INSERT INTO mails (body) SELECT iif(at % 50, 'forgetme', '') || hex(randomblob(500)) FROM n;
    INSERT INTO tags VALUES ('forgetme'), ('stays');
    INSERT INTO places VALUES (1, 2, 3);
    INSERT INTO words SELECT 'x' || name FROM tags`,
  )
  await sql('DELETE FROM mails WHERE rowid % 50')
  await sql("DELETE FROM tags WHERE name < 'g'")
  await sql("DELETE FROM words WHERE text < 'xg'")
  const contents = () =>
    Promise.all(
      [
        'SELECT rowid, * FROM mails',
        'SELECT * FROM tags',
        "SELECT rowid FROM words('xstays')",
        'SELECT * FROM places WHERE west > 1',
        'SELECT name, sql FROM sqlite_schema ORDER BY 1',
        'PRAGMA quick_check',
      ].map(sql),
    )
  const rows = await contents()
  const before = await storedContent(app, 'shop')
  assert.ok(before.includes('forgetme'))
  const hint = printed(await refusal(app, 'd1', 'execute', 'DB', 'vacuum;'), 'd1 vacuum')
  assert.match(await app.raft('d1', 'vacuum', 'DB', '--dry-run'), 'shop stops meanwhile')
  assert.match(await app.raft(...hint.replace(/ --data.*/, '').split(' ')), 'vacuumed 1 database')
  const after = await storedContent(app, 'shop')
  assert.equal([after.includes('forgetme'), after.length < before.length / 20], [false, true])
  assert.equal(await contents(), rows)
})

test('no write fails or is lost meanwhile, with the command on each runtime', async () => {
  let count = 0
  let isOver = false
  const write = async () => {
    for (; !isOver; count++) await sql('INSERT INTO visits VALUES (NULL)')
  }
  const writing = write()
  for (const runtime of ['node', 'bun', 'deno'] as const) {
    const running = vacuumOn(runtime)
    assert.is((await running.ended(90_000)).code, 0, running.tail())
  }
  isOver = true
  await writing
  assert.equal(await sql('SELECT count(*) FROM visits'), [[count]])
})

test('Durable Objects lose what was deleted, and keep their alarms', async () => {
  await sql('CREATE TABLE notes (text)')
  for (const name of ['partly', 'wholly'])
    await box(name, 'put', { gone: 'forgetme'.repeat(500), kept: name })
  const alarm = Date.now() + 3_600_000
  await box('partly', 'setAlarm', alarm)
  await box('partly', 'delete', 'gone')
  await box('wholly', 'deleteAll')
  assert.match(await app.raft('functions', 'vacuum', 'shop', '--dry-run'), 'downloads 3 databases')
  assert.ok((await storedContent(app, 'shop')).includes('forgetme'))
  assert.match(await app.raft('functions', 'vacuum', 'shop'), 'vacuumed 3 databases')
  assert.not.ok((await storedContent(app, 'shop')).includes('forgetme'))
  assert.equal(
    [
      await box('partly', 'get', 'kept'),
      await box('partly', 'getAlarm'),
      await box('wholly', 'get', 'kept'),
    ],
    ['partly', alarm, null],
  )
})

test('Ctrl-C starts the function again, and after kill -9 the status says how to', async () => {
  for (const signal of ['SIGINT', 'SIGKILL'] as const) {
    await sql('INSERT INTO visits VALUES (NULL)')
    // The stop is so short that a client must be connected before it, and ask without a pause.
    await asAdmin(app.node, async (admin) => {
      const running = vacuumOn('node')
      while (!(await admin.get('functions/shop'))?.includes('isPause'))
        assert.is(running.exit, null, running.tail())
      running.child.kill(signal)
      await running.ended()
    })
    if (signal === 'SIGKILL') {
      const status = async () => (await app.attempt(['status', '--json'])).stdout
      await eventually('the finding', async () => (await status()).includes('functions start shop'))
      await app.raft('functions', 'start', 'shop')
    }
    assert.equal(await sql('SELECT count(*) FROM mails'), [[100]])
  }
})

test.run()
