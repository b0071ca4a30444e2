/**
 * A watch with etcd's semantics: any range, filters, whole revisions, and its progress. The node
 * wakes watches only by a key or a prefix (watch-answers.ts), so this one waits on a prefix that
 * covers its range, and then reads just the range.
 *
 * While a watch waits, its progress is the last revision for which the node has woken all watches.
 */

import { LongList } from '../../../../base/pure/long-list.ts'
import { compareBytes, equalBytes } from '../../../../protocol/bytes.ts'
import type {
  KeyValue,
  WatchCreateRequest,
  WatchEvent,
} from '../../../../protocol/etcd/messages.ts'
import { rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import type { Revisions } from '../../../../protocol/etcd/results.ts'
import {
  cursorAt,
  decodeChanges,
  type ErrorBody,
  errorBody,
  type KeyRange,
  type KvEvent,
  type KvItem,
  rangeOf,
  type WatchCursor,
} from '../../../../protocol/protocol.ts'
import type { WatchRead } from '../../../service.ts'
import { Refusal } from '../refusal.ts'
import type { SizeLimits } from '../request-checks.ts'
import { answerWatch, type WatchParts } from '../watch-answers.ts'
import { refuseEtcd, requireSpan } from './etcd-checks.ts'

const LOWEST_KEY = Uint8Array.of(0)

export type EtcdWatchAnswer =
  /** The events of complete revisions, up to `revision`. The list may be empty. */
  | { readonly events: readonly WatchEvent[]; readonly revision: number }
  /**
   * The events of one revision that is too large for one read. The list may be empty. It is lazy:
   * iterating it reads the change history, so iterate only in the slices of a job (long-reads.ts).
   * Iteration throws a Refusal if the history has dropped the events meanwhile.
   */
  | { readonly manyEvents: LongList<WatchEvent>; readonly revision: number }
  /**
   * The watch has ended because its history was compacted. A new one can begin at this revision.
   */
  | { readonly compactRevision: number }
  | ErrorBody

/** Returns a copy of the watched range, since a watch outlives its request. Throws a Refusal. */
export function rangeOfWatch(request: WatchCreateRequest, limits: SizeLimits): KeyRange {
  const key = request.key.length === 0 ? LOWEST_KEY : request.key
  requireSpan({ key, rangeEnd: request.rangeEnd }, limits)
  const range = rangeOfSpan({
    key: new Uint8Array(key),
    rangeEnd: new Uint8Array(request.rangeEnd),
  })
  if (range.to === null || compareBytes(range.from, range.to) < 0) return range
  throw refuseEtcd('empty-watch-range')
}

export class EtcdWatch {
  /** The store's revision when the watch began. */
  readonly revision: number
  readonly #parts: Required<WatchParts>
  readonly #dropped: Readonly<Record<KvEvent['type'], boolean>>
  /** The compaction revision if the watch asked to start below it, and otherwise 0. */
  readonly #compactRevision: number
  #cursor: WatchCursor
  /** Whether the watch has caught up and waits for the next change under its prefix. */
  #isWaiting = false

  constructor(
    parts: Required<WatchParts>,
    request: WatchCreateRequest,
    { revision, compactRevision }: Revisions,
  ) {
    const { range } = parts.scope
    const { startRevision } = request
    const from = startRevision === 0 ? revision + 1 : startRevision
    const isKey = request.rangeEnd.length === 0
    this.revision = revision
    this.#parts = parts
    this.#dropped = { put: request.noPut, delete: request.noDelete }
    this.#compactRevision = from < compactRevision ? compactRevision : 0
    this.#cursor = {
      target: isKey ? range.from : prefixOf(range),
      isKey,
      from: Math.min(Math.max(1, from), Number.MAX_SAFE_INTEGER),
      skip: 0,
      hasPrevious: request.prevKv,
      isBrief: true,
    }
  }

  /**
   * The revision up to which every event was delivered. While it is below the node's revision,
   * `next` answers soon.
   */
  get progress(): number {
    const { service } = this.#parts
    const quiet = this.#isWaiting ? (service.watched?.()?.revision ?? 0) : 0
    return Math.max(quiet, Math.min(Math.max(1, service.revision()), this.#cursor.from - 1))
  }

  /**
   * Calls `answer` once, and returns a function that cancels. The call is deferred to a microtask:
   * while the node is waking the watches of a revision, a watch that is not woken yet would report
   * that revision as its `progress` before delivering its events.
   */
  next(answer: (given: EtcdWatchAnswer) => void): () => void {
    const { service } = this.#parts
    let isWanted = true
    let cancel: (() => void) | null = null
    const later = (make: () => EtcdWatchAnswer): void =>
      queueMicrotask(() => isWanted && answer(make()))
    const read = (): void => {
      cancel = answerWatch(this.#parts, this.#cursor, (given) => later(() => this.#take(given)))
    }
    if (this.#compactRevision > 0) later(() => ({ compactRevision: this.#compactRevision }))
    else if (this.#cursor.from <= service.revision()) read()
    else {
      const wake = (from: number): void => {
        this.#isWaiting = false
        this.#cursor = cursorAt(this.#cursor, { from, skip: 0 })
        read()
      }
      cancel = service.awaitChange(this.#cursor, wake, this.#parts.scope.isPatient)
      this.#isWaiting = cancel !== null
      if (cancel === null)
        later(() =>
          errorBody('overloaded', 'too many watches on this node; close some, or use another node'),
        )
    }
    return () => {
      isWanted = false
      this.#isWaiting = false
      cancel?.()
    }
  }

  #take(given: WatchRead | ErrorBody): EtcdWatchAnswer {
    if ('code' in given) {
      const watched = given.code === 'compacted' ? this.#parts.service.watched?.() : null
      return watched
        ? { compactRevision: watched.history.oldestRevision ?? watched.history.firstRevision }
        : given
    }
    const { from, skip, events } = decodeChanges(given.body)
    // With `skip`, the read has ended inside revision `from`. That revision is read again from its
    // start, once the earlier ones are delivered.
    const whole = skip === 0 ? events : events.filter(({ item }) => item.revision < from)
    const isLarge = skip > 0 && whole.length === 0
    this.#cursor = cursorAt(this.#cursor, { from: isLarge ? from + 1 : from, skip: 0 })
    const revision = this.progress
    return isLarge
      ? { manyEvents: new LongList(() => this.#chunksOf(from)), revision }
      : { events: this.#wanted(whole), revision }
  }

  *#chunksOf(revision: number): Generator<WatchEvent[]> {
    const { service, scope } = this.#parts
    for (let position = { from: revision, skip: 0 }; position.from === revision;) {
      const given = service.readChanges(cursorAt(this.#cursor, position), scope)
      if ('code' in given) throw new Refusal(given)
      const changes = decodeChanges(given.body)
      position = changes
      yield this.#wanted(changes.events.filter(({ item }) => item.revision === revision))
    }
  }

  #wanted(events: readonly KvEvent[]): WatchEvent[] {
    return events.filter(({ type }) => !this.#dropped[type]).map((event) => this.#eventOf(event))
  }

  #eventOf({ type, item, previous }: KvEvent): WatchEvent {
    return { type, kv: this.#keyValueOf(item), prevKv: previous && this.#keyValueOf(previous) }
  }

  #keyValueOf({ key, value, createRevision, revision, version, lease }: KvItem): KeyValue {
    const id = lease === 0 ? 0n : this.#parts.service.watched?.()?.history.etcdLeaseId?.(lease)
    return {
      key,
      value,
      createRevision,
      modRevision: revision,
      version,
      lease: id ?? BigInt(lease),
    }
  }
}

/** Returns a prefix that all keys in the range share. It is not always the longest one. */
function prefixOf({ from, to }: KeyRange): Uint8Array {
  if (to === null) return from.subarray(0, 0)
  if (equalBytes(rangeOf(from).to ?? from, to)) return from
  let length = 0
  while (length < from.length && from[length] === to[length]) length++
  return from.subarray(0, length)
}
