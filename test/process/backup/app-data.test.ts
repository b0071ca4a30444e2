// timeout: 600 s
// long
/** Data moves in and out of apps, in the forms that sqlite3, wrangler, Drizzle and Prisma write. */
import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const withSqlite = areInstalled('sqlite3') ? test : test.skip
const LIST = `export default { async fetch(_, { NOTES }) {
  const { keys } = await NOTES.list()
  for (const key of keys) key.bytes = [...new Uint8Array(await NOTES.get(key.name, 'arrayBuffer'))]
  return Response.json(keys)
} }`
let app: AppNode
const rows = async (database: string, sql: string) =>
  JSON.parse(await app.raft('d1', 'execute', database, '--command', sql, '--json')).rows
const load = (database: string, sql: string) =>
  app.attempt(['d1', 'execute', database, '--file', fileWith(sql)])
const sqlite = (input: string) =>
  execFileSync('sqlite3', ['-bail', ':memory:'], { input, encoding: 'utf8' })

test.before(async () => {
  ;[app] = (await startApps([{}])) as [AppNode]
  const d1_databases = ['large', 'dump', 'typo'].map((name) => ({
    binding: name,
    database_name: name,
  }))
  await app.raft(
    'deploy',
    projectOf('shop', LIST, { d1_databases, kv_namespaces: [{ binding: 'NOTES', id: 'notes' }] }),
  )
})
test.after(cleanUp)

withSqlite('400,000 rows are imported whole or not at all, and exported', async () => {
  const inserts = Array.from(
    { length: 400_000 },
    (_, at) => `INSERT INTO "t" VALUES(${at},'${`row ${at}`.padEnd(29, '.')}');\n`,
  )
  const sql = `CREATE TABLE t (id INTEGER PRIMARY KEY, text);\n${inserts.join('')}`
  assert.ok(sql.length > 25e6)
  assert.match((await load('large', sql + inserts[0])).stderr, /line 400002: UNIQUE/)
  assert.equal(await rows('large', "SELECT * FROM sqlite_schema WHERE name = 't'"), [])
  const { code, stdout, stderr } = await load('large', sql)
  assert.is(code, 0, stderr)
  assert.match(stdout, /400,?000/)
  const file = join(temporaryDirectory(), 'large.sql')
  await app.raft('d1', 'export', 'large', file)
  assert.ok(statSync(file).size > 15e6)
  assert.is(
    sqlite(`.read ${file}\nSELECT count(DISTINCT text), sum(id) FROM t;`),
    '400000|79999800000\n',
  )
})

withSqlite('the output of `sqlite3 .dump` is imported, unless it is cut off', async () => {
  const dump =
    sqlite(`CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent (id), value);
    CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE INDEX by_value ON child (value);
    CREATE TRIGGER adopt AFTER INSERT ON parent BEGIN INSERT INTO child VALUES (7, new.id, 'a;' || char(13, 10) || 'COMMIT;'); END;
    CREATE VIEW children AS SELECT * FROM child;
    INSERT INTO parent VALUES (1);
    ANALYZE;\n.dump`)
  assert.match(
    (await load('dump', dump.replace(/COMMIT;\n$/, ''))).stderr,
    'line 2: this BEGIN has no COMMIT',
  )
  assert.is((await load('dump', dump)).stderr, '')
  assert.equal(await rows('dump', 'SELECT * FROM children, sqlite_sequence'), [
    [7, 1, 'a;\r\nCOMMIT;', 'child', 7],
  ])
})

test('the line of a typo is named', async () => {
  for (const end of ['\n', '\r\n', '\r']) {
    const lines = [
      'CREATE TABLE t (a);',
      ...Array(297).fill("INSERT INTO t VALUES ('é');"),
      'INSERT /* ééééééééé */ INTO t',
      'VALUS',
      '(1);',
    ]
    const { stderr } = await load('typo', lines.join(end))
    assert.match(stderr, /line 300: near "VALUS"/)
    assert.not.match(stderr, 'may have been applied')
  }
})

test('a failure that is no SQL error says that the file may have been applied', async () => {
  const endless =
    'WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x FROM c) SELECT max(x) FROM c'
  const { code, stderr } = await load('typo', endless)
  assert.is(code, 1)
  assert.match(stderr, 'the request may have been applied, so check the database')
  await app.until('', undefined, 'shop')
})

test('migrations_pattern is applied by the commands that the error before a deploy gives', async () => {
  const d1_databases = [
    { binding: 'DB', database_name: 'blog', migrations_pattern: 'migrations/*/migration.sql' },
  ]
  const project = projectOf(
    'blog',
    LIST,
    { d1_databases },
    {
      'migrations/9_init/migration.sql':
        'CREATE TABLE posts (a);--> statement-breakpoint\nCREATE INDEX i ON posts (a);',
      'migrations/9_init/down.sql': 'DROP TABLE posts',
      'migrations/10_more/migration.sql': 'ALTER TABLE posts ADD b',
    },
  )
  const { stderr } = await app.attempt(['d1', 'migrate', project, '--remote'])
  for (const [, words = ''] of stderr.matchAll(/^ +raft-p2p (.*) --data/gm))
    await app.raft(...words.split(' '))
  assert.equal(await rows('blog', 'SELECT name FROM d1_migrations ORDER BY id'), [
    ['9_init/migration.sql'],
    ['10_more/migration.sql'],
  ])
})

test("wrangler's bulk file is loaded into a namespace, or not at all", async () => {
  const expiration = Math.floor(Date.now() / 1000) + 3600
  const entries = [
    { key: 'a', value: '/wA=', base64: true, metadata: { b: 1 } },
    { key: 'é', value: 'é', expiration },
    { key: 'past', value: '', expiration: 1 },
  ]
  const file = fileWith(JSON.stringify(entries, null, 2))
  assert.match((await app.attempt(['import', file])).stderr, '--namespace')
  const broken = fileWith(JSON.stringify([...entries, { key: 'n', value: 1 }]))
  assert.match(
    (await app.attempt(['import', broken, '--namespace', 'notes'])).stderr,
    'entry 4: "value" must be a string',
  )
  assert.equal(await app.until('', undefined, 'shop'), [])
  assert.match(
    await app.raft('import', file, '--binding', 'NOTES'),
    '2 keys in the namespace notes; 1 had expired',
  )
  assert.equal(await app.until('', undefined, 'shop'), [
    { name: 'a', metadata: { b: 1 }, bytes: [255, 0] },
    { name: 'é', expiration, bytes: [195, 169] },
  ])
})

test.run()
