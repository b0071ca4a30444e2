/**
 * Parses the addresses of listeners and nodes, as operators write them and as peers announce them.
 */

import { URL_CHARS_MAX } from '../base/pure/shapes.ts'
import type { Endpoint } from '../discovery/addresses.ts'

/**
 * Parses `HOST:PORT`, `[::1]:PORT`, `:PORT` or `PORT`, or returns null if malformed. `anyHost` is
 * the default host; if it is null, a host is required.
 */
export function parseHostPort(text: string, anyHost: string | null): Endpoint | null {
  const match = /^(?:(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s/]*)):)?(\d{1,5})$/.exec(text.trim())
  if (match === null) return null
  const host = match[1] ?? (match[2] || anyHost)
  const port = Number(match[3])
  return host === null || host === undefined || port > 65_535 ? null : { host, port }
}

/**
 * Returns the normalised ws:// or wss:// URL, without a trailing slash. It also accepts http(s) and
 * a missing scheme. Returns null if the URL is malformed, has credentials, a query, a fragment or
 * port 0, or is longer than peers accept.
 */
export function parseNodeUrl(text: string): string | null {
  const trimmed = text.trim()
  if (trimmed.length > URL_CHARS_MAX) return null
  const full = /^[a-z]+:\/\//i.test(trimmed) ? trimmed : `ws://${trimmed}`
  if (!URL.canParse(full)) return null
  const url = new URL(full)
  const scheme = { 'ws:': 'ws:', 'http:': 'ws:', 'wss:': 'wss:', 'https:': 'wss:' }[url.protocol]
  const extras = url.username + url.password + url.search + url.hash
  if (scheme === undefined || url.hostname === '' || url.port === '0' || extras !== '') return null
  const normal = `${scheme}//${url.host}${url.pathname.replace(/\/+$/, '')}`
  return normal.length > URL_CHARS_MAX ? null : normal
}

/**
 * Like `parseNodeUrl`, for untrusted addresses from peers and discovery. The scheme must be an
 * explicit ws:// or wss://.
 */
export function parsePeerUrl(text: string): string | null {
  return /^wss?:\/\//i.test(text) ? parseNodeUrl(text) : null
}
