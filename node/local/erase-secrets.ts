/**
 * Erases what would let the next owner of a machine into the cluster that its node has left. The
 * log and the snapshots go too: they hold the members' secret, which yields the tokens together
 * with the topic of any old invitation, and the key of the backups, which hold the admin token.
 */

import {
  archive,
  archivesIn,
  type DataDirectory,
  dataRoot,
  hasLeft,
  removeEndpoint,
} from '../../directory/directory.ts'
import {
  FUNCTIONS_FOLDER,
  INVITATION_FILE,
  LOG_FOLDER,
  RESEEDED_FOLDER,
  RESEEDING_FOLDER,
  SNAPSHOT_FOLDER,
  TOPIC_FILE,
} from '../../directory/file-names.ts'
import { setFormerTopics } from '../../directory/former-topics.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { forgetPhrase } from '../../directory/topic-cache.ts'
import { copyId, succeeds } from '../founding/succession.ts'
import { readIdentity } from '../storage/identity.ts'

const OF_A_NODE = [LOG_FOLDER, SNAPSHOT_FOLDER, RESEEDING_FOLDER, RESEEDED_FOLDER, INVITATION_FILE]

/**
 * Does nothing unless the directory's node has left. The caller holds the lock, and the log is
 * closed. The identity stays, so a second call finishes the work after a crash. Throws
 * StorageError.
 *
 * An archive is erased if it belongs to the same cluster, or to one that this cluster was recovered
 * or restored from, because that has the same secret. Any other may be the last copy of its data.
 */
export function eraseSecrets(directory: string): void {
  if (!hasLeft(nodeDisk, directory)) return
  const topic = readTopic(nodeDisk, directory)
  if (topic !== null) forgetPhrase(nodeDisk, dataRoot(), topic)
  removeEndpoint(nodeDisk, directory)
  setFormerTopics(nodeDisk, directory, [])
  for (const name of [TOPIC_FILE, FUNCTIONS_FOLDER]) nodeDisk.remove(`${directory}/${name}`)
  const own = clusterIdIn(directory)
  const related = archivesIn(nodeDisk, directory).filter((one) => {
    const id = clusterIdIn(one)
    return own !== null && id !== null && descendsFrom(own, id)
  })
  for (const folder of [directory, ...related])
    for (const name of OF_A_NODE) nodeDisk.remove(`${folder}/${name}`)
}

/**
 * Clears the directory of a node that has left, for a blank one. That node may have been killed
 * before it had erased anything.
 */
export function clearAfterLeaving({ path, left, archived }: DataDirectory): void {
  if (archived) for (const one of archivesIn(nodeDisk, path)) eraseSecrets(one)
  if (!left) return
  eraseSecrets(path)
  archive(nodeDisk, path)
}

function descendsFrom(own: string, other: string): boolean {
  return own === other || succeeds(own, other) || succeeds(copyId(own), other)
}

function clusterIdIn(folder: string): string | null {
  try {
    return readIdentity(nodeDisk, folder)?.clusterId ?? null
  } catch (error) {
    if (error instanceof StorageError) return null
    throw error
  }
}
