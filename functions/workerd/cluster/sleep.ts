/**
 * When a stateful function (one that keeps data in its bucket) may *sleep*, which stops all its
 * instances (rest.ts), and when it must wake without a request.
 */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { linkedSignal } from '../../../client/signals.ts'
import { SERVER_CLASS } from '../server-program.ts'
import { type Registry, STAGES } from './registry.ts'
import type { StoredAlarms } from './stored-alarms.ts'

/**
 * A function with more data than this stays awake, because after a sleep each database is written
 * again.
 */
const DATABASE_BYTES_MAX = 8 * 2 ** 20
/**
 * Databases up to this size do not count. Only one that is used is written again, so many small
 * ones do not slow a request.
 */
const SMALL_BYTES_MAX = 512 * 1024
const WORKFLOWS_FOLDER = 'miniflare-workflows-'
/** A new instance needs a few seconds to take over the alarms. */
const LEAD_MS = 20_000
/** The wall clock may jump, so it is read again after this time. */
const CLOCK_MS = 5000

/**
 * Whether an object is still in memory, the databases are too large, or an alarm is due within
 * `withinMs`. An object in memory, as with a timer or a socket, has a WAL file, which workerd
 * deletes when it evicts the object.
 */
export async function mustStayAwake(
  alarms: StoredAlarms,
  objectsFolder: string,
  withinMs: number,
): Promise<boolean> {
  let bytes = 0
  for (const entry of await readdir(objectsFolder, { withFileTypes: true })) {
    // The object of a server stores nothing, and stays in memory until the function sleeps.
    if (entry.name === `class-${SERVER_CLASS}`) continue
    const folder = join(objectsFolder, entry.name)
    const files = entry.isDirectory() ? await readdir(folder) : []
    if (files.some((file) => /^[\da-f]{64}\.sqlite-wal$/.test(file))) return true
    if (entry.name.startsWith(WORKFLOWS_FOLDER)) continue
    for (const file of files.filter((one) => /^[\da-f]{64}\b.*\.sqlite$/.test(one))) {
      const { size } = await stat(join(folder, file))
      if (size > SMALL_BYTES_MAX) bytes += size
      if (bytes > DATABASE_BYTES_MAX) return true
    }
  }
  return (await alarms.firstDueMs()) - LEAD_MS < Date.now() + withinMs
}

/**
 * Resolves shortly before an alarm, or when another host runs the function, so that this one can
 * take over. Only an instance sets alarms, so they are read again only when the registry changes.
 */
export async function untilNeeded(
  alarms: StoredAlarms,
  registry: Registry,
  name: string,
  end: AbortSignal,
): Promise<void> {
  while (!end.aborted) {
    const { instances, revision } = await registry.list()
    if (
      instances.some(
        (one) => one.name === name && one.stage === STAGES.ready && one.rest !== 'asleep',
      )
    )
      return
    const dueMs = (await alarms.firstDueMs()) - LEAD_MS
    const round = linkedSignal(end)
    const due = async (): Promise<boolean> => {
      while (Date.now() < dueMs && !round.signal.aborted)
        await SYSTEM_CLOCK.wait(CLOCK_MS, round.signal)
      return true
    }
    if (
      await Promise.race([due(), registry.changed(revision, round.signal)]).finally(() =>
        round.abort(),
      )
    )
      return
  }
}
