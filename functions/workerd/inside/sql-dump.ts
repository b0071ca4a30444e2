/**
 * Writes a database as SQL, for `d1 export`. workerd's own export rounds integers
 * beyond 2^53, and changes a text that has both a line break and `\n`.
 */
import { CommandError } from '../../../base/command-error.ts'

interface Sql {
  exec(text: string): { raw(): Iterable<string[]> }
}

/**
 * A statement of D1 has at most 100 kB, and hex doubles the bytes. Larger values are assembled in
 * the table PIECES.
 */
const STATEMENT_BYTES_MAX = 40_000
export const PIECES = 'raft_p2p_export_pieces'
/** An export of wrangler begins so too. */
export const EXPORT_START = 'PRAGMA defer_foreign_keys=TRUE;'
const TEXT = new TextDecoder('utf-8', { ignoreBOM: true })

export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** Yields the statements. Triggers come last, so that they do not fire for the restored rows. */
export function* dump(sql: Sql): Generator<string> {
  const schema = [
    ...sql
      .exec('SELECT type, name, sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY rowid')
      .raw(),
  ] as [string, string, string][]
  const own = schema.filter(([, name]) => !/^(_cf_|sqlite_)/i.test(name))
  yield `${EXPORT_START}\n`
  for (const [type, name, text] of own) {
    if (text.startsWith('CREATE VIRTUAL TABLE'))
      throw new CommandError(
        'command-failed',
        `an export as SQL needs ordinary tables, but ${name} is a virtual table`,
        'Add --sqlite, which writes the whole database as a SQLite file',
      )
    if (type !== 'trigger') yield ended(text)
  }
  for (const [type, name] of own) if (type === 'table') yield* rowsOf(sql, name)
  if (
    own.some(([type, , text]) => type === 'table' && /\bAUTOINCREMENT\b/i.test(text)) &&
    schema.some(([, name]) => name === 'sqlite_sequence')
  ) {
    yield 'DELETE FROM sqlite_sequence;\n'
    yield* rowsOf(sql, 'sqlite_sequence')
  }
  for (const [type, , text] of own) if (type === 'trigger') yield ended(text)
}

/** A definition may end in a comment, which would swallow a semicolon on its line. */
function ended(text: string): string {
  return /--.*$/.test(text) ? `${text}\n;\n` : `${text};\n`
}

function* rowsOf(sql: Sql, name: string): Generator<string> {
  const table = quotedName(name)
  const columns = [...sql.exec(`PRAGMA table_info(${table})`).raw()].map((row) =>
    quotedName(`${row[1]}`),
  )
  // SQLite itself prints the numbers, which keeps all their digits. Text and blobs are read as
  // bytes, after the four letters of their type.
  const cells = columns.map(
    (one) =>
      `iif(typeof(${one}) IN ('text', 'blob'), CAST(typeof(${one}) || ${one} AS BLOB), quote(${one}))`,
  )
  const rows: Iterable<(string | ArrayBuffer)[]> = sql.exec(`SELECT ${cells} FROM ${table}`).raw()
  for (const row of rows) {
    const pieces: string[] = []
    const values = row.map((cell, at) => {
      if (typeof cell === 'string') return cell
      const type = TEXT.decode(cell.slice(0, 4))
      const bytes = new Uint8Array(cell, 4)
      if (bytes.length * row.length <= STATEMENT_BYTES_MAX)
        return type === 'text' ? textOf(bytes) : hexOf(bytes)
      for (let from = 0; from < bytes.length; from += STATEMENT_BYTES_MAX) {
        pieces.push(
          `INSERT INTO ${PIECES} VALUES(${at},${hexOf(bytes.subarray(from, from + STATEMENT_BYTES_MAX))});\n`,
        )
      }
      return `(SELECT CAST(group_concat(bytes, '') AS ${type}) FROM ${PIECES} WHERE cell = ${at})`
    })
    const insert = `INSERT INTO ${table} (${columns}) VALUES(${values});\n`
    if (pieces.length === 0) yield insert
    else
      yield* [
        `CREATE TABLE ${PIECES} (cell, bytes);\n`,
        ...pieces,
        insert,
        `DROP TABLE ${PIECES};\n`,
      ]
  }
}

/**
 * Hex is needed for a NUL, which would end the statement, for carriage returns, which editors
 * change, and for invalid UTF-8.
 */
function textOf(bytes: Uint8Array): string {
  const text = TEXT.decode(bytes)
  return /[\0\r\ufffd]/.test(text)
    ? `CAST(${hexOf(bytes)} AS text)`
    : `'${text.replaceAll("'", "''")}'`
}

function hexOf(bytes: Uint8Array): string {
  return `X'${bytes.toHex()}'`
}
