/**
 * `functions mend`: lets a database open whose log has a gap. In 0.5.0 a late write could replace a
 * merged batch, and the changes that were only in that batch are gone.
 */
import { bucketOf } from '../../functions/workerd/account.ts'
import { OBJECTS_PREFIX } from '../../functions/workerd/data-paths.ts'
import { databaseFileOf } from '../../objects/databases/format.ts'
import { CommandError, EXIT, markDone, type Run, report } from '../command.ts'
import { checkName } from '../functions/names.ts'
import { ask, filesAt, withFiles } from '../objects/requests.ts'
import { mayProceed } from '../output/confirm.ts'
import type { LaneFile } from './copy/replay.ts'
import { withSqlite } from './copy/sqlite-file.ts'
import { StoredObject } from './copy/stored-object.ts'
import { withWorkFolder } from './copy/work-folder.ts'

export const mend: Run = (invocation) => {
  const [name = '', id = ''] = invocation.args
  checkName(name)
  const bucket = bucketOf(name)
  return withFiles(invocation, 'admin', async (client) => {
    const files = await filesAt(client, { bucket, key: OBJECTS_PREFIX })
    const key = files
      .map((one) => databaseFileOf(one.key)?.folder)
      .find((one) => one?.endsWith(`/${id}/`))
    if (key === undefined)
      throw new CommandError('not-found', `${name} has no stored object with the id ${id}`)
    return withWorkFolder(async (folder) => {
      const object = new StoredObject({ invocation, client, folder, advance() {} }, { bucket, key })
      const gap = await object.fetchAroundGap()
      if (gap === null)
        return report(invocation, { name, id, hasGap: false }, ['Its log is whole.'])
      const isBridged = gap.across !== null && (await areSound(gap.across))
      const what = [
        `The log of the object ${id} of ${name} lacks some writes from after ${new Date(gap.sinceMs).toISOString()}.`,
        isBridged
          ? "It keeps all later writes, and passes SQLite's integrity check. Those of the gap may be missing, also in part."
          : 'The later writes do not make a sound database without them, so it goes back to that time.',
      ]
      const value = { name, id, hasGap: true, sinceMs: gap.sinceMs, keepsLaterWrites: isBridged }
      if (!(await mayProceed(invocation, { what, value }))) return EXIT.ok
      await ask(client, 'takePoint', { reason: `before functions mend ${name}` })
      markDone(invocation, 'a restore point has the damaged log')
      await object.store((isBridged && gap.across) || gap.before)
      return report(invocation, value, [
        ...what,
        'It opens again. An earlier restore point or backup may have the missing writes.',
      ])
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
