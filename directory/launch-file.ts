/** `launch.json`: how the node of a data directory was last run, and what starts it again. */
import { decodeJson, encodeJson } from '../base/json.ts'
import { advice, locally, type Text } from '../base/pure/advice.ts'
import { listOf, objectOf, optional, text } from '../base/pure/shapes.ts'
import { dataFlag } from '../options/data-flag.ts'
import { isLaunch, type Launch, startAdvice } from '../protocol/launch.ts'
import { readSmall } from './directory.ts'
import type { Disk } from './disk.ts'
import { LAUNCH_FILE } from './file-names.ts'
import { standingIn } from './identity-file.ts'
import { StorageError } from './storage-error.ts'

export interface StoredLaunch {
  readonly launch: Launch
  /** The flags with which `start` runs the node that `join` has run. */
  readonly flags?: readonly string[] | undefined
  /** The files and folders outside the directory that have its secrets, which `run` hides. */
  readonly secrets?: readonly string[] | undefined
}

const isStored = objectOf({
  /**
   * The directory that the file was written for. A copy of the directory must not get the
   * original's flags, such as its `--objects-dir`.
   */
  directory: text(4096),
  launch: isLaunch,
  flags: optional(listOf(text(16_384), 256)),
  secrets: optional(listOf(text(4096), 16)),
})

export function writeLaunch(disk: Disk, directory: string, stored: StoredLaunch): void {
  const path = `${directory}/${LAUNCH_FILE}`
  const bytes = encodeJson({ directory, ...stored })
  // The write is skipped if nothing has changed, so that it cannot fail on a full disk.
  if (!Buffer.from(bytes).equals(disk.read(path) ?? new Uint8Array(0))) disk.replace(path, bytes)
}

/** Returns null if the file is missing or damaged. */
export function storedLaunch(disk: Disk, directory: string): StoredLaunch | null {
  try {
    const value = decodeJson(readSmall(disk, `${directory}/${LAUNCH_FILE}`) ?? new Uint8Array(0))
    return isStored(value) && value.directory === directory ? value : null
  } catch (error) {
    if (error instanceof StorageError) return null
    throw error
  }
}

/** Says what to do about a stopped node. `text` has no final punctuation. */
export function revival(
  disk: Disk,
  directory: string,
  launch: Launch | null = storedLaunch(disk, directory)?.launch ?? null,
): { readonly text: string; readonly command: Text | null } {
  const standing = standingIn(disk, directory)
  if (standing === 'removed')
    return {
      text: 'It was removed from its cluster, and cannot start. To archive its data, so that it can enter as a new member',
      command: locally(`rejoin ${dataFlag(directory)}`),
    }
  // If the node has not found a cluster yet, advising `start` would make it create one of its own.
  const isBlank = standing === 'blank' && ['join', 'start'].includes(launch?.by ?? '')
  if (launch === null || isBlank)
    return { text: 'Start it with the same start, join or service as before', command: null }
  const { how, command } = startAdvice(launch, dataFlag(directory), true)
  return { text: `Start it as before${how}`, command }
}

export function revivalText(...given: Parameters<typeof revival>): Text {
  const { text, command } = revival(...given)
  return command === null ? text : advice`${text}: ${command}`
}
