/**
 * The snapshots that the core knows of (paper, section 7; thesis 5): the newest one on this node's
 * disk, which a leader offers to followers that are behind its log, and the leader's offer that the
 * runtime should fetch. The bytes never pass through here.
 */

import { mark } from '../../base/pure/marks.ts'
import type { ConfigurationAt, RaftLog } from './log.ts'
import type { InstallSnapshot } from './messages.ts'
import type { EntryId, Index, PeerId } from './types.ts'

/** A complete, durable snapshot on this node's disk. */
export interface SnapshotAt {
  /** The last entry it covers. */
  readonly id: EntryId
  /** The configuration as of `id`. Later ones are in the log, and may be rolled back (rule 35). */
  readonly configuration: ConfigurationAt
  /** The size of the snapshot file. */
  readonly sizeBytes: number
  /** The checksum of the snapshot file, as 64 lower-case hex digits. */
  readonly checksum: string
}

/**
 * A leader's offer of a snapshot, made because it has compacted entries that this node still needs.
 */
export interface SnapshotOffer {
  readonly from: PeerId
  readonly id: EntryId
  readonly sizeBytes: number
  readonly checksum: string
}

export class Snapshots {
  readonly #log: RaftLog
  #newest: SnapshotAt | null
  #offer: SnapshotOffer | null = null

  constructor(log: RaftLog, newest: SnapshotAt | null) {
    this.#log = log
    this.#newest = newest
  }

  get newest(): SnapshotAt | null {
    return this.#newest
  }

  /** A snapshot of this node's own state is complete and durable. */
  saved(snapshot: SnapshotAt): void {
    this.#log.noteSnapshot(snapshot.id.index)
    this.#newest = snapshot
  }

  /**
   * Handles a leader's offer. Returns the index up to which this log agrees with the leader's if no
   * snapshot is needed. Otherwise returns null and keeps the offer for the runtime to fetch,
   * replacing any earlier one.
   */
  consider(from: PeerId, message: InstallSnapshot): Index | null {
    const { lastIncludedIndex, lastIncludedTerm, sizeBytes, checksum } = message
    const id = { term: lastIncludedTerm, index: lastIncludedIndex }
    if (id.index <= this.#log.commitIndex) {
      mark('snapshots: an offered snapshot is committed here already')
      return this.#log.commitIndex
    }
    if (this.#isHeld(id)) {
      mark('snapshots: the log holds what an offered snapshot covers')
      this.#log.commitTo(id.index)
      return id.index
    }
    this.#offer = { from, id, sizeBytes, checksum }
    return null
  }

  /**
   * Resets the log to start after the snapshot. Returns false, and keeps the log, when it has
   * caught up and does not need the snapshot.
   */
  install(snapshot: SnapshotAt): boolean {
    const { id } = snapshot
    this.#offer = null
    if (id.index <= this.#log.commitIndex || this.#isHeld(id)) {
      mark('snapshots: the log overtook a fetched snapshot')
      return false
    }
    this.#log.reset(id, snapshot.configuration)
    this.#newest = snapshot
    return true
  }

  /**
   * The log holds the snapshot's last entry, and agrees with the leader's up to there. The entries
   * after it must stay: this node may have acknowledged them (paper, figure 13, step 6).
   */
  #isHeld(id: EntryId): boolean {
    return this.#log.matches(id)
  }

  takeOffers(): SnapshotOffer[] {
    const offers = this.#offer === null ? [] : [this.#offer]
    this.#offer = null
    return offers
  }
}
