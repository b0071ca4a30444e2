/** The SQL of `d1 execute`: a text, or a large export, which stays on the disk. */
import { createReadStream, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { unreadable } from '../../base/files/file-errors.ts'
import { expandHome, INPUT_BYTES_MAX, readTextStream } from '../../base/text/read.ts'
import { EXPORT_START } from '../../functions/workerd/inside/sql-dump.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { withWorkFolder } from './work-folder.ts'

export interface LargeExport {
  /** Its name in messages. */
  readonly name: string
  readonly path: string
  readonly sizeBytes: number
  /** A private folder for the import. */
  readonly folder: string
}

/**
 * An export above this size is imported on this machine (import.ts). On a slow host, this much SQL
 * already takes most of workerd's time limit.
 */
const LARGE_BYTES = 8 * 2 ** 20

export async function withSql<T>(
  invocation: Invocation,
  use: (sql: string | LargeExport) => Promise<T>,
): Promise<T> {
  const command = textFlag(invocation, 'command') ?? undefined
  if (command !== undefined && invocation.args[1] !== undefined)
    throw new UsageError('the SQL is given twice: as an argument and by --command')
  const sql = command ?? invocation.args[1]
  const file = textFlag(invocation, 'file')
  if ((sql === undefined) === (file === null))
    throw new UsageError(
      `d1 execute takes SQL or --file, but got ${file === null ? 'neither' : 'both'}`,
    )
  if (sql !== undefined) return use(sql)
  const name = file === '-' ? 'the SQL' : expandHome(`${file}`)
  const rest: AsyncIterableIterator<Uint8Array> = (
    file === '-' ? invocation.io.stdin : createReadStream(name)
  )[Symbol.asyncIterator]()
  const start = await startOf(rest).catch((error) => Promise.reject(unreadable(name, error)))
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield start
    yield* rest
  }
  const isLarge =
    start.length > LARGE_BYTES &&
    start.toString('utf8', 0, 100).trimStart().startsWith(EXPORT_START)
  if (!isLarge || switchFlag(invocation, 'dry-run'))
    return use(await readTextStream(whole(), name, INPUT_BYTES_MAX.sql))
  return withWorkFolder(async (folder) => {
    const path = file !== '-' && statSync(name).isFile() ? name : join(folder, 'export.sql')
    if (path === name) await rest.return?.()
    else for await (const piece of whole()) writeFileSync(path, piece, { flag: 'a' })
    return use({ name, path, folder, sizeBytes: statSync(path).size })
  })
}

async function startOf(input: AsyncIterator<Uint8Array>): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  for (let length = 0; length <= LARGE_BYTES;) {
    const { done, value } = await input.next()
    if (done) break
    pieces.push(value)
    length += value.length
  }
  return Buffer.concat(pieces)
}
