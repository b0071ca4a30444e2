/**
 * The nodes that have a record in the DHT, and which of them accept hole punching. The list is
 * capped, because anybody who knows the discovery key can add records.
 */
import type { DhtRecord } from './dht-record.ts'
import type { SeenNode } from './nat.ts'

const NODES_MAX = 128
/**
 * A lookup returns only some of many records, so a node must be missing for this long before it
 * counts as gone.
 */
const FORGET_MS = 30_000
const VERSIONS_MAX = 8

export interface SeenEvents {
  /**
   * Called when a node is first seen to accept hole-punched links, and again when its outside
   * address or its generation changes.
   */
  offer(nodeKey: string): void
  withdraw(nodeKey: string): void
}

interface Entry {
  record: DhtRecord
  /** The versions of the record that were offered. Some DHT nodes keep returning an older one. */
  offered: readonly string[]
  seenMs: number
  answeredMs: number | null
}

export class SeenNodes {
  readonly #events: SeenEvents
  /** The one that was seen longest ago comes first. */
  readonly #nodes = new Map<string, Entry>()

  constructor(events: SeenEvents) {
    this.#events = events
  }

  get all(): SeenNode[] {
    return [...this.#nodes].map(([nodeKey, { record, answeredMs }]) => {
      const answeredMsAgo = answeredMs === null ? null : performance.now() - answeredMs
      return { nodeKey, nat: record.nat, punches: record.punches, answeredMsAgo }
    })
  }

  note(nodeKey: string, record: DhtRecord): void {
    const before = this.#nodes.get(nodeKey)
    const answeredMs = before?.answeredMs ?? null
    this.#nodes.delete(nodeKey)
    const known = before?.record.punches ? before.offered : []
    const version = `${record.nat.address} ${record.generation}`
    const isNew = !known.includes(version)
    const offered = isNew ? [...known, version].slice(-VERSIONS_MAX) : known
    this.#nodes.set(nodeKey, { record, offered, seenMs: performance.now(), answeredMs })
    if (record.punches && isNew) this.#events.offer(nodeKey)
    if (before?.record.punches && !record.punches) this.#events.withdraw(nodeKey)
    const [oldest = ''] = this.#nodes.keys()
    if (this.#nodes.size > NODES_MAX) this.#drop(oldest)
  }

  answered(nodeKey: string): void {
    const entry = this.#nodes.get(nodeKey)
    if (entry !== undefined) entry.answeredMs = performance.now()
  }

  /**
   * Drops the nodes that no recent lookup has returned. Call it after each successful lookup, with
   * the time at which that began.
   */
  dropMissing(startMs: number): void {
    for (const [nodeKey, { seenMs }] of this.#nodes) {
      if (startMs - seenMs > FORGET_MS) this.#drop(nodeKey)
    }
  }

  #drop(nodeKey: string): void {
    this.#nodes.delete(nodeKey)
    this.#events.withdraw(nodeKey)
  }
}
