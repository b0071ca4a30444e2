/**
 * Recognises the requests that the fast path serves. It refuses nothing: whatever is unusual, incomplete or malformed is left to node:http,
 * whose parser decides. So it must accept only bytes that node:http would read in exactly the same way.
 */
import { KEY_PATH } from './kv.ts'

export interface SimpleRequest {
  readonly method: string
  readonly url: string
  /** By their names in lower case. */
  readonly headers: Record<string, string>
  /** A view of the input. */
  readonly body: Uint8Array
}

/** Well below the limit of node:http. */
const HEAD_BYTES_MAX = 4096
/** One read of a socket brings no more on Node. A larger body must count towards the read budget. */
const REQUEST_BYTES_MAX = 64 * 1024
const HEAD = new RegExp(
  `^(?:GET|PUT|POST|PATCH|DELETE) ${KEY_PATH}[!-~]* HTTP/1\\.1\\r\\n(?:[A-Za-z0-9-]+: [ -~]*\\r\\n)+\\r\\n`,
)
const LENGTH = /^(?:0|[1-9]\d{0,4})$/
/** They change the framing, or what becomes of the connection. The last is the one header that node:http makes a list. */
const UNUSUAL = new Set([
  'transfer-encoding',
  'expect',
  'upgrade',
  'proxy-connection',
  'set-cookie',
])
const NO_BODY = new Uint8Array(0)

/** Null unless the bytes are exactly one whole HTTP/1.1 request for a key, on a connection that stays open. */
export function readSimpleRequest(bytes: Buffer): SimpleRequest | null {
  if (bytes.length > REQUEST_BYTES_MAX) return null
  const text = bytes.toString('latin1', 0, HEAD_BYTES_MAX)
  if (!HEAD.test(text)) return null
  const urlStart = text.indexOf(' ') + 1
  const urlEnd = text.indexOf(' ', urlStart)
  const headers: Record<string, string> = {}
  let at = text.indexOf('\n', urlEnd) + 1
  while (text[at] !== '\r') {
    const colon = text.indexOf(':', at)
    const end = text.indexOf('\r', colon)
    const name = text.slice(at, colon).toLowerCase()
    if (headers[name] !== undefined || UNUSUAL.has(name)) return null
    headers[name] = text.slice(colon + 2, end).trim()
    at = end + 2
  }
  const { host, connection = 'keep-alive', 'content-length': length = '0' } = headers
  if (!host || connection.toLowerCase() !== 'keep-alive') return null
  const bodyStart = at + 2
  if (!LENGTH.test(length) || bodyStart + Number(length) !== bytes.length) return null
  return {
    method: text.slice(0, urlStart - 1),
    url: text.slice(urlStart, urlEnd),
    headers,
    body: bodyStart === bytes.length ? NO_BODY : bytes.subarray(bodyStart),
  }
}
