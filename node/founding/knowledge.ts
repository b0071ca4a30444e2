/**
 * What founding knows of the other nodes: the linked peers, the cluster that each peer said it
 * belongs to, and the newest founding record of each disk. A disk is a pair of nodeKey and
 * storageId, and its record holds its pledge and its cluster. Pure, and only in memory: after a
 * restart the other nodes send it again.
 */
import type { PeerIdentity } from '../raft/types.ts'
import { type Candidate, firstClique } from './candidates.ts'
import {
  diskOf,
  type Founder,
  type FoundingMessage,
  type FoundingRecord,
  founderOf,
  type KnownRecord,
  sameDisk,
} from './record.ts'
import type { MembershipClaim } from './rules.ts'

/**
 * The size limit of the tables of records, cluster ids and last sightings in `Knowledge`. When
 * full, the latter two take no new entry. The table of records evicts its oldest disk without a
 * link, whose node will send the record again.
 */
const DISKS_MAX = 256

export interface PeerHello {
  readonly storageId: string
  readonly bootId: string
  readonly clusterId: string | null
  readonly name: string
  readonly urls: readonly string[]
  /** The highest feature level that the peer supports. Defaults to 1. */
  readonly featureLevel?: number
}

export interface Peer extends PeerIdentity, PeerHello {
  /** The newest message over this link, null before the first. */
  message: FoundingMessage | null
}

/** Who this node is, and with whom it may form a cluster. */
export interface ModeOptions {
  readonly self: PeerIdentity & { readonly name: string; readonly urls: () => readonly string[] }
  readonly expect: number
  readonly founders: readonly string[] | null
  /** False for a node that was started with an invitation. */
  readonly mayFound: boolean
  readonly inviteClusterId: string | null
}

/** The options of founding that this node was started with. `founders` is sorted. */
export interface Mode extends ModeOptions {
  readonly foundersHash: string | null
  /** N, the size of the first cluster: the number of `founders`, else `expect`. */
  readonly size: number
}

function byKey(a: { readonly nodeKey: string }, b: { readonly nodeKey: string }): number {
  return a.nodeKey < b.nodeKey ? -1 : 1
}

export class Knowledge {
  readonly #mode: Mode
  readonly #peers = new Map<string, Peer>()
  /**
   * Each disk's newest record. Invariant: it was durable on that disk. A copy of this node's own
   * may be among them, to detect a rollback (F8).
   */
  readonly #records = new Map<string, KnownRecord>()
  readonly #claims = new Map<string, MembershipClaim>()
  readonly #seen = new Map<string, { atMs: number; url: string | null }>()

  constructor(mode: Mode) {
    this.#mode = mode
  }

  get peers(): readonly Peer[] {
    return [...this.#peers.values()]
  }

  /**
   * Returns the highest feature level that the peer `nodeKey` supports, or 1 if it is not linked.
   */
  levelOf(nodeKey: string): number {
    return this.#peers.get(nodeKey)?.featureLevel ?? 1
  }

  get records(): readonly KnownRecord[] {
    return [...this.#records.values()]
  }

  get claims(): readonly MembershipClaim[] {
    return [...this.#claims.values()]
  }

  peer(nodeKey: string): Peer | undefined {
    return this.#peers.get(nodeKey)
  }

  recordOf(disk: PeerIdentity): FoundingRecord | undefined {
    return this.#records.get(diskOf(disk))?.record
  }

  isHere(disk: PeerIdentity): boolean {
    if (sameDisk(disk, this.#mode.self)) return true
    return this.#peers.get(disk.nodeKey)?.storageId === disk.storageId
  }

  lastSeen(nodeKey: string): { readonly atMs: number; readonly url: string | null } | null {
    return this.#seen.get(nodeKey) ?? null
  }

  linkUp(nodeKey: string, hello: PeerHello): void {
    const { storageId, bootId, clusterId, name, urls, featureLevel = 1 } = hello
    const shown = { storageId, bootId, clusterId, name, urls, featureLevel }
    this.#peers.set(nodeKey, { nodeKey, ...shown, message: null })
  }

  linkDown(nodeKey: string): void {
    this.#peers.delete(nodeKey)
  }

  noteSeen(nodeKey: string, nowMs: number): void {
    if (this.#seen.size >= DISKS_MAX && !this.#seen.has(nodeKey)) return
    this.#seen.set(nodeKey, { atMs: nowMs, url: this.#peers.get(nodeKey)?.urls[0] ?? null })
  }

  /**
   * Notes that the peer said it belongs to `clusterId`. Returns false when that was known, or the
   * table is full.
   */
  claim(peer: PeerIdentity, clusterId: string): boolean {
    const disk = diskOf(peer)
    if (this.#claims.get(disk)?.clusterId === clusterId) return false
    if (this.#claims.size >= DISKS_MAX && !this.#claims.has(disk)) return false
    this.#claims.set(disk, { nodeKey: peer.nodeKey, storageId: peer.storageId, clusterId })
    return true
  }

  /**
   * Keeps the newest record of each disk. Linked and `needed` disks are never forgotten to make
   * space. Returns false when the record is not newer than the known one, or the table is full and
   * nothing can be evicted.
   */
  learn(known: KnownRecord, needed: readonly PeerIdentity[]): boolean {
    const disk = diskOf(known)
    const before = this.#records.get(disk)
    if (before !== undefined && before.record.seq >= known.record.seq) return false
    const isFull = before === undefined && this.#records.size >= DISKS_MAX
    if (isFull && !this.#forgetOne(needed)) return false
    this.#records.set(disk, known)
    return true
  }

  #forgetOne(needed: readonly PeerIdentity[]): boolean {
    for (const [disk, known] of this.#records) {
      if (this.isHere(known) || needed.some((other) => sameDisk(other, known))) continue
      this.#records.delete(disk)
      return true
    }
    return false
  }

  /** Records of other disks to pass on, those of linked peers first. */
  relayed(max: number): readonly KnownRecord[] {
    const distance = (known: KnownRecord) => (this.isHere(known) ? 0 : 1)
    return this.records
      .filter((known) => !sameDisk(known, this.#mode.self))
      .sort((a, b) => distance(a) - distance(b))
      .slice(0, max)
  }

  /**
   * The node keys of all known records, of the linked peers, and of their peers. An offer waits
   * until this set is stable (F9).
   */
  knownKeys(): readonly string[] {
    const keys = new Set(this.records.map((known) => known.nodeKey))
    for (const peer of this.#peers.values()) {
      keys.add(peer.nodeKey)
      for (const key of peer.message?.linkedTo ?? []) keys.add(key)
    }
    return [...keys].sort()
  }

  /**
   * The linked peers that are not bound and have the same founding options as this node, sorted by
   * key.
   */
  agreeing(): readonly Peer[] {
    const { expect, founders, foundersHash, mayFound } = this.#mode
    if (!mayFound) return []
    const agrees = (peer: Peer): boolean => {
      const { message } = peer
      if (message === null || !message.mayFound) return false
      if (this.recordOf(peer)?.bound !== null || message.foundersHash !== foundersHash) return false
      return founders === null ? message.expect === expect : founders.includes(peer.nodeKey)
    }
    return this.peers.filter(agrees).sort(byKey)
  }

  /** `peers` and this node as candidates, ascending by key. */
  candidatesAmong(peers: readonly Peer[]): readonly Candidate[] {
    const me = { nodeKey: this.#mode.self.nodeKey, linkedTo: new Set(this.#peers.keys()) }
    const candidates = peers.map(({ nodeKey, message }) => ({
      nodeKey,
      linkedTo: new Set(message?.linkedTo ?? []),
    }))
    return [...candidates, me].sort(byKey)
  }

  /**
   * Returns the first N nodes, in key order, that could form a cluster together, or null. Assumes
   * that this node holds no pledge.
   */
  possibleFounders(agreeing: readonly Peer[]): readonly Founder[] | null {
    const { self, mayFound, founders, size } = this.#mode
    if (!mayFound || founders?.includes(self.nodeKey) === false) return null
    const free = agreeing.filter((peer) => this.recordOf(peer)?.pledge === null)
    const keys = firstClique(this.candidatesAmong(free), size)
    if (keys === null) return null
    return keys.map((key) => {
      if (key === self.nodeKey) return founderOf(self, { name: self.name, urls: self.urls() })
      const peer = this.#peers.get(key) as Peer
      return founderOf(peer, peer.message?.self ?? peer)
    })
  }
}
