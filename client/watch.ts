/**
 * Watches as a caller uses them: a loop over the changes of some keys, in order, each exactly once and without a gap, over lost
 * connections, changes of leader and restarts. A new request leaves only when the loop has taken all changes of the last one, so a slow
 * loop holds up nothing, and its memory is bounded.
 */
import { compareBytes } from '../protocol/bytes.ts'
import { LeaderLostError, RaftError } from '../protocol/errors.ts'
import { type BytesLike, bytesOf, copyOf } from '../protocol/kv/transaction.ts'
import {
  type Changes,
  cursorAt,
  decodeChanges,
  decodeKvGot,
  decodeKvList,
  encodeKvQuery,
  type KvEvent,
  type KvItem,
  type KvList,
  type KvQuery,
  parsePlace,
  placeAfter,
  textOfPlace,
  type WatchCursor,
  type WatchPlace,
} from '../protocol/protocol.ts'
import type { CallOptions, CallResult } from './connection/call.ts'
import type { Dispatcher } from './connection/dispatcher.ts'
import { ANSWER_MS_MAX, type Batch, batchAfter, batchAt, Subscriber } from './watch-feeds.ts'

/** All keys that begin with this, or one key. */
export type WatchTarget = BytesLike | { readonly key: BytesLike }

export interface WatchOptions {
  /** The `cursor` of the last event that you processed, or the first revision of interest. Default: what changes from now on. */
  readonly from?: number | string | undefined
  /** Begins with the present values, as puts, in the order of the keys. */
  readonly initial?: boolean | undefined
  /** Events come with what the key held before. */
  readonly previous?: boolean | undefined
  /** Called once: from now on no change is missed. */
  readonly onStart?: (() => void) | undefined
  /** Ends the watch: it fails with `aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** One change of one key. A deleted key has an empty value, and of its numbers only `revision`, that of the deletion. */
export interface WatchEvent extends KvItem {
  /** Every write of a value is a `put`. A key whose lease ends gets a `delete`. */
  readonly type: KvEvent['type']
  /** Null when the key was absent, or without the option `previous`. */
  readonly previous: KvItem | null
  /** It stands for a present value, and not for a change. */
  readonly isInitial: boolean
  /**
   * Give it as `from` to continue after this event, with the same target. Null for all initial values but the last: a watch that ended
   * among them begins again with `initial`.
   */
  readonly cursor: string | null
}

/** Between two attempts after a failure; the calls themselves wait and repeat too. */
const PAUSE_MS = 250
const PAGE = 1000

/**
 * Without `from` it fails when it cannot begin within the client's time. With `from`, and once it has begun, only a lasting error ends it:
 * `compacted`, `aborted`, `unauthorised`; or `no-leader`, when the only node that the client reaches is cut off from a working majority.
 */
export async function* watchKeys(
  dispatcher: Dispatcher,
  target: WatchTarget,
  options: WatchOptions,
): AsyncGenerator<WatchEvent, never, undefined> {
  const { from = 0, initial = false, previous = false, signal } = options
  const start = placeOf(from)
  if (initial && start.from > 0)
    throw new TypeError('a watch begins with `initial` or `from`, not both')
  const isKey = typeof target === 'object' && 'key' in target
  const bytes = bytesOf(isKey ? target.key : target).slice()
  const source = new Source(dispatcher, { target: bytes, isKey, hasPrevious: previous }, signal)
  await source.begin(start)
  options.onStart?.()
  if (initial) {
    const items = await source.present()
    const cursor = textOfPlace({ from: source.revision, skip: 0 })
    for (const item of items)
      yield eventOf('put', item, null, true, item === items.at(-1) ? cursor : null)
  }
  const subscriber = source.subscribe()
  try {
    for (let place = start; ; ) {
      const events = subscriber.take()
      if (events === null) {
        // Not through `persist`: with many watches, each further promise is a large part of an event's cost.
        try {
          await subscriber.wait()
        } catch (error) {
          await pauseAfter(error)
        }
        continue
      }
      let next = 0
      for (const { type, item, previous: before } of events) {
        place = placeAfter(place, item.revision, events[++next]?.item.revision !== item.revision)
        yield eventOf(
          type,
          copyOf(item),
          before === null ? null : copyOf(before),
          false,
          textOfPlace(place),
        )
      }
    }
  } finally {
    subscriber.leave()
  }
}

function placeOf(from: number | string): WatchPlace {
  const place = typeof from === 'string' ? parsePlace(from) : { from, skip: 0 }
  if (place !== null && Number.isSafeInteger(place.from) && place.from >= 0) return place
  const shown = typeof from === 'string' ? `"${from}"` : from
  throw new TypeError(`${shown} is not a revision, nor the cursor of an event`)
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

/** The start of a watch: its first revision and the present values. Each watch asks by itself, because these reads are linearizable. */
class Source {
  readonly #dispatcher: Dispatcher
  readonly #signal: AbortSignal | undefined
  readonly #cursor: WatchCursor
  #taken: Batch

  constructor(
    dispatcher: Dispatcher,
    watch: Pick<WatchCursor, 'target' | 'isKey' | 'hasPrevious'>,
    signal: AbortSignal | undefined,
  ) {
    this.#dispatcher = dispatcher
    this.#signal = signal
    this.#cursor = { ...watch, from: 0, skip: 0, isBrief: false }
    this.#taken = batchAt(this.#cursor)
  }

  /** The first revision whose changes were not taken. */
  get revision(): number {
    return this.#taken.from
  }

  async begin({ from, skip }: WatchPlace): Promise<void> {
    this.#taken = batchAt({ from: from > 0 ? from : await this.#nextRevision(), skip })
  }

  subscribe(): Subscriber {
    return new Subscriber(this.#dispatcher, this.#cursor, this.#taken, this.#signal)
  }

  /**
   * The items as of the revision at which the changes will go on. Writes go on while the client reads page after page. So it then applies the
   * changes of that time from the history.
   */
  async present(): Promise<readonly KvItem[]> {
    const items = new Map<string, KvItem>()
    for await (const item of this.#items()) items.set(String(item.key), item)
    const end = await this.#nextRevision()
    while (this.#taken.from < end) {
      const cursor = cursorAt({ ...this.#cursor, isBrief: true }, this.#taken)
      const changes = await persist(() => this.#changes(cursor, ANSWER_MS_MAX))
      this.#taken = batchAfter(this.#taken, changes)
      for (const { type, item } of this.#taken.events) {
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

async function persist<T>(ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      await pauseAfter(error)
    }
  }
}

/** Throws a lasting error again. An outage may last: the history goes on where the cursor stands. */
async function pauseAfter(error: unknown): Promise<void> {
  if (!(error instanceof RaftError) || !error.retriable) throw error
  if (error instanceof LeaderLostError) throw error
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
}
