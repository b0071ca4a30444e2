/**
 * Seeded requests of etcd, of every kind: for the comparison with a real etcd, the model, the
 * simulator and the fuzzing.
 */
import type { Store } from '../../node/gateway/requests/store.ts'
import type { Dice } from '../../node/testing/dice.ts'
import type {
  Compare,
  DeleteRangeRequest,
  KvRequest,
  PutRequest,
  RangeRequest,
  Revised,
  Span,
  TxnRequest,
} from '../../protocol/etcd/messages.ts'
import type { EtcdRequest } from '../../protocol/etcd/requests.ts'

export const NOTHING = new Uint8Array(0)

/** One byte for each character. */
export function latin1(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0))
}

export function span(key: string, rangeEnd = ''): Span {
  return { key: latin1(key), rangeEnd: latin1(rangeEnd) }
}

export function range(of: Span, more: Partial<RangeRequest> = {}): RangeRequest {
  return {
    ...{ type: 'range', key: of.key, rangeEnd: of.rangeEnd, limit: 0, revision: 0 },
    ...{ sortOrder: 0, sortTarget: 0, serializable: false, keysOnly: false, countOnly: false },
    ...{ minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 },
    ...more,
  }
}

export function put(key: string, value: string, more: Partial<PutRequest> = {}): PutRequest {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', key: latin1(key), value: latin1(value), lease: 0n, ...flags, ...more }
}

export function deleteRange(of: Span, prevKv = false): DeleteRangeRequest {
  return { type: 'deleteRange', key: of.key, rangeEnd: of.rangeEnd, prevKv }
}

export function txn(
  success: readonly KvRequest[],
  compare: readonly Compare[] = [],
  failure: readonly KvRequest[] = [],
): TxnRequest {
  return { type: 'txn', compare, success, failure }
}

export interface Material {
  readonly keys: readonly string[]
  /** The ends of ranges, besides the keys. */
  readonly ends: readonly string[]
  readonly leases: readonly bigint[]
  readonly ttls: readonly number[]
  /** The present one, or a guess. */
  readonly revision: () => number
}

const VALUES = ['', '1', '2', 'a', 'ab', '\xff\x00']

export class EtcdRequests {
  readonly #dice: Dice
  readonly #material: Material

  constructor(dice: Dice, material: Material) {
    this.#dice = dice
    this.#material = material
  }

  next(): EtcdRequest {
    const dice = this.#dice
    const id = this.#lease()
    const roll = dice.below(100)
    if (roll < 86) return this.kv()
    if (roll < 91) return { type: 'grant', id, ttl: dice.pick(this.#material.ttls) }
    if (roll < 93) return { type: 'revoke', id }
    if (roll < 95) return { type: 'keepAlive', id }
    if (roll < 98) return { type: 'timeToLive', id, keys: this.#oneIn(2) }
    return roll < 99 ? { type: 'leases' } : { type: 'compact', revision: this.revision() }
  }

  kv(depth = 0): KvRequest {
    const roll = this.#dice.below(depth === 0 ? 20 : depth < 3 ? 16 : 14)
    if (roll < 6) return this.#range()
    if (roll < 12) return this.#put()
    if (roll < 14) return deleteRange(this.span(5), this.#oneIn(2))
    const some = <T>(make: () => T, countMax: number): T[] =>
      Array.from({ length: this.#dice.below(countMax + 1) }, make)
    const step = (): KvRequest => this.kv(depth + 1)
    const compare = some(() => this.#compare(), 2)
    return txn(some(step, 4), compare, some(step, 3))
  }

  /** A range once in so many times, else one key. */
  span(rangeEvery = 2): Span {
    const { keys, ends } = this.#material
    const end = this.#oneIn(rangeEvery) ? this.#dice.pick(this.#oneIn(2) ? ends : keys) : ''
    return span(this.#dice.pick(keys), end)
  }

  /** Mostly a recent one, at times the next. */
  revision(): number {
    const back = this.#dice.below(this.#oneIn(4) ? 120 : 12)
    return Math.max(1, this.#material.revision() + 1 - back)
  }

  #range(): RangeRequest {
    const dice = this.#dice
    const filter = (): number => (this.#oneIn(10) ? this.revision() : 0)
    return range(this.span(this.#oneIn(4) ? 9 : 1), {
      limit: this.#oneIn(2) ? 0 : dice.below(6) - 1,
      revision: this.#oneIn(3) ? this.revision() : 0,
      sortOrder: this.#oneIn(2) ? 0 : dice.below(3),
      sortTarget: this.#oneIn(2) ? 0 : dice.below(5),
      serializable: this.#oneIn(8),
      keysOnly: this.#oneIn(6),
      countOnly: this.#oneIn(10),
      minModRevision: filter(),
      maxModRevision: this.#oneIn(100) ? -1 : filter(),
      minCreateRevision: this.#oneIn(100) ? -1 : filter(),
      maxCreateRevision: filter(),
    })
  }

  #put(): PutRequest {
    const ignoreValue = this.#oneIn(12)
    const ignoreLease = this.#oneIn(12)
    const value = ignoreValue && !this.#oneIn(20) ? '' : this.#dice.pick(VALUES)
    const lease = this.#oneIn(ignoreLease ? 20 : 4) ? this.#lease() : 0n
    const more = { lease, prevKv: this.#oneIn(2), ignoreValue, ignoreLease }
    return put(this.#dice.pick(this.#material.keys), value, more)
  }

  #compare(): Compare {
    const dice = this.#dice
    const target = dice.below(5)
    const numbers = [dice.below(4), this.revision(), this.revision(), 0, this.#lease()]
    const number = this.#oneIn(4) ? 0n : BigInt(numbers[target] as number | bigint)
    const value = target === 3 ? latin1(dice.pick(VALUES)) : NOTHING
    return { ...this.span(4), result: dice.below(4), target, value, number }
  }

  #lease(): bigint {
    return this.#dice.pick(this.#material.leases)
  }

  #oneIn(times: number): boolean {
    return this.#dice.below(times) === 0
  }
}

/** Calls the store's method for the request, in a call of its own. */
export async function askEtcd(store: Store, request: EtcdRequest): Promise<Revised> {
  const { etcd } = store
  const call = store.begin({ cutOff: () => {} })
  try {
    switch (request.type) {
      case 'compact':
        return await etcd.compact(call, request.revision)
      case 'grant':
        return await etcd.grant(call, request)
      case 'timeToLive':
        return await etcd.timeToLive(call, request)
      case 'revoke':
      case 'keepAlive':
        return await etcd[request.type](call, request.id)
      case 'leases':
      case 'revisions':
        return await etcd.leases(call)
      default:
        return await etcd.kv(call, request, (result) => result)
    }
  } finally {
    call.end()
  }
}
