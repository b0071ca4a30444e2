/**
 * Request targets. Keys are arbitrary bytes. A URL parser would decode them as UTF-8, or take `..`
 * in a key for a dot segment, so this file undoes percent-encoding itself.
 */
import { invalidField, refuse } from '../../requests/refusal.ts'

export interface Target {
  /** The path, still percent-encoded. */
  readonly path: string
  /** The parameters, decoded to bytes. A parameter without `=` is empty. */
  readonly query: ReadonlyMap<string, Uint8Array>
}

export const NO_QUERY: Target['query'] = new Map()

/**
 * Splits an absolute target such as `http://host:7700/v1/kv`. Returns null for any other form, and
 * for `user@host`, which could disguise the host.
 */
export function splitAuthority(
  url: string,
): { readonly authority: string; readonly rest: string } | null {
  if (url.startsWith('/')) return null
  const [start, authority] = /^https?:\/\/([^/?#@]+)(?=[/?]|$)/i.exec(url) ?? []
  if (start === undefined || authority === undefined) return null
  const rest = url.slice(start.length)
  return { authority, rest: rest.startsWith('/') ? rest : `/${rest}` }
}

/** Parses a target in origin form, `/path?query`. Throws a Refusal. */
export function parseTarget(url: string): Target {
  if (!url.startsWith('/'))
    throw refuse(
      'bad-request',
      'the request target must be a path that starts with "/", or an http URL',
    )
  const mark = url.indexOf('?')
  if (mark === -1) return { path: url, query: NO_QUERY }
  const query = new Map<string, Uint8Array>()
  for (const pair of url.slice(mark + 1).split('&')) {
    if (pair === '') continue
    const equals = pair.indexOf('=')
    const name = nameOf(equals === -1 ? pair : pair.slice(0, equals))
    // etcd's probes take `exclude` several times, and read its values from the URL themselves.
    if (query.has(name) && name !== 'exclude')
      throw refuse('bad-request', `the parameter "${name}" must be given only once`)
    query.set(name, decodePercent(equals === -1 ? '' : pair.slice(equals + 1), 'form'))
  }
  return { path: url.slice(0, mark), query }
}

/** Decodes a parameter's name. All known names are ASCII, so other escapes stay as they are. */
function nameOf(encoded: string): string {
  return encoded.replaceAll('+', ' ').replace(/%[0-7][0-9a-f]/gi, decodeURIComponent)
}

/**
 * Undoes percent-encoding. In a `form` (the query), "+" is a space; in a `path` it is itself.
 * Throws a Refusal.
 */
export function decodePercent(text: string, where: 'path' | 'form'): Uint8Array {
  const bytes = new Uint8Array(text.length)
  let length = 0
  for (let at = 0; at < text.length; at++) {
    let code = text.charCodeAt(at)
    if (code === 0x25) {
      const digits = text.slice(at + 1, at + 3)
      if (!/^[0-9a-f]{2}$/i.test(digits))
        throw refuse(
          'bad-request',
          '"%" in a URL must be followed by two hex digits; write a literal "%" as %25',
        )
      code = Number.parseInt(digits, 16)
      at += 2
    } else if (code === 0x2b && where === 'form') {
      code = 0x20
    } else if (code > 0x7e) {
      throw refuse('bad-request', 'bytes beyond ASCII must be percent-encoded')
    }
    bytes[length++] = code
  }
  // Avoid subarray(): the first view of a small array moves it off the engine's heap, which costs
  // more than all of the above.
  return length === bytes.length ? bytes : bytes.slice(0, length)
}

/**
 * A parameter as text, cut to 64 bytes, or null when it is absent. Only for parameters whose values
 * are ASCII words and numbers.
 */
export function wordOf(target: Target, name: string): string | null {
  const bytes = target.query.get(name)
  return bytes === undefined ? null : String.fromCharCode(...bytes.subarray(0, 64))
}

/**
 * Parses a boolean parameter, which is false when absent. It accepts Python's `True` and PHP's `1`.
 * Throws a Refusal.
 */
export function flagOf(target: Target, name: string): boolean {
  const word = wordOf(target, name)?.toLowerCase() ?? 'false'
  if (word === 'true' || word === '1') return true
  if (word === 'false' || word === '0') return false
  throw invalidField(name, 'true or false', word)
}
