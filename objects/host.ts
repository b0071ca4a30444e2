/**
 * All that the object store needs of its surroundings. A node supplies them
 * (node/objects/node-host.ts), and so does the simulator.
 */
import type { ObjectRights } from '../protocol/objects.ts'
import type { Catalog } from './catalog/catalog.ts'
import { type Change, decodeOutcomes, encodeChange, type Outcome } from './catalog/changes.ts'

export interface Member {
  readonly memberId: number
  /** Whether it is this node, or has a link to it. */
  readonly isReachable: boolean
  readonly isVoter?: boolean
}

export interface ClusterView {
  /** This node's member id, or 0 before it is a member. */
  readonly self: number
  readonly isLeader: boolean
  /** The members, at least as recent as the catalog. */
  readonly members: readonly Member[]
}

/** The files of the chunks. Paths are relative to their folder. */
export interface ChunkDisk {
  /** Resolves when the whole file would survive a power cut. */
  write(path: string, bytes: Uint8Array): Promise<void>
  read(path: string): Promise<Uint8Array>
  remove(path: string): Promise<void>
  /** Returns the names in a folder, or none if it does not exist. */
  list(folder: string): Promise<string[]>
  /** Returns how much chunks may still take. */
  roomBytes(): Promise<number>
}

export interface HostSettings {
  /** The feature level that the cluster uses. */
  readonly featureLevel: number
  /** After this time out of reach, a member's copies are made again elsewhere. */
  readonly awayMs: number
  /** The limit on the data of all inline objects. */
  readonly shareBytes: number
  readonly repairBytesPerSecond: number
  readonly scrubIntervalMs: number
}

export interface Host {
  readonly disk: ChunkDisk
  view(): ClusterView
  settings(): HostSettings
  /**
   * Resolves when this node has applied every change that was acknowledged before the call. Rejects
   * with ObjectError.
   */
  catchUp(): Promise<void>
  /** Runs `look` on this node's catalog, between two changes. */
  read<T>(look: (catalog: Catalog) => T): Promise<T>
  /**
   * Runs an operation at most once. After a rejection it may still be applied, at any later time.
   */
  write(operation: Uint8Array): Promise<Uint8Array>
  /** Sends the concatenated pieces to `Copies.answer` of another member. */
  ask(member: number, question: readonly Uint8Array[]): Promise<Uint8Array>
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
  /** Returns the caller's rights in this node's applied state. */
  rights(): ObjectRights
  /**
   * Puts an operation into a named user's envelope. Any other caller's rights are checked before
   * the write.
   */
  readonly enclose?: (operation: Uint8Array) => Uint8Array
}

export const ANONYMOUS: Caller = { rights: () => ({ read: [], write: [] }) }

/** Makes a change in the node's own name. */
export async function propose(host: Host, change: Change): Promise<Outcome> {
  return decodeOutcomes(await host.write(encodeChange(change)))[0] ?? 'done'
}
