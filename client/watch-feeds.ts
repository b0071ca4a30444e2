/**
 * Shares requests among a client's watches of the same keys. A feed is one request to a node, and
 * hands each answer to all its subscribers. A watch joins a feed that is at its own position, or
 * opens one, only when it has consumed all earlier answers. So a watch that is not read buffers the
 * answers to one request at most, and delays no other watch.
 */

import { LeaderLostError, RaftError } from '../protocol/errors.ts'
import {
  type Changes,
  costOfPush,
  cursorAt,
  decodeChanges,
  type KvEvent,
  type WatchCursor,
  type WatchPosition,
} from '../protocol/protocol.ts'
import type { StreamRequest } from './connection/call.ts'
import type { Dispatcher } from './connection/dispatcher.ts'
import type { Consumer } from './pull-loop.ts'
import { aborted } from './retry.ts'
import { NOT_NEEDED, onAbort } from './signals.ts'

/** The pause before a retry. The dispatcher also retries within each call. */
const PAUSE_MS = 250
/**
 * The timeout of a watch request. A node answers every few seconds, so only an outage takes this
 * long.
 */
export const ANSWER_MS_MAX = 30_000
/**
 * How many bytes a node may push for one request. A watch that is not read buffers at most this
 * much, plus the last answer.
 */
const CREDIT_BYTES = 256 * 1024
const NO_EVENTS: readonly KvEvent[] = []

/**
 * The open feeds of each client, by what they watch. Watches prefer the oldest matching feed, so
 * that they converge on one.
 */
const FEEDS = new WeakMap<Dispatcher, Map<string, Set<Feed>>>()

/** The position of a watch after the last answer. */
export interface Position extends WatchPosition {
  /** The received events of revision `from`. They are held back until that revision is complete. */
  readonly held: readonly KvEvent[]
}

export function positionAt({ from, skip }: WatchPosition): Position {
  return { from, skip, held: NO_EVENTS }
}

/** The events of the revisions that this answer completes, and the position after it. */
export function advance(
  { held }: Position,
  { from, skip, events }: Changes,
): readonly [whole: readonly KvEvent[], after: Position] {
  const all = held.length === 0 ? events : [...held, ...events]
  const cut = all.findIndex(({ item }) => item.revision >= from)
  if (cut < 0) return [all, { from, skip, held: NO_EVENTS }]
  return [all.slice(0, cut), { from, skip, held: all.slice(cut) }]
}

/** Outages of any length are retried, because a watch resumes from its cursor. */
export const WATCH_RETRY = {
  pauseMs: { first: PAUSE_MS, max: PAUSE_MS },
  mayPass: (error: unknown): boolean =>
    error instanceof RaftError && error.retriable && !(error instanceof LeaderLostError),
}

/** Pauses before a retry, or rethrows an error that a retry cannot fix. */
async function pauseAfter(error: unknown): Promise<void> {
  if (!WATCH_RETRY.mayPass(error)) throw error
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
}

/** The state of one watch as it moves from feed to feed. */
export class Subscriber {
  readonly #dispatcher: Dispatcher
  readonly #watch: WatchCursor
  readonly #name: string
  readonly #signal: AbortSignal | undefined
  readonly #consumer: Consumer
  readonly #feeds: Map<string, Set<Feed>>
  #position: Position
  /**
   * The events of the oldest answer that is not fully consumed. `#later` has those of later
   * answers.
   */
  #events = NO_EVENTS
  #next = 0
  readonly #later: (readonly KvEvent[])[] = []
  #feed: Feed | null = null
  #unlisten = (): void => {}
  #isWaiting = false

  constructor(
    dispatcher: Dispatcher,
    watch: WatchCursor,
    start: Position,
    signal: AbortSignal | undefined,
    consumer: Consumer,
  ) {
    this.#consumer = consumer
    this.#dispatcher = dispatcher
    this.#watch = watch
    this.#name = `${watch.isKey} ${watch.hasPrevious} ${watch.target.join()}`
    this.#signal = signal
    this.#position = start
    this.#feeds = FEEDS.getOrInsertComputed(dispatcher, () => new Map())
  }

  /**
   * Returns the next change, which other watches share, so the user must get a copy. Returns null
   * when there is none yet, and wakes the consumer later.
   */
  take(): KvEvent | null {
    // An abort removes the subscriber from its feed. The `aborted` error is thrown only between
    // answers, so that no revision is delivered in part.
    if (this.#feed === null && this.#next === 0 && this.#signal?.aborted)
      throw aborted(this.#signal)
    const event = this.#events[this.#next]
    if (event === undefined) {
      if (this.#feed?.isAlone !== true) this.#join(this.#find() ?? this.#open())
      this.#isWaiting = true
      return null
    }
    if (++this.#next === this.#events.length) {
      this.#events = this.#later.shift() ?? NO_EVENTS
      this.#next = 0
    }
    return event
  }

  get position(): Position {
    return this.#position
  }

  /** Whether `take` has a further event of this revision. */
  hasMoreOf(revision: number): boolean {
    return this.#events[this.#next]?.item.revision === revision
  }

  receive(events: readonly KvEvent[], position: Position): void {
    this.#position = position
    if (this.#events.length === 0) this.#events = events
    else if (events.length > 0) this.#later.push(events)
    this.#wake()
  }

  /**
   * Passes the feed's error to a waiting consumer. A consumer that is not waiting meets the error
   * in its own next request.
   */
  fail(error: unknown): void {
    if (!this.#isWaiting) return
    this.#isWaiting = false
    pauseAfter(error).then(this.#consumer.wake, this.#consumer.fail)
  }

  /**
   * Leaves the current feed, whose request is cancelled if this was its last subscriber.
   * Idempotent.
   */
  leave(): void {
    this.#unlisten()
    this.#feed?.remove(this)
    this.#feed = null
    this.#wake()
  }

  #wake(): void {
    if (!this.#isWaiting) return
    this.#isWaiting = false
    this.#consumer.wake()
  }

  #join(feed: Feed): void {
    if (feed === this.#feed) return
    this.leave()
    this.#feed = feed
    feed.subscribers.add(this)
    this.#unlisten = onAbort(this.#signal, () => this.leave())
  }

  #find(): Feed | null {
    const { from, skip, held } = this.#position
    for (const feed of this.#feeds.get(this.#name) ?? []) {
      const last = feed.position
      // `held` must match too: a watch that resumed in the middle of a revision lacks that
      // revision's first events.
      if (last.from === from && last.skip === skip && last.held.length === held.length) return feed
    }
    return null
  }

  #open(): Feed {
    const feeds = this.#feeds
    const name = this.#name
    const equal = feeds.getOrInsertComputed(name, () => new Set())
    return new Feed(this.#dispatcher, this.#watch, this.#position, equal, () => feeds.delete(name))
  }
}

class Feed implements StreamRequest {
  readonly type = 'stream'
  creditBytes = CREDIT_BYTES
  readonly subscribers = new Set<Subscriber>()
  position: Position
  readonly #watch: WatchCursor
  readonly #stop = new AbortController()
  readonly #equal: Set<Feed>
  readonly #emptied: () => void

  /**
   * The feed stays in `equal`, the set of feeds for the same keys, while it is open. The last feed
   * to leave the set calls `emptied`.
   */
  constructor(
    dispatcher: Dispatcher,
    watch: WatchCursor,
    start: Position,
    equal: Set<Feed>,
    emptied: () => void,
  ) {
    this.position = start
    this.#watch = watch
    this.#equal = equal.add(this)
    this.#emptied = emptied
    const options = { signal: this.#stop.signal, timeoutMs: ANSWER_MS_MAX }
    dispatcher
      .call(this, options, ({ body }) => {
        this.#hand(body)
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
    return cursorAt(this.#watch, this.position)
  }

  pushed(body: Uint8Array): void {
    this.creditBytes = Math.max(0, this.creditBytes - costOfPush(body))
    this.#hand(body)
  }

  remove(subscriber: Subscriber): void {
    this.subscribers.delete(subscriber)
    if (this.subscribers.size > 0 || !this.#equal.has(this)) return
    this.#end()
    this.#stop.abort(NOT_NEEDED)
  }

  #hand(body: Uint8Array): void {
    // Events are views of the body. A small body is copied, so that they do not retain a large
    // frame of other answers.
    const own = 2 * body.length < body.buffer.byteLength ? body.slice() : body
    const [events, position] = advance(this.position, decodeChanges(own))
    this.position = position
    for (const subscriber of this.subscribers) subscriber.receive(events, position)
  }

  #end(): void {
    if (this.#equal.delete(this) && this.#equal.size === 0) this.#emptied()
    for (const subscriber of this.subscribers) subscriber.leave()
  }
}
