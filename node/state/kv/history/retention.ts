/**
 * Keeps blocks of events (event-block.ts) in this node's memory for a while after the replicated
 * history has dropped them, for watches and past reads. They are in no snapshot and no hash, and
 * members differ in what they retain, so applying an entry must never read them. Pure.
 *
 * With the default `history-size`, the retained puts may take:
 *
 *   32 MiB                 as the base limit, which lets a watch fall behind for a moment
 *   2.5 MiB more           per second that the oldest block has been retained, so 1 MB/s of writes is kept for a minute, and a flood adds little
 *   128 MiB                at most; while a client pages through a list, this limit applies whatever the blocks' age
 *
 * The growing limit stays within 8 MiB of what is retained, and stops growing while recent puts
 * exceed 2.5 MiB/s by more than 8 MiB in all. Otherwise a flood after a pause would allocate memory
 * only to drop it again.
 * Deletes are not counted, because the state has given up as much memory as their events take. So a
 * watch can read a range delete of any size.
 */
import type { EventBlock } from './event-block.ts'

const MIB = 1024 * 1024
/**
 * The limits above apply from this `history-size` on, and shrink in proportion to a smaller one.
 */
const FULL_HISTORY_BYTES = 16 * MIB
const BYTES_MIN = 32 * MIB
const BYTES_PER_MS = (2.5 * MIB) / 1000
const BYTES_MAX = 128 * MIB
const AHEAD_BYTES_MAX = 8 * MIB
/**
 * A block expires this long after it was retained or last read by a watch. Each page of a list also
 * raises the limit to BYTES_MAX for this long.
 */
export const RETAINED_MS = 75_000

export class Retention {
  /** The oldest block comes first. The replicated history continues after the last one. */
  readonly blocks: EventBlock[] = []
  /** This node's retention clock: the sum of the `elapsedMs` passed to `History.tick`. */
  nowMs = 0
  /** On a machine with little memory, the limits shrink to this share. */
  memoryShare = 1
  /** Invariant: it is the total size of the put events in `blocks`. */
  #putBytes = 0
  #pagedUntilMs = 0
  /**
   * A second limit on `#putBytes`. It rises with time, but stays within AHEAD_BYTES_MAX of
   * `#putBytes`.
   */
  #grownBytes = 0
  /** A leaky bucket: the added puts fill it, and it drains at BYTES_PER_MS. */
  #recentBytes = 0

  tick(elapsedMs: number, historyBytes: number): void {
    const share = this.#shareOf(historyBytes)
    const aheadBytes = AHEAD_BYTES_MAX * share
    const stepBytes = BYTES_PER_MS * share * elapsedMs
    // The cap lets growth resume about three seconds after a flood of any length.
    this.#recentBytes = Math.max(0, Math.min(this.#recentBytes, 2 * aheadBytes) - stepBytes)
    const isFlooded = this.#recentBytes > aheadBytes
    const grown = Math.max(this.#grownBytes, BYTES_MIN * share) + (isFlooded ? 0 : stepBytes)
    this.nowMs += elapsedMs
    this.#grownBytes = Math.min(grown, this.#putBytes + aheadBytes)
  }

  #shareOf(historyBytes: number): number {
    return Math.min(this.memoryShare, historyBytes / FULL_HISTORY_BYTES)
  }

  add(block: EventBlock): void {
    block.retainedMs = this.nowMs
    block.readMs = this.nowMs
    this.blocks.push(block)
    const putBytes = block.sizeBytes - block.deletedBytes
    this.#putBytes += putBytes
    this.#recentBytes += putBytes
  }

  /**
   * Records that a client got a page of a list, and may ask for the next one at the same revision.
   */
  paged(): void {
    this.#pagedUntilMs = this.nowMs + RETAINED_MS
  }

  /**
   * Removes and returns the oldest block if it has expired or the blocks take too much memory.
   * Otherwise it returns null.
   */
  takeSurplus(historyBytes: number): EventBlock | null {
    const [oldest] = this.blocks
    if (oldest === undefined) return null
    const share = this.#shareOf(historyBytes)
    const byAge = Math.min(BYTES_MIN + BYTES_PER_MS * (this.nowMs - oldest.retainedMs), BYTES_MAX)
    const earned = Math.min(byAge * share, Math.max(this.#grownBytes, BYTES_MIN * share))
    const fits = this.#putBytes < (this.nowMs < this.#pagedUntilMs ? BYTES_MAX * share : earned)
    if (fits && this.nowMs < oldest.readMs + RETAINED_MS) return null
    this.blocks.shift()
    this.#putBytes -= oldest.sizeBytes - oldest.deletedBytes
    return oldest
  }
}
