/**
 * Builds the newest state that a damaged data directory still holds: a snapshot that can be read,
 * and the intact entries that continue it. It must never apply an entry after a gap, because that
 * state would never have existed.
 */

import { advice, joined, locally } from '../../base/pure/advice.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import { newestRecord } from '../raft/configuration.ts'
import type { Entry, EntryId } from '../raft/types.ts'
import { AppliedState, type AppliedStateOptions } from '../state/applied-state.ts'
import { refuseNewerData } from '../storage/data-level.ts'
import type { SnapshotInfo, SnapshotStorage } from '../storage/snapshots/snapshots.ts'
import type { IntactLog } from '../storage/wal/intact-runs.ts'
import { loadSnapshot, type OldState, replayOnto } from './reseed.ts'

const EMPTY: EntryId = { term: 0, index: 0 }

/** Rejects with StorageError `storage-lost` when nothing usable is left. */
export async function salvageState(
  { runs }: IntactLog,
  snapshots: SnapshotStorage,
  options: AppliedStateOptions,
): Promise<OldState> {
  refuseNewerData(featureLevelOf(newestRecord(runs.flat(), snapshots.newest)), 'The log')
  const choices = [...snapshots.found, null].map((info) => {
    const start = info ?? EMPTY
    const entries = runs.findLast((run) => continues(run, start)) ?? []
    return { info, entries, lastIndex: Math.max(start.index, entries.at(-1)?.index ?? 0) }
  })
  for (const { info, entries, lastIndex } of choices.sort((a, b) => b.lastIndex - a.lastIndex)) {
    if (lastIndex === 0) break
    const applied = info === null ? new AppliedState(options) : await load(snapshots, info, options)
    if (applied !== null) return replayOnto({ info, applied }, entries)
  }
  throw new StorageError(
    'storage-lost',
    joined([
      'Nothing can be salvaged here: no snapshot can be read, and the beginning of the log is gone. Restore a backup with ',
      advice`\`${locally('backup restore <target> --key-file <file> --data <new directory>')}\`, or a snapshot file with `,
      advice`\`${locally('snapshot restore <file> --data <new directory>')}\`.`,
    ]),
  )
}

function continues(run: readonly Entry[], { term, index }: EntryId): boolean {
  const [first] = run
  if (first === undefined) return false
  return first.index === index + 1 ? first.term >= term : run[index - first.index]?.term === term
}

/** Returns null when the file is damaged. */
async function load(
  snapshots: SnapshotStorage,
  info: SnapshotInfo,
  options: AppliedStateOptions,
): Promise<AppliedState | null> {
  try {
    return await loadSnapshot(snapshots, info, AppliedState.restorer(options))
  } catch (error) {
    if (error instanceof StorageError && error.code === 'corrupt-snapshot') return null
    throw error
  }
}
