/** Builds the answer to one etcd request, and limits its size and the work spent on it. Pure. */
import type { ByteWriter } from '../../../../protocol/bytes.ts'
import {
  beginEtcdResult,
  type EtcdFailure,
  KEY_VALUE_HEADER_BYTES,
  writeKeyValue,
} from '../../../../protocol/etcd/results.ts'
import type { KvItem } from '../../../../protocol/protocol.ts'
import type { Keyspace } from '../keyspace.ts'

export interface Allowance {
  readonly bytes: number
  /** The most items and events that the request may scan. */
  readonly items: number
}

/** The limits for each kind of request. `write` and `loggedRead` affect how log entries apply, so a change needs a feature level. */
export const ALLOWANCES = {
  /** A query runs on one node only. */
  query: { bytes: 128 * 1024 * 1024, items: 8_000_000 },
  /** Every member computes a write's answer and keeps it for retries, and it must fit into a frame to the follower that forwarded it. */
  write: { bytes: 8 * 1024 * 1024, items: 4_000_000 },
  /**
   * A request from the log that turns out only to read single keys, such as a failed compare-and-swap. If its answer is larger, it fails as
   * `misrouted` and is retried as a query.
   */
  loggedRead: { bytes: 4096, items: Number.POSITIVE_INFINITY },
} as const satisfies Record<string, Allowance>

const NOTHING = new Uint8Array(0)

/** Ends a request before it has changed anything. */
export class Failed extends Error {
  readonly failure: EtcdFailure

  constructor(failure: EtcdFailure) {
    super(failure)
    this.failure = failure
  }
}

export class Answer {
  readonly writer: ByteWriter = beginEtcdResult()
  readonly #keyspace: Keyspace
  #allowance: Allowance
  #items = 0

  constructor(keyspace: Keyspace, allowance: Allowance) {
    this.#keyspace = keyspace
    this.#allowance = allowance
  }

  /** Switches to the limits of `loggedRead`, for a request from the log that writes nothing. */
  onlyReads(): void {
    this.#allowance = ALLOWANCES.loggedRead
  }

  readonly spend = (items: number): void => {
    this.#items += items
    if (this.#items > this.#allowance.items) throw this.#exceeded('too-much-work')
  }

  /** Writes the number of items, and then each item. */
  list(items: readonly KvItem[], keysOnly = false): void {
    this.writer.u32(items.length)
    for (const item of items) this.item(item, keysOnly)
  }

  item(item: KvItem, keysOnly = false): void {
    const { key, createRevision, revision: modRevision, version } = item
    const value = keysOnly ? NOTHING : item.value
    const bytes = this.writer.length + KEY_VALUE_HEADER_BYTES + key.length + value.length
    if (bytes > this.#allowance.bytes) throw this.#exceeded('answer-too-large')
    const lease = this.#keyspace.leaseIds.shown(item.lease)
    writeKeyValue(this.writer, { key, value, createRevision, modRevision, version, lease })
  }

  /** Throws early if `count` key-value pairs cannot fit into the answer even with empty keys and values. */
  expect(count: number): void {
    if (count * KEY_VALUE_HEADER_BYTES <= this.#allowance.bytes) return
    throw this.#exceeded('answer-too-large')
  }

  finish(): Uint8Array {
    if (this.writer.length > this.#allowance.bytes) throw this.#exceeded('answer-too-large')
    return this.writer.finish()
  }

  #exceeded(failure: EtcdFailure): Failed {
    return new Failed(this.#allowance === ALLOWANCES.loggedRead ? 'misrouted' : failure)
  }
}
