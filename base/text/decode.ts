/**
 * Decodes text as editors and shells save it: UTF-8 with or without a BOM, UTF-16, or Windows-1252.
 * It never produces U+FFFD for bytes that it cannot read: those are refused. Line ends and white
 * space stay as they are.
 */
import { UsageError } from '../command-error.ts'

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

const BOMS: readonly (readonly [Encoding, readonly number[]])[] = [
  ['utf-8', [0xef, 0xbb, 0xbf]],
  ['utf-16le', [0xff, 0xfe]],
  ['utf-16be', [0xfe, 0xff]],
]
/**
 * Matches text that is not Windows-1252: a UTF-8 sequence means mixed encodings, and four non-ASCII
 * bytes in a row mean another code page, such as Windows-1251 or GBK.
 */
const NOT_WESTERN = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\x80-\xff]{4}/
const SAVE_AS_UTF8 = 'Save it as UTF-8'

/**
 * Returns the encoding that the BOM at the start of `bytes` declares, or null if there is no BOM.
 */
export function declaredEncoding(bytes: Uint8Array): Encoding | null {
  return BOMS.find(([, bom]) => bom.every((byte, at) => bytes[at] === byte))?.[0] ?? null
}

/**
 * Returns the encoding of the BOM, or detects UTF-16 without a BOM if the first character is ASCII.
 * Returns null for UTF-8 without a BOM, and for Windows-1252.
 */
export function encodingOf(bytes: Uint8Array): Encoding | null {
  if (bytes.length < 2 || (bytes[0] === 0) === (bytes[1] === 0)) return declaredEncoding(bytes)
  return bytes[0] === 0 ? 'utf-16be' : 'utf-16le'
}

/**
 * Decodes the text and strips its BOM. `source` names the input in errors: a path, or `stdin`.
 * Throws UsageError for invalid bytes or a NUL.
 */
export function decodeText(
  bytes: Uint8Array,
  source: string,
  encoding: Encoding | null = encodingOf(bytes),
): string {
  const text = decodeSource(bytes, source, encoding)
  if (!text.includes('\0')) return text
  const what = `${source} has a NUL byte: it is binary, UTF-32, or a mix of UTF-8 and UTF-16`
  throw new UsageError(what, SAVE_AS_UTF8)
}

/** Like `decodeText`, but allows NUL, which source code and scripts may have in a string. */
export function decodeSource(
  bytes: Uint8Array,
  source: string,
  encoding: Encoding | null = encodingOf(bytes),
): string {
  const text = strictly(bytes, encoding ?? 'utf-8') ?? (encoding === null ? western(bytes) : null)
  // A file that passed through two tools can have two BOMs.
  if (text !== null) return text.replace(/^\ufeff+/, '')
  const wanted = encoding?.toUpperCase() ?? 'UTF-8 or Windows-1252'
  throw new UsageError(`${source} is not valid ${wanted}`, SAVE_AS_UTF8)
}

/** Returns null when the bytes are not valid in this encoding. A BOM is dropped. */
function strictly(bytes: Uint8Array, encoding: Encoding): string | null {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    return null
  }
}

function western(bytes: Uint8Array): string | null {
  const latin1 = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
  if (NOT_WESTERN.test(latin1) || /[\x81\x8d\x8f\x90\x9d]/.test(latin1)) return null
  return new TextDecoder('windows-1252').decode(bytes)
}
