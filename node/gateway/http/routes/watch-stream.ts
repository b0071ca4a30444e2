/** `GET /v1/watch`: the changes of keys as server-sent events (docs/reference/http.md). */
import { itemJson } from '../../../../protocol/kv/kv-json.ts'
import {
  type Changes,
  type ErrorBody,
  formatPosition,
  parsePosition,
  positionAfter,
  type WatchPosition,
} from '../../../../protocol/protocol.ts'
import { RENEWAL_MARK } from '../../access/tickets.ts'
import { refuse } from '../../requests/refusal.ts'
import type { Store } from '../../requests/store.ts'
import type { Watch, WatchRequest } from '../../requests/watch.ts'
import { EVENT_STREAM_HEADERS, errorEvent, RETRY_MS } from '../wire/browsers.ts'
import type { Exchange } from '../wire/exchange.ts'
import { flagOf, wordOf } from '../wire/request-target.ts'
import type { StreamSource } from '../wire/wire.ts'

/** The next part of the stream, as the bytes of its events, or the error that ends the stream. */
type Given = Uint8Array | ErrorBody

const NOTHING = new Uint8Array(0)

export async function watchKeys(store: Store, exchange: Exchange): Promise<void> {
  const request = requestOf(exchange)
  const formatEvent = printerFrom(request, flagOf(exchange.target, 'cursors'))
  const idSuffix = exchange.caller?.idSuffix ?? (() => '')
  const print = (changes: Changes): Uint8Array => Buffer.from(formatEvent(changes, idSuffix()))
  exchange.stream(new WatchStream(await store.watch(exchange.call, request, print)))
}

function requestOf(exchange: Exchange): WatchRequest {
  const { target } = exchange
  const key = target.query.get('key')
  const prefix = target.query.get('prefix') ?? NOTHING
  if (key !== undefined && prefix.length > 0) {
    throw refuse('bad-request', 'a watch takes key or prefix, not both')
  }
  return {
    target: key ?? prefix,
    isKey: key !== undefined,
    ...startOf(exchange),
    hasPrevious: flagOf(target, 'previous'),
  }
}

/**
 * Returns where the watch starts. A browser reconnects with the same URL, so its Last-Event-ID
 * takes precedence over `from`.
 */
function startOf({ target, request }: Exchange): WatchPosition {
  const last = request.headers['last-event-id'] || undefined
  const [word = ''] = String(last ?? wordOf(target, 'from') ?? '0').split(RENEWAL_MARK)
  if (/^\d{1,15}$/.test(word)) return { from: Number(word) + (last === undefined ? 0 : 1), skip: 0 }
  const position = parsePosition(word)
  if (position !== null) return position
  throw refuse(
    'bad-request',
    '"from" and Last-Event-ID must be a revision, or a cursor such as 17:2',
  )
}

class WatchStream implements StreamSource {
  readonly headers = EVENT_STREAM_HEADERS
  readonly sizeBytes = null
  readonly #watch: Watch
  /** A part or an error that arrived before the stream asked for it. */
  #ready: Given | null
  #take: ((given: Given) => void) | null = null
  #cancel = (): void => {}
  #isOver = false

  constructor(watch: Watch) {
    this.#watch = watch
    this.#ready = watch.first
  }

  next(give: (bytes: Uint8Array | null) => void): void {
    if (this.#isOver) return give(NOTHING)
    this.#take = (given) => {
      this.#take = null
      give(this.#formatEvent(given))
    }
    const ready = this.#ready
    this.#ready = null
    if (ready !== null) return this.#take(ready)
    this.#cancel = this.#watch.next((given) => {
      setImmediate(() => this.#take?.(given))
    })
  }

  interrupt(error: ErrorBody): void {
    this.#cancel()
    if (this.#take === null) this.#ready = error
    else this.#take(error)
  }

  close(): void {
    this.#take = null
    this.#cancel()
  }

  #formatEvent(given: Given): Uint8Array {
    if ('code' in given) {
      this.#isOver = true
      return Buffer.from(errorEvent(given))
    }
    return given
  }
}

/**
 * Returns the formatter of server-sent events. With `hasCursors` the id of each event is its
 * cursor, the position just after it. Otherwise only the last event of a revision has an id, the
 * revision: a client that resumes after it gets each revision whole. When there are no events, only
 * the retry delay and the id are sent, which browsers do not show to the page.
 */
function printerFrom(
  start: WatchPosition,
  hasCursors: boolean,
): (changes: Changes, idSuffix: string) => string {
  let position = start
  const idLine = (at: WatchPosition, suffix: string): string => {
    if (hasCursors) return `id: ${formatPosition(at)}${suffix}\n`
    return at.skip === 0 ? `id: ${at.from - 1}${suffix}\n` : ''
  }
  return (changes, idSuffix) => {
    const { from, events } = changes
    if (events.length === 0) return `retry: ${RETRY_MS}\n${idLine(changes, idSuffix)}\n`
    const texts = events.map(({ type, item, previous }, at) => {
      const { revision } = item
      const isLast = revision < from && events[at + 1]?.item.revision !== revision
      position = positionAfter(position, revision, isLast)
      const before = previous === null ? {} : { previous: itemJson(previous) }
      const data = JSON.stringify({ type, ...itemJson(item), ...before })
      return `${idLine(position, idSuffix)}data: ${data}\n\n`
    })
    return texts.join('')
  }
}
