/** Builds the answer to one etcd request, and limits its size and the work spent on it. Pure. */

import { type LongList, longList } from '../../../../base/pure/long-list.ts'
import { Pace, type Sliced } from '../../../../base/pure/slices.ts'
import type { ByteWriter } from '../../../../protocol/bytes.ts'
import type { KeyValue } from '../../../../protocol/etcd/messages.ts'
import {
  beginEtcdResult,
  bytesOfKeyValue,
  type EtcdFailure,
  encodeEtcdFailure,
  KEY_VALUE_HEADER_BYTES,
  writeKeyValue,
} from '../../../../protocol/etcd/results.ts'
import type { KvItem } from '../../../../protocol/protocol.ts'
import { ItemList } from '../reading/item-list.ts'
import type { Source } from '../reading/source.ts'

export interface Allowance {
  readonly bytes: number
  /** The most items and events that the request may scan. */
  readonly items: number
}

/**
 * The limits for each kind of request. `write` and `loggedRead` affect how log entries apply, so a
 * change needs a feature level.
 */
export const ALLOWANCES = {
  /**
   * A query that is answered in one turn. A larger answer fails as `long` and is retried as a long
   * read (queries.ts), unless it has only one item.
   */
  brief: { bytes: 256 * 1024, items: Number.POSITIVE_INFINITY },
  /** A long read runs in slices, on a frozen part of one node's state. */
  long: { bytes: 128 * 1024 * 1024, items: 8_000_000 },
  /**
   * Every member computes a write's answer and keeps it for retries, and it must fit into a frame
   * to the follower that forwarded it.
   */
  write: { bytes: 8 * 1024 * 1024, items: 4_000_000 },
  /**
   * A request from the log that turns out only to read single keys, such as a failed
   * compare-and-swap. If its answer is larger, it fails as `misrouted` and is retried as a query.
   */
  loggedRead: { bytes: 4096, items: Number.POSITIVE_INFINITY },
} as const satisfies Record<string, Allowance>

const NOTHING = new Uint8Array(0)

/** Thrown to abort a request before it has changed anything. */
export class Failed extends Error {
  readonly failure: EtcdFailure

  constructor(failure: EtcdFailure) {
    super(failure)
    this.failure = failure
  }
}

/** Returns the encoded answer for a Failed, and throws any other error again. */
export function answerOfFailure(error: unknown): Uint8Array {
  if (error instanceof Failed) return encodeEtcdFailure(error.failure)
  throw error
}

export function keyValueOf({ leaseIds }: Source, item: KvItem, keysOnly: boolean): KeyValue {
  const { key, createRevision, revision: modRevision, version } = item
  const value = keysOnly ? NOTHING : item.value
  return { key, value, createRevision, modRevision, version, lease: leaseIds.shown(item.lease) }
}

export class Answer {
  readonly writer: ByteWriter = beginEtcdResult()
  /**
   * A long read's lists of items (base/pure/long-list.ts), in the order of the answer. `writer`
   * holds an empty list in place of each.
   */
  readonly longLists: LongList<KeyValue>[] = []
  readonly pace = new Pace()
  /** The ItemLists that the request has in use. They count towards a long read's memory. */
  readonly held = new Set<ItemList>()
  readonly #source: Source
  #allowance: Allowance
  #items = 0
  #listed = 0
  /** The size that `longLists` would have in `writer`. */
  #longBytes = 0

  constructor(source: Source, allowance: Allowance) {
    this.#source = source
    this.#allowance = allowance
  }

  newList(): ItemList {
    const list = new ItemList()
    this.held.add(list)
    return list
  }

  /** Switches to the limits of `loggedRead`, for a request from the log that writes nothing. */
  onlyReads(): void {
    this.#allowance = ALLOWANCES.loggedRead
  }

  readonly spend = (items: number): void => {
    this.#items += items
    if (this.#items > this.#allowance.items) throw this.#exceeded('too-much-work')
  };

  /** Writes the number of items, and then each item. */
  *list(items: ItemList, keysOnly = false): Sliced {
    const isLong = this.#allowance === ALLOWANCES.long
    this.writer.u32(isLong ? 0 : items.length)
    for (let at = 0; at < items.length; at++) {
      const item = items.at(at)
      const bytes = KEY_VALUE_HEADER_BYTES + item.key.length + (keysOnly ? 0 : item.value.length)
      if (isLong) this.#longBytes += bytes
      else this.item(item, keysOnly)
      if (this.pace.isDue(isLong || items.length === 1 ? 0 : bytes)) yield
    }
    if (!isLong) return
    this.#requireRoom(0)
    const keyValueAt = (at: number): KeyValue => keyValueOf(this.#source, items.at(at), keysOnly)
    this.longLists.push(longList(items.length, () => keyValueAt, bytesOfKeyValue))
  }

  item(item: KvItem, keysOnly = false): void {
    const kv = keyValueOf(this.#source, item, keysOnly)
    this.#listed++
    this.#requireRoom(bytesOfKeyValue(kv))
    writeKeyValue(this.writer, kv)
  }

  #requireRoom(bytes: number): void {
    if (this.writer.length + this.#longBytes + bytes <= this.#allowance.bytes) return
    if (this.#allowance !== ALLOWANCES.brief || this.#listed > 1)
      throw this.#exceeded('answer-too-large')
  }

  /**
   * Throws early if `count` key-value pairs cannot fit into the answer even with empty keys and
   * values.
   */
  expect(count: number): void {
    if (count * KEY_VALUE_HEADER_BYTES <= this.#allowance.bytes) return
    throw this.#exceeded('answer-too-large')
  }

  finish(): Uint8Array {
    this.#requireRoom(0)
    return this.writer.finish()
  }

  #exceeded(failure: EtcdFailure): Failed {
    if (this.#allowance === ALLOWANCES.brief) return new Failed('long')
    return new Failed(this.#allowance === ALLOWANCES.loggedRead ? 'misrouted' : failure)
  }
}
