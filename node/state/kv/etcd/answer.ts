/** The answer to one request of etcd while it is made, and the limits on its size and on the work for it. Pure. */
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
  /** Items and events that the request looks at. */
  readonly items: number
}

/** Those of the log decide what an entry does, so other numbers need another feature level. */
export const ALLOWANCES = {
  /** One node answers it. */
  query: { bytes: 128 * 1024 * 1024, items: 8_000_000 },
  /** Every member makes the answer and keeps it for repeats, and it must fit into a frame to the follower that asked. */
  write: { bytes: 8 * 1024 * 1024, items: 4_000_000 },
  /** An operation that turns out to only read single keys, such as a failed compare-and-swap. Beyond this it is asked again as a query. */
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

  /** From now on a request that passes the allowance of a logged read is `misrouted`. */
  onlyReads(): void {
    this.#allowance = ALLOWANCES.loggedRead
  }

  readonly spend = (items: number): void => {
    this.#items += items
    if (this.#items > this.#allowance.items) throw this.#exceeded('too-much-work')
  }

  /** Their number, and each of them. */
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

  /** Throws as soon as so many further key-values cannot fit. */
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
