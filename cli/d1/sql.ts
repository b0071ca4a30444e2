/** `d1 execute`. */

import { decodeJson } from '../../base/json.ts'
import { onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { INPUT_BYTES_MAX, readTextFile } from '../../base/text/read.ts'
import { pastable } from '../../options/data-flag.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
} from '../command.ts'
import { reportsDryRun } from '../output/confirm.ts'
import { alignedLines } from '../output/tables.ts'
import { type Found, withDatabase } from './database.ts'
import { importExport } from './import.ts'
import { type LargeExport, withSql } from './sql-input.ts'

/** A cell of a result. A blob is a list of its bytes. */
type Cell = string | number | number[] | null

interface Result {
  readonly columns: readonly string[]
  readonly rows: readonly Cell[][]
  readonly meta: { readonly changes: number }
  /** In a dry run, the tables that the SQL drops. */
  readonly dropped?: readonly string[]
}

export const execute: Run = async (invocation) => {
  const [database = ''] = invocation.args
  const owner = textFlag(invocation, 'function')
  const {
    columns,
    rows,
    meta,
    dropped = [],
  } = await withSql(invocation, (input) =>
    withDatabase(invocation, 'execute', database, owner, (found) => run(invocation, found, input)),
  )
  const value = { columns, rows, changes: meta.changes }
  const changed = `${meta.changes} ${meta.changes === 1 ? 'row' : 'rows'}`
  const what = [`This changes ${changed}.`, ...dropped.map((one) => `It drops the table ${one}.`)]
  if (reportsDryRun(invocation, { what, value })) return EXIT.ok
  const lines =
    columns.length === 0
      ? [`OK, ${changed} changed`]
      : alignedLines(
          columns.map(textOf),
          rows.map((row) => row.map(textOf)),
        )
  return report(invocation, value, lines)
}

async function run(
  invocation: Invocation,
  found: Found,
  input: string | LargeExport,
): Promise<Result> {
  if (typeof input === 'string') {
    if (/^\s*VACUUM[\s;]*$/i.test(input))
      throw new CommandError(
        'command-failed',
        'VACUUM cannot run in a transaction, and has a command of its own',
        onCluster(`d1 vacuum ${pastable(found.database)} --function ${found.name}`),
      )
    const isDryRun = switchFlag(invocation, 'dry-run')
    return decodeJson(await found.ask({ type: 'execute', sql: input, isDryRun })) as Result
  }
  const changes = await importExport(invocation, found, input)
  if (changes !== null) return { columns: [], rows: [], meta: { changes } }
  return run(invocation, found, readTextFile(input.path, INPUT_BYTES_MAX.sql))
}

function textOf(cell: Cell): string {
  return Array.isArray(cell)
    ? `X'${Buffer.from(cell).toString('hex')}'`
    : escapeControls(`${cell ?? 'NULL'}`)
}
