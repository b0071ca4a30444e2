/**
 * Watches as a caller uses them: a loop over the changes of some keys, in order, each exactly once
 * and without a gap, over lost connections, changes of leader and restarts. A new request is sent
 * only when the loop has taken all changes of the last one, so a slow loop holds up nothing, and
 * its memory is bounded.
 */

import { compareBytes } from '../protocol/bytes.ts'
import { type BytesLike, copyOf, toBytes } from '../protocol/kv/transaction.ts'
import {
  type Changes,
  cursorAt,
  decodeChanges,
  decodeKvGot,
  decodeKvList,
  encodeKvQuery,
  formatPosition,
  type KvEvent,
  type KvItem,
  type KvList,
  type KvQuery,
  parsePosition,
  positionAfter,
  type WatchCursor,
  type WatchPosition,
} from '../protocol/protocol.ts'
import type { CallOptions, CallResult } from './connection/call.ts'
import type { Dispatcher } from './connection/dispatcher.ts'
import { type Consumer, type Producer, pullLoop } from './pull-loop.ts'
import { retry } from './retry.ts'
import {
  ANSWER_MS_MAX,
  advance,
  type Position,
  positionAt,
  Subscriber,
  WATCH_RETRY,
} from './watch-feeds.ts'

/** A key prefix, or `{ key }` for a single key. */
export type WatchTarget = BytesLike | { readonly key: BytesLike }

export interface WatchOptions {
  /**
   * Where to start: the `cursor` of the last event that you processed, or the first revision of
   * interest. By default only future changes are delivered.
   */
  readonly from?: number | string | undefined
  /**
   * Delivers the current values first, as puts, in key order. It cannot be combined with `from`.
   */
  readonly initial?: boolean | undefined
  /** Adds the key's previous item to each event. */
  readonly previous?: boolean | undefined
  /**
   * Called once, when the watch has started, and before it reads the values for `initial`. No later
   * change is missed.
   */
  readonly onStart?: (() => void) | undefined
  /**
   * Called when the loop waits for a change, and every few seconds meanwhile. The `cursor` that it
   * gets is past all events so far, and also advances with the writes to other keys.
   */
  readonly onIdle?: ((cursor: string) => void) | undefined
  /** Ends the watch: it fails with `aborted`. */
  readonly signal?: AbortSignal | undefined
}

/**
 * One change of one key. For a deletion the value is empty, `revision` is that of the deletion, and
 * the other numbers are 0.
 */
export interface WatchEvent extends KvItem {
  /** Every write of a value is a `put`. A key whose lease ends gets a `delete`. */
  readonly type: KvEvent['type']
  /**
   * The item before the change. It is null when the key was absent, or without the option
   * `previous`.
   */
  readonly previous: KvItem | null
  /** True when the event is a current value from the option `initial`, and not a change. */
  readonly isInitial: boolean
  /**
   * Pass it as `from`, with the same target, to resume after this event. It is null for all initial
   * values but the last: a watch that ended among them must start again with `initial`.
   */
  readonly cursor: string | null
}

const PAGE = 1000
/**
 * The template that `eventOf` clones. It has every field of a WatchEvent, so that all events share
 * one V8 hidden class.
 */
const BLANK_EVENT: Readonly<Record<keyof WatchEvent, null>> = {
  type: null,
  key: null,
  value: null,
  revision: null,
  createRevision: null,
  version: null,
  lease: null,
  mediaType: null,
  previous: null,
  isInitial: null,
  cursor: null,
}

/**
 * Starts a watch. Without `from` it reads the current revision at once, and the values for
 * `initial` at the first iteration. These reads can fail at the client's timeout. After that, only
 * a permanent error ends it, such as `compacted`, `aborted` or `unauthorised`; or `no-leader`, when
 * the only node that the client reaches is cut off from a working majority.
 */
export function watchKeys(
  dispatcher: Dispatcher,
  target: WatchTarget,
  options: WatchOptions,
): AsyncGenerator<WatchEvent, never, undefined> {
  const opening = openSource(dispatcher, target, options)
  // A failure reaches the caller at the first iteration, if there is one.
  opening.catch(() => {})
  return pullLoop(async (consumer) => {
    const { initial = false } = options
    const source = await opening
    options.onStart?.()
    const items = initial ? await source.present() : []
    return new Events(items, source.start, source.subscribe(consumer), options.onIdle)
  })
}

async function openSource(
  dispatcher: Dispatcher,
  target: WatchTarget,
  { from = 0, initial = false, previous = false, signal }: WatchOptions,
): Promise<Source> {
  const start = positionOf(from)
  if (initial && start.from > 0)
    throw new TypeError('a watch may have `initial` or `from`, but not both')
  const isKey = typeof target === 'object' && 'key' in target
  const bytes = new Uint8Array(toBytes(isKey ? target.key : target))
  const source = new Source(dispatcher, { target: bytes, isKey, hasPrevious: previous }, signal)
  await source.begin(start)
  return source
}

/**
 * Makes the events of one watch: the present values, then copies of the changes that it shares with
 * other watches of the same keys.
 */
class Events implements Producer<WatchEvent> {
  /** The initial items that are still to be delivered, in reverse order. */
  readonly #items: KvItem[]
  readonly #subscriber: Subscriber
  readonly #onIdle: WatchOptions['onIdle']
  #position: WatchPosition

  constructor(
    items: KvItem[],
    position: WatchPosition,
    subscriber: Subscriber,
    onIdle: WatchOptions['onIdle'],
  ) {
    this.#onIdle = onIdle
    this.#items = items.reverse()
    this.#position = position
    this.#subscriber = subscriber
  }

  take(): WatchEvent | null {
    const present = this.#items.pop()
    if (present !== undefined) {
      const cursor = this.#items.length === 0 ? formatPosition(this.#position) : null
      return eventOf('put', present, null, true, cursor)
    }
    const change = this.#subscriber.take()
    if (change === null) {
      this.#onIdle?.(formatPosition(undelivered(this.#subscriber.position)))
      return null
    }
    const { type, item, previous } = change
    const isLast = !this.#subscriber.hasMoreOf(item.revision)
    this.#position = positionAfter(this.#position, item.revision, isLast)
    const before = previous === null ? null : copyOf(previous)
    return eventOf(type, copyOf(item), before, false, formatPosition(this.#position))
  }

  end(): void {
    this.#subscriber.leave()
  }
}

/** Events of a revision that has arrived only in part count as undelivered. */
function undelivered({ from, skip, held }: Position): WatchPosition {
  return { from, skip: skip - held.length }
}

function positionOf(from: number | string): WatchPosition {
  const position = typeof from === 'string' ? parsePosition(from) : { from, skip: 0 }
  if (position !== null && Number.isSafeInteger(position.from) && position.from >= 0)
    return position
  const shown = typeof from === 'string' ? `"${from}"` : from
  throw new TypeError(`"from" must be a revision or the cursor of an event, but is ${shown}`)
}

function eventOf(
  type: KvEvent['type'],
  item: KvItem,
  previous: KvItem | null,
  isInitial: boolean,
  cursor: string | null,
): WatchEvent {
  const { key, value, revision, createRevision, version, lease, mediaType } = item
  return {
    // The spread makes this a clone, which V8 never pretenures. The caller's loop keeps each event
    // until the next one, so V8 would allocate a plain literal in the old generation, where it
    // would retain its key and value until a full garbage collection.
    ...BLANK_EVENT,
    type,
    key,
    value,
    revision,
    createRevision,
    version,
    lease,
    mediaType,
    previous,
    isInitial,
    cursor,
  }
}

/**
 * Finds the first revision and the initial values of a watch. Watches do not share these reads,
 * because each must be linearizable.
 */
class Source {
  readonly #dispatcher: Dispatcher
  readonly #signal: AbortSignal | undefined
  readonly #cursor: WatchCursor
  #position: Position

  constructor(
    dispatcher: Dispatcher,
    watch: Pick<WatchCursor, 'target' | 'isKey' | 'hasPrevious'>,
    signal: AbortSignal | undefined,
  ) {
    this.#dispatcher = dispatcher
    this.#signal = signal
    this.#cursor = { ...watch, from: 0, skip: 0, isBrief: false }
    this.#position = positionAt(this.#cursor)
  }

  get start(): WatchPosition {
    return undelivered(this.#position)
  }

  async begin({ from, skip }: WatchPosition): Promise<void> {
    const request = { type: 'watch', cursor: this.#cursor } as const
    const read = ({ body }: CallResult): number => decodeChanges(body).from
    // A write that overtook this read would lie before the watch's start.
    const first =
      from || (await this.#dispatcher.callBeforeWrites(request, { signal: this.#signal }, read))
    this.#position = positionAt({ from: first, skip })
  }

  subscribe(consumer: Consumer): Subscriber {
    return new Subscriber(this.#dispatcher, this.#cursor, this.#position, this.#signal, consumer)
  }

  /**
   * Returns all items as of the revision from which the watch continues. Writes go on while the
   * pages are read, so it then applies the changes of that period from the history.
   */
  async present(): Promise<KvItem[]> {
    const items = new Map<string, KvItem>()
    for await (const item of this.#items()) items.set(String(item.key), item)
    const end = await this.#nextRevision()
    while (this.#position.from < end) {
      const cursor = cursorAt({ ...this.#cursor, isBrief: true }, this.#position)
      const changes = await retry(() => this.#changes(cursor, ANSWER_MS_MAX), WATCH_RETRY)
      const [events, position] = advance(this.#position, changes)
      this.#position = position
      for (const { type, item } of events) {
        if (type === 'put') items.set(String(item.key), copyOf(item))
        else items.delete(String(item.key))
      }
    }
    return [...items.values()].sort((a, b) => compareBytes(a.key, b.key))
  }

  async *#items(): AsyncGenerator<KvItem> {
    const { target, isKey } = this.#cursor
    if (isKey) {
      const item = await this.#query({ type: 'get', key: target }, decodeKvGot)
      if (item !== null) yield copyOf(item)
      return
    }
    let after: Uint8Array | null = null
    for (;;) {
      const page: KvQuery = { type: 'list', prefix: target, after, limit: PAGE, keysOnly: false }
      const { items, more }: KvList = await this.#query(page, decodeKvList)
      for (const item of items) yield copyOf(item)
      if (!more) return
      after = (items.at(-1) as KvItem).key.slice()
    }
  }

  #query<T>(query: KvQuery, decode: (body: Uint8Array) => T): Promise<T> {
    const request = { type: 'query', query: encodeKvQuery(query) } as const
    const read = ({ body }: CallResult): T => decode(body)
    const consistency = 'linearizable'
    return this.#dispatcher.call({ ...request, consistency }, { signal: this.#signal }, read)
  }

  async #nextRevision(): Promise<number> {
    return (await this.#changes(this.#cursor)).from
  }

  #changes(cursor: WatchCursor, timeoutMs?: number): Promise<Changes> {
    const options: CallOptions = { signal: this.#signal, timeoutMs }
    return this.#dispatcher.call({ type: 'watch', cursor }, options, ({ body }) =>
      decodeChanges(body),
    )
  }
}
