/** `GET /v1/watch`: the changes of keys as server-sent events (docs/reference/http.md). */
import { itemJson } from '../../../protocol/kv/kv-json.ts'
import {
  type Changes,
  decodeChanges,
  type ErrorBody,
  type WatchCursor,
  type WatchPlace,
} from '../../../protocol/protocol.ts'
import { Refusal, refuse } from '../problem.ts'
import { requireBound } from '../requests/request-checks.ts'
import { answerWatch, type WatchParts } from '../requests/watch-answers.ts'
import type { Exchange, StreamSource } from './exchange.ts'
import type { KvParts } from './kv.ts'
import { wordOf } from './request-target.ts'

/** Changes as the text of the stream, and where the watch goes on. */
interface Events extends WatchPlace {
  readonly text: Uint8Array
}

type Given = Events | ErrorBody

/** After this time a browser that has lost its stream asks again, with the id of the last event. */
const RETRY_MS = 500
/** In one part of the stream: their JSON takes a few milliseconds. */
const EVENTS_MAX = 1500
const NOTHING = new Uint8Array(0)

export async function watchKeys({ service, limits }: KvParts, exchange: Exchange): Promise<void> {
  const cursor = cursorOf(exchange)
  requireBound(cursor.target, limits)
  const parts = { service, reader: exchange.reader, timeoutMs: limits.requestTimeoutMs }
  // This answer comes at once, so that a watch that cannot begin is refused with a status of its own.
  const first = await exchange.ask<Given>('read', (answer) =>
    answerEvents(parts, { ...cursor, isBrief: true }, answer),
  )
  if ('code' in first) throw new Refusal(first)
  exchange.stream(new WatchStream(parts, cursor, first))
}

/** The browser sends the id of the last event when it asks again, with the same address as before. */
function cursorOf({ target, request }: Exchange): WatchCursor {
  const key = target.query.get('key')
  const last = request.headers['last-event-id']
  const word = last ?? wordOf(target, 'from') ?? '0'
  if (typeof word !== 'string' || !/^\d{1,15}$/.test(word)) {
    throw refuse('bad-request', 'from and Last-Event-ID are revisions')
  }
  return {
    target: key ?? target.query.get('prefix') ?? NOTHING,
    isKey: key !== undefined,
    from: last === undefined ? Number(word) : Number(word) + 1,
    skip: 0,
    hasPrevious: wordOf(target, 'previous') === 'true',
    isBrief: false,
  }
}

class WatchStream implements StreamSource {
  readonly headers = { 'content-type': 'text/event-stream' }
  readonly sizeBytes = null
  readonly #parts: WatchParts
  #cursor: WatchCursor
  /** What came before the stream was ready for it. */
  #ready: Given | null
  #take: ((given: Given) => void) | null = null
  #cancel = (): void => {}
  #isOver = false

  constructor(parts: WatchParts, cursor: WatchCursor, first: Events) {
    this.#parts = parts
    this.#cursor = cursor
    this.#ready = first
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
    this.#cancel = answerEvents(this.#parts, this.#cursor, (given) => {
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
    const { from, skip, text } = given
    this.#cursor = { ...this.#cursor, from, skip }
    return text
  }
}

/** Makes the text inside the read, so that its time counts towards the budget of the turn. */
function answerEvents(
  parts: WatchParts,
  cursor: WatchCursor,
  answer: (given: Given) => void,
): () => void {
  return answerWatch(parts, cursor, (given) => {
    if ('code' in given) return answer(given)
    const changes = firstOf(decodeChanges(given.body), cursor)
    answer({ from: changes.from, skip: changes.skip, text: Buffer.from(textOfChanges(changes)) })
  })
}

/** At most EVENTS_MAX of the changes that were read from `start`. The next read finds the others again. */
function firstOf(changes: Changes, start: WatchPlace): Changes {
  const from = changes.events[EVENTS_MAX]?.item.revision
  if (from === undefined) return changes
  const events = changes.events.slice(0, EVENTS_MAX)
  const sent = events.filter(({ item }) => item.revision === from).length
  return { from, skip: sent + (from === start.from ? start.skip : 0), events }
}

/**
 * Only the last event of a revision has an id. A client that goes on behind an id so gets each revision whole. Without events the id
 * alone moves on, which no browser shows to the page.
 */
function textOfChanges({ from, skip, events }: Changes): string {
  const texts = events.map(({ type, item, previous }, at) => {
    const { revision } = item
    const isLast = revision < from && events[at + 1]?.item.revision !== revision
    const before = previous === null ? {} : { previous: itemJson(previous) }
    const data = JSON.stringify({ type, ...itemJson(item), ...before })
    return `${isLast ? `id: ${revision}\n` : ''}data: ${data}\n\n`
  })
  if (events.length > 0 || skip > 0) return texts.join('')
  return `retry: ${RETRY_MS}\nid: ${from - 1}\n\n`
}
