/**
 * All that the object store needs of its surroundings. A node supplies them
 * (objects/in-node/node-host.ts), and so does the simulator.
 */

import type { Catalog } from '../node/state/catalog/catalog.ts'
import {
  type Change,
  decodeOutcomes,
  encodeChange,
  type Outcome,
} from '../node/state/catalog/changes.ts'
import type { MemberSettings, ObjectRights, Staleness } from '../protocol/objects.ts'
import type { Span } from './segments/cutter.ts'

export interface Member {
  readonly memberId: number
  readonly name?: string
  /** Whether it is this node, or has a link to it. */
  readonly isReachable: boolean
  readonly isVoter?: boolean
  /**
   * Whether the operator has marked the member as often off, as for a laptop. Such a member gets no
   * new copies, and neither its copies nor its zone count.
   */
  readonly isOftenAway?: boolean
  /** The round-trip time of the link to it. */
  readonly rttMs?: number
  /** Whether even the shortest round trip that was measured to it is too long for a LAN. */
  readonly isDistant?: boolean
}

export interface ClusterView {
  /** This node's member id, or 0 before it is a member. */
  readonly self: number
  readonly isLeader: boolean
  /** The leader's member id, if this node knows one. */
  readonly leader?: number | undefined
  /** It changes with the Raft term, and whenever a link comes up, however briefly. */
  readonly epoch?: string
  /** The members, at least as recent as the catalog. */
  readonly members: readonly Member[]
}

export interface DiskSpace {
  /** The size of the disk, or 0 if it is unknown. */
  readonly sizeBytes: number
  /** How much the chunks of files may still take. */
  readonly roomBytes: number
  /**
   * How much must be freed before `roomBytes` is positive, as after another program filled the
   * disk.
   */
  readonly lackBytes?: number
  /** Whether the folder has only just been set up, for example after somebody deleted it. */
  readonly isNew?: boolean
}

/** The bytes from `start` up to, but without, `end`. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

/**
 * Which space a write may use. `files` may use `roomBytes`, `apps` also the reserve for the state
 * of apps, and `all` the whole disk.
 */
export type RoomClaim = 'files' | 'apps' | 'all'

/** Bytes in the pieces in which they arrived, because joining them would be a copy. */
export type Pieces = readonly Uint8Array[]

export interface FileEdit {
  /** The file is first cut to this length. */
  readonly length?: number
  readonly writes: readonly { readonly at: number; readonly pieces: Pieces }[]
  /** Which space the writes may use. It is given if they make the file longer. */
  readonly claim?: RoomClaim
}

/** The files of the chunks. Paths are relative to their folder. Any call may hang. */
export interface ChunkDisk {
  /** The folder, as an operator knows it. */
  readonly path: string
  /** How many I/O threads the disk shares with the log. The default is four. */
  readonly threads?: number
  /** Resolves when the whole file would survive a power cut. */
  write(path: string, pieces: Pieces, claim?: RoomClaim): Promise<void>
  /**
   * Changes an existing file, and syncs the change. After a crash or an error, any subset of the
   * sectors may have been written. An edit without writes syncs the whole file and its name.
   */
  edit(path: string, edit: FileEdit): Promise<void>
  /** Returns fewer bytes than `range` asks for if the file ends earlier. */
  read(path: string, range?: ByteRange): Promise<Uint8Array>
  remove(path: string): Promise<void>
  /** Returns the names in a folder, or none if it does not exist. */
  list(folder: string): Promise<string[]>
  /**
   * Rejects unless this is the node's own disk, mounted for writing. It does not wake a sleeping
   * disk. At its first use, a disk must have the `expected` folder, if one is given.
   */
  check(expected: string | null): Promise<DiskSpace>
  /** Makes the disk that is there now the node's own. */
  accept(): Promise<void>
}

/**
 * How far *scrubbing*, the periodic reading of all copies to find damage, has come. `after` is the
 * last chunk that was read, or null between rounds.
 */
export interface ScrubPosition {
  readonly startedMs: number
  readonly after: string | null
}

/** What a node remembers across a restart. It is not stored on the disk of the chunks. */
export interface Notes {
  scrubbed: ScrubPosition | undefined
  /** For how long this member has kept the unknown files that it has found (sweeper.ts). */
  keeping?: { readonly member: number; readonly ms: number } | undefined
  /** When this node was last up to date, by the wall clock. */
  freshMs?: number | undefined
  /** For how long this node has run since it first saw each restore point. */
  points?: readonly { readonly blob: string; readonly ms: number }[] | undefined
}

export interface LogRoom {
  /**
   * How much more free space the log's disk needs before the state may grow. If it is positive, the
   * member is *cramped*.
   */
  readonly lackBytes: number
  /** Whether the chunks are on that disk too. */
  readonly isShared: boolean
}

export interface StateRoom {
  /** What is left of `max-state`. */
  readonly freeBytes: number
  /** Whether the disk of this node's log has no free space for a larger state. */
  readonly isCramped: boolean
  /** Whether this node's log has stopped on a full disk, so that its catalog falls behind. */
  readonly isLogFull: boolean
}

export interface HostSettings {
  /** After this time out of reach, garbage collection no longer waits for a member. */
  readonly awayMs: number
  /** After this time out of reach, all copies of a member are made again elsewhere. */
  readonly goneMs: number
  /** The values of this node's flags. They count until the member has values in the catalog. */
  readonly initial: MemberSettings
  /**
   * The limit on the data of all inline objects, the small ones that are stored in the replicated
   * state.
   */
  readonly shareBytes: number
  /** The setting `max-state`. */
  readonly stateBytesMax: number
  readonly repairBytesPerSecond: number
  readonly scrubIntervalMs: number
  /** The setting `restore-points`, or null if the cluster has none. */
  readonly restorePoints: string | null
  /** How often a cluster without a scheduled point looks for its first data. Default: a minute. */
  readonly firstPointMs?: number | undefined
  readonly pointsPercent: number
}

/** A snapshot file that is made while it is read. */
export interface StateStream {
  readonly clusterId: string
  readonly index: number
  /** The size of the keys and the catalog, or 0 with a custom state machine. */
  readonly estimatedBytes: number
  /**
   * The file as a series of *spans*, short runs of its bytes (segments/cutter.ts). The bytes of a
   * span are valid only until the next span is read.
   */
  readonly spans: AsyncIterable<Span>
  /** Releases the clone of the state. It is idempotent. */
  readonly close: () => void
}

export interface Host {
  readonly disk: ChunkDisk
  readonly notes: Notes
  /** On a machine with little memory, how many transfers may hold a whole chunk at a time. */
  readonly transfersMax?: number | undefined
  view(): ClusterView
  stateRoom(): StateRoom
  logRoom(): LogRoom
  settings(): HostSettings
  /**
   * Resolves when this node has applied every change that was acknowledged before the call. Rejects
   * with ObjectError.
   */
  catchUp(): Promise<void>
  /** Like `catchUp`, but also waits until those changes are synced in this node's log. */
  catchUpDurably(): Promise<void>
  /**
   * Resolves when this node has applied what it knew before its last start, and says how old that
   * state may be. It needs no leader.
   */
  lastKnown(): Promise<Staleness>
  /** Runs `look` on this node's catalog, between two changes. */
  read<T>(look: (catalog: Catalog) => T): Promise<T>
  /**
   * Runs an operation at most once. After a rejection it may still be applied, at any later time.
   */
  write(operation: Uint8Array): Promise<Uint8Array>
  /** Sends the concatenated pieces to `Copies.answer` of another member. */
  ask(member: number, question: readonly Uint8Array[]): Promise<Uint8Array>
  /** Like `ask`, for a request whose answer is empty. The caller limits the bytes in flight. */
  tell(member: number, question: readonly Uint8Array[]): Promise<unknown>
  /** Clones this node's keys and catalog for a restore point. It saves no snapshot file. */
  openTables(): Promise<StateStream>
  /**
   * Returns a text that changes whenever the users' key-value data does, or '' if there is none.
   */
  keysFingerprint(): Promise<string>
  /** Returns ID_DIGITS random hex digits. */
  randomId(): string
  /** The monotonic clock. */
  nowMs(): number
  wallClockMs(): number
  /** Rejects when the node stops. */
  sleep(ms: number): Promise<void>
  warn(what: string, detail: string): void
}

/** Who makes a request. */
export interface Caller {
  /** The name of its user, if it has one. */
  readonly name?: string
  /** Returns the caller's rights in this node's applied state. */
  rights(): ObjectRights
  /** Whether it is an administrator in this node's applied state. */
  readonly isAdmin?: () => boolean
  /** Whether it has connected with the admin token, which a rotation may since have demoted. */
  readonly wasAdmin?: boolean
  /**
   * Wraps an operation with the name of the user, so that the state machine checks the user's
   * grants. A caller without it has its rights checked only before the write.
   */
  readonly enclose?: (operation: Uint8Array) => Uint8Array
  /**
   * Whether the caller has given its request up, and may have gone on with others (fence.ts). A
   * caller without it waits for every outcome.
   */
  readonly hasGivenUp?: (() => boolean | Promise<boolean>) | undefined
  /**
   * Once the caller has closed its sending side, returns the catalog's version from when its
   * request began, and before that null. Such a caller may have gone, however long it seems to
   * wait.
   */
  readonly fenceIfEnded?: (() => number | null) | undefined
}

export const ANONYMOUS: Caller = { rights: () => ({ read: [], write: [] }) }

/** Makes a change in the node's own name. */
export async function propose(host: Host, change: Change): Promise<Outcome> {
  return decodeOutcomes(await host.write(encodeChange(change)))[0] ?? 'done'
}
