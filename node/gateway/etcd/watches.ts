/**
 * The Watch service: many watches on one stream. Each is a cursor into the history, so events do
 * not pile up for a slow client.
 */

import { type LongList, longList } from '../../../base/pure/long-list.ts'
import type { WatchEvent } from '../../../protocol/etcd/messages.ts'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { EtcdWatch } from '../requests/etcd/etcd-watch.ts'
import { Refusal } from '../requests/refusal.ts'
import { isDenial } from '../requests/users/user-service.ts'
import type { Streaming, StreamRpc } from './rpc.ts'
import { bigintOf, fieldBytes, int64Of, keyValueOf, numberOf, type Requests } from './schema.ts'
import { Status } from './status.ts'

/** The watch id of a response that is about no watch, or about all of them. */
const NO_WATCH = -1
const FILTER = { noPut: 0, noDelete: 1 }
const EVENT_TYPE = { put: 0, delete: 1 }
/**
 * The interval of notifications for watches with `progress_notify`. Kubernetes' installers set etcd
 * to this interval.
 */
const PROGRESS_MS = 5000
/**
 * Watches with `fragment` get their events in responses of at most this size, unless one event is
 * larger. gRPC clients accept 4 MiB by default.
 */
const FRAGMENT_BYTES = 1024 * 1024
/** An upper bound on the encoded size of an event without its keys and values. */
const EVENT_BYTES = 100
/** The `cancel_reason` with which etcd refuses a watch outside the user's grants. */
const DENIED = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'

interface Watcher {
  readonly id: bigint
  readonly watch: EtcdWatch
  readonly mayFragment: boolean
  readonly wantsProgress: boolean
  /** Whether the watch has had no event since the last progress notification was due. */
  isQuiet: boolean
  cancel: () => void
}

export const watch: Streaming<Requests['WatchRequest']> = async (rpc, requests) => {
  const watchers = new Watchers(rpc)
  try {
    for await (const request of requests) {
      if (request.kind === 'createRequest') await watchers.create(request.createRequest)
      else if (request.kind === 'cancelRequest') {
        watchers.cancel(bigintOf(request.cancelRequest.watchId))
      } else if (request.kind === 'progressRequest') watchers.askProgress()
    }
    // The watches keep running after the client has half-closed the stream.
    await rpc.over
  } finally {
    watchers.close()
  }
}

class Watchers {
  readonly #rpc: StreamRpc
  readonly #byId = new Map<bigint, Watcher>()
  /** The watchers that are ready for their next read. */
  readonly #due = new Set<Watcher>()
  #isReading = false
  #nextId = 0n
  #isProgressAsked = false
  #notifying: ReturnType<typeof setInterval> | undefined

  constructor(rpc: StreamRpc) {
    this.#rpc = rpc
  }

  async create(request: Requests['WatchCreateRequest']): Promise<void> {
    const rpc = this.#rpc
    const { limits } = rpc.backend.store
    const wanted = bigintOf(request.watchId)
    if (wanted !== 0n && this.#byId.has(wanted)) {
      return this.#refuse('mvcc: duplicate watch ID provided on the WatchStream')
    }
    if (rpc.watches.count >= limits.watchesMax) {
      return this.#refuse(
        `a connection may have at most ${limits.watchesMax} watches (--max-watches)`,
      )
    }
    rpc.watches.count++
    const watch = await this.#open(request).finally(() => rpc.watches.count--)
    if (watch === null) return
    while (wanted === 0n && this.#byId.has(this.#nextId)) this.#nextId++
    const id = wanted === 0n ? this.#nextId++ : wanted
    const { fragment: mayFragment, progressNotify: wantsProgress } = request
    const watcher = { id, watch, mayFragment, wantsProgress, isQuiet: true, cancel: () => {} }
    this.#byId.set(id, watcher)
    rpc.watches.count++
    if (wantsProgress) this.#notifying ??= setInterval(() => this.#notify(), PROGRESS_MS)
    this.#send(watch.revision, { watchId: int64Of(id), created: true })
    this.#readOn(watcher)
  }

  /** Cancels a watch and confirms it. An unknown id gets no response. */
  cancel(id: bigint, cancelReason = ''): void {
    const watcher = this.#byId.get(id)
    if (watcher === undefined) return
    this.#remove(watcher)
    this.#send(this.#revision, { watchId: int64Of(id), canceled: true, cancelReason })
    this.#answerProgress()
  }

  askProgress(): void {
    this.#isProgressAsked = true
    this.#answerProgress()
  }

  close(): void {
    clearInterval(this.#notifying)
    for (const watcher of this.#byId.values()) this.#remove(watcher)
  }

  get #revision(): number {
    return this.#rpc.backend.store.etcd.revision
  }

  /**
   * Opens a watch. For an invalid or denied request it sends a `canceled` response and returns
   * null. Any other error is thrown, and ends the stream.
   */
  async #open(request: Requests['WatchCreateRequest']): Promise<EtcdWatch | null> {
    const rpc = this.#rpc
    try {
      const wanted = {
        key: fieldBytes(request.key),
        rangeEnd: fieldBytes(request.rangeEnd),
        startRevision: numberOf(request.startRevision),
        prevKv: request.prevKv,
        noPut: request.filters.includes(FILTER.noPut),
        noDelete: request.filters.includes(FILTER.noDelete),
      }
      return await rpc.backend.store.etcd.watch(rpc.call, wanted, !rpc.requiresLeader)
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      const { body, details } = error
      if (details.etcd === undefined && body.code !== 'too-large' && !isDenial(body))
        throw this.#endOf(body)
      this.#refuse(isDenial(body) ? DENIED : error.message)
      return null
    }
  }

  /**
   * Returns the error that ends the stream. Go's client gives up its watches at the message "no
   * leader", but resumes them on any endpoint after other messages. So "no leader" is sent only to
   * a client that asked for it (`requiresLeader`), and every other error becomes `unavailable`.
   */
  #endOf(error: ErrorBody): Error {
    const isWanted = this.#rpc.requiresLeader && error.code === 'no-leader'
    return isWanted ? new Refusal(error) : new Status('unavailable', error.message)
  }

  #readOn(watcher: Watcher): void {
    this.#due.add(watcher)
    if (!this.#isReading) void this.#readDue().catch((error: unknown) => this.#rpc.end(error))
  }

  async #readDue(): Promise<void> {
    const rpc = this.#rpc
    this.#isReading = true
    // This may be called from the answer to a read. Wait for a microtask, so that the next read
    // does not re-enter the read scheduler.
    await null
    for (const watcher of this.#due) {
      if (!rpc.hasRoom) await rpc.room()
      if (rpc.isOver) return
      if (!this.#due.delete(watcher)) continue
      watcher.cancel = watcher.watch.next((given) => {
        if ('code' in given)
          return isDenial(given) ? this.cancel(watcher.id, DENIED) : rpc.end(this.#endOf(given))
        if ('events' in given) {
          this.#sendEvents(watcher, given.events, given.revision)
          this.#readOn(watcher)
        } else if ('manyEvents' in given) {
          rpc.sendLong(this.#responsesOf(watcher, given.manyEvents, given.revision))
          this.#readOn(watcher)
        } else {
          this.#remove(watcher)
          const { compactRevision } = given
          this.#send(0, { watchId: int64Of(watcher.id), canceled: true, compactRevision })
        }
        this.#answerProgress()
      })
    }
    this.#isReading = false
  }

  #sendEvents(watcher: Watcher, events: readonly WatchEvent[], revision: number): void {
    if (events.length === 0) return
    watcher.isQuiet = false
    const watchId = int64Of(watcher.id)
    if (!watcher.mayFragment) return this.#send(revision, { watchId, events: events.map(eventOf) })
    for (const part of fragmentsOf([events])) if (part) this.#send(revision, { watchId, ...part })
  }

  /**
   * Yields the responses for one large revision, and none if the watch's filters leave no event. It
   * yields undefined where it can pause.
   */
  *#responsesOf(
    watcher: Watcher,
    events: LongList<WatchEvent>,
    revision: number,
  ): Generator<object | undefined> {
    const head = { header: this.#rpc.backend.header(revision), watchId: int64Of(watcher.id) }
    watcher.isQuiet = false
    if (watcher.mayFragment) {
      for (const part of fragmentsOf(events.chunks())) {
        yield part && {
          ...head,
          fragment: part.fragment,
          events: longList(
            part.events.length,
            () => (at) => part.events[at],
            () => EVENT_BYTES,
          ),
        }
      }
      return
    }
    for (const chunk of events.chunks()) {
      if (chunk.length > 0) return yield { ...head, events: events.map(eventOf) }
      yield
    }
  }

  /**
   * A progress response promises that all watches have had every event up to its revision, and none
   * beyond. So it waits until they have caught up.
   */
  #answerProgress(): void {
    if (!this.#isProgressAsked) return
    const revision = this.#revision
    for (const { watch } of this.#byId.values()) if (watch.progress < revision) return
    this.#isProgressAsked = false
    this.#send(revision, { watchId: NO_WATCH })
  }

  #notify(): void {
    if (!this.#rpc.hasRoom) return
    const revision = this.#revision
    for (const watcher of this.#byId.values()) {
      // Only a watch that is exactly at this revision is notified: the client resumes after the
      // revision that it was last told.
      const isDue = watcher.wantsProgress && watcher.isQuiet && watcher.watch.progress === revision
      if (isDue) this.#send(revision, { watchId: int64Of(watcher.id) })
      watcher.isQuiet = true
    }
  }

  #refuse(cancelReason: string): void {
    this.#send(this.#revision, { watchId: NO_WATCH, created: true, canceled: true, cancelReason })
  }

  #remove(watcher: Watcher): void {
    watcher.cancel()
    this.#byId.delete(watcher.id)
    this.#due.delete(watcher)
    this.#rpc.watches.count--
  }

  #send(revision: number, fields: object): void {
    this.#rpc.send({ header: this.#rpc.backend.header(revision), ...fields })
  }
}

function eventOf({ type, kv, prevKv }: WatchEvent): object {
  return { type: EVENT_TYPE[type], kv: keyValueOf(kv), prevKv: prevKv && keyValueOf(prevKv) }
}

/**
 * Groups the events into responses of FRAGMENT_BYTES, of which all but the last have `fragment`. It
 * yields undefined after each chunk.
 */
function* fragmentsOf(
  chunks: Iterable<readonly WatchEvent[]>,
): Generator<{ readonly fragment: boolean; readonly events: object[] } | undefined> {
  let events: object[] = []
  let room = FRAGMENT_BYTES
  for (const chunk of chunks) {
    for (const event of chunk) {
      const { kv, prevKv } = event
      const bytes = EVENT_BYTES + 2 * kv.key.length + kv.value.length + (prevKv?.value.length ?? 0)
      if (bytes > room && events.length > 0) {
        yield { fragment: true, events }
        events = []
        room = FRAGMENT_BYTES
      }
      events.push(eventOf(event))
      room -= bytes
    }
    yield
  }
  if (events.length > 0) yield { fragment: false, events }
}
