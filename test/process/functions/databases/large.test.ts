// timeout: 600 s
// long
/** A database that is too large for one request, and the log of its small writes. */
import { createHash } from 'node:crypto'
import { appendFileSync, createReadStream, statSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, temporaryDirectory } from '../../../support/process/harness.ts'
import { type AppNode, signalAll } from '../workerd/app-cluster.ts'
import { call, databaseFiles, refusal, series, sqlApp, startNodes } from './sql-app.ts'

const test = suite('a large database')
let app: AppNode
const sql = (text: string, name = 'big') => app.until(call('sql', text), undefined, name)
const exported = async (name: string) => {
  const file = join(temporaryDirectory(), 'export.sql')
  const digest = createHash('md5')
  await app.raft('d1', 'export', name, file)
  for await (const piece of createReadStream(file)) digest.update(piece)
  return { file, digest: digest.digest('hex') }
}

test.before(async () => {
  // The commands inherit this heap, in which the export has no room.
  ;[app] = await startNodes({ env: { NODE_OPTIONS: '--max-old-space-size=128' } })
  for (const name of ['big', 'copy', 'piped']) await app.raft('deploy', sqlApp(name))
  await sql('CREATE TABLE notes (text, photo REFERENCES photos (id) CHECK (photo != "none"))')
  await sql('CREATE TABLE photos (id INTEGER PRIMARY KEY AUTOINCREMENT, bytes)')
  for (let round = 0; round < 7; round++)
    await sql(`${series(20)} INSERT INTO photos (bytes) SELECT randomblob(1000000) FROM n`)
})
test.after(cleanUp)

test('1,500 small writes leave few objects, from which a takeover reads all', async () => {
  const insert = "INSERT INTO notes VALUES ('it''s; 😀' || char(10) || hex(randomblob(100)), 7)"
  for (let round = 0; round < 15; round++) await app.ask(call('repeat', insert, 100), 'big')
  const { length } = await databaseFiles(app, 'big')
  const rows = await sql('SELECT * FROM notes')
  assert.ok(length < 150, `${length} objects`)
  signalAll(app.instancePids, 'SIGKILL')
  assert.equal([rows.length, await sql('SELECT * FROM notes')], [1500, rows])
  assert.equal(await sql('PRAGMA quick_check'), [['ok']])
  for (let round = 0; round < 3; round++) await app.ask(call('repeat', insert, 100), 'big')
})

test('deploy says that a large database will pause', async () => {
  const warningsOf = async (name: string) =>
    (await app.attempt(['deploy', sqlApp(name), '--dry-run'])).stderr
  assert.match(await warningsOf('big'), /big has a database of at least \d+ MiB.*queries wait/)
  assert.is(await warningsOf('piped'), '')
})

test('140 MB of blobs are exported, and imported again', async () => {
  const { file, digest } = await exported('big')
  assert.ok(statSync(file).size > 256 * 2 ** 20)
  assert.match(await refusal(app, 'd1', 'execute', 'big', '--file', file), 'has the table notes')
  await app.raft('d1', 'execute', 'copy', '--file', file)
  for (const text of [
    'SELECT * FROM notes',
    'SELECT id, length(bytes), hex(substr(bytes, -99)) FROM photos',
  ])
    assert.equal(await sql(text, 'copy'), await sql(text))
  assert.is((await exported('copy')).digest, digest)
  appendFileSync(file, "INSERT INTO notes VALUES ('cut; off")
  assert.match(
    await refusal(app, 'd1', 'execute', 'piped', '--file', file),
    /line \d{4}: .* Nothing was changed/,
  )
})

test('an export is of one instant, while the app writes', async () => {
  await sql('CREATE TABLE debits (amount)', 'piped')
  await sql('CREATE TABLE credits (amount)', 'piped')
  let count = 0
  let isOver = false
  const both = call('batch', 'INSERT INTO debits VALUES (1)', 'INSERT INTO credits VALUES (1)')
  const write = async () => {
    for (; !isOver; count++) await app.ask(both, 'piped')
  }
  const writing = write()
  try {
    for (let round = 0; round < 5; round++) {
      const before = count
      const text = await app.raft('d1', 'export', 'piped', '-')
      const [debits, credits] = ['debits', 'credits'].map(
        (one) => text.split(`INTO "${one}"`).length - 1,
      )
      assert.ok(debits === credits && Number(debits) >= before, `${debits}, ${credits}, ${before}`)
    }
  } finally {
    isOver = true
    await writing
  }
  await app.raft('d1', 'execute', 'piped', 'DROP TABLE debits; DROP TABLE credits')
})

test('a large file from stdin fills an empty database, and adds to one with tables', async () => {
  const text = "a;\nit''s ü".repeat(5000)
  const script = `PRAGMA defer_foreign_keys=TRUE;\nCREATE TABLE IF NOT EXISTS t (v);\n${`INSERT INTO t VALUES('${text}');\n`.repeat(200)}`
  for (const count of [200, 400]) {
    const { stdout, stderr } = await app.attempt(['d1', 'execute', 'piped', '--file', '-'], script)
    assert.is(stdout + stderr, 'OK, 200 rows changed\n')
    assert.equal(await sql('SELECT count(*), v FROM t GROUP BY v', 'piped'), [
      [count, text.replaceAll("''", "'")],
    ])
  }
})

test.run()
