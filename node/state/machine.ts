/**
 * The contract of a replicated application. Pure and deterministic: the same commands in the same order give the same
 * state, results and hash on every member. No clock, no randomness, no I/O.
 */
import type { ClaimRequest, ClaimStatus } from '../../protocol/protocol.ts'
import type { Change } from './kv/history.ts'

/** What watches read, and the callers that wait in a queue. Nothing may be applied while they do. */
export interface ChangeHistory {
  /** Of the last change; each change of the state has a higher one. */
  readonly revision: number
  /** All changes from this revision on are there. */
  readonly firstRevision: number
  /** The changes from this revision on, the oldest first; null: some of them are forgotten. */
  changesFrom(revision: number): Iterable<Change> | null
  /** @internal Only the key-value machine has claims. */
  claimStatusOf?(request: ClaimRequest): ClaimStatus
  /** @internal The id under which etcd clients know the lease of an item or an event. */
  etcdLeaseId?(lease: number): bigint
  /** @internal Their leases, in order. */
  oldestClaims?(queue: Uint8Array, countMax: number): number[]
}

export interface StateMachine {
  /** Members whose machines have other names do not form a cluster. Change it when old and new code would differ in any result. */
  readonly name?: string
  /** Runs one operation and returns its result. Malformed operations return a result too: they never throw. */
  apply(operation: Uint8Array): Uint8Array
  /** @internal These operations may be applied next. It changes nothing: the machine may load their data into the CPU's cache. */
  prefetch?(operations: readonly Uint8Array[]): void
  /** @internal The same for queries. */
  prefetchQueries?(queries: readonly Uint8Array[]): void
  /**
   * Leaves out the next `count` numbers that the machine would give out, such as revisions. Another copy of this state may have given
   * them out already (reseed.ts). A counter that is below `floor` may continue from there instead: the floor rises with the wall clock.
   */
  skip?(count: number, floor?: number): void
  /**
   * How many bytes the state takes, keys and overhead included: what the limit on the state counts. Without it the size of the last
   * snapshot counts, and the operations since.
   */
  readonly bytes?: number
  /**
   * By how many bytes the operation would grow the state at most, as it is now; 0 when it would not. When the state is full, only
   * operations that do not grow it may run. Without it every operation counts as growing by its own length.
   */
  growth?(operation: Uint8Array): number
  /**
   * How many keys the operation would touch now, besides those that it names, or as much work of another kind. The leader lets only so much
   * of it into the log at once: a range delete has a few bytes, and may take as long as 10,000 puts. Without it there is no such work.
   */
  extraWork?(operation: Uint8Array): number
  /**
   * The feature level (docs/operating/upgrades.md) from which every member knows the operation. Nodes refuse it while the cluster uses a lower
   * one. Without it every operation belongs to the first level.
   */
  levelOf?(operation: Uint8Array): number
  /**
   * The log time (log-clock.ts) at which the machine wants to know that it has come; null: none. Commands that `needsLogTime` find the
   * present time in the last call of `advance`.
   */
  readonly dueMs?: number | null
  /** The cluster's settings, at the index where they come into force. The machine keeps what it needs of them. */
  configure?(settings: Readonly<Record<string, unknown>>): void
  /**
   * The feature level in force. Called before the first operation, after a restore and before its hash is compared, and at the index
   * where the level rises. A machine that wraps another one passes it on.
   */
  useLevel?(level: number): void
  /** Log time is `timeMs` now, later than before. */
  advance?(timeMs: number): void
  /** True when the operation reads the log time: the leader then advances that time first. */
  needsLogTime?(operation: Uint8Array): boolean
  /** Only shown, in the metrics. */
  readonly counts?: { readonly keys: number; readonly leases: number }
  /** Without it the machine cannot be watched. */
  readonly changes?: ChangeHistory
  /**
   * Answers a read-only question about the present state. `logTimeMs` is the node's best estimate. Throws MalformedError on a malformed
   * query.
   */
  query(query: Uint8Array, logTimeMs?: number): Uint8Array
  /**
   * An incremental hash of the whole state, 16 lower-case hex digits; equal states have equal hashes, whatever their history.
   */
  hash(): string
  /** A copy-on-write clone, cheap enough to take while writes go on; a snapshot is written from it later. */
  clone(): StateMachine
  /** Called once on a clone whose snapshot is written or given up. The original may stop copying for it. */
  release?(): void
  /**
   * The whole state, for a snapshot, in pieces of any size up to RECORD_BYTES_MAX (pieces.ts). Called on a clone that does not
   * change. Other work runs between two pieces, so each should be quick to make (64 KiB, say). The next piece may use the same memory.
   */
  pieces(): Iterable<Uint8Array>
  /** @internal As `pieces`, of a clone that is only released afterwards: the original may stop copying what it has given. */
  lastPieces?(): Iterable<Uint8Array>
  /** Makes another machine of this kind from pieces; the present state does not matter and stays. */
  restorer(): Restorer
  /**
   * As `restorer`, but only to prove that a snapshot can be read. The machine that it makes is only asked for its hash, so it may
   * drop its items. Without it the whole state is in memory twice during the check.
   */
  checker?(): Restorer
}

/** Takes the pieces in order, each as it was given. Both methods throw MalformedError on damaged or hostile pieces; drop the restorer then. */
export interface Restorer {
  /** @internal It is known to keep no piece. Any other restorer gets copies, in case it does. */
  readonly borrows?: boolean
  /** The piece is not kept: its buffer may be used again. */
  write(piece: Uint8Array): void
  /** The machine, with the state, hash and behaviour of the one that the pieces were made from. */
  finish(): StateMachine
}

/** The application gave no result. The node stops: skipping would make its state another one. */
export class MachineError extends Error {
  override readonly name = 'MachineError'

  constructor({ name, what, reason }: Readonly<Record<'name' | 'what' | 'reason', string>>) {
    super(
      `The state machine "${name}" failed at ${what}: ${reason}. ` +
        'Nothing is lost. Repair it, and start the node again.',
    )
  }
}
