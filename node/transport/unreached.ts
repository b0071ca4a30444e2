/** For diagnosis: the nodes that this node has heard of and has no link to, over any carrier. It decides nothing. */
import type { Clock } from './clock.ts'
import { dropOldest } from './link-table.ts'
import type { UnreachedNode } from './transport.ts'

/** A node that is no member, and that no source has named for this long, has left. */
const FORGET_MS = 120_000
const NODES_MAX = 256

export class UnreachedNodes {
  readonly #clock: Clock
  readonly #nodes = new Map<string, { sinceMs: number; namedMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A source says that this node exists. */
  named(nodeKey: string): void {
    const nowMs = this.#clock.nowMs()
    const known = this.#nodes.get(nodeKey)
    const isFresh = known !== undefined && nowMs - known.namedMs < FORGET_MS
    this.#nodes.delete(nodeKey)
    this.#nodes.set(nodeKey, { sinceMs: isFresh ? known.sinceMs : nowMs, namedMs: nowMs })
    dropOldest(this.#nodes, NODES_MAX)
  }

  lost(nodeKey: string): void {
    this.#nodes.delete(nodeKey)
    this.named(nodeKey)
  }

  /** For how long the node has been without a link, if it has none. */
  forMs(nodeKey: string): number {
    const nowMs = this.#clock.nowMs()
    return nowMs - (this.#nodes.get(nodeKey)?.sinceMs ?? nowMs)
  }

  list(members: ReadonlySet<string>, isLinked: (nodeKey: string) => boolean): UnreachedNode[] {
    const nowMs = this.#clock.nowMs()
    return [...this.#nodes].flatMap(([nodeKey, { sinceMs, namedMs }]) => {
      const isMember = members.has(nodeKey)
      if (isLinked(nodeKey) || (!isMember && nowMs - namedMs >= FORGET_MS)) return []
      return [{ nodeKey, isMember, forMs: nowMs - sinceMs }]
    })
  }
}
