/**
 * Finds out where the folders with this cluster's backups are, so that `status` counts only those
 * that can outlast the machines (rule 67). Each member looks on its own machine, and notes what it
 * finds for all.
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
 * Returns the places of the targets, with what this member sees. Its view replaces that of another
 * member only if it is worse, as when n1 mounts a folder of n2's data disk.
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

/** Returns null unless this machine has the target. Another one may have the same path. */
async function deviceOf({ location, repository = '' }: UsedTarget): Promise<number | null> {
  for (const name of CONFIG_FILES) {
    // The folder of a backup by hand may belong to another user.
    const isHere = await readFile(join(location, name)).then(
      (bytes) => `${decodeJsonObject(bytes)?.salt}`.startsWith(repository),
      ({ code }: NodeJS.ErrnoException) => code === 'EACCES',
    )
    if (isHere) return (await stat(location).catch(() => null))?.dev ?? null
  }
  return null
}
