/**
 * `functions mend`: repairs a database that cannot be opened because its log has a gap. A log that
 * was stored below feature level 6 may have one, where a delayed write has overwritten a file into
 * which several files of the log had been merged (objects/databases/log-merger.ts). The changes
 * that were only in that file are lost.
 */

import { takePoint } from '../../client/admin/safety-point.ts'
import type { Client } from '../../client/client.ts'
import { checkName } from '../../functions/build/names.ts'
import type { LaneFile } from '../../functions/databases/replay.ts'
import { withSqlite } from '../../functions/databases/sqlite-file.ts'
import { StoredObject } from '../../functions/databases/stored-object.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { OBJECTS_PREFIX } from '../../functions/workerd/data-paths.ts'
import { databaseFileOf } from '../../objects/databases/format.ts'
import { ALARM_INDEX_ID } from '../../protocol/alarm-index.ts'
import { CommandError, EXIT, type Invocation, markDone, type Run, report } from '../command.ts'
import { withAccess } from '../functions/functions.ts'
import type { ObjectPath } from '../objects/paths.ts'
import { filesAt } from '../objects/requests.ts'
import { stallMsOf } from '../objects/transfer.ts'
import { mayProceed } from '../output/confirm.ts'
import { whilePaused } from './pause.ts'
import { withWorkFolder } from './work-folder.ts'

const WHOLE = 'Its log is whole.'
const LOST_ALARMS =
  'This is the index of alarms. An alarm that it lacks runs only after its object has been called.'

export const mend: Run = (invocation) => {
  const [name = '', id = ''] = invocation.args
  checkName(name)
  const bucket = bucketOf(name)
  return withAccess(invocation, async (access) => {
    const { client } = access
    const files = await filesAt(client, { bucket, key: OBJECTS_PREFIX })
    const key = files
      .map((one) => databaseFileOf(one.key)?.folder)
      .find((one) => one?.endsWith(`/${id}/`))
    if (key === undefined)
      throw new CommandError('not-found', `${name} has no stored object with the id ${id}`)
    const path = { bucket, key }
    const planned = await withLogRepair(invocation, client, path, async (repair) => repair)
    if (planned === null) return report(invocation, { name, id, hasGap: false }, [WHOLE])
    const { sinceMs, keepsLaterWrites } = planned
    const what = [
      `The log of the object ${id} of ${name} lacks some writes from after ${new Date(sinceMs).toISOString()}.`,
      keepsLaterWrites
        ? "It keeps all later writes, and passes SQLite's integrity check. Those of the gap may be missing, also in part."
        : 'The later writes do not make a sound database without them, so it goes back to that time.',
      ...(id === ALARM_INDEX_ID ? [LOST_ALARMS] : []),
    ]
    const value = { name, id, hasGap: true, sinceMs, keepsLaterWrites }
    if (!(await mayProceed(invocation, { what, value }))) return EXIT.ok
    // Pause the app, because it may still run: a gap only keeps the next host from opening the
    // database. A host that kept running would append writes after the repaired snapshot.
    const isRepaired = await whilePaused(invocation.io, access, name, (confirm) =>
      withLogRepair(invocation, client, path, async (repair) => {
        if (repair.sinceMs !== sinceMs || repair.keepsLaterWrites !== keepsLaterWrites)
          throw new CommandError(
            'compare-failed',
            'the log has changed since the plan, so nothing was changed',
            'Run the command again',
          )
        await takePoint(client, `before functions mend ${name}`)
        markDone(invocation, 'a restore point has the damaged log')
        await repair.store(confirm)
        return true
      }),
    )
    if (isRepaired === null) return report(invocation, { name, id, hasGap: false }, [WHOLE])
    return report(invocation, value, [
      ...what,
      'It opens again. An earlier restore point or backup may have the missing writes.',
    ])
  })
}

interface LogRepair {
  readonly sinceMs: number
  /** Whether the writes after the gap can stay. */
  readonly keepsLaterWrites: boolean
  /** Stores the repaired database. Call it only inside `work`, while the local copy exists. */
  store(confirm: () => Promise<void>): Promise<void>
}

/**
 * Downloads the Durable Object at `path`, and passes the planned repair to `work`. Returns null
 * without calling `work` if the object's log has no gap.
 */
function withLogRepair<T>(
  invocation: Invocation,
  client: Client,
  path: ObjectPath,
  work: (repair: LogRepair) => Promise<T>,
): Promise<T | null> {
  return withWorkFolder(async (folder) => {
    const object = new StoredObject(
      { stallMs: stallMsOf(invocation), client, folder, advance() {} },
      path,
    )
    const gap = await object.fetchAroundGap()
    if (gap === null) return null
    const bridged = gap.across !== null && (await areSound(gap.across)) ? gap.across : null
    return work({
      sinceMs: gap.sinceMs,
      keepsLaterWrites: bridged !== null,
      store: (confirm) => object.store(bridged ?? gap.before, confirm),
    })
  })
}

async function areSound(lanes: readonly LaneFile[]): Promise<boolean> {
  for (const { path } of lanes) {
    const verdict = await withSqlite(path, (database) => {
      database.exec('PRAGMA ignore_check_constraints=ON')
      return database.get('PRAGMA integrity_check(1)')?.integrity_check
    }).catch((error: CommandError) =>
      error.code === 'command-failed' ? null : Promise.reject(error),
    )
    if (verdict !== 'ok') return false
  }
  return true
}
