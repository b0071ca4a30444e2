/** Parses and prints the small values of S3's headers, parameters and XML. */

import type { Pair } from '../../node/state/catalog/records.ts'
import { isObjectKey, OBJECT_KEY_BYTES_MAX } from '../../protocol/object-names.ts'
import { invalid } from '../errors.ts'

/** Buckets and objects belong to the cluster, not to a user. */
export const OWNER = { ID: 'raft-p2p', DisplayName: 'raft-p2p' }
/**
 * The second id is the owner on every MinIO server. A program that has moved here from MinIO may
 * still have it in its settings.
 */
export const OWNER_IDS = [
  OWNER.ID,
  '02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4',
]

export function parseInteger(
  name: string,
  text: string | undefined,
  min = 0,
  max = Number.MAX_SAFE_INTEGER,
): number | undefined {
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw invalid(
    name,
    max === Number.MAX_SAFE_INTEGER
      ? `an integer of at least ${min}`
      : `an integer from ${min} to ${max}`,
    text,
  )
}

export function parseDateMs(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (Date.parse(text) >= 0) return Date.parse(text)
  throw invalid(name, 'a date', text)
}

export function isoDate(ms: number): string {
  return new Date(ms).toISOString()
}

/** Clients send ETags with and without quotes. */
export function parseEtags(text: string | undefined): string[] | undefined {
  return text?.split(',').map(unquoted)
}

export function unquoted(etag: string): string {
  return etag.trim().replace(/^"(.*)"$/, '$1')
}

export function percentDecode(text: string): string {
  if (!/[%\u0080-\u00ff]/.test(text)) return text
  try {
    // Node gives raw bytes of a URL or header as one character each.
    return decodeURIComponent(
      text.replace(/[\u0080-\u00ff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`),
    )
  } catch {
    throw invalid('a key or parameter', 'percent-encoded UTF-8', text, 'InvalidURI')
  }
}

/** Encodes all but the unreserved characters of RFC 3986, as SigV4 requires. */
export function percentEncode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}

export function encodePath(path: string): string {
  return percentEncode(path).replaceAll('%2F', '/')
}

export function parseQuery(query: string): Pair[] {
  return query
    .split('&')
    .filter(Boolean)
    .map((pair) => {
      const [name, value] = splitAt(pair.replaceAll('+', ' '), '=')
      return [percentDecode(name), percentDecode(value)]
    })
}

/** Splits at the first separator. Without one, the second part is ''. */
export function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator)
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

export function checkedKey(key: string): string {
  if (isObjectKey(key)) return key
  throw invalid(
    'the length of a key',
    `at most ${OBJECT_KEY_BYTES_MAX} bytes`,
    Buffer.byteLength(key),
    'KeyTooLongError',
  )
}

/** In a bucket without versioning, every object has the version id `null`. */
export function requireNullVersion(versionId: string | undefined): void {
  if (versionId !== undefined && versionId !== '' && versionId !== 'null')
    throw invalid(
      'a version id',
      '"null", because buckets have no versioning',
      versionId,
      'NotImplemented',
    )
}

/** Leaves out the fields that are undefined. */
export function defined<T extends object>(
  fields: T,
): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  const kept: Partial<T> = {}
  for (const name in fields) if (fields[name] !== undefined) kept[name] = fields[name]
  return kept as never
}
