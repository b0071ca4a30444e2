/**
 * The programs of the soak: `soak-program.ts sqlite|files|worker FOLDER [PORT BROKER]`. Each keeps
 * a ledger of numbered writes. Only the worker syncs. It also makes writes by itself, and
 * acknowledges them at the Unix socket BROKER, past the gate. Without a port a program checks the
 * folder, and prints the ledger.
 */
import { createHash, randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { connect } from 'node:net'

/** Only this many of the newest writes keep their body, so that the volume stays small. */
const BODIES = 40
const PAGE_IDS = 100
const JOB_MS = 100

interface Ledger {
  count(): number
  idAt(number: number): string
  bodyAt(number: number): Uint8Array
  /** Stores the write, raises the count to `number`, and drops the oldest body. */
  add(number: number, id: string): void
  integrity(): string
}

/** An id ends with the size of its body. */
function bodyOf(id: string): Buffer {
  const outputLength = Number(id.split('-').at(-1))
  return createHash('shake128', { outputLength }).update(id).digest()
}

function inSqlite(synchronous: string): Ledger {
  const { DatabaseSync } = createRequire(import.meta.url)('node:sqlite')
  const db = new DatabaseSync('ledger.db')
  db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = ${synchronous}; PRAGMA wal_autocheckpoint = 200;
    CREATE TABLE IF NOT EXISTS writes (number INTEGER PRIMARY KEY, id TEXT UNIQUE, body BLOB)`)
  const one = <T>(sql: string, ...values: number[]) =>
    Object.values(db.prepare(sql).get(...values) ?? {})[0] as T
  return {
    count: () => one('SELECT coalesce(max(number), 0) FROM writes'),
    idAt: (number) => one('SELECT id FROM writes WHERE number = ?', number),
    bodyAt: (number) => one('SELECT body FROM writes WHERE number = ?', number),
    add(number, id) {
      try {
        db.exec('BEGIN')
        db.prepare('INSERT INTO writes VALUES (?, ?, ?)').run(number, id, bodyOf(id))
        db.prepare('UPDATE writes SET body = NULL WHERE number = ?').run(number - BODIES)
        db.exec('COMMIT')
      } finally {
        if (db.isTransaction) db.exec('ROLLBACK')
      }
    },
    integrity: () => one('PRAGMA integrity_check'),
  }
}

function inFiles(): Ledger {
  const read = (name: string) => (fs.existsSync(name) ? fs.readFileSync(name, 'utf8') : '')
  const pageOf = (number: number) => `ids-${Math.floor(number / PAGE_IDS)}`
  const replace = (name: string, content: string | Buffer) => {
    fs.writeFileSync('new', content)
    fs.renameSync('new', name)
  }
  return {
    count: () => Number(read('count')),
    idAt: (number) => JSON.parse(read(pageOf(number)))[number % PAGE_IDS],
    bodyAt: (number) => fs.readFileSync(`body-${number}`),
    add(number, id) {
      const page = JSON.parse(read(pageOf(number)) || '[]')
      page[number % PAGE_IDS] = id
      replace(`body-${number}`, bodyOf(id))
      replace(pageOf(number), JSON.stringify(page))
      replace('count', `${number}`)
      fs.rmSync(`body-${number - BODIES}`, { force: true })
    },
    integrity: () => 'ok',
  }
}

const [kind, folder = '', port, broker = ''] = process.argv.slice(2)
process.chdir(folder)
const ledger = kind === 'files' ? inFiles() : inSqlite(kind === 'worker' ? 'FULL' : 'OFF')

function checkBody(number: number): void {
  if (number > 0 && !bodyOf(ledger.idAt(number)).equals(ledger.bodyAt(number)))
    throw new Error(`the body of write ${number} is damaged`)
}

function answer(path: string): object {
  const [, verb, id = ''] = path.split('/')
  const count = ledger.count()
  if (verb === 'read') return { count, id: count > 0 ? ledger.idAt(count) : '' }
  if (verb === 'write') {
    checkBody(count + 1 - BODIES)
    ledger.add(count + 1, id)
    return { count: count + 1, id }
  }
  for (let age = 0; age < BODIES; age++) checkBody(count - age)
  const ids = Array.from({ length: count }, (_, at) => ledger.idAt(at + 1))
  return { ids, integrity: ledger.integrity() }
}

function work(): void {
  const socket = connect(broker)
  setInterval(() => {
    try {
      socket.write(`${JSON.stringify(answer(`/write/${randomUUID()}-100`))}\n`)
    } catch {
      // A job whose commit has failed is not acknowledged.
    }
  }, JOB_MS)
}

if (port === undefined) console.log(JSON.stringify(answer('/all')))
else {
  if (kind === 'worker') work()
  createServer({ keepAliveTimeout: 0 }, (request, response) => {
    try {
      response.end(JSON.stringify(answer(`${request.url}`)))
    } catch (error) {
      response.end(JSON.stringify({ error: `${error}` }))
    }
  }).listen(Number(port), '127.0.0.1')
}
