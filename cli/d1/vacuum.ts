/**
 * `d1 vacuum` and `functions vacuum`: store databases again, without what was deleted from them.
 */

import { statSync } from 'node:fs'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { checkName } from '../../functions/build/names.ts'
import type { LaneFile } from '../../functions/databases/replay.ts'
import { vacuumed } from '../../functions/databases/sqlite-file.ts'
import { FINAL_END, StoredObject } from '../../functions/databases/stored-object.ts'
import { presentOf, recordAt } from '../../functions/store/versions.ts'
import { sharedStores, storeText } from '../../functions/store/workerd-bindings.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { OBJECTS_PREFIX } from '../../functions/workerd/data-paths.ts'
import type { Access } from '../../hosting/access.ts'
import { databaseFileOf } from '../../objects/databases/format.ts'
import { pastable } from '../../options/data-flag.ts'
import { alarmIndexIn } from '../../protocol/alarm-index.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Run,
  report,
  textFlag,
  warn,
} from '../command.ts'
import { withAccess } from '../functions/functions.ts'
import type { ObjectPath } from '../objects/paths.ts'
import { pagesOf } from '../objects/requests.ts'
import { stallMsOf } from '../objects/transfer.ts'
import { mayProceed } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { withDatabase } from './database.ts'
import { whilePaused } from './pause.ts'
import { withWorkFolder } from './work-folder.ts'

export const vacuumDatabase: Run = (invocation) =>
  withDatabase(
    invocation,
    'vacuum',
    invocation.args[0] ?? '',
    textFlag(invocation, 'function'),
    ({ access, name, path }) => vacuum(invocation, access, name, path.key),
  )

export const vacuumFunction: Run = (invocation) => {
  const [name = ''] = invocation.args
  checkName(name)
  return withAccess(invocation, async (access) => {
    const record = await recordAt(access, name)
    if (record === null) throw new CommandError('not-found', `there is no function ${name}`)
    for (const { kept, keeper } of sharedStores(record.bindings.workerd)) {
      if (kept.type !== 'd1') continue
      const command = onCluster(`d1 vacuum ${pastable(kept.database)} --function ${keeper}`)
      warn(
        invocation.io,
        advice`the ${storeText(kept)} is left out, because ${keeper} keeps it. Vacuum it with: ${command}`,
      )
    }
    return vacuum(invocation, access, name, OBJECTS_PREFIX)
  })
}

async function vacuum(
  invocation: Invocation,
  access: Access,
  name: string,
  prefix: string,
): Promise<number> {
  const { client } = access
  const bucket = bucketOf(name)
  const { folders, storedBytes } = await changedIn(access, { bucket, key: prefix })
  // The index of alarms has the names of objects, so it is vacuumed with them, but does not count.
  const count = folders.size - Number(folders.has(alarmIndexIn()))
  const value = { name, databases: count, bytesBefore: 0, bytesAfter: 0 }
  if (count === 0) return report(invocation, value, ['There is nothing to vacuum.'])
  const databases = counted(count, 'database')
  const what = [
    `This downloads ${databases} (${sizeText(storedBytes)}), and stores what is not deleted.`,
    `${name} stops meanwhile, and its requests wait for up to 30 s.`,
  ]
  if (!(await mayProceed(invocation, { what, value: { name, storedBytes } }))) return EXIT.ok
  await withWorkFolder((folder) =>
    withProgress(invocation, { label: name, unit: 'bytes', total: null }, async (advance) => {
      const place = { stallMs: stallMsOf(invocation), client, folder, advance }
      const open = (key: string): StoredObject => new StoredObject(place, { bucket, key })
      // The app is paused for the vacuum. To shorten that pause, download the first database while
      // the app still runs. That copy is used only if the app's version changes by the pause alone,
      // and not by an `undo` too.
      const { version } = await presentOf(access, name)
      const [first = ''] = folders
      const early = open(first)
      await early.fetch()
      await whilePaused(invocation.io, access, name, async (confirm, paused) => {
        for (const key of folders) {
          const object = key === first && paused.version === version + 1 ? early : open(key)
          const lanes: LaneFile[] = []
          for (const lane of await object.fetch()) {
            value.bytesBefore += statSync(lane.path).size
            const path = await vacuumed(lane.path)
            value.bytesAfter += statSync(path).size
            lanes.push({ ...lane, path })
          }
          await object.replace(lanes, confirm)
        }
      })
    }),
  )
  return report(invocation, value, [
    `vacuumed ${databases} of ${name}: from ${sizeText(value.bytesBefore)} to ${sizeText(value.bytesAfter)}`,
    'Earlier restore points and backups still hold the deleted data.',
  ])
}

/** Returns the folders of the Durable Objects that were opened since their last vacuum. */
async function changedIn(
  { client }: Access,
  path: ObjectPath,
): Promise<{ readonly folders: ReadonlySet<string>; readonly storedBytes: number }> {
  const found = { folders: new Set<string>(), storedBytes: 0 }
  try {
    for await (const { files } of pagesOf(client, path, '')) {
      for (const { key, size } of files) {
        const file = databaseFileOf(key)
        if (file === null || file.end === FINAL_END) continue
        found.folders.add(file.folder)
        found.storedBytes += size
      }
    }
  } catch (error) {
    if (failureOf(error).code !== 'not-found') throw error
  }
  return found
}
