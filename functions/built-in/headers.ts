/**
 * `Headers` as in Cloudflare's runtime: a value may be any Unicode text, sent as UTF-8. The native
 * class holds these bytes, one per character.
 */
import { isUtf8 } from 'node:buffer'

const NativeHeaders = globalThis.Headers
const NOT_ASCII = /[^\0-\x7f]/

type Pair = [name: string, value: string]

export class WorkerHeaders extends NativeHeaders {
  constructor(init?: HeadersInit | null) {
    super()
    if (init === undefined || init === null) return
    if (typeof init !== 'object') throw new TypeError('headers must be an object or an iterable')
    for (const pair of Symbol.iterator in init ? init : Object.entries(init)) {
      if (pair.length !== 2) throw new TypeError('each header must be a name and a value')
      this.append(pair[0], pair[1])
    }
  }

  override append(name: string, value: string): void {
    super.append(name, toWire(`${value}`))
  }

  override set(name: string, value: string): void {
    super.set(name, toWire(`${value}`))
  }

  override get(name: string): string | null {
    const value = super.get(name)
    return value && decode(value)
  }

  override getSetCookie(): string[] {
    return super.getSetCookie().map(decode)
  }

  getAll(name: string): string[] {
    if (name.toLowerCase() === 'set-cookie') return this.getSetCookie()
    throw new TypeError('getAll() can only be used with the header name "Set-Cookie"')
  }

  override entries(): HeadersIterator<Pair> {
    return Array.from(wirePairs(this), ([name, value]): Pair => [name, decode(value)]).values()
  }

  override values(): HeadersIterator<string> {
    return Array.from(this.entries(), ([, value]) => value).values()
  }

  override forEach(
    visit: (value: string, name: string, of: Headers) => void,
    self?: unknown,
  ): void {
    for (const [name, value] of this.entries()) visit.call(self, value, name, this)
  }

  override [Symbol.iterator](): HeadersIterator<Pair> {
    return this.entries()
  }
}

/** Builds headers from `raw`, which alternates names and values as node:http gives them. */
export function fromWire(raw: readonly string[]): WorkerHeaders {
  const headers = new WorkerHeaders()
  for (let at = 0; at < raw.length; at += 2) {
    NativeHeaders.prototype.append.call(headers, raw[at] as string, raw[at + 1] as string)
  }
  return headers
}

export function wirePairs(headers: Headers): Iterable<Pair> {
  return NativeHeaders.prototype.entries.call(headers)
}

/**
 * The headers that describe one connection or the framing of one message, and so are not copied
 * from one message to the next hop.
 */
export const FRAMING: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'keep-alive',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
])

export function isAscii(text: string): boolean {
  return !NOT_ASCII.test(text)
}

export function toWire(text: string): string {
  return isAscii(text) ? text : Buffer.from(text).toString('latin1')
}

/**
 * Decodes a header value as UTF-8. A value that is not valid UTF-8 is read as Latin-1, which is
 * what `fetch` in a browser sends.
 */
function decode(wire: string): string {
  if (isAscii(wire)) return wire
  const bytes = Buffer.from(wire, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : wire
}
