/**
 * The last renewal of each lease that this node has heard of, until a time entry has logged it.
 * Renewals travel with their age, so no two nodes compare their clocks. Pure.
 */

import type { SentRenewal } from '../frames.ts'
import type { EntryId, Term } from '../raft/types.ts'

/**
 * The size limit of the table. Only a node that applies nothing for a long time reaches it. It then
 * forgets all renewals, as in a restart.
 */
const SIZE_MAX = 8192

/** `term` and `index` are those of the leader's last entry at the time of the renewal. */
interface Remembered extends EntryId {
  readonly atMs: number
  /** The serial number that this node gave the renewal as the leader, or 0. */
  readonly serial: number
}

export class RenewalTable {
  readonly #uptimeMs: () => number
  readonly #byLease = new Map<number, Remembered>()
  #completeFromMs = 0

  constructor(uptimeMs: () => number) {
    this.#uptimeMs = uptimeMs
  }

  get size(): number {
    return this.#byLease.size
  }

  /** This node may have forgotten renewals that are older than this, but no younger one. */
  get completeMs(): number {
    return this.#uptimeMs() - this.#completeFromMs
  }

  /** Returns null if the table has no renewal of the lease. */
  ageMsOf(lease: number): number | null {
    const known = this.#byLease.get(lease)
    return known === undefined ? null : this.#uptimeMs() - known.atMs
  }

  add({ lease, index, ageMs }: SentRenewal, term: Term, serial = 0): void {
    const nowMs = this.#uptimeMs()
    if (this.size >= SIZE_MAX) {
      this.#byLease.clear()
      this.#completeFromMs = nowMs
    }
    const known = this.#byLease.get(lease)
    this.#byLease.set(lease, {
      term,
      serial,
      index: known?.term === term ? Math.max(index, known.index) : index,
      atMs: Math.max(nowMs - ageMs, known?.atMs ?? Number.NEGATIVE_INFINITY),
    })
  }

  list(isWanted: (renewal: Remembered) => boolean): SentRenewal[] {
    const nowMs = this.#uptimeMs()
    const renewals: SentRenewal[] = []
    for (const [lease, one] of this.#byLease) {
      const ageMs = Math.min(nowMs - one.atMs, 0xffff_ffff)
      if (isWanted(one)) renewals.push({ lease, index: one.index, ageMs })
    }
    return renewals
  }

  /** Drops the renewals that this committed time entry, or one before it, has logged. */
  dropBefore(entry: EntryId): void {
    for (const [lease, { term, index }] of this.#byLease) {
      if (term < entry.term || index < entry.index) this.#byLease.delete(lease)
    }
  }
}
