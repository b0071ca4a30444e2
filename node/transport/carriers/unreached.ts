/**
 * Tracks since when this node has had no link, over any carrier, to each node that it has heard of.
 */
import type { Clock } from '../clock.ts'
import { dropOldest } from '../links/known-starts.ts'

/**
 * A node that no discovery source has named for this long is assumed to have left. If it is named
 * again, its time without a link starts over.
 */
const FORGET_MS = 120_000
/**
 * How long a node that has declined a link is remembered as such. It is longer than the pause
 * between two dials.
 */
const DECLINED_MS = 60_000
const NODES_MAX = 256

export class UnreachedNodes {
  readonly #clock: Clock
  readonly #nodes = new Map<string, { sinceMs: number; namedMs: number }>()
  readonly #declinedMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Notes that discovery, the member list or a dial has named the node with this key. */
  named(nodeKey: string): void {
    const nowMs = this.#clock.nowMs()
    const known = this.#nodes.get(nodeKey)
    const isFresh = known !== undefined && nowMs - known.namedMs < FORGET_MS
    this.#nodes.delete(nodeKey)
    this.#nodes.set(nodeKey, { sinceMs: isFresh ? known.sinceMs : nowMs, namedMs: nowMs })
    dropOldest(this.#nodes, NODES_MAX)
  }

  /** Notes that the node was reached, but wanted no link. */
  declined(nodeKey: string): void {
    this.#declinedMs.set(nodeKey, this.#clock.nowMs())
    dropOldest(this.#declinedMs, NODES_MAX)
  }

  hasDeclined(nodeKey: string): boolean {
    const atMs = this.#declinedMs.get(nodeKey)
    return atMs !== undefined && this.#clock.nowMs() - atMs < DECLINED_MS
  }

  lost(nodeKey: string): void {
    this.#declinedMs.delete(nodeKey)
    this.#nodes.delete(nodeKey)
    this.named(nodeKey)
  }

  /**
   * Returns how long the node has been without a link, or 0 for an unknown node. The result is
   * meaningful only while it has none.
   */
  forMs(nodeKey: string): number {
    const nowMs = this.#clock.nowMs()
    return nowMs - (this.#nodes.get(nodeKey)?.sinceMs ?? nowMs)
  }
}
