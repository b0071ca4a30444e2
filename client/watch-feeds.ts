/**
 * Shares requests among the equal watches of a client. A feed is one request to a node, and its answers form a linked list of batches that
 * each watch walks at its own pace. The list ends with the request, so a watch that is not read keeps no more than that, and delays no other.
 * A watch at the end of a list joins a feed that stands at the same place, or opens one.
 */
import {
  type Changes,
  costOfPush,
  cursorAt,
  decodeChanges,
  type KvEvent,
  type WatchCursor,
  type WatchPlace,
} from '../protocol/protocol.ts'
import type { StreamRequest } from './connection/call.ts'
import type { Dispatcher } from './connection/dispatcher.ts'
import { aborted } from './coordination/retry.ts'
import { NOT_NEEDED, onAbort } from './signals.ts'

/** An answer comes every few seconds, so only an outage takes this long. */
export const ANSWER_MS_MAX = 30_000
/** Of one request. A watch that is not read keeps this much, and the last answer. */
const CREDIT_BYTES = 256 * 1024
const NO_EVENTS: readonly KvEvent[] = []

/** The open feeds of each client, by what they watch. The oldest is first, so watches gather there. */
const FEEDS = new WeakMap<Dispatcher, Map<string, Set<Feed>>>()

/** An answer, and the place after it. Watches share the events: a caller must get copies. */
export interface Batch extends WatchPlace {
  /** Whole revisions only. */
  readonly events: readonly KvEvent[]
  /** Events of revision `from`, which has further ones. */
  readonly held: readonly KvEvent[]
  next: Batch | null
}

export function batchAt({ from, skip }: WatchPlace, held = NO_EVENTS): Batch {
  return { from, skip, events: NO_EVENTS, held, next: null }
}

export function batchAfter(before: Batch, { from, skip, events }: Changes): Batch {
  const all = before.held.length === 0 ? events : [...before.held, ...events]
  const cut = all.findIndex(({ item }) => item.revision >= from)
  if (cut < 0) return { from, skip, events: all, held: NO_EVENTS, next: null }
  return { from, skip, events: all.slice(0, cut), held: all.slice(cut), next: null }
}

/** One watch's way through the feeds. */
export class Subscriber {
  readonly #dispatcher: Dispatcher
  readonly #watch: WatchCursor
  readonly #name: string
  readonly #signal: AbortSignal | undefined
  readonly #feeds: Map<string, Set<Feed>>
  #taken: Batch
  #feed: Feed | null = null
  #unlisten = (): void => {}
  /** These two end `wait`, if it is under way. */
  wake = (): void => {}
  fail = (_error: unknown): void => {}
  readonly #startWaiting = (wake: () => void, fail: (error: unknown) => void): void => {
    this.wake = wake
    this.fail = fail
  }

  constructor(
    dispatcher: Dispatcher,
    watch: WatchCursor,
    taken: Batch,
    signal: AbortSignal | undefined,
  ) {
    this.#dispatcher = dispatcher
    this.#watch = watch
    this.#name = `${watch.isKey} ${watch.hasPrevious} ${watch.target.join()}`
    this.#signal = signal
    this.#taken = taken
    this.#feeds = FEEDS.get(dispatcher) ?? new Map()
    FEEDS.set(dispatcher, this.#feeds)
  }

  /** The next changes that have arrived, whole revisions only. Null: call `wait`. */
  take(): readonly KvEvent[] | null {
    if (this.#signal?.aborted) throw aborted(this.#signal)
    const { next } = this.#taken
    if (next === null) return null
    this.#taken = next
    return next.events
  }

  /** Resolves when it is time for `take`. Fails as the request does, and may then be called again. */
  wait(): Promise<void> {
    if (this.#feed?.isAlone !== true) this.#join(this.#find() ?? this.#open())
    return new Promise(this.#startWaiting)
  }

  /** Idempotent. The last one to leave a feed cancels its request. */
  leave(): void {
    this.#unlisten()
    this.#feed?.remove(this)
    this.#feed = null
    this.wake()
  }

  #join(feed: Feed): void {
    if (feed === this.#feed) return
    this.leave()
    this.#feed = feed
    this.#taken = feed.last
    feed.subscribers.add(this)
    this.#unlisten = onAbort(this.#signal, () => this.leave())
  }

  #find(): Feed | null {
    const { from, skip, held } = this.#taken
    for (const feed of this.#feeds.get(this.#name) ?? []) {
      const { last } = feed
      // A watch that resumed inside a revision holds fewer of its events than one that read it from the start.
      if (last.from === from && last.skip === skip && last.held.length === held.length) return feed
    }
    return null
  }

  #open(): Feed {
    const [feeds, name] = [this.#feeds, this.#name]
    const equal = feeds.get(name) ?? new Set()
    // A list of its own: through `#taken` a watch that is not read would keep all later batches.
    const start = batchAt(this.#taken, this.#taken.held)
    feeds.set(name, equal)
    return new Feed(this.#dispatcher, this.#watch, start, equal, () => feeds.delete(name))
  }
}

class Feed implements StreamRequest {
  readonly type = 'stream'
  creditBytes = CREDIT_BYTES
  readonly subscribers = new Set<Subscriber>()
  last: Batch
  readonly #watch: WatchCursor
  readonly #stop = new AbortController()
  readonly #equal: Set<Feed>
  readonly #emptied: () => void

  /** The feed is among `equal` while it is open. The last one to leave them calls `emptied`. */
  constructor(
    dispatcher: Dispatcher,
    watch: WatchCursor,
    start: Batch,
    equal: Set<Feed>,
    emptied: () => void,
  ) {
    this.last = start
    this.#watch = watch
    this.#equal = equal.add(this)
    this.#emptied = emptied
    const options = { signal: this.#stop.signal, timeoutMs: ANSWER_MS_MAX }
    dispatcher
      .call(this, options, ({ body }) => {
        this.#append(body)
        this.#end()
      })
      .catch((error) => {
        for (const subscriber of this.subscribers) subscriber.fail(error)
        this.#end()
      })
  }

  get isAlone(): boolean {
    return this.#equal.size === 1
  }

  get cursor(): WatchCursor {
    return cursorAt(this.#watch, this.last)
  }

  pushed(body: Uint8Array): void {
    this.creditBytes = Math.max(0, this.creditBytes - costOfPush(body))
    this.#append(body)
    for (const subscriber of this.subscribers) subscriber.wake()
  }

  remove(subscriber: Subscriber): void {
    this.subscribers.delete(subscriber)
    if (this.subscribers.size > 0 || !this.#equal.has(this)) return
    this.#end()
    this.#stop.abort(NOT_NEEDED)
  }

  #append(body: Uint8Array): void {
    // Events are views, which must not keep a large frame of other answers in memory.
    const own = 2 * body.length < body.buffer.byteLength ? body.slice() : body
    const batch = batchAfter(this.last, decodeChanges(own))
    this.last.next = batch
    this.last = batch
  }

  #end(): void {
    if (this.#equal.delete(this) && this.#equal.size === 0) this.#emptied()
    for (const subscriber of this.subscribers) subscriber.leave()
  }
}
