/**
 * Works on a database as a local file, with SQLite in WebAssembly, which is the same on every
 * runtime. workerd's own SQLite refuses VACUUM, and holds a transaction in memory. Deno's
 * `node:sqlite` lacks the math functions that a schema may use.
 */
import { closeSync, openSync, rmSync, statSync, writeSync } from 'node:fs'
import type { Database } from 'node-sqlite3-wasm'
import { CommandError } from '../../base/command-error.ts'
import { dump, quotedName } from '../workerd/inside/sql-dump.ts'

/** Two bytes of a file's header say whether it uses a WAL, as workerd's do. */
const JOURNAL = { at: 18, none: 1, wal: 2 }
const QUOTED_TEXT = /^no such column: "(.*)" - should this be a string literal/s

/** With a null `path` the database is empty, and in memory. */
export async function withSqlite<T>(
  path: string | null,
  work: (database: Database) => T | Promise<T>,
): Promise<T> {
  const { default: sqlite } = await import('node-sqlite3-wasm')
  setJournal(path, JOURNAL.none)
  const database = new sqlite.Database(path ?? ':memory:')
  try {
    database.exec('PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA foreign_keys=OFF')
    return await work(database)
  } catch (error) {
    if (!(error instanceof sqlite.SQLite3Error)) throw error
    throw new CommandError(
      /disk/.test(error.message) ? 'io' : 'command-failed',
      `SQLite: ${error.message}`,
    )
  } finally {
    database.close()
    setJournal(path, JOURNAL.wal)
  }
}

export function statementsIn(database: Database): Generator<string> {
  function* raw(text: string): Generator<string[]> {
    const statement = database.prepare(text)
    try {
      for (const row of statement.iterate())
        yield Object.values(row).map((one) =>
          one instanceof Uint8Array ? one.slice().buffer : one,
        )
    } finally {
      statement.finalize()
    }
  }
  return dump({ exec: (text) => ({ raw: () => raw(text) }) })
}

/**
 * Runs a statement, and returns the text that ran. workerd's SQLite takes an unknown name in double
 * quotes for a string literal, and this one does not. So such a name is given single quotes.
 */
export function runAsWorkerd(database: Database, sql: string): string {
  try {
    database.exec(sql)
    return sql
  } catch (error) {
    const [, text] = QUOTED_TEXT.exec((error as Error).message) ?? []
    if (text === undefined) throw error
    const next = sql.replace(/'[^']*'|(?:"[^"]*")+/g, (token) =>
      token === quotedName(text) ? `'${text.replaceAll("'", "''")}'` : token,
    )
    if (next === sql) throw error
    return runAsWorkerd(database, next)
  }
}

/** Writes a copy without any trace of deleted rows, and returns its path. Rowids stay the same. */
export async function vacuumed(path: string): Promise<string> {
  const copy = `${path}.vacuumed`
  rmSync(copy, { force: true })
  const originals = await withSqlite(path, async (database) => {
    database.exec('PRAGMA ignore_check_constraints=ON')
    const { quick_check: verdict } = database.get('PRAGMA quick_check(1)') ?? {}
    if (verdict !== 'ok') throw new CommandError('bad-file', `a database is damaged: ${verdict}`)
    const schema = database.all(
      "SELECT name, sql, rootpage FROM sqlite_schema WHERE type IN ('table', 'index') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY type DESC",
    ) as unknown as Definition[]
    // A full-text index keeps deleted words until its parts are merged.
    for (const { name, sql, rootpage } of schema) {
      if (rootpage === 0 && /\bUSING\W+fts5\b/i.test(sql))
        database.exec(`INSERT INTO ${quotedName(name)} (${quotedName(name)}) VALUES ('optimize')`)
    }
    const stored = schema.filter(({ rootpage }) => rootpage > 0)
    const accepted = await withSqlite(null, (trial) =>
      stored.map(({ sql }) => [sql, runAsWorkerd(trial, sql)] as const),
    )
    reword(database, accepted)
    database.run('VACUUM INTO ?', copy)
    return accepted.map(([given, ran]) => [ran, given] as const)
  })
  await withSqlite(copy, (database) => reword(database, originals))
  return copy
}

interface Definition {
  readonly name: string
  readonly sql: string
  /** It is 0 for a virtual table. */
  readonly rootpage: number
}

/** Replaces definitions in the schema by other texts with the same meaning. */
export function reword(
  database: Database,
  pairs: readonly (readonly [from: string, to: string])[],
): void {
  database.exec('PRAGMA writable_schema=ON')
  for (const [from, to] of pairs)
    if (from !== to) database.run('UPDATE sqlite_schema SET sql = ? WHERE sql = ?', [to, from])
  database.exec('PRAGMA writable_schema=RESET')
}

/** Lets any SQLite read the file without making a WAL beside it, as on a read-only disk. */
export function makeStandalone(path: string): void {
  setJournal(path, JOURNAL.none)
}

function setJournal(path: string | null, kind: number): void {
  if (path === null || !statSync(path, { throwIfNoEntry: false })?.size) return
  const descriptor = openSync(path, 'r+')
  try {
    writeSync(descriptor, Uint8Array.of(kind, kind), 0, 2, JOURNAL.at)
  } finally {
    closeSync(descriptor)
  }
}
