/**
 * Makes a new cluster from an old state, on one machine while no node runs there: after a lost
 * quorum (`recover`), or from a backup (`snapshot restore`). The result is a data directory whose
 * node is the only voter; other nodes can join it. It must never touch the old data before the new
 * directory is complete, and it makes indexes, revisions and ids jump ahead of those that the old
 * cluster may have issued. Revisions and ids jump to the *floor*, a number that grows with the wall
 * clock (revision-floor.ts).
 */

import { StorageError } from '../../directory/storage-error.ts'
import { FEATURE_LEVEL, featureLevelOf } from '../members/feature-level.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
  newestRecord,
} from '../raft/configuration.ts'
import type { ConfigurationRecord, Entry, EntryId, Member } from '../raft/types.ts'
import {
  AppliedState,
  type AppliedStateOptions,
  type StateRestorer,
} from '../state/applied-state.ts'
import { refuseNewerData } from '../storage/data-level.ts'
import type { SnapshotInfo, SnapshotStorage } from '../storage/snapshots/snapshots.ts'
import { type LogStorage, promised } from '../storage/storage.ts'
import { loadNewest, loadState, type Newest } from './snapshot-fetching.ts'

/**
 * How far above the last known index the new log starts. Other members may have had later entries
 * than this disk, and a backup may be old (rule 14).
 */
export const INDEX_GAP = 1_000_000
/**
 * How far revisions and ids jump if they have already reached the floor, or there is no floor. It
 * is larger than INDEX_GAP because one entry may hold thousands of writes. A cluster needs months
 * for this many writes.
 */
export const REVISION_GAP = 1_000_000_000_000

/** The state of a cluster, as far as one node's disk has it. */
export interface OldState {
  readonly applied: AppliedState
  /** The last entry that is in the state. */
  readonly last: EntryId
  readonly record: ConfigurationRecord
}

/**
 * Loads the snapshot and applies every later entry, because this disk may not know that an entry
 * was committed. So the result may include entries that were never committed. Rejects with
 * StorageError.
 */
export async function readState(
  log: Pick<LogStorage, 'recovered'>,
  snapshots: SnapshotStorage,
  clusterId: string,
  options: AppliedStateOptions,
): Promise<OldState> {
  const { recovered } = log
  refuseNewerData(featureLevelOf(newestRecord(recovered.entries, snapshots.newest)), 'The log')
  const restorer = () => AppliedState.restorer(options)
  const newest = await promised<Newest | null>((done) => {
    loadNewest({ storage: snapshots, recovered, clusterId, restorer }, (result) => {
      if (result instanceof StorageError) done(result)
      else done(null, result)
    })
  })
  return replayOnto(newest ?? { info: null, applied: new AppliedState(options) }, recovered.entries)
}

/** Applies those of the entries that the snapshot does not cover. Throws StorageError. */
export function replayOnto(
  { info, applied }: { readonly info: SnapshotInfo | null; readonly applied: AppliedState },
  entries: readonly Entry[],
): OldState {
  let last: EntryId = info === null ? { term: 0, index: 0 } : { term: info.term, index: info.index }
  let payload = info?.configuration.payload ?? null
  for (const entry of entries) {
    if (entry.index <= last.index) continue
    applied.apply(entry)
    if (entry.kind === 'configuration') payload = entry.payload
    last = { term: entry.term, index: entry.index }
  }
  const record = payload === null ? null : decodeConfigurationRecord(payload)
  if (record === null) {
    throw new StorageError(
      'storage-lost',
      'There is no cluster in this directory to recover. Name the data directory of a member with --data.',
    )
  }
  return { applied, last, record }
}

/**
 * Restores the state from a snapshot file. Rejects with StorageError `corrupt-snapshot` or `io`.
 */
export function loadSnapshot(
  snapshots: SnapshotStorage,
  info: SnapshotInfo,
  restorer: StateRestorer,
): Promise<AppliedState> {
  return promised((done) => {
    loadState(snapshots, info, restorer, (result) => {
      if (result instanceof StorageError) done(result)
      else done(null, result.applied)
    })
  })
}

export interface NewClusterParts {
  readonly snapshots: SnapshotStorage
  /** Creates a new, empty log, in a folder that holds nothing of the old one. */
  readonly createLog: () => LogStorage
  /** 32 lower-case hex digits, random. */
  readonly clusterId: string
  readonly self: Omit<Member, 'memberId'>
  readonly reason: string
  /**
   * Revisions and ids continue above it (revision-floor.ts). Without it they rise by REVISION_GAP.
   */
  readonly floor?: number | undefined
  /**
   * Makes the last changes to the state, after its numbers have jumped and garbage collection is
   * paused.
   */
  readonly amend?: (() => void) | undefined
}

export interface NewCluster {
  readonly record: ConfigurationRecord
  /** The first entry of the new cluster; its log starts after it. */
  readonly start: EntryId
  /**
   * Whether revisions and ids jumped to the floor. If not, they rose by REVISION_GAP, and an
   * earlier restore may have issued the same numbers.
   */
  readonly isAtFloor: boolean
}

/**
 * Writes snapshot and log of the new cluster. This node is its only voter; the whole state is kept,
 * sessions included. Rejects with StorageError; then the written files are useless.
 */
export async function writeCluster(parts: NewClusterParts, old: OldState): Promise<NewCluster> {
  const { clusterId, self, reason } = parts
  const memberId = old.record.configuration.nextMemberId
  const { removed: _removed, ...kept } = old.record
  const record: ConfigurationRecord = {
    ...kept,
    clusterId,
    foundingSet: [self.nodeKey],
    // This node is the only member, so the new cluster can start at the highest feature level.
    featureLevel: FEATURE_LEVEL,
    reason,
    configuration: {
      voters: [memberId],
      votersOutgoing: [],
      learners: [],
      members: [{ memberId, ...self }],
      nextMemberId: memberId + 1,
    },
  }
  const start = { term: old.last.term + 1, index: old.last.index + INDEX_GAP }
  const payload = encodeConfigurationRecord(record)
  const entry: Entry = { term: start.term, index: start.index, kind: 'configuration', payload }
  const isAtFloor = old.applied.skip(REVISION_GAP, parts.floor)
  parts.amend?.()
  old.applied.apply(entry)
  await writeSnapshot(parts.snapshots, old.applied, { clusterId, entry })
  await writeFirstBatch(parts.createLog(), start)
  return { record, start, isAtFloor }
}

async function writeSnapshot(
  snapshots: SnapshotStorage,
  applied: AppliedState,
  { clusterId, entry }: { readonly clusterId: string; readonly entry: Entry },
): Promise<void> {
  const { term, index, payload } = entry
  const writer = snapshots.write({ clusterId, term, index, configuration: { index, payload } })
  for (const piece of applied.capture().pieces()) {
    await promised((done) => writer.append(piece, done))
  }
  const info = await promised<SnapshotInfo>((done) => writer.finish(done))
  // The operator may delete the old data once the new cluster serves, so the new snapshot must be
  // readable.
  await loadSnapshot(snapshots, info, applied.checker())
}

async function writeFirstBatch(log: LogStorage, base: EntryId): Promise<void> {
  const hardState = { term: base.term, vote: null, commit: base.index }
  await promised((done) => log.save({ hardState, base, entries: [] }, done))
  await new Promise<void>((resolve) => log.close(resolve))
}
