/**
 * Runs etcd's Range, Put, DeleteRange and Txn. The whole answer is computed on a View (the keys with the pending changes laid over them) before
 * the first key changes, so a request that fails or exceeds a limit leaves nothing behind. Pure.
 */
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
import { deleteRange } from '../multi-key.ts'
import { View } from '../view.ts'
import { ALLOWANCES, Answer, Failed } from './answer.ts'
import { holds, itemsIn, writeRange } from './ranges.ts'

type Step = Exclude<KvRequest, TxnRequest>

/** A transaction whose comparisons are decided. */
interface Branch {
  readonly type: 'txn'
  readonly succeeded: boolean
  readonly steps: readonly (Step | Branch)[]
}

/** The size of a put's result without a previous item: status, kind, revision and a flag. */
const PUT_RESULT_BYTES = 1 + 1 + 8 + 1

/** Runs a request. `isLogged` means that it comes from the log, so every member runs it and it may write. Throws Failed. */
export function runKv(keyspace: Keyspace, request: KvRequest, isLogged: boolean): Uint8Array {
  if (request.type === 'put') checkLease(keyspace, request)
  if (request.type === 'put' && isLogged && !request.prevKv) return putAlone(keyspace, request)
  return new Execution(keyspace, isLogged).finish(request)
}

/** The fast path for a put without `prevKv`, which most writes are. It needs no View. */
function putAlone(keyspace: Keyspace, request: PutRequest): Uint8Array {
  const location = keyspace.items.find(request.key)
  keyspace.put(location, itemAfter(keyspace, request, location.item))
  return writeHead(beginEtcdResult(PUT_RESULT_BYTES), 'put', keyspace.revision).u8(0).finish()
}

class Execution {
  readonly #keyspace: Keyspace
  readonly #isLogged: boolean
  readonly #answer: Answer
  readonly #view: View
  /** What the steps so far will put and delete, in order. */
  readonly #changes: (KvItem | KeyRange)[] = []

  constructor(keyspace: Keyspace, isLogged: boolean) {
    this.#keyspace = keyspace
    this.#isLogged = isLogged
    this.#answer = new Answer(keyspace, isLogged ? ALLOWANCES.write : ALLOWANCES.query)
    this.#view = new View(keyspace, this.#answer.spend)
  }

  finish(request: KvRequest): Uint8Array {
    const steps: Step[] = []
    const decided = this.#decide(request, steps)
    const writes = steps.some(({ type }) => type !== 'range')
    if (writes && !this.#isLogged) throw new Failed('misrouted')
    if (!writes && this.#isLogged) {
      if (!steps.every(isPlainGet)) throw new Failed('misrouted')
      this.#answer.onlyReads()
    }
    // Errors are checked in the same order as in etcd.
    for (const step of steps) if (step.type === 'put') this.#checkPut(step)
    for (const step of steps) if (step.type === 'range') this.#checkRevision(step)
    this.#run(decided)
    const result = this.#answer.finish()
    // The revision of the outermost transaction is known only now.
    if (decided.type === 'txn') result.set(headOfTxn(this.#revision))
    this.#commit()
    return result
  }

  /** The revision that the store has after the steps so far. */
  get #revision(): number {
    return this.#keyspace.revision + Math.min(1, this.#changes.length)
  }

  /** Evaluates the comparisons, and adds the steps that will run to `all`. */
  #decide(request: KvRequest, all: Step[]): Step | Branch {
    if (request.type !== 'txn') {
      all.push(request)
      return request
    }
    const succeeded = request.compare.every((one) =>
      holds(this.#keyspace, this.#view, one, this.#answer),
    )
    const steps = succeeded ? request.success : request.failure
    return { type: 'txn', succeeded, steps: steps.map((step) => this.#decide(step, all)) }
  }

  #checkPut(request: PutRequest): void {
    const needsKey = request.ignoreValue || request.ignoreLease
    if (needsKey && this.#view.get(request.key) === null) throw new Failed('key-not-found')
    checkLease(this.#keyspace, request)
  }

  #checkRevision({ revision }: RangeRequest): void {
    if (revision > this.#keyspace.revision) throw new Failed('future-revision')
    if (revision > 0 && revision < this.#keyspace.oldestReadable) throw new Failed('compacted')
  }

  #run(step: Step | Branch): void {
    switch (step.type) {
      case 'range':
        return this.#range(step)
      case 'put':
        return this.#put(step)
      case 'deleteRange':
        return this.#delete(step)
      case 'txn':
        writeHead(this.#answer.writer, 'txn', 0).u8(+step.succeeded).u32(step.steps.length)
        for (const inner of step.steps) this.#run(inner)
    }
  }

  #range(request: RangeRequest): void {
    const { revision } = request
    const { writer, spend } = this.#answer
    const view =
      revision > 0 ? View.at(this.#keyspace, revision, rangeOfSpan(request), spend) : this.#view
    writeHead(writer, 'range', this.#revision)
    writeRange(this.#answer, view, request)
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

  #delete(request: DeleteRangeRequest): void {
    const isKey = request.rangeEnd.length === 0
    const previous: KvItem[] = []
    let deleted = 0
    for (const item of itemsIn(this.#view, request)) {
      if (this.#keyspace.isProtected(item)) {
        if (isKey) throw new Failed('claimed')
        continue
      }
      deleted++
      if (request.prevKv) this.#answer.expect(previous.push(item))
    }
    if (deleted > 0) {
      const range = rangeOfSpan(request)
      if (isKey) this.#view.set(request.key, null)
      else this.#view.deleteRange(range)
      this.#changes.push(range)
    }
    writeHead(this.#answer.writer, 'deleteRange', this.#revision).u64(deleted)
    this.#answer.list(previous)
  }

  #commit(): void {
    const keyspace = this.#keyspace
    const revision = keyspace.revision + 1
    for (const change of this.#changes) {
      if ('key' in change) keyspace.put(keyspace.items.find(change.key), change)
      else while (deleteRange(keyspace, change, revision).more);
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

/** Returns the item that the put stores. It holds no views into the keyspace, so it stays valid while other keys change. */
function itemAfter(keyspace: Keyspace, request: PutRequest, before: KvItem | null): KvItem {
  const { key, ignoreValue, ignoreLease } = request
  if (before === null && (ignoreValue || ignoreLease)) throw new Failed('key-not-found')
  if (keyspace.isProtected(before)) throw new Failed('claimed')
  const kept = ignoreValue ? before : null
  const named = request.lease === 0n ? 0 : keyspace.leaseIds.find(request.lease, keyspace.leases)
  const lease = ignoreLease ? (before as KvItem).lease : named
  const revision = keyspace.revision + 1
  // An existing key that becomes a claim counts as newly created, so that it joins the end of its queue.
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
