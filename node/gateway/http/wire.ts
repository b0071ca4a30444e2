/** What carries one HTTP request and its answer: node:http (node-wire.ts), or the fast path for keys (fast-path.ts). */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { Call } from '../requests/call.ts'

export type RequestHead = Pick<
  IncomingMessage,
  'method' | 'url' | 'httpVersion' | 'headers' | 'socket' | 'complete'
>

export interface Reply {
  readonly status: number
  readonly headers?: OutgoingHttpHeaders
  /** Sent before `body`, without the copy that would join them. */
  readonly parts?: readonly Uint8Array[]
  readonly body?: Uint8Array | string
  /** Of a body that is a string. Default UTF-8. */
  readonly encoding?: 'latin1'
}

export interface StreamSource {
  readonly headers: OutgoingHttpHeaders
  /** Null: the stream ends with an empty part. */
  readonly sizeBytes: number | null
  /** Gives the next part in a later turn; null when there is none because of a failure. */
  next(give: (bytes: Uint8Array | null) => void): void
  /**
   * The node closes, or the caller's token has expired. A stream without this may go on: for a moment when the node closes, and to its end
   * when the token has expired.
   */
  interrupt?(error: ErrorBody): void
  /** Called once, when the answer has left or the client is gone. */
  close(): void
}

export interface BodyLimit {
  readonly what: string
  /** The limit that a refusal names. */
  readonly bytesMax: number
  readonly sentBytesMax: number
}

export interface Wire {
  readonly request: RequestHead
  /** Its owner sets it. Called once, when the answer has left or the client is gone. */
  onClose: () => void
  /** The body as it was sent. The caller has checked its announced length. */
  receive(call: Call, limit: BodyLimit): Uint8Array | Promise<Uint8Array>
  /** `headers` are all of them, those of `reply` included. */
  send(reply: Reply, headers: OutgoingHttpHeaders): void
  stream(call: Call, source: StreamSource, headers: OutgoingHttpHeaders): void
}

export function hasBody({ headers }: RequestHead): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}
