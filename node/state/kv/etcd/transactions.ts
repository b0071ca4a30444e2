/**
 * Runs etcd's Range, Put, DeleteRange and Txn. The whole answer is computed on a View (the keys
 * with the pending changes laid over them) before the first key changes, so a request that fails or
 * exceeds a limit leaves nothing behind. Pure.
 */

import type { Sliced } from '../../../../base/pure/slices.ts'
import type {
  DeleteRangeRequest,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../../protocol/etcd/messages.ts'
import { rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import { beginEtcdResult, writeHead } from '../../../../protocol/etcd/results.ts'
import type { KeyRange, KvItem } from '../../../../protocol/protocol.ts'
import type { Keyspace } from '../keyspace.ts'
import { deletedRangesOf, deleteRanges } from '../multi-key.ts'
import { hasLostChanges } from '../reading/lost-changes.ts'
import { PastView } from '../reading/past-view.ts'
import type { Source } from '../reading/source.ts'
import { View } from '../reading/view.ts'
import { ALLOWANCES, Answer, Failed } from './answer.ts'
import { holds, itemsIn, leadingItemsOf, tailOf, writeRange } from './ranges.ts'

type Step = Exclude<KvRequest, TxnRequest>

/** A transaction whose comparisons are decided. */
interface Branch {
  readonly type: 'txn'
  readonly succeeded: boolean
  readonly steps: readonly (Step | Branch)[]
}

/** The size of a put's result without a previous item: status, kind, revision and a flag. */
const PUT_RESULT_BYTES = 1 + 1 + 8 + 1

/** Runs a request from the log. Throws Failed. */
export function* applyKv(keyspace: Keyspace, request: KvRequest): Sliced<Uint8Array> {
  if (request.type === 'put') checkLease(keyspace, request)
  if (request.type === 'put' && !request.prevKv) return putAlone(keyspace, request)
  return yield* new Execution(keyspace, null, new Answer(keyspace, ALLOWANCES.write)).finish(
    request,
  )
}

/**
 * Runs a request as a query on `source`, which is the keyspace or a frozen part of it. Throws
 * Failed.
 */
export function queryKv(
  keyspace: Keyspace,
  source: Source,
  request: KvRequest,
  answer: Answer,
): Sliced<Uint8Array> {
  return new Execution(keyspace, source, answer).finish(request)
}

/** The fast path for a put without `prevKv`, which most writes are. It needs no View. */
function putAlone(keyspace: Keyspace, request: PutRequest): Uint8Array {
  const location = keyspace.items.find(request.key)
  keyspace.put(location, itemAfter(keyspace, request, location.item))
  return writeHead(beginEtcdResult(PUT_RESULT_BYTES), 'put', keyspace.revision).u8(0).finish()
}

class Execution {
  readonly #keyspace: Keyspace
  readonly #source: Source
  readonly #isLogged: boolean
  readonly #answer: Answer
  readonly #view: View
  /** What the steps so far will put and delete, in order. */
  readonly #changes: (KvItem | KeyRange)[] = []

  /**
   * `queried` is what a query reads. It is null for a request from the log, which reads and writes
   * the keyspace.
   */
  constructor(keyspace: Keyspace, queried: Source | null, answer: Answer) {
    this.#keyspace = keyspace
    this.#source = queried ?? keyspace
    this.#isLogged = queried === null
    this.#answer = answer
    this.#view = new View(this.#source, answer.spend)
  }

  *finish(request: KvRequest): Sliced<Uint8Array> {
    const steps: Step[] = []
    const decided = yield* this.#decide(request, steps)
    const writes = steps.some(({ type }) => type !== 'range')
    if (writes && !this.#isLogged) throw new Failed('misrouted')
    if (!writes && this.#isLogged) {
      if (!steps.every(isPlainGet)) throw new Failed('misrouted')
      this.#answer.onlyReads()
    }
    // Errors are checked in the same order as in etcd.
    for (const step of steps) if (step.type === 'put') this.#checkPut(step)
    for (const step of steps)
      if (step.type === 'range' && step.revision > 0) yield* this.#checkRevision(step)
    yield* this.#run(decided)
    const result = this.#answer.finish()
    // The revision of the outermost transaction is known only now.
    if (decided.type === 'txn') result.set(headOfTxn(this.#revision))
    if (writes) yield* this.#commit()
    return result
  }

  /** The revision that the store has after the steps so far. */
  get #revision(): number {
    return this.#source.revision + Math.min(1, this.#changes.length)
  }

  /** Evaluates the comparisons, and adds the steps that will run to `all`. */
  *#decide(request: KvRequest, all: Step[]): Sliced<Step | Branch> {
    if (request.type !== 'txn') {
      all.push(request)
      return request
    }
    let succeeded = true
    for (const one of request.compare) {
      succeeded &&= yield* holds(this.#source, this.#view, one, this.#answer)
    }
    const steps: (Step | Branch)[] = []
    for (const step of succeeded ? request.success : request.failure) {
      steps.push(yield* this.#decide(step, all))
    }
    return { type: 'txn', succeeded, steps }
  }

  #checkPut(request: PutRequest): void {
    const needsKey = request.ignoreValue || request.ignoreLease
    if (needsKey && this.#view.get(request.key) === null) throw new Failed('key-not-found')
    checkLease(this.#keyspace, request)
  }

  *#checkRevision(request: RangeRequest): Sliced {
    const { revision } = request
    const source = this.#source
    if (revision > source.revision) throw new Failed('future-revision')
    const isGone = this.#isLogged
      ? revision < this.#keyspace.oldestReadable
      : revision < source.compactedRevision ||
        (yield* hasLostChanges(source, rangeOfSpan(request), revision + 1))
    if (isGone) throw new Failed('compacted')
  }

  *#run(step: Step | Branch): Sliced {
    switch (step.type) {
      case 'range':
        return yield* this.#range(step)
      case 'put':
        return this.#put(step)
      case 'deleteRange':
        return yield* this.#delete(step)
      case 'txn':
        writeHead(this.#answer.writer, 'txn', 0).u8(+step.succeeded).u32(step.steps.length)
        for (const inner of step.steps) {
          yield* this.#run(inner)
          if (this.#answer.pace.isDue()) yield
        }
    }
  }

  *#range(request: RangeRequest): Sliced {
    const { revision, limit } = request
    const answer = this.#answer
    const past =
      revision > 0 ? new PastView(this.#source, rangeOfSpan(request), revision, answer.spend) : null
    if (past !== null) {
      answer.held.add(past.replaced)
      if (this.#isLogged) yield* past.chargeAsLogged()
      yield* past.load(leadingItemsOf(request))
    }
    // A request from the log must not use `tailOf`: scanning less would change the work that it is
    // charged, which must be equal in all versions at one feature level.
    const tail = this.#isLogged || past !== null ? null : tailOf(this.#source, request)
    writeHead(answer.writer, 'range', this.#revision)
    const more = yield* writeRange(answer, past ?? this.#view, request, tail)
    if (past !== null) answer.held.delete(past.replaced)
    if (more && leadingItemsOf(request) === limit + 1) this.#keyspace.history.paged()
  }

  #put(request: PutRequest): void {
    const before = this.#view.get(request.key)
    const item = itemAfter(this.#keyspace, request, before)
    this.#view.set(item.key, item)
    this.#changes.push(item)
    const previous = request.prevKv ? before : null
    writeHead(this.#answer.writer, 'put', this.#revision).u8(+(previous !== null))
    if (previous !== null) this.#answer.item(previous)
  }

  *#delete(request: DeleteRangeRequest): Sliced {
    const isKey = request.rangeEnd.length === 0
    const previous = this.#answer.newList()
    let deleted = 0
    const range = rangeOfSpan(request)
    const parts = isKey ? [range] : deletedRangesOf(this.#keyspace, range)
    const found = isKey
      ? itemsIn(this.#view, request)
      : parts.values().flatMap((part) => this.#view.entries(part))
    for (const item of found) {
      if (this.#answer.pace.isDue()) yield
      if (item === null) continue
      if (this.#keyspace.isProtected(item)) {
        if (isKey) throw new Failed('claimed')
        continue
      }
      deleted++
      if (!request.prevKv) continue
      previous.push(item)
      this.#answer.expect(previous.length)
    }
    if (deleted > 0) {
      if (isKey) this.#view.set(request.key, null)
      else for (const part of parts) this.#view.deleteRange(part)
      this.#changes.push(...parts)
    }
    writeHead(this.#answer.writer, 'deleteRange', this.#revision).u64(deleted)
    yield* this.#answer.list(previous)
  }

  *#commit(): Sliced {
    const keyspace = this.#keyspace
    const revision = keyspace.revision + 1
    for (const change of this.#changes) {
      if ('key' in change) {
        const location = keyspace.items.find(change.key)
        const isDue = keyspace.pace.isDue(location.item?.bytes)
        keyspace.put(location, change)
        if (isDue) yield
      } else while ((yield* deleteRanges(keyspace, [change], revision)).more);
    }
  }
}

function isPlainGet(step: Step): boolean {
  return step.type === 'range' && step.rangeEnd.length === 0 && step.revision <= 0
}

function headOfTxn(revision: number): Uint8Array {
  return writeHead(beginEtcdResult(1 + 1 + 8), 'txn', revision).finish()
}

function checkLease({ leaseIds, leases }: Keyspace, { lease }: PutRequest): void {
  if (lease !== 0n && leaseIds.find(lease, leases) === 0) throw new Failed('lease-not-found')
}

/**
 * Returns the item that the put stores. It holds no views into the keyspace, so it stays valid
 * while other keys change.
 */
function itemAfter(keyspace: Keyspace, request: PutRequest, before: KvItem | null): KvItem {
  const { key, ignoreValue, ignoreLease } = request
  if (before === null && (ignoreValue || ignoreLease)) throw new Failed('key-not-found')
  if (keyspace.isProtected(before)) throw new Failed('claimed')
  const kept = ignoreValue ? before : null
  const named = request.lease === 0n ? 0 : keyspace.leaseIds.find(request.lease, keyspace.leases)
  const lease = ignoreLease ? (before as KvItem).lease : named
  const revision = keyspace.revision + 1
  // An existing key that becomes a claim counts as newly created, so that it joins the end of its
  // queue.
  const isNew = before === null || (lease > 0 && keyspace.isProtected({ key, lease }))
  return {
    key,
    value: kept?.value.slice() ?? request.value,
    revision,
    createRevision: isNew ? revision : before.createRevision,
    version: isNew ? 1 : before.version + 1,
    lease,
    mediaType: kept?.mediaType ?? '',
  }
}
