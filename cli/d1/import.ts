/**
 * Imports a large export. workerd could not hold it in one transaction, so the database is built on
 * this machine, and replaces an empty one in one step.
 */

import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import type { Database } from 'node-sqlite3-wasm'
import { decodeJson } from '../../base/json.ts'
import { INPUT_BYTES_MAX } from '../../base/text/read.ts'
import { reword, runAsWorkerd, withSqlite } from '../../functions/databases/sqlite-file.ts'
import { StoredObject } from '../../functions/databases/stored-object.ts'
import { PIECES } from '../../functions/workerd/inside/sql-dump.ts'
import { statementsOf } from '../../functions/workerd/inside/sql-statements.ts'
import { CommandError, failureOf, type Invocation } from '../command.ts'
import { stallMsOf } from '../objects/transfer.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import type { Found } from './database.ts'
import { whilePaused } from './pause.ts'
import type { LargeExport } from './sql-input.ts'

const ANY_TABLE =
  "SELECT name FROM sqlite_schema WHERE name NOT GLOB '_cf_*' AND name NOT GLOB 'sqlite_*' LIMIT 1"
const OF_EXPORT = new RegExp(
  `^(INSERT INTO |CREATE (TABLE|(UNIQUE )?INDEX|VIEW|TRIGGER)\\b|(PRAGMA defer_foreign_keys=TRUE|DELETE FROM sqlite_sequence|ANALYZE sqlite_schema|DROP TABLE ${PIECES})$)`,
  'i',
)
/** workerd cannot open a database that has a wider table. */
const COLUMNS_MAX = 100
const PIECE_BYTES = 2 ** 20
/** The limit for one statement. It is large enough for the largest row of D1, written in hex. */
const STATEMENT_CHARS_MAX = 9 * PIECE_BYTES

/**
 * Returns the number of changed rows. Returns null if the file cannot be imported this way but is
 * small enough for the caller to run it as an ordinary transaction.
 */
export async function importExport(
  invocation: Invocation,
  { access, name, database, path, ask }: Found,
  input: LargeExport,
): Promise<number | null> {
  const refuseTable = (table: unknown): void => {
    if (table === undefined) return
    throw new CommandError(
      'command-failed',
      `an export of this size needs an empty database, but ${database} has the table ${table}. Nothing was changed`,
    )
  }
  const lane = { name: 'db', path: join(input.folder, 'new.sqlite') }
  const task = { label: database, unit: 'bytes', total: input.sizeBytes } as const
  let changes: number
  try {
    // Check that the database is empty. The query also makes workerd create it if it is missing.
    const answer = decodeJson(await ask({ type: 'execute', sql: ANY_TABLE }))
    refuseTable((answer as { readonly rows: readonly string[][] }).rows[0])
    changes = await withProgress(invocation, task, (advance) =>
      withSqlite(lane.path, (built) => fill(built, input, advance)),
    )
  } catch (error) {
    if (failureOf(error).code === 'command-failed' && input.sizeBytes <= INPUT_BYTES_MAX.sql)
      return null
    throw error
  }
  await withProgress(invocation, { ...task, total: null }, (advance) =>
    whilePaused(invocation.io, access, name, async (confirm) => {
      const place = {
        stallMs: stallMsOf(invocation),
        client: access.client,
        folder: input.folder,
        advance,
      }
      const object = new StoredObject(place, path)
      for (const present of await object.fetch())
        refuseTable(await withSqlite(present.path, (one) => one.get(ANY_TABLE)?.name))
      await object.replace([lane], confirm)
    }),
  )
  return changes
}

async function fill(database: Database, input: LargeExport, advance: Advance): Promise<number> {
  const failure = (what: string): CommandError =>
    new CommandError('command-failed', `${input.name}: ${what}. Nothing was changed`)
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const originals: [string, string][] = []
  let text = ''
  let line = 1
  const lineAt = (at: number): number => line + text.slice(0, at).split('\n').length - 1
  const run = (piece?: Buffer): void => {
    let start = 0
    let end = 0
    try {
      text += decoder.decode(piece, { stream: piece !== undefined })
      for (const one of statementsOf(text, piece !== undefined)) {
        ;[start, end] = [one.start, one.start + one.sql.length]
        if (!OF_EXPORT.test(one.sql) || one.sql.includes('\0'))
          throw new Error('a file of this size must be an unchanged export')
        const ran = runAsWorkerd(database, one.sql)
        if (ran !== one.sql && /^CREATE/i.test(ran)) originals.push([ran, one.sql])
      }
      if (text.length - end > STATEMENT_CHARS_MAX) throw new Error('a statement does not end')
    } catch (error) {
      const { message } = error as Error
      throw /^(database or )?disk /.test(message)
        ? error
        : failure(`line ${lineAt(start)}: ${message}`)
    }
    ;[line, text] = [lineAt(end), text.slice(end)]
  }
  database.exec('PRAGMA cache_size=-32000; BEGIN')
  for await (const piece of createReadStream(input.path, { highWaterMark: PIECE_BYTES })) {
    run(piece)
    advance(piece.length)
  }
  run()
  database.exec('COMMIT')
  const orphan = database.get('PRAGMA foreign_key_check')
  if (orphan) throw failure(`a row of ${orphan.table} refers to no row of ${orphan.parent}`)
  const wide = database.get('SELECT name FROM pragma_table_list WHERE ncol > ?', COLUMNS_MAX)
  if (wide) throw failure(`${wide.name} has more than ${COLUMNS_MAX} columns`)
  const changes = Number(database.get('SELECT total_changes() AS count')?.count)
  reword(database, originals)
  return changes
}
