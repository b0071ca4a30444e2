/** Maps a key to a path that stays within a local folder. */
import { lstatSync, mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'

/**
 * Creates the folders of a key below `folder`, and returns the file's path, or null if the key only
 * marks a folder. Throws if the key or a symbolic link could lead outside `folder`. Each folder on
 * the path is added to `passed`. If `passed` is null, no folder is created.
 */
export function placeOf(
  folder: string,
  key: string,
  isEmpty: boolean,
  passed?: Set<string> | null,
): string | null {
  const names = key.split('/')
  const isMarker = isEmpty && names.at(-1) === ''
  if (names.slice(0, isMarker ? -1 : undefined).some((one) => ['', '.', '..'].includes(one)))
    throw new CommandError('unwritable', 'its key is no path within a folder, so get it alone')
  let place = resolve(folder)
  for (const name of names.slice(0, -1)) {
    place = join(place, name)
    const found = lstatSync(place, { throwIfNoEntry: false })
    if (found === undefined && passed !== null) mkdirSync(place)
    if (found?.isDirectory() === false)
      throw new CommandError('unwritable', `${place} must be a folder, but is a file or a link`)
    passed?.add(place)
  }
  return isMarker ? null : join(place, `${names.at(-1)}`)
}
