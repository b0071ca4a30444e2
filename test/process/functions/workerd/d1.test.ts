// timeout: 300 s
// long
/** `raft-p2p d1`. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const project = projectOf(
  'shop',
  'export default { fetch: () => new Response() }',
  {
    d1_databases: [
      { binding: 'DB', database_name: 'main' },
      { binding: 'COPY', database_name: 'copy', migrations_dir: 'none' },
    ],
  },
  {
    'migrations/2-table.sql':
      '\ufeffCREATE TABLE runs (name);\r\n-- a comment; with a semicolon\r\n',
    'migrations/3-empty.sql': '-- nothing yet\n',
    'migrations/10-row.sql': Buffer.from("\ufeffINSERT INTO runs VALUES ('grün;');", 'utf16le'),
  },
)

const test = suite('raft-p2p d1')
let apps: AppNode[]
let app: AppNode
const rows = async (sql: string, database = 'main') =>
  JSON.parse(await app.raft('d1', 'execute', database, sql, '--json')).rows

test.before(async () => {
  apps = await startApps([{}, {}, {}])
  app = apps[0] as AppNode
  await app.raft('deploy', project)
})
test.after(cleanUp)

test('racing commands apply each migration once, in the order of their numbers', async () => {
  assert.match(await app.raft('d1', 'migrate', project, '--dry-run'), /would apply 2-table/)
  const outputs = await Promise.all(apps.map((one) => one.raft('d1', 'migrate', project)))
  assert.is(outputs.join('').match(/main: applied/g)?.length, 3)
  assert.is(await app.raft('d1', 'execute', 'DB', 'SELECT * FROM runs'), 'name\ngrün;\n')
})

test('a broken migration changes nothing, and stops the later ones', async () => {
  await app.raft('d1', 'migrate', project)
  writeFiles(project, {
    'migrations/11.sql': 'DELETE FROM runs; SELEKT',
    'migrations/12.sql': 'DELETE FROM runs',
  })
  const { code, stderr } = await app.attempt(['d1', 'migrate', project])
  for (const name of ['11.sql', '12.sql']) rmSync(join(project, 'migrations', name))
  assert.equal([code, /11\.sql: .*SELEKT/.test(stderr)], [1, true], stderr)
  assert.equal(await rows('SELECT (SELECT count(*) FROM runs), count(*) FROM d1_migrations'), [
    [1, 3],
  ])
})

test('an export restores every value exactly', async () => {
  await app.raft('d1', 'migrate', project)
  await rows(`CREATE TABLE "odd ""name""" (id INTEGER PRIMARY KEY AUTOINCREMENT, value, parent REFERENCES later (id), twice AS (id * 2));
    CREATE TABLE later (id INTEGER PRIMARY KEY);
    CREATE VIEW odd AS SELECT * FROM "odd ""name""";
    CREATE TRIGGER noted AFTER INSERT ON later BEGIN INSERT INTO runs VALUES ('once'); END;
    INSERT INTO later VALUES (1);
    INSERT INTO "odd ""name""" (value, parent) VALUES (9007199254740993, 1), (0.1 + 0.2, 1), (1.0, 1), (9e999, 1), (NULL, 1), ('', 1), (X'', 1),
      ('it''s \\n' || char(10) || '😀', 1), ('a' || char(0, 13) || 'b', 1), (randomblob(40000), 1), (randomblob(1500000), 1),
      (replace(hex(zeroblob(200000)), '00', '😀'), 1), (CAST(X'ff41' AS TEXT), 1), (char(65279), 1);
    WITH RECURSIVE n (at) AS (SELECT 1 UNION SELECT at + 1 FROM n LIMIT 5000) INSERT INTO runs SELECT at FROM n`)
  const file = join(temporaryDirectory(), 'main.sql')
  await app.raft('d1', 'export', 'main', file)
  await app.raft('d1', 'execute', 'copy', '--file', file)
  const cells = `SELECT id, twice, typeof(value), iif(typeof(value) IN ('blob', 'text'), CAST(value AS BLOB), quote(value)) FROM odd`
  for (const sql of [
    cells,
    'SELECT * FROM runs',
    'SELECT * FROM sqlite_sequence',
    'SELECT name FROM sqlite_schema ORDER BY 1',
  ]) {
    assert.ok(JSON.stringify(await rows(sql, 'copy')) === JSON.stringify(await rows(sql)), sql)
  }
  assert.not.match(await app.raft('files', 'ls', 'fn-shop'), 'requests')
})

test('a database that is unknown or ambiguous is refused', async () => {
  const refusal = async (...args: string[]) =>
    (await app.attempt(['d1', 'execute', ...args])).stderr
  assert.match(await refusal('mian', 'SELECT 1'), /main of shop/)
  assert.match(await refusal('main'), /SQL or --file/)
  assert.match(
    await app.raft('deploy', 'twin', project),
    /main is not shared with the function shop/,
  )
  assert.match(await refusal('main', 'SELECT 1'), /shop, twin .* --function/)
  assert.match(await refusal('main', 'SELECT * FROM runs', '--function', 'twin'), /no such table/)
})

test.run()
