/** What makes the headers of a request well-formed (RFC 9113, sections 8.2 and 8.3). */
import type { HeaderField } from './hpack.ts'

/**
 * The headers by name, pseudo-headers included. The values of a repeated name are joined with
 * commas.
 */
export type RequestHeaders = ReadonlyMap<string, string>

const PSEUDO_HEADERS = new Set([':method', ':scheme', ':authority', ':path'])
const OF_HTTP_1 = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])
const NAME = /^[!-9;-@[-~]+$/
const BREAKS_VALUE = /[\0\r\n]/

/**
 * Checks the headers of one connection's requests. A client usually repeats them, and then gets the
 * same map again.
 */
export class RequestHeaderChecker {
  #fields: readonly HeaderField[] = []
  #headers: RequestHeaders | null = null

  /** Returns null when the headers are malformed. */
  check(fields: readonly HeaderField[]): RequestHeaders | null {
    if (!areEqual(fields, this.#fields)) {
      this.#fields = fields
      this.#headers = requestHeadersOf(fields)
    }
    return this.#headers
  }
}

function areEqual(fields: readonly HeaderField[], others: readonly HeaderField[]): boolean {
  return (
    fields.length === others.length &&
    fields.every((field, at) => {
      const other = others[at] as HeaderField
      return field[0] === other[0] && field[1] === other[1]
    })
  )
}

function requestHeadersOf(fields: readonly HeaderField[]): RequestHeaders | null {
  const headers = new Map<string, string>()
  let mayBePseudo = true
  for (const field of fields) {
    const name = field[0]
    const value = field[1]
    const earlier = headers.get(name)
    if (BREAKS_VALUE.test(value)) return null
    if (PSEUDO_HEADERS.has(name)) {
      if (!mayBePseudo || earlier !== undefined) return null
    } else {
      if (!NAME.test(name) || OF_HTTP_1.has(name)) return null
      if (name === 'te' && value !== 'trailers') return null
      mayBePseudo = false
    }
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`)
  }
  return headers.get(':method') && headers.get(':scheme') && headers.get(':path') ? headers : null
}
