/**
 * etcd's requests on the model of the key-value machine, as simply as possible: a request runs on a
 * copy of the items, and a past state is made by replaying all events. It shares the codec with the
 * machine, and nothing else.
 */
import type { ByteWriter } from '../../protocol/bytes.ts'
import type {
  Compare,
  KeyValue,
  KvRequest,
  KvResponse,
  PutRequest,
  RangeRequest,
  Span,
} from '../../protocol/etcd/messages.ts'
import type { EtcdRequest } from '../../protocol/etcd/requests.ts'
import {
  beginEtcdResult,
  type EtcdFailure,
  encodeEtcdFailure,
  encodeLeaseStatus,
  encodeRevisions,
  writeHead,
  writeKeyValue,
} from '../../protocol/etcd/results.ts'
import type { KvEvent, KvItem } from '../../protocol/protocol.ts'

type Items = Map<string, KvItem>

/** What it needs of KvModel. */
interface Store {
  readonly items: Items
  readonly events: readonly KvEvent[]
  readonly leases: Map<number, { readonly ttlMs: number; endsMs: number }>
  readonly timeMs: number
  readonly level: number
  readonly lastLease: number
  readonly firstRevision: number
  revision: number
  isClaim(item: KvItem | undefined): boolean
  /** A null item deletes. */
  change(word: string, item: KvItem | null, revision: number): void
  end(lease: number): void
}

const NOTHING = new Uint8Array(0)
const word = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')
const order = <T>(a: T, b: T): number => (a < b ? -1 : a > b ? 1 : 0)

export function isInSpan(key: Uint8Array, span: Span): boolean {
  const from = word(span.key)
  const to = word(span.rangeEnd)
  return to === '' ? word(key) === from : word(key) >= from && (to === '\0' || word(key) < to)
}

function within(items: Items, span: Span): KvItem[] {
  const found = [...items.values()].filter(({ key }) => isInSpan(key, span))
  return found.sort((a, b) => order(word(a.key), word(b.key)))
}

/** What `run` returns, or the reason that it throws. */
function orFailure<T>(run: () => T): T | EtcdFailure {
  try {
    return run()
  } catch (thrown) {
    if (typeof thrown === 'string') return thrown as EtcdFailure
    throw thrown
  }
}

function fail(failure: EtcdFailure): never {
  throw failure
}

export class EtcdModel {
  readonly #store: Store
  /** The ids that clients chose, for all time. */
  readonly #chosen: Map<number, bigint>
  #lastOwn: number
  compacted: number

  constructor(store: Store, from?: EtcdModel) {
    this.#store = store
    this.#chosen = new Map(from === undefined ? [] : from.#chosen)
    this.#lastOwn = from === undefined ? 8e15 : from.#lastOwn
    this.compacted = from?.compacted ?? 0
  }

  get oldestReadable(): number {
    return Math.max(this.compacted, this.#store.firstRevision - 1)
  }

  /** Returns the encoded answer of an operation. */
  apply(request: EtcdRequest): Uint8Array {
    this.#store.revision ||= 1
    const answer = orFailure(() => this.#apply(request))
    return typeof answer === 'string' ? encodeEtcdFailure(answer) : answer
  }

  /** What the request answers on the state of this revision, without changing anything. */
  answerAt(revision: number, request: KvRequest, oldest = 0): KvResponse | EtcdFailure {
    return orFailure(() => this.#run(request, this.itemsAt(revision), revision, oldest).response)
  }

  itemsAt(revision: number): Items {
    const items = new Map(this.#store.items)
    const { events } = this.#store
    for (let at = events.length - 1; (events[at]?.item.revision ?? 0) > revision; at--) {
      const { item, previous } = events[at] as KvEvent
      if (previous === null) items.delete(word(item.key))
      else items.set(word(item.key), previous)
    }
    return items
  }

  keyValueOf({ key, value, createRevision, revision, version, lease }: KvItem): KeyValue {
    const id = this.#chosen.get(lease) ?? BigInt(lease)
    return { createRevision, modRevision: revision, version, lease: id, key, value }
  }

  /** 0: none. */
  #leaseOf(id: bigint): number {
    const shared = [...this.#store.items.values()].map(({ lease }) => lease)
    const all = [...this.#store.leases.keys(), ...shared]
    return all.find((lease) => (this.#chosen.get(lease) ?? BigInt(lease)) === id) ?? 0
  }

  #apply(request: EtcdRequest): Uint8Array {
    const store = this.#store
    const status = (id: bigint, ttl: number): Uint8Array =>
      encodeLeaseStatus({ revision: store.revision, id, ttl, grantedTtl: 0, keys: [] })
    switch (request.type) {
      case 'timeToLive':
      case 'leases':
        return fail('misrouted')
      case 'compact':
        if (request.revision <= this.compacted) fail('compacted')
        if (request.revision > store.revision) fail('future-revision')
        this.compacted = request.revision
        return this.#apply({ type: 'revisions' })
      case 'revisions': {
        const forgotten = store.firstRevision > 1 ? store.firstRevision : 0
        const compactRevision = Math.max(this.compacted, forgotten)
        return encodeRevisions({ revision: store.revision, compactRevision })
      }
      case 'grant': {
        const { id, ttl } = request
        if (this.#leaseOf(id) !== 0) fail('lease-exists')
        const isOwn = id > store.lastLease && id < 8e15
        if (!isOwn) this.#lastOwn = Math.max(this.#lastOwn, 8e15 + Math.floor(store.lastLease / 8))
        if (!isOwn)
          do this.#lastOwn++
          while (this.#leaseOf(BigInt(this.#lastOwn)) !== 0)
        const lease = isOwn ? Number(id) : this.#lastOwn
        if (id !== 0n) this.#chosen.set(lease, id)
        store.leases.set(lease, { ttlMs: ttl * 1000, endsMs: store.timeMs + ttl * 1000 + 100 })
        return status(id || BigInt(lease), ttl)
      }
      case 'revoke':
        if (!store.leases.has(this.#leaseOf(request.id))) fail('lease-not-found')
        store.end(this.#leaseOf(request.id))
        return status(request.id, 0)
      case 'keepAlive': {
        const lease = store.leases.get(this.#leaseOf(request.id))
        if (lease !== undefined)
          Object.assign(lease, {
            endsMs: store.timeMs + lease.ttlMs + 100,
            isExtended: false,
            isKept: store.level >= 5,
          })
        return status(request.id, Math.floor((lease?.ttlMs ?? 0) / 1000))
      }
      default:
        return this.#applyKv(request)
    }
  }

  #applyKv(request: KvRequest): Uint8Array {
    const store = this.#store
    const steps = this.#stepsOf(request, store.items)
    const onlyReads = steps.every(({ type }) => type === 'range')
    const isPlain = (step: KvRequest): boolean =>
      step.type === 'range' && step.rangeEnd.length === 0 && step.revision <= 0
    if (onlyReads && !steps.every(isPlain)) fail('misrouted')
    const { revision } = store
    const { response, changes } = this.#run(request, store.items, revision, this.oldestReadable)
    for (const [key, item] of changes) store.change(key, item, revision + 1)
    const answer = writeResponse(beginEtcdResult(), response).finish()
    return onlyReads && answer.length > 4096 ? fail('misrouted') : answer
  }

  #stepsOf(request: KvRequest, items: Items): KvRequest[] {
    if (request.type !== 'txn') return [request]
    const holds = request.compare.every((one) => this.#holds(one, items))
    return (holds ? request.success : request.failure).flatMap((one) => this.#stepsOf(one, items))
  }

  #run(request: KvRequest, before: Items, revision: number, oldest: number) {
    this.#check(request, before, revision, oldest)
    const items = new Map(before)
    const changes: [string, KvItem | null][] = []
    const now = (): number => revision + Math.min(1, changes.length)
    const shown = (item: KvItem): KeyValue => this.keyValueOf(item)
    const run = (step: KvRequest): KvResponse => {
      if (step.type === 'txn') {
        const succeeded = step.compare.every((one) => this.#holds(one, before))
        const responses = (succeeded ? step.success : step.failure).map(run)
        return { type: 'txn', revision: step === request ? now() : 0, succeeded, responses }
      }
      if (step.type === 'range') {
        const read = step.revision > 0 ? this.itemsAt(step.revision) : items
        return { type: 'range', revision: now(), ...select(within(read, step).map(shown), step) }
      }
      const present = items.get(word(step.key))
      const isOneKey = step.type === 'put' || step.rangeEnd.length === 0
      if (isOneKey && this.#store.isClaim(present)) fail('claimed')
      if (step.type === 'put') {
        const item = this.#itemAfter(step, present, revision + 1)
        items.set(word(step.key), item)
        changes.push([word(step.key), item])
        const prevKv = step.prevKv && present !== undefined ? shown(present) : null
        return { type: 'put', revision: now(), prevKv }
      }
      const gone = within(items, step).filter((item) => !this.#store.isClaim(item))
      for (const { key } of gone) {
        items.delete(word(key))
        changes.push([word(key), null])
      }
      const prevKvs = step.prevKv ? gone.map(shown) : []
      return { type: 'deleteRange', revision: now(), deleted: gone.length, prevKvs }
    }
    return { response: run(request), changes }
  }

  #check(request: KvRequest, items: Items, revision: number, oldest: number): void {
    const checkLease = (step: KvRequest): void => {
      if (step.type !== 'put' || step.lease === 0n) return
      if (this.#leaseOf(step.lease) === 0) fail('lease-not-found')
    }
    checkLease(request)
    const steps = this.#stepsOf(request, items)
    for (const step of steps) {
      const needsKey = step.type === 'put' && (step.ignoreLease || step.ignoreValue)
      if (needsKey && !items.has(word(step.key))) fail('key-not-found')
      checkLease(step)
    }
    for (const step of steps) {
      if (step.type !== 'range' || step.revision <= 0) continue
      if (step.revision > revision) fail('future-revision')
      if (step.revision < oldest) fail('compacted')
    }
  }

  #itemAfter(put: PutRequest, present: KvItem | undefined, revision: number): KvItem {
    const kept = (): KvItem => present ?? fail('key-not-found')
    const item = {
      key: put.key.slice(),
      value: put.ignoreValue ? kept().value : put.value.slice(),
      revision,
      createRevision: present?.createRevision ?? revision,
      version: (present?.version ?? 0) + 1,
      lease: put.ignoreLease ? kept().lease : this.#leaseOf(put.lease),
      mediaType: put.ignoreValue ? kept().mediaType : '',
    }
    return this.#store.isClaim(item) ? { ...item, createRevision: revision, version: 1 } : item
  }

  #holds(compare: Compare, items: Items): boolean {
    const orders = within(items, compare).map((item) => {
      const { version, createRevision, modRevision, lease } = this.keyValueOf(item)
      if (compare.target === 3) return order(word(item.value), word(compare.value))
      const number = [version, createRevision, modRevision, 0, lease][compare.target] ?? 0
      return order(BigInt(number), compare.number)
    })
    if (orders.length === 0 && compare.target === 3) return false
    if (orders.length === 0) orders.push(order(0n, compare.number))
    return orders.every((one) => [one === 0, one > 0, one < 0, one !== 0][compare.result])
  }
}

function select(all: KeyValue[], request: RangeRequest) {
  const { limit, sortOrder, sortTarget } = request
  const filters = [
    [request.minModRevision, (kv: KeyValue) => kv.modRevision >= request.minModRevision],
    [request.maxModRevision, (kv: KeyValue) => kv.modRevision <= request.maxModRevision],
    [request.minCreateRevision, (kv: KeyValue) => kv.createRevision >= request.minCreateRevision],
    [request.maxCreateRevision, (kv: KeyValue) => kv.createRevision <= request.maxCreateRevision],
  ] as const
  const active = filters.filter(([bound]) => bound !== 0)
  let kvs = request.countOnly ? [] : all.filter((kv) => active.every(([, passes]) => passes(kv)))
  if (limit > 0 && sortOrder === 0 && active.length === 0) kvs = kvs.slice(0, limit + 1)
  const field = (kv: KeyValue) =>
    [word(kv.key), kv.version, kv.createRevision, kv.modRevision, word(kv.value)][sortTarget]
  kvs.sort((a, b) => order(field(a), field(b)) * (sortOrder === 2 ? -1 : 1))
  const more = limit > 0 && kvs.length > limit
  if (more) kvs = kvs.slice(0, limit)
  if (request.keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: NOTHING }))
  return { more, count: all.length, kvs }
}

export function writeResponse(writer: ByteWriter, response: KvResponse): ByteWriter {
  const list = (kvs: readonly KeyValue[]): void => {
    for (const kv of kvs) writeKeyValue(writer, kv)
  }
  writeHead(writer, response.type, response.revision)
  if (response.type === 'txn') {
    writer.u8(+response.succeeded).u32(response.responses.length)
    for (const inner of response.responses) writeResponse(writer, inner)
  } else if (response.type === 'put') {
    writer.u8(+(response.prevKv !== null))
    list(response.prevKv === null ? [] : [response.prevKv])
  } else if (response.type === 'range') {
    writer.u8(+response.more).u64(response.count).u32(response.kvs.length)
    list(response.kvs)
  } else {
    writer.u64(response.deleted).u32(response.prevKvs.length)
    list(response.prevKvs)
  }
  return writer
}
