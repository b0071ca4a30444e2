/**
 * The contract of a replicated application. Pure and deterministic: the same commands in the same
 * order give the same state, results and hash on every member. No clock, no randomness, no I/O.
 */

import type { LongList } from '../../base/pure/long-list.ts'
import type { Sliced } from '../../base/pure/slices.ts'
import type {
  ClaimRequest,
  ClaimStatus,
  KeyRange,
  KvItem,
  WatchPosition,
} from '../../protocol/protocol.ts'
import type { Catalog } from './catalog/catalog.ts'
import type { Change } from './kv/history/history.ts'
import type { Leases } from './kv/leases.ts'
import type { UserDirectory } from './kv/users/users.ts'

/**
 * The machine's recent changes, as watches and callers that wait for a lock read them. No log entry
 * may be applied during such a read.
 */
export interface ChangeHistory {
  /** The revision of the last change. Revisions only increase. */
  readonly revision: number
  /** The oldest revision from which the history is complete. */
  readonly firstRevision: number
  /**
   * Returns the changes from this revision on, oldest first, or null if the history has dropped
   * some of them.
   */
  changesFrom(revision: number): Iterable<Change> | null
  /**
   * @internal Returns the changes of the range from the position on, or null if one of those was
   * dropped. Other dropped changes do not matter.
   */
  changesIn?(range: KeyRange, position: WatchPosition): Iterable<Change> | null
  /**
   * @internal From this revision on, `changesIn` succeeds for every range. It differs between
   * members.
   */
  readonly oldestRevision?: number
  /**
   * @internal Reports the passing of local time, by which the changes that only this node keeps
   * expire.
   */
  tick?(elapsedMs: number, memoryShare?: number): void
  /** @internal The named users, or null below the feature level that has them. */
  readonly users?: UserDirectory | null
  /** @internal The catalog of objects, or null below the feature level that has them. */
  readonly catalog?: Catalog | null
  /** @internal Whether the key exists in this node's state. */
  hasKey?(key: Uint8Array): boolean
  /** @internal The keys with this prefix in this node's state. They are valid until it changes. */
  itemsUnder?(prefix: Uint8Array): Iterable<KvItem>
  /** @internal Ends each lease that has keys only under the prefix. Only a restore may call it. */
  endLeasesUnder?(prefix: Uint8Array): void
  /** @internal Only the key-value machine has claims. */
  claimStatusOf?(request: ClaimRequest): ClaimStatus
  /** @internal The id under which etcd clients know the lease of an item or an event. */
  etcdLeaseId?(lease: number): bigint
  /** @internal Returns the leases of the oldest claims in a queue, oldest first. */
  oldestClaims?(queue: Uint8Array, countMax: number): number[]
}

/** A query that takes many turns. Its answer shows the state as it was when the read began. */
export interface LongRead {
  readonly work: Sliced<LongAnswer>
  /** Returns the memory that the read holds besides the state. */
  bytes(): number
  /** Call it once. Neither the work nor the answer's lists may be used afterwards. */
  release(): void
}

export interface LongAnswer {
  /** The encoded answer, in which every list is empty. */
  readonly body: Uint8Array
  /** The content of the lists that are empty in `body`, in the same order. */
  readonly lists: readonly LongList<unknown>[]
}

export interface StateMachine {
  /**
   * Members whose machines have other names do not form a cluster. Change it when old and new code
   * would differ in any result.
   */
  readonly name?: string
  /**
   * Runs one operation and returns its result. Malformed operations return a result too: they never
   * throw.
   */
  apply(operation: Uint8Array): Uint8Array
  /** @internal Whether the operation should be given to `applyInSlices` instead of `apply`. */
  mayPause?(operation: Uint8Array): boolean
  /**
   * @internal Has the effect and result of `apply`. Between its slices the state is incomplete, and
   * must not be queried, hashed or cloned.
   */
  applyInSlices?(operation: Uint8Array): Sliced<Uint8Array>
  /** @internal Replaces `advance`, as `applyInSlices` replaces `apply`. */
  advanceInSlices?(timeMs: number): Sliced
  /**
   * @internal Called before log time advances to `timeMs`, if clients could not renew their leases
   * for the last `outageMs`.
   */
  extendLeases?(timeMs: number, outageMs: number): Sliced
  /**
   * @internal The leases, if they are the machine's only deadlines and may be renewed in memory.
   */
  readonly renewableLeases?: Leases
  /**
   * @internal If the operation is a renewal that its user may make, returns its lease, and its
   * result provided that the lease exists. It changes nothing.
   */
  renewalOf?(operation: Uint8Array): { readonly lease: number; readonly result: Uint8Array } | null
  /** @internal Says which renewals must not overtake the operation. It changes nothing. */
  leaseEndedBy?(operation: Uint8Array): EndedLease
  /** @internal Begins a query that `query` has refused as too long for one turn. */
  beginLongRead?(query: Uint8Array, logTimeMs?: number): LongRead
  /**
   * @internal Announces operations that may be applied next, so that the machine can load their
   * data into the CPU cache. It changes nothing.
   */
  prefetch?(operations: readonly Uint8Array[]): void
  /** @internal Like `prefetch`, for queries. */
  prefetchQueries?(queries: readonly Uint8Array[]): void
  /**
   * Skips the next `count` numbers that the machine would issue, such as revisions, because another
   * copy of this state may have issued them already, as after a restore from a backup (reseed.ts).
   * A counter below `floor` may jump to `floor` instead. The floor is derived from the wall clock,
   * so a later restore gets a higher one.
   */
  skip?(count: number, floor?: number): void
  /**
   * The size of the state in bytes, including keys and overhead, as `max-state` counts it. The
   * default is the size of the last snapshot plus the operations applied since.
   */
  readonly bytes?: number
  /**
   * Returns the most bytes that the operation would add to the current state, or 0 if it adds none.
   * When the state is full, only operations that do not grow it may run. By default an operation
   * counts as adding its own length.
   */
  growth?(operation: Uint8Array): number
  /**
   * @internal The share of the reserve, a little space beyond the state's limit (state-quota.ts),
   * that the operation may fill. The default is 0.
   */
  reserveShare?(operation: Uint8Array): number
  /**
   * Returns how many keys the operation would touch besides those that it names, or the equivalent
   * in other work. The leader limits how much of this work enters the log at once: a range delete
   * is a few bytes long, but may take as long as 10,000 puts. The default is 0.
   */
  extraWork?(operation: Uint8Array): number
  /**
   * The feature level (docs/reference/compatibility.md) from which every member knows the
   * operation. Nodes refuse it while the cluster uses a lower one. The default is level 1.
   */
  levelOf?(operation: Uint8Array): number
  /**
   * The log time (log-clock.ts) at which the machine next needs a call of `advance`, or null if it
   * needs none.
   */
  readonly dueMs?: number | null
  /**
   * Receives the cluster's settings at the index where they take effect. The machine keeps those
   * that it needs.
   */
  configure?(settings: Readonly<Record<string, unknown>>): void
  /**
   * @internal Empties the history if that reaches back to this revision. Each later configuration
   * repeats the call, which then changes nothing.
   */
  purge?(revision: number): void
  /**
   * The feature level in force. Called before the first operation, after a restore and before its
   * hash is compared, and at the index where the level rises. A machine that wraps another one
   * passes it on.
   */
  useLevel?(level: number): void
  /**
   * Tells the machine that log time has advanced to `timeMs`. If `needsLogTime` is true for an
   * operation, the last call before that operation gives the current time.
   */
  advance?(timeMs: number): void
  /** True when the operation reads the log time: the leader then advances that time first. */
  needsLogTime?(operation: Uint8Array): boolean
  /**
   * The numbers of keys and granted leases, for monitoring. Only if `leases` is above 0 does a
   * leader record in the log how long an outage has kept clients from renewing their leases.
   */
  readonly counts?: { readonly keys: number; readonly leases: number }
  /** The history of changes. A machine without one cannot be watched. */
  readonly changes?: ChangeHistory
  /**
   * Answers a read-only question about the present state. `logTimeMs` is the node's best estimate
   * of the current log time. Throws MalformedError on a malformed query.
   */
  query(query: Uint8Array, logTimeMs?: number): Uint8Array
  /**
   * An incremental hash of the whole state, 16 lower-case hex digits; equal states have equal
   * hashes, whatever their history.
   */
  hash(): string
  /**
   * A copy-on-write clone, cheap enough to take while writes go on; a snapshot is written from it
   * later.
   */
  clone(): StateMachine
  /**
   * Called once on a clone whose snapshot is written or given up. The original machine then no
   * longer needs to copy data on write to keep the clone unchanged.
   */
  release?(): void
  /** @internal Whether a backup may take a clone while that of a snapshot is in use. */
  readonly allowsOverlappingClones?: boolean
  /** @internal Called on a clone whose snapshot needs no watch history. */
  dropWatchHistory?(): void
  /**
   * The whole state, for a snapshot, in pieces of any size up to 64 MiB (pieces.ts).
   * Called on a clone that does not change. Other work runs between two pieces, so each should be
   * quick to make (64 KiB, say). The next piece may use the same memory.
   */
  pieces(): Iterable<Uint8Array>
  /**
   * @internal Like `pieces`, for a clone that is released right afterwards. The original may stop
   * preserving data that was already yielded.
   */
  lastPieces?(): Iterable<Uint8Array>
  /**
   * Returns a restorer that builds a new machine of this kind from pieces. This machine is neither
   * read nor changed.
   */
  restorer(): Restorer
  /**
   * Returns a restorer that only checks that a snapshot can be read. The restored machine is asked
   * for nothing but its hash, so it may drop its items. Without this method, the whole state is in
   * memory twice during the check.
   */
  checker?(): Restorer
}

/**
 * Rebuilds a state machine from a snapshot. It gets the pieces that `StateMachine.pieces` has
 * yielded, unchanged and in order. Both methods throw MalformedError on damaged or hostile pieces;
 * drop the restorer then.
 */
export interface Restorer {
  /**
   * @internal True if the restorer is known to retain no piece. Any other restorer gets copies, in
   * case it does.
   */
  readonly borrows?: boolean
  /**
   * Takes the next piece. It should copy what it keeps, because the piece's buffer may be used
   * again.
   */
  write(piece: Uint8Array): void
  /** The machine, with the state, hash and behaviour of the one that the pieces were made from. */
  finish(): StateMachine
}

/**
 * The application returned no result. The node stops, because skipping the command would make its
 * state diverge.
 */
export class MachineError extends Error {
  override readonly name = 'MachineError'

  constructor({ name, what, reason }: Readonly<Record<'name' | 'what' | 'reason', string>>) {
    super(
      `The state machine "${name}" failed at ${what}: ${reason}. ` +
        'Nothing is lost. Repair it, and start the node again.',
    )
  }
}

/** @internal The lease that an operation may end, or take from its user, or null for none. */
export type EndedLease = number | 'any' | null
