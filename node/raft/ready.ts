/**
 * The effects that the core asks for. Once a turn its caller, the *driver*, takes one Ready: it
 * sends `messages`, starts `save`, applies `committed` and answers `reads`. The core offers no
 * second save while one is in flight.
 */
import type { Outgoing } from './messages.ts'
import type { ReadReady } from './read-rounds.ts'
import type { ChangeOutcome } from './reconfiguration.ts'
import type { SnapshotOffer } from './snapshots.ts'
import type { Entry, EntryId, HardState, Index, PeerId, Term } from './types.ts'

export interface Save {
  readonly hardState: HardState
  /** Consecutive; replaces the log from the first one's index on. May be empty. */
  readonly entries: readonly Entry[]
  /** A snapshot was installed: drop the old log, and start a new one after this entry. */
  readonly base?: EntryId
}

export interface Ready {
  readonly messages: readonly Outgoing[]
  readonly save: Save | null
  /**
   * Followers wait for the entries from these indexes on, which are on disk only. The driver reads
   * some and calls `loaded`.
   */
  readonly loads: readonly Index[]
  readonly committed: readonly Entry[]
  readonly reads: readonly ReadReady[]
  /** Reads that this node cannot answer, because it is not the leader any more. */
  readonly readsLost: readonly number[]
  /** The results of configuration changes that were requested on this node. */
  readonly changes: readonly ChangeOutcome[]
  /** Snapshots for the driver to fetch. It then calls `installed`. */
  readonly offers: readonly SnapshotOffer[]
  readonly events: readonly RaftEvent[]
  /**
   * Call `wake` after this many ms, instead of any earlier request. Null leaves the earlier request
   * in effect.
   */
  readonly wakeInMs: number | null
}

/**
 * Events for logging. `member.regressed` also raises an alarm. Consensus does not depend on them.
 */
export type RaftEvent =
  | { readonly type: 'election.started'; readonly term: Term; readonly preVote: boolean }
  | { readonly type: 'vote.granted'; readonly term: Term; readonly candidate: PeerId }
  | {
      readonly type: 'vote.refused'
      readonly term: Term
      readonly candidate: PeerId
      readonly reason: VoteRefusal
    }
  /** A follower denies entries that it had acknowledged: an older copy of its disk was restored. */
  | { readonly type: 'member.regressed'; readonly term: Term; readonly member: PeerId }
  | { readonly type: 'resigned'; readonly term: Term; readonly reason: ResignReason }

export type VoteRefusal =
  | 'lower-term'
  | 'log-behind'
  | 'already-voted'
  | 'leader-alive'
  | 'other-candidate'
  | 'save-stuck'
  | 'disk-full'

export type ResignReason =
  | 'no-quorum'
  | 'save-stuck'
  | 'disk-full'
  | 'removed'
  /** An Append exceeds the size limit of a frame, so it cannot be sent. */
  | 'frame-too-large'
