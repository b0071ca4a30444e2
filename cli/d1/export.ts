/** `d1 export`. It reads the database from the bucket, so the app goes on undisturbed. */

import { createReadStream, statSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { expandHome } from '../../base/text/read.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { makeStandalone, statementsIn, withSqlite } from '../../functions/databases/sqlite-file.ts'
import { StoredObject } from '../../functions/databases/stored-object.ts'
import { stoppedText } from '../../functions/store/record.ts'
import { presentOf } from '../../functions/store/versions.ts'
import { CommandError, type Run, switchFlag, textFlag } from '../command.ts'
import { stallMsOf } from '../objects/transfer.ts'
import { reportOutput, type Write, withOutput } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import { type Found, withDatabase } from './database.ts'
import { withWorkFolder } from './work-folder.ts'

const PIECE_CHARS = 2 ** 20

export const exportDatabase: Run = async (invocation) => {
  const [database = '', given = ''] = invocation.args
  const file = expandHome(given)
  const owner = textFlag(invocation, 'function')
  const isSqlite = switchFlag(invocation, 'sqlite')
  const task = { label: database, unit: 'bytes', total: null } as const
  const sizeBytes = await withOutput(invocation, file, (write) =>
    withWorkFolder(async (folder) => {
      const [lane] = await withDatabase(invocation, 'export', database, owner, (found) =>
        withProgress(invocation, task, (advance) => {
          const place = {
            stallMs: stallMsOf(invocation),
            client: found.access.client,
            folder,
            advance,
          }
          return unlessRestored(found, () => new StoredObject(place, found.path).fetch())
        }),
      )
      // An empty file is an empty database to SQLite.
      if (isSqlite) return lane ? writeFile(lane.path, write) : 0
      return withSqlite(lane?.path ?? null, (copy) => writeAll(statementsIn(copy), write))
    }),
  )
  return reportOutput(invocation, file, { database, file, sizeBytes }, [
    `exported ${database}: ${sizeBytes} bytes ${isSqlite ? 'as a SQLite file' : 'of SQL'}`,
  ])
}

/**
 * Runs `read`, and repeats it if the app's version has changed meanwhile. An `undo` replaces the
 * database's files one by one, so a concurrent read could mix old and new files.
 */
async function unlessRestored<T>({ access, name }: Found, read: () => Promise<T>): Promise<T> {
  for (;;) {
    const { version, stopped } = await persistently(() => presentOf(access, name))
    if (stopped?.is === 'restoring' && !stopped.isWhole)
      throw new CommandError('unsafe', stoppedText(name, stopped))
    const result = await read()
    if ((await persistently(() => presentOf(access, name))).version === version) return result
  }
}

async function writeFile(path: string, write: Write): Promise<number> {
  makeStandalone(path)
  for await (const piece of createReadStream(path)) await write(piece)
  return statSync(path).size
}

async function writeAll(statements: Iterable<string>, write: Write): Promise<number> {
  let piece = ''
  let sizeBytes = 0
  const flush = async (): Promise<void> => {
    const bytes = Buffer.from(piece)
    piece = ''
    sizeBytes += bytes.length
    await write(bytes)
    // Writes to a file are synchronous, so yield to the event loop to let signal handlers run.
    await setImmediate()
  }
  for (const statement of statements) {
    piece += statement
    if (piece.length >= PIECE_CHARS) await flush()
  }
  await flush()
  return sizeBytes
}
