/**
 * The types of the consensus core, so that storage, transport and founding can speak of entries and
 * members without knowing how consensus works.
 */
import type { Member } from './configuration.ts'

export type {
  AccessRecord,
  Configuration,
  ConfigurationRecord,
  Member,
} from './configuration.ts'

/** A voting term; starts at 0 before the first election. Integer, at most 2^53 - 1. */
export type Term = number

/**
 * The highest term that a message may carry. It is far below 2^53, so a node that adopts it can
 * still increment its term exactly.
 */
export const TERM_MAX = 2 ** 52
/**
 * The most by which a message's term may exceed this node's. At ten elections a second, such a gap
 * would take thirteen years to arise.
 */
export const TERM_LEAP_MAX = 2 ** 32

/** The position of an entry in the log. The first entry has index 1; 0 means "before the log". */
export type Index = number

/** A small integer handed out by the configuration (founders 1..N), never reused. */
export type MemberId = number

export interface EntryId {
  readonly term: Term
  readonly index: Index
}

/**
 * `command`: a batch of client commands (state/command-batch.ts). `configuration`: an encoded
 * ConfigurationRecord, in force from the moment it is appended. `noop`: the first entry of each
 * leader. `time`: log time, ms as a u64, by which sessions, keys and leases expire; a leader
 * appends it when something is due, as a checkpoint while a deadline is pending, or in front of a
 * command that needs the present time.
 */
export type EntryKind = 'command' | 'configuration' | 'noop' | 'time'

export interface Entry {
  readonly term: Term
  readonly index: Index
  readonly kind: EntryKind
  /** The leader encodes it once. Every member saves and applies the same bytes. */
  readonly payload: Uint8Array
}

/**
 * Must be durable before a vote or an acknowledgement leaves (paper, figure 2: persistent state).
 */
export interface HardState {
  readonly term: Term
  /**
   * The candidate that got this node's vote in `term`. A PeerId, not a memberId: during a
   * membership change two nodes may both believe that they are member 4 (rule 30). At most 255
   * ASCII characters.
   */
  readonly vote: PeerId | null
  /**
   * A hint that only grows: the log is committed at least up to here. Never beyond the last index.
   */
  readonly commit: Index
}

/** Names one physical replica. A node that comes back with another storageId lost its disk. */
export interface PeerIdentity {
  /** Ed25519 public key, 64 lower-case hex digits. */
  readonly nodeKey: string
  /** Random, made when the data directory is formatted, 32 lower-case hex digits. */
  readonly storageId: string
}

/** A PeerIdentity as one string, `<nodeKey>.<storageId>`: how the core addresses replicas. */
export type PeerId = string

export function peerIdOf(identity: PeerIdentity): PeerId {
  return `${identity.nodeKey}.${identity.storageId}`
}

/** A node that asks to become a member, with the hash of its invitation if it needs one. */
export interface Newcomer extends Omit<Member, 'memberId'> {
  readonly invite?: string | undefined
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/**
 * `forward` frames (../frames.ts) whose request id is at least this number carry only renewals of
 * leases. They and their replies go ahead of bulk data.
 */
export const URGENT_IDS = 2 ** 52
