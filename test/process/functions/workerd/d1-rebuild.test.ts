// timeout: 300 s
// long
/** Table rebuilds in D1. Where `sqlite3` is installed, it confirms the expected rows. */

import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually, Running } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../../support/release.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const project = projectOf(
  'shop',
  `export default { async fetch(request, { DB }) {
    const batch = (await request.text()).split(';').filter((one) => one.trim())
    if (request.method === 'PUT') return DB.exec(batch.join('\\n')).then(() => new Response(), (error) => new Response(error.message))
    return DB.batch(batch.map((one) => DB.prepare(one)))
      .then((all) => new Response(all.at(-1).results[0]?.text), (error) => new Response(error.message))
  } }`,
  { d1_databases: [{ binding: 'DB', database_name: 'main' }] },
)

const SCHEMA = `${['likes', 'posts', 'notes', 'tasks', 'users'].map((one) => `DROP TABLE IF EXISTS ${one};`).join('')}
  CREATE TABLE users (id INTEGER PRIMARY KEY, ref);
  CREATE TABLE posts (id INTEGER PRIMARY KEY, ref REFERENCES Users ON DELETE CASCADE);
  CREATE TABLE likes (id INTEGER PRIMARY KEY, ref REFERENCES posts ON DELETE CASCADE);
  CREATE TABLE notes (id INTEGER PRIMARY KEY, ref REFERENCES users ON DELETE SET NULL);
  CREATE TABLE tasks (id INTEGER PRIMARY KEY, ref DEFAULT 1 REFERENCES users ON DELETE SET DEFAULT);
  ${['users', 'posts', 'likes', 'notes', 'tasks'].map((one) => `INSERT INTO ${one} VALUES (1, 1), (2, 2);`).join('')}`
const ROWS = `SELECT ${['users', 'posts', 'likes', 'notes', 'tasks']
  .map((one) => `(SELECT ifnull(group_concat(ifnull(ref, '-'), ''), '') FROM ${one})`)
  .join(" || ' ' || ")} AS text`
const ALL = '12 12 12 12 12'
const CASCADED = '1 1 1 1- 11'
const OFF = 'PRAGMA foreign_keys=OFF;'
const ON = 'PRAGMA foreign_keys=ON;'

function rebuild(table: string, key = '', where = ''): string {
  return `CREATE TABLE \`__new_${table}\` (id INTEGER PRIMARY KEY, ref ${key}, added);--> statement-breakpoint
    INSERT INTO \`__new_${table}\`("id", "ref") SELECT "id", "ref" FROM "${table}" ${where};
    DROP TABLE \`${table}\`;
    ALTER TABLE \`__new_${table}\` RENAME TO \`${table}\`;`
}
const USERS = rebuild('users')
const POSTS = rebuild('posts', 'REFERENCES users ON DELETE CASCADE')

const LIKES = rebuild('likes', 'REFERENCES posts ON DELETE CASCADE')
const REMOVE = 'DELETE FROM users WHERE id = 2;'

/** These cannot run without foreign keys, and D1 never turns those off. */
const AS_IN_D1: Readonly<Record<string, readonly [sql: string, rows: string]>> = {
  'the ON DELETE actions': [OFF + REMOVE + ON, CASCADED],
  'deferred keys': [`PRAGMA defer_foreign_keys=ON; ${OFF} ${REMOVE}`, CASCADED],
  'an ON UPDATE action': [
    `DROP TABLE likes; CREATE TABLE likes (ref REFERENCES posts ON UPDATE CASCADE); INSERT INTO likes VALUES (2);
    ${OFF} UPDATE posts SET id = 3 WHERE id = 2;`,
    '12 12 3 12 12',
  ],
  'a child that is inserted again': [
    `${OFF} ${REMOVE} INSERT INTO users VALUES (2, 2); INSERT INTO posts VALUES (2, 2);`,
    '12 12 1 1- 11',
  ],
  'a DELETE after the rebuild of a table without children': [OFF + LIKES + REMOVE, CASCADED],
}

const AS_IN_SQLITE: Readonly<Record<string, readonly [sql: string, rows?: string]>> = {
  "SQLite's manual": [`${OFF} BEGIN TRANSACTION; ${USERS} PRAGMA foreign_key_check; COMMIT; ${ON}`],
  Drizzle: [`${OFF}--> statement-breakpoint\n${USERS} ${ON}`],
  'Prisma, with two tables': [
    `-- RedefineTables\nPRAGMA defer_foreign_keys=ON; ${OFF} ${POSTS} ${USERS} ${ON} PRAGMA defer_foreign_keys=OFF;`,
  ],
  'a table that refers to itself': [OFF + rebuild('users', 'REFERENCES users ON DELETE CASCADE')],
  ...Object.fromEntries(
    ['foreign_keys = 0', 'Foreign_Keys(false)', `main."foreign_keys" /* ; */ =\r\n'no'`].map(
      (one) => [JSON.stringify(one), [`SELECT 1; pragma ${one}; ${USERS}`]],
    ),
  ),
  'REPLACE without foreign keys': [`${OFF} INSERT OR REPLACE INTO users VALUES (2, 2);`],
  'a dump with the child first': [
    `${OFF} BEGIN; CREATE TABLE a (b REFERENCES b); INSERT INTO a VALUES(1); CREATE TABLE b (id PRIMARY KEY); INSERT INTO b VALUES(1); COMMIT;`,
  ],
  'a cascade after the rebuild of a table without children': [
    `${OFF} ${rebuild('likes', 'REFERENCES posts ON DELETE CASCADE')} ${ON} DELETE FROM users WHERE id = 2;`,
    CASCADED,
  ],
  'an ON UPDATE action after the pragma is on again': [
    `${OFF} ${rebuild('likes', 'REFERENCES posts ON UPDATE CASCADE')} ${ON} UPDATE posts SET id = 3 WHERE id = 2;`,
    '12 12 13 12 12',
  ],
  'the pragma in a comment': [`-- ${OFF}\nDELETE FROM users WHERE id = 2;`, CASCADED],
  'children that are saved and put back': [
    `CREATE TABLE saved AS SELECT * FROM likes; ${POSTS} DELETE FROM likes; INSERT INTO likes SELECT * FROM saved; DROP TABLE saved;`,
  ],
}

const REFUSED: Readonly<Record<string, readonly [sql: string, error: RegExp]>> = {
  'defer_foreign_keys alone': [
    `PRAGMA defer_foreign_keys=ON; ${USERS} ${POSTS}`,
    /line 3: .*CASCADE to the rows of posts.*foreign_keys=OFF/,
  ],
  'a grandchild, behind a child that is saved': [
    `DELETE FROM notes; DELETE FROM tasks; CREATE TABLE saved AS SELECT * FROM posts; ${USERS} INSERT INTO posts SELECT * FROM saved;`,
    /CASCADE to the rows of likes/,
  ],
  'no pragma': [POSTS, /CASCADE to the rows of likes/],
  'a lost parent': [
    OFF + rebuild('users', '', 'WHERE id = 1'),
    /1 row of posts .* no row of Users/,
  ],
  'a rename of the old table': [
    `${OFF} ALTER TABLE users RENAME TO old; CREATE TABLE users AS SELECT * FROM old; DROP TABLE old;`,
    /no row of old/,
  ],
  'a lost primary key': [OFF + USERS.replace('PRIMARY KEY', ''), /no unique key/],
  'a rebuild and a cascade': [`${OFF} ${USERS} ${ON} DELETE FROM users;`, /file of their own/],
  'a DELETE that leaves children behind': [OFF + REMOVE, /no row of Users/],
  'a syntax error': [`${OFF} ${USERS} SELEKT`, /SELEKT/],
}

const test = suite('table rebuilds in D1')
let app: AppNode
const ask = async (method: string, body: string) =>
  (await app.send('', 'shop', { method, body })).text
const batch = (sql: string) => ask('POST', sql)
const exec = (sql: string) => ask('PUT', sql.replaceAll('\n', ' '))
const execute = (sql: string, ...flags: string[]) =>
  app.attempt(['d1', 'execute', 'DB', '--file', '-', ...flags], sql)

async function expectRows(rows: string): Promise<void> {
  assert.is(await batch(ROWS), rows)
  assert.match(await batch('INSERT INTO posts (ref) VALUES (9)'), 'FOREIGN KEY')
}

test.before(async () => {
  app = (await startApps([BUILD]))[0] as AppNode
  await app.raft('deploy', project)
})
test.before.each(async () => assert.is(await batch(SCHEMA), ''))
test.after(cleanUp)

for (const [name, [sql, rows = ALL]] of Object.entries(AS_IN_SQLITE)) {
  test(`as in sqlite3: ${name}`, async () => {
    const control = spawnSync('sqlite3', { input: `${ON} ${SCHEMA}\n${sql}\n${ROWS};` })
    if (!control.error)
      assert.is(`${control.stdout}${control.stderr}`.trim().split('\n').at(-1), rows)
    const { code, stderr } = await execute(sql)
    assert.is(code, 0, stderr)
    await expectRows(rows)
  })
}

for (const [name, [sql, error]] of Object.entries(REFUSED)) {
  test(`refused: ${name}`, async () => {
    const { stderr } = await execute(sql)
    assert.match(stderr, error, stderr)
    await expectRows(ALL)
    assert.match(await batch('SELECT added FROM users'), 'no such column')
  })
}

test("a migration keeps the rows, also with Drizzle's early foreign_keys=ON", async () => {
  writeFiles(project, { 'migrations/1.sql': OFF + POSTS + ON + USERS })
  assert.match(await app.raft('d1', 'migrate', project), 'applied 1.sql')
  assert.match(await app.raft('d1', 'migrate', project), 'All migrations are applied')
  await app.killAll()
  app = app.with({})
  await app.node.running.waitForEvent('functions', undefined, 90_000)
  const isBack = async () => (await execute('SELECT added FROM users')).code === 0
  await eventually('the rebuilt table after a crash', isBack, 90_000)
  await expectRows(ALL)
})

test("an app's own batch keeps the rows", async () => {
  assert.is(await batch(OFF + USERS + ON + ROWS), ALL)
  await expectRows(ALL)
  assert.is(await batch(`${OFF} ${LIKES} ${ON} DELETE FROM users WHERE id = 2; -- end`), '')
  await expectRows(CASCADED)
})

test("an app's batch without foreign keys fires no action if it leaves no orphan", async () => {
  for (const sql of [
    `${REMOVE} INSERT INTO users VALUES (2, 2);`,
    'REPLACE INTO users VALUES (2, 2);',
  ]) {
    assert.is(await batch(OFF + sql + ON + ROWS), ALL)
    await expectRows(ALL)
  }
  assert.is(await batch(OFF + ON + REMOVE + ROWS), CASCADED)
})

for (const [name, [sql, rows]] of Object.entries(AS_IN_D1))
  test(`an app's batch or exec runs as on D1: ${name}`, async () => {
    for (const run of [batch, exec]) {
      assert.is(await batch(SCHEMA), '')
      assert.is(await run(sql.replaceAll('--> statement-breakpoint', '')), '')
      await expectRows(rows)
    }
  })

test("an app's batch is refused if a rebuild would lose children, or orphans remain", async () => {
  const partial = rebuild('users', '', 'WHERE id = 1')
  for (const sql of [
    USERS + REMOVE,
    partial,
    partial.replace('DROP TABLE', 'DELETE FROM users; DROP TABLE'),
    `CREATE TABLE saved AS SELECT * FROM users WHERE id = 1; DELETE FROM users;
    INSERT INTO users SELECT * FROM saved; DROP TABLE saved;`,
    'UPDATE posts SET ref = 9;',
  ]) {
    assert.match(await batch(OFF + sql), /FOREIGN KEY constraint failed.*no row of Users/)
    await expectRows(ALL)
  }
})

test('an app that writes meanwhile always has foreign keys', async () => {
  let isDone = false
  const rebuilt = execute(OFF + USERS).finally(() => (isDone = true))
  const write = async () => {
    while (!isDone) await batch('UPDATE notes SET ref = id').then(() => expectRows(ALL))
  }
  await Promise.all([write(), write(), write()])
  assert.is((await rebuilt).stderr, '')
})

test('a dump of 50,000 rows is imported', async () => {
  const rows = Array.from({ length: 50_000 }, (_, at) => `INSERT INTO likes VALUES(${at + 3},1);`)
  const { stdout, stderr } = await execute(`${OFF} BEGIN; ${rows.join('\n')} COMMIT;`)
  assert.is(stdout, 'OK, 50000 rows changed\n', stderr)
})

test('a dry run counts the cascade, and is rolled back', async () => {
  const { stdout } = await execute('DELETE FROM posts; DROP TABLE likes', '--dry-run')
  assert.is(stdout, 'This changes 4 rows.\nIt drops the table likes.\nNothing was changed.\n')
  await expectRows(ALL)
})

test('the dry run of a deploy names a class that it would delete', async () => {
  const made = { tag: 'v1', new_sqlite_classes: ['Room'] }
  const code = 'export class Room {}; export default { fetch: () => new Response() }'
  await app.raft('deploy', projectOf('chat', code, { migrations: [made] }))
  const migrations = [made, { tag: 'v2', deleted_classes: ['Room'] }]
  assert.match(
    await app.raft('deploy', projectOf('chat', code, { migrations }), '--dry-run'),
    'of the class Room',
  )
  assert.match(await app.raft('functions'), 'chat  version 1')
})

if (haveRelease(LAST_RELEASE))
  test('a dry run and a rebuild work between the last release and this one', async () => {
    const cli = releaseCli(LAST_RELEASE)
    const byRelease = async (sql: string, ...flags: string[]) => {
      const words = ['d1', 'execute', 'DB', sql, ...flags, '--data', `${app.node.options.data}`]
      return new Running({ command: [process.execPath, cli, ...words] }).ended(120_000)
    }
    for (const [host, run] of [
      [{ cli }, execute],
      [{}, byRelease],
    ] as const) {
      app = (await startApps([host]))[0] as AppNode
      await app.raft('deploy', project, '--public')
      assert.is((await run(SCHEMA)).code, 0)
      assert.is((await run(OFF + USERS)).code, 0)
      assert.is((await run(REMOVE, '--dry-run')).code, 0)
      await expectRows(ALL)
      assert.is((await run('SELECT added FROM users')).code, 0)
    }
  })

test.run()
