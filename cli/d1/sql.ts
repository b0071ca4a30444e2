/** `d1 execute` and `d1 export`. */

import { decodeJson } from '../../base/json.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome, INPUT_BYTES_MAX, readTextFile, readTextStream } from '../../base/text/read.ts'
import {
  EXIT,
  type Invocation,
  type Run,
  reportData,
  switchFlag,
  textFlag,
  UsageError,
} from '../command.ts'
import { reportsDryRun } from '../output/confirm.ts'
import { reportOutput, withOutput } from '../output/output-file.ts'
import { alignedLines } from '../output/tables.ts'
import { withDatabase } from './database.ts'

/** A blob is a list of its bytes. */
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
  const sql = await sqlOf(invocation)
  const answer = await withDatabase(
    invocation,
    'execute',
    database,
    textFlag(invocation, 'function'),
    (ask) => ask({ type: 'execute', sql, isDryRun: switchFlag(invocation, 'dry-run') }),
  )
  const { columns, rows, meta, dropped = [] } = decodeJson(answer) as Result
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
  return reportData(invocation, value, lines)
}

export const exportDatabase: Run = async (invocation) => {
  const [database = '', given = ''] = invocation.args
  const file = expandHome(given)
  const sizeBytes = await withOutput(invocation, file, async (write) => {
    const sql = await withDatabase(
      invocation,
      'export',
      database,
      textFlag(invocation, 'function'),
      (ask) => ask({ type: 'export' }),
    )
    await write(sql)
    return sql.length
  })
  return reportOutput(invocation, file, { database, file, sizeBytes }, [
    `exported ${database}: ${sizeBytes} bytes of SQL`,
  ])
}

async function sqlOf(invocation: Invocation): Promise<string> {
  const command = textFlag(invocation, 'command') ?? undefined
  if (command !== undefined && invocation.args[1] !== undefined)
    throw new UsageError('the SQL is given twice: as an argument and by --command')
  const [sql, file] = [command ?? invocation.args[1], textFlag(invocation, 'file')]
  if ((sql === undefined) === (file === null))
    throw new UsageError(
      `d1 execute takes SQL or --file, but got ${file === null ? 'neither' : 'both'}`,
    )
  if (file === '-') return readTextStream(invocation.io.stdin, 'the SQL', INPUT_BYTES_MAX.sql)
  return sql ?? readTextFile(expandHome(`${file}`), INPUT_BYTES_MAX.sql)
}

function textOf(cell: Cell): string {
  return Array.isArray(cell)
    ? `X'${Buffer.from(cell).toString('hex')}'`
    : escapeControls(`${cell ?? 'NULL'}`)
}
