/** `GET /v1/watch`: the changes of keys as server-sent events (docs/reference/http.md). */
import { itemJson } from '../../../protocol/kv/kv-json.ts'
import {
  type Changes,
  type ErrorBody,
  parsePlace,
  placeAfter,
  textOfPlace,
  type WatchPlace,
} from '../../../protocol/protocol.ts'
import { refuse } from '../requests/refusal.ts'
import type { Store } from '../requests/store.ts'
import type { Watch, WatchRequest } from '../requests/watch.ts'
import type { Exchange, StreamSource } from './exchange.ts'
import { wordOf } from './request-target.ts'

/** Changes as the text of the stream, or why it ends. */
type Given = Uint8Array | ErrorBody

/** After this time a browser that has lost its stream asks again, with the id of the last event. */
const RETRY_MS = 500
const NOTHING = new Uint8Array(0)

export async function watchKeys(store: Store, exchange: Exchange): Promise<void> {
  const request = requestOf(exchange)
  const textOf = printerFrom(request, wordOf(exchange.target, 'cursors') === 'true')
  const print = (changes: Changes): Uint8Array => Buffer.from(textOf(changes))
  exchange.stream(new WatchStream(await store.watch(exchange.call, request, print)))
}

function requestOf(exchange: Exchange): WatchRequest {
  const { target } = exchange
  const key = target.query.get('key')
  return {
    target: key ?? target.query.get('prefix') ?? NOTHING,
    isKey: key !== undefined,
    ...startOf(exchange),
    hasPrevious: wordOf(target, 'previous') === 'true',
  }
}

/** The browser sends the id of the last event when it asks again, with the same address as before. */
function startOf({ target, request }: Exchange): WatchPlace {
  const last = request.headers['last-event-id']
  const word = String(last ?? wordOf(target, 'from') ?? '0')
  if (/^\d{1,15}$/.test(word)) return { from: Number(word) + (last === undefined ? 0 : 1), skip: 0 }
  const place = parsePlace(word)
  if (place !== null) return place
  throw refuse('bad-request', 'from and Last-Event-ID are revisions, or cursors such as 17:2')
}

class WatchStream implements StreamSource {
  readonly headers = { 'content-type': 'text/event-stream' }
  readonly sizeBytes = null
  readonly #watch: Watch
  /** What came before the stream was ready for it. */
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
      give(this.#textOf(given))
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

  #textOf(given: Given): Uint8Array {
    if ('code' in given) {
      this.#isOver = true
      return Buffer.from(`event: error\ndata: ${JSON.stringify(given)}\n\n`)
    }
    return given
  }
}

/**
 * With `hasCursors` the id of each event is its cursor. Otherwise only the last event of a revision has an id, the revision: a client that
 * goes on behind it gets each revision whole. Without events the id alone moves on, which no browser shows to the page.
 */
function printerFrom(start: WatchPlace, hasCursors: boolean): (changes: Changes) => string {
  let place = start
  const idLine = (at: WatchPlace): string => {
    if (hasCursors) return `id: ${textOfPlace(at)}\n`
    return at.skip === 0 ? `id: ${at.from - 1}\n` : ''
  }
  return (changes) => {
    const { from, events } = changes
    if (events.length === 0) return `retry: ${RETRY_MS}\n${idLine(changes)}\n`
    const texts = events.map(({ type, item, previous }, at) => {
      const { revision } = item
      const isLast = revision < from && events[at + 1]?.item.revision !== revision
      place = placeAfter(place, revision, isLast)
      const before = previous === null ? {} : { previous: itemJson(previous) }
      const data = JSON.stringify({ type, ...itemJson(item), ...before })
      return `${idLine(place)}data: ${data}\n\n`
    })
    return texts.join('')
  }
}
