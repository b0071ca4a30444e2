/**
 * `raft-p2p recover --salvage`: reads what is intact in a damaged data directory, and says what is
 * lost. It changes neither log nor identity.
 */

import { hostname } from 'node:os'
import type { Text } from '../../base/pure/advice.ts'
import { LOG_FOLDER, SNAPSHOT_FOLDER } from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { newestRecord } from '../../node/raft/configuration.ts'
import type { ConfigurationRecord } from '../../node/raft/types.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { salvageState } from '../../node/snapshots/salvage.ts'
import type { StateMachine } from '../../node/state/machine.ts'
import { type IdentityRecord, newIdentity, readIdentity } from '../../node/storage/identity.ts'
import { openSnapshots } from '../../node/storage/snapshots/snapshot-folder.ts'
import { readIntactRuns } from '../../node/storage/wal/intact-runs.ts'
import { LIMITS } from '../../options/config.ts'
import { newKeyPair } from '../../options/key-pair.ts'

export interface Salvaged {
  readonly old: OldState
  /** The stored identity, or a new one if that is lost. */
  readonly identity: IdentityRecord
  /** Sentences that tell the operator what is lost. */
  readonly loss: readonly Text[]
}

/** `machineOf` returns the state machine that the newest readable configuration names. */
export async function salvage(
  path: string,
  machineOf: (record: ConfigurationRecord | null) => Promise<StateMachine>,
): Promise<Salvaged> {
  const stored = intactIdentity(path)
  const log = readIntactRuns(nodeDisk, `${path}/${LOG_FOLDER}`, stored?.storageId ?? null)
  const snapshots = openSnapshots({ disk: nodeDisk, directory: `${path}/${SNAPSHOT_FOLDER}` })
  const record = newestRecord(log.runs.flat(), snapshots.newest)
  const machine = await machineOf(record)
  const old = await salvageState(log, snapshots, { machine, ...LIMITS })
  const highestIndex = Math.max(log.highestIndex, snapshots.newest?.index ?? 0)
  const lost = highestIndex - old.last.index
  const loss = [
    lost > 0
      ? `Entries ${old.last.index + 1} to ${highestIndex} cannot be used: their writes are lost, also acknowledged ones.`
      : 'No later entry was found. If the end of the log is damaged or missing, its writes are lost.',
    'If another member or a backup has newer data, use that instead. The damaged files are archived.',
  ]
  return {
    old,
    identity: stored ?? newIdentity({ makeKeyPair: newKeyPair, host: hostname() }),
    loss,
  }
}

function intactIdentity(path: string): IdentityRecord | null {
  try {
    return readIdentity(nodeDisk, path)
  } catch (error) {
    if (error instanceof StorageError && error.code === 'storage-lost') return null
    throw error
  }
}
