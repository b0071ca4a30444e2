/**
 * Finds out which machine and disk each backup folder is on, so that `status` can warn of backups
 * that would be lost with the cluster's data (rule 67). Each member checks its own machine, and
 * records the result in a replicated note.
 */

import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { decodeJsonObject } from '../base/json.ts'
import { CONFIG_FILES, isFolderLocation } from '../protocol/backup-files.ts'
import { isSameTarget, type Place, type UsedTarget } from './schedule.ts'

interface Looking {
  readonly directory: string
  readonly memberId: number
  readonly isMember: (id: number) => boolean
}

/**
 * Returns the known places, updated with what this member sees. It overrides another member's entry
 * only if it sees a greater risk. For example, n1 mounts a folder over the network, and n2 finds
 * that the folder is on its own data disk.
 */
export async function withOwnPlaces(
  known: readonly Place[],
  targets: readonly UsedTarget[],
  { directory, memberId, isMember }: Looking,
): Promise<Place[]> {
  const { dev } = await stat(directory)
  const places = [] as Place[]
  for (const target of targets) {
    if (!isFolderLocation(target.location) || places.some((one) => isSameTarget(one, target)))
      continue
    const before = known.find((one) => isSameTarget(one, target))
    const device = await deviceOf(target)
    const isBesideData = device === dev
    const isOpen = !before || before.member === memberId || !isMember(before.member)
    const { location, repository } = target
    if (device !== null && (isOpen || (isBesideData && !before.isBesideData)))
      places.push({ location, ...(repository && { repository }), member: memberId, isBesideData })
    else if (before) places.push(before)
  }
  return places
}

/**
 * Returns the device of the target's folder, or null if it is not on this machine. The repository
 * id is compared, because another target may have the same path here.
 */
async function deviceOf({ location, repository = '' }: UsedTarget): Promise<number | null> {
  for (const name of CONFIG_FILES) {
    // An unreadable folder counts as the target, because another user may have made a manual
    // backup.
    const isHere = await readFile(join(location, name)).then(
      (bytes) => `${decodeJsonObject(bytes)?.salt}`.startsWith(repository),
      ({ code }: NodeJS.ErrnoException) => code === 'EACCES',
    )
    if (isHere) return (await stat(location).catch(() => null))?.dev ?? null
  }
  return null
}
