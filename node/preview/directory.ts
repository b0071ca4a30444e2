/**
 * Recognises a data directory of the preview, the version before the first release, and says what
 * to do with it. Changes nothing.
 */

import { advice, joined, locally, type Text } from '../../base/pure/advice.ts'
import { hasLeft } from '../../directory/directory.ts'
import type { Disk, HostDisk } from '../../directory/disk.ts'
import { LOG_FOLDER } from '../../directory/file-names.ts'
import { isLocked } from '../../directory/lock.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { dataFlag } from '../../options/data-flag.ts'
import { readIdentity } from '../storage/identity.ts'
import { isPreviewLog } from './log.ts'

/**
 * Whether the directory holds data of the preview. False for a node that never belonged to a
 * cluster: this version uses its identity as it is.
 */
export function isPreviewDirectory(disk: Disk, path: string): boolean {
  if (!isPreviewLog(disk, `${path}/${LOG_FOLDER}`)) return false
  try {
    return readIdentity(disk, path)?.clusterId !== null
  } catch (failure) {
    // With a damaged identity it still counts as the preview's. The import then reports the damage.
    if (failure instanceof StorageError) return true
    throw failure
  }
}

export function importCommand(path: string): Text {
  return locally(`recover ${dataFlag(path)}`)
}

/**
 * Returns the message that refuses a start on data of the preview, or null for other data. It is
 * also null when the directory is locked or its node has left the cluster: `takeDirectory` handles
 * both.
 */
export async function previewRefusal(disk: HostDisk, path: string): Promise<Text | null> {
  if (!isPreviewDirectory(disk, path) || hasLeft(disk, path)) return null
  if (await isLocked(disk, path)) return null
  return joined([
    `${path} holds data of the preview of raft-p2p, which must be imported first. Nothing was changed. Stop all nodes of the old `,
    advice`cluster, and run \`${importCommand(path)}\` on one of them. If another node has imported the cluster already, run `,
    advice`\`${locally(`rejoin ${dataFlag(path)}`)}\` instead.`,
  ])
}
