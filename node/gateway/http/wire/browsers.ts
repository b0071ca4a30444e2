/**
 * What web pages need of an answer: CORS headers, and refusals that do not end an EventSource for
 * good.
 */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import type { ErrorBody } from '../../../../protocol/protocol.ts'
import { HEADERS, type Operation } from '../openapi/openapi-parts.ts'

export const EVENT_STREAM = 'text/event-stream'
/** Without `x-accel-buffering`, nginx holds events back until its buffer is full. */
export const EVENT_STREAM_HEADERS = { 'content-type': EVENT_STREAM, 'x-accel-buffering': 'no' }
/**
 * The `retry` field of server-sent events: how long a browser waits before it reconnects with the
 * id of the last event.
 */
export const RETRY_MS = 500

const EXPOSED = Object.keys(HEADERS).join(', ')

/** Returns the CORS headers, or none for a request without an Origin. */
export function corsHeaders({ headers: { origin } }: IncomingMessage): OutgoingHttpHeaders {
  if (origin === undefined) return {}
  return {
    'access-control-allow-origin': origin,
    'access-control-expose-headers': EXPOSED,
    vary: 'Origin',
  }
}

export function errorEvent(error: ErrorBody): string {
  return `event: error\ndata: ${JSON.stringify(error)}\n\n`
}

/**
 * An EventSource gives up after any status but 200, and reconnects after a stream that ends. So a
 * retriable refusal is sent to it as a stream with one error event. Returns that body, or null for
 * other refusals and callers. `operation` is null before the route is known.
 */
export function retryStream(
  request: IncomingMessage,
  operation: Operation | null,
  error: ErrorBody,
): string | null {
  const { accept = '', 'last-event-id': id } = request.headers
  const isStream =
    operation === null
      ? accept === EVENT_STREAM
      : EVENT_STREAM in operation.answer && accept.includes(EVENT_STREAM)
  if (!error.retriable || request.method !== 'GET' || !isStream) return null
  // Repeat the client's id: by the HTML standard, an event without an id at the start of a stream
  // would clear its Last-Event-ID.
  return `retry: ${RETRY_MS}\n${id === undefined ? '' : `id: ${id}\n`}${errorEvent(error)}`
}
