/**
 * What the gateway (and an embedding program) asks of a running node. Types only: the runtime
 * implements it, and the gateway's tests fake it.
 */
import type {
  ClaimRequest,
  ClaimStatus,
  Command,
  ErrorBody,
  WatchCursor,
} from '../protocol/protocol.ts'
import type { LeaderInfo, NodeStatus } from '../protocol/status.ts'
import type { Index, Term } from './raft/types.ts'
import type { ServiceAnswer, ServiceRequest } from './replica/request-table.ts'
import type { WatchRead, WatchScope } from './replica/watch-history.ts'
import type { ChangeHistory, LongRead } from './state/machine.ts'

export type {
  Alarm,
  LeaderInfo,
  MemberReport,
  MemberStatus,
  NodeStatus,
  SnapshotStatus,
} from '../protocol/status.ts'

import type { UserDirectory } from './state/kv/users/users.ts'

export type { ServiceAnswer, ServiceRequest } from './replica/request-table.ts'
export type { WatchRead, WatchScope } from './replica/watch-history.ts'
export type { Account, UserDirectory } from './state/kv/users/users.ts'
export type { LongAnswer, LongRead } from './state/machine.ts'

/** Encoded Commands (protocol/protocol.ts) that came from one client in one turn. */
export interface CommandBatch {
  /**
   * The bytes never change, so the service may keep them. That wastes little memory: they fill at
   * least half of their underlying buffer.
   */
  readonly commands: readonly Uint8Array[]
  /** The same commands, if the caller has decoded them. */
  readonly decoded?: readonly Command[] | undefined
  readonly timeoutMs: number
}

export interface Service {
  /**
   * Answers exactly once, later in another turn, unless cancelled. Follows the leader and survives
   * its change; after `timeoutMs` the answer is `timeout` (maybeApplied) or `no-leader`. Returns a
   * function that cancels the request, after which no answer comes.
   */
  request(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): () => void
  /**
   * Works like `request` for many commands, which are written in their order. Answers exactly once
   * for each position, in any order. The returned function cancels those that have no answer.
   */
  requestAll(
    batch: CommandBatch,
    answer: (position: number, answer: ServiceAnswer) => void,
  ): () => void
  /**
   * Returns false while a large write is partly applied: neither a deferred query (`isDeferred`)
   * nor `readChanges` may run then. After a false result, `resume` is called once, as soon as they
   * may.
   */
  isReadable?(resume: () => void): boolean
  /**
   * Begins a long read on the current state, for a query that answered `long` (too large for one
   * turn). Such a read runs in slices, on a frozen copy of the state. Returns null if the state
   * cannot be read.
   */
  beginLongRead?(query: Uint8Array): LongRead | null
  /**
   * Returns the changes of the cursor's keys from its revision on, as many as fit into one answer.
   */
  readChanges(cursor: WatchCursor, scope?: WatchScope): WatchRead | ErrorBody
  /**
   * Call it after `readChanges` found nothing. It calls `wake` once, when it is time to read again,
   * with the revision at which that read may start. Returns a function that cancels, or null when
   * there are too many watches.
   */
  awaitChange(
    cursor: WatchCursor,
    wake: (from: number) => void,
    isPatient?: boolean,
  ): (() => void) | null
  /**
   * Returns the change history for etcd's watches, or null while this node has none, is stopping or
   * is in quarantine.
   */
  watched?(): Watched | null
  /** Whether a claim is held, gone or still waiting, as far as this node has applied. */
  readClaim(request: ClaimRequest): ClaimStatus | ErrorBody
  /** Works like `awaitChange`, after `readClaim` has returned `waiting`. */
  awaitClaim(request: ClaimRequest, wake: () => void): (() => void) | null
  /**
   * Returns the named users as far as this node has applied them, or null if its state machine has
   * none.
   */
  users?(): UserDirectory | null
  /** Sets the one listener for changes of users and roles. */
  onUsersChange?(changed: () => void): void
  status(): NodeStatus
  /** In the text format of Prometheus. */
  metrics(): string
  readiness(): { readonly ready: boolean; readonly reason: string }
  leader(): LeaderInfo
  /** Calls `changed` at every change of leader or term; returns the unsubscribe function. */
  onLeaderChange(changed: (leader: LeaderInfo) => void): () => void
  /**
   * Returns how stale a local read may be, in ms: this node has applied all that the leader had
   * committed that long ago. Null means unknown.
   */
  lagMs(): number | null
  /** Returns the revision of the last change of keys that this node has applied. */
  revision(): number
  /**
   * Returns the number of moves of log time (AppliedState.moves). A command with an idempotency key
   * carries it, so that a late one is refused.
   */
  timeMoves(): number
  /**
   * Makes a backup of the whole state at one index, no older than the call. Answers once, usually
   * within seconds; returns a function that cancels. The caller closes the backup. The assets of
   * large sites follow the state, unless `isStateOnly`.
   */
  backup(answer: (backup: Backup | ErrorBody) => void, isStateOnly?: boolean): () => void
  /** Runs an admin operation by name, such as `stop`. Rejects with ErrorBody-shaped errors. */
  admin(name: string, args: unknown): Promise<unknown>
}

export interface Watched {
  readonly history: Pick<ChangeHistory, 'firstRevision' | 'oldestRevision' | 'etcdLeaseId'>
  /**
   * Watches have been woken for all changes up to this revision. So a watch that still waits has no
   * events up to it.
   */
  readonly revision: number
}

export type Effect = 'read' | 'write'

/** Makes one request. Returns a function that cancels it. */
export type Ask = (answer: (answer: ServiceAnswer) => void) => () => void

/** Puts tracing spans around requests. Exists only when the embedding program collects spans. */
export interface Traces {
  /** The headers may name the parent of the span. */
  ofHttp(effect: Effect, headers: object, ask: Ask): Ask
  /** Returns the same service, with a span around each request or batch of requests. */
  ofClients(service: Service): Service
}

export interface Backup {
  readonly info: {
    readonly clusterId: string
    readonly index: Index
    readonly term: Term
    readonly sizeBytes: number
    /** SHA-256 of the file, 64 lower-case hex digits. */
    readonly checksum: string
    /** Whether assets and a trailer (protocol/etcd/snapshot-trailer.ts) follow the state. */
    readonly hasAssets?: boolean
    /** Names the assets that could not be read, and says why. */
    readonly lacks?: string
  }
  /**
   * Reads at most 1 MiB, and nothing beyond the end of the file. `done` gets null when the file
   * cannot be read.
   */
  read(offset: number, length: number, done: (bytes: Uint8Array | null) => void): void
  /** Idempotent. */
  close(): void
}
