/**
 * The feature level of stored data (docs/reference/compatibility.md). It is the format number of
 * `identity.json`, of a snapshot file and of a configuration entry, so that every older build
 * refuses them. A build that replayed entries of a higher level would skip what it does not know,
 * and undo acknowledged writes.
 */

import { StorageError } from '../../directory/storage-error.ts'
import { FEATURE_LEVEL, featureLevelOf } from '../members/feature-level.ts'
import { decodeConfigurationRecord } from '../raft/configuration.ts'

/** Returns the feature level that the payload of a configuration entry states. */
export function levelOfConfiguration(payload: Uint8Array): number {
  return featureLevelOf(decodeConfigurationRecord(payload))
}

/**
 * Throws StorageError `version` if this build does not support `level`. `what` names the data, as
 * the subject of a sentence.
 */
export function refuseNewerData(level: number, what: string): void {
  if (level <= FEATURE_LEVEL) return
  throw new StorageError(
    'version',
    `${what} has feature level ${level}, and this version of raft-p2p supports levels up to ${FEATURE_LEVEL}. ` +
      'It is not damaged: use the version that wrote it, or a later one.',
  )
}
