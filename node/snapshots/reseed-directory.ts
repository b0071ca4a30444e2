/**
 * Puts a new cluster (reseed.ts) into a data directory, in steps that a crash may interrupt: write
 * the new files beside the old ones, archive the old ones, move the new ones in, the identity last.
 * The caller holds the directory's lock.
 */

import { archive } from '../../directory/directory.ts'
import type { Disk } from '../../directory/disk.ts'
import {
  IDENTITY_FILE,
  LOG_FOLDER,
  RESEEDED_FOLDER,
  RESEEDING_FOLDER,
  SNAPSHOT_FOLDER,
} from '../../directory/file-names.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import { type IdentityRecord, readIdentity, writeIdentity } from '../storage/identity.ts'
import { openSnapshots } from '../storage/snapshots/snapshot-folder.ts'
import { createWal } from '../storage/wal/wal.ts'
import { type NewCluster, type NewClusterParts, type OldState, writeCluster } from './reseed.ts'

/** The folder that holds the new files until the old ones are archived. */
const WRITING = RESEEDING_FOLDER
/** The folder that holds the new files while they are moved into the data directory. */
const MOVING = RESEEDED_FOLDER

export interface ReseedParts extends Pick<NewClusterParts, 'amend'> {
  readonly disk: Disk
  readonly directory: string
  /** The node's identity; its cluster and members are replaced. */
  readonly identity: IdentityRecord
  /** 32 lower-case hex digits, random. */
  readonly clusterId: string
  readonly urls: readonly string[]
  readonly reason: string
  /** Revisions and ids continue above this number (revision-floor.ts). */
  readonly floor?: number
}

/**
 * Replaces the directory's cluster by a new one made from `old`. Rejects with StorageError. Finish
 * an earlier attempt first (`finishReseed`).
 */
export async function reseed(parts: ReseedParts, old: OldState): Promise<NewCluster> {
  const { disk, directory, identity, clusterId, urls, reason, floor } = parts
  if (isReseedOpen(disk, directory))
    throw new Error(
      'bug: a new cluster was begun in a directory with an unfinished recovery or restore',
    )
  const work = `${directory}/${WRITING}`
  disk.remove(`${directory}/${MOVING}`)
  disk.remove(work)
  const { publicKey: nodeKey, storageId, name } = identity
  const self = { nodeKey, storageId, name, urls }
  const made = await writeCluster(
    {
      snapshots: openSnapshots({ disk, directory: `${work}/${SNAPSHOT_FOLDER}` }),
      createLog: () => createWal({ disk, directory: `${work}/${LOG_FOLDER}`, storageId }),
      clusterId,
      self,
      reason,
      floor,
      amend: parts.amend,
    },
    old,
  )
  const { members } = made.record.configuration
  // The founding pledge is kept, because a pledge is never withdrawn. It has no effect: a bound
  // node never forms a cluster again.
  const bound = { clusterId, foundingSet: [nodeKey], how: 'joined' } as const
  const { isCopy: _, successor: _successor, ...kept } = identity
  writeIdentity(disk, work, {
    ...kept,
    founding: { ...identity.founding, seq: identity.founding.seq + 1, bound },
    members,
    clusterId,
    memberId: members[0]?.memberId ?? null,
    logCreated: true,
    removed: false,
    leaving: false,
    featureLevel: featureLevelOf(made.record),
  })
  finishReseed(disk, directory)
  return made
}

/**
 * Whether an earlier attempt was interrupted after all new files were written; `finishReseed`
 * completes it. False when the node has run on its old files since then: the new files lack what it
 * has acknowledged meanwhile.
 */
export function isReseedOpen(disk: Disk, directory: string): boolean {
  // The identity file moves last, so nothing is left to move once it has left the folder.
  if (disk.stat(`${directory}/${MOVING}/${IDENTITY_FILE}`) !== null) return true
  const written = readIdentity(disk, `${directory}/${WRITING}`)
  if (written === null) return false
  const present = readIdentity(disk, directory)
  if (present === null || present.bootCounter === written.bootCounter) return true
  // The node was started after the attempt. If the old log was already archived, that start failed,
  // so the node has not run on its old files.
  return disk.stat(`${directory}/${LOG_FOLDER}`) === null
}

/**
 * Archives the old files and moves the new ones in, continuing where an earlier attempt ended.
 * Throws StorageError.
 */
export function finishReseed(disk: Disk, directory: string): void {
  const moving = `${directory}/${MOVING}`
  if (disk.stat(moving) === null) {
    const isBlank = [IDENTITY_FILE, LOG_FOLDER].every(
      (name) => disk.stat(`${directory}/${name}`) === null,
    )
    if (!isBlank) archive(disk, directory, [])
    disk.rename(`${directory}/${WRITING}`, moving)
  }
  for (const name of [SNAPSHOT_FOLDER, LOG_FOLDER, IDENTITY_FILE]) {
    if (disk.stat(`${moving}/${name}`) === null) continue
    // A node that was just started may have made an empty folder here.
    disk.remove(`${directory}/${name}`)
    disk.rename(`${moving}/${name}`, `${directory}/${name}`)
  }
  disk.remove(moving)
}
