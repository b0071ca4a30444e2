/**
 * The format of `export` and `import` (docs/guide/export.md): a line of JSON for each key. An
 * export puts them between a header and a trailer, so that a file that was cut or changed is
 * noticed. A file without header and trailer is valid too.
 */

import { createHash } from 'node:crypto'
import { MalformedError } from '../../protocol/bytes.ts'
import { deadlineOf, KEY_TTL_MS_MAX, ttlMistake } from '../../protocol/kv/expiry.ts'
import { isMediaType } from '../../protocol/kv/items.ts'
import { bytesJson, readFields } from '../../protocol/kv/kv-json.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import type { KvItem } from '../../protocol/protocol.ts'

export interface KeyRecord {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** Empty when the value has no media type. */
  readonly mediaType: string
  /** 0 when the key does not expire. */
  readonly ttlMs: number
}

export interface Trailer {
  readonly count: number
  readonly sha256: string
}

export type KeyLine =
  | { readonly kind: 'header' }
  | ({ readonly kind: 'key' } & KeyRecord)
  | ({ readonly kind: 'trailer' } & Trailer)

const FORMAT = 'raft-p2p-keys'
const VERSION = 1

/** Returns the line without its line end. */
export function encodeKeyLine(line: KeyLine): string {
  if (line.kind === 'header') return JSON.stringify({ format: FORMAT, version: VERSION })
  if (line.kind === 'trailer') return JSON.stringify({ count: line.count, sha256: line.sha256 })
  const { key, value, mediaType, ttlMs } = line
  const optional = { mediaType: mediaType || undefined, ttlMs: ttlMs || undefined }
  return JSON.stringify(Object.assign(bytesJson('key', key), bytesJson('value', value), optional))
}

/** Throws MalformedError, which never quotes a value. */
export function parseKeyLine(text: string): KeyLine {
  return readFields<KeyLine>(jsonOf(text), 'the line', (fields) => {
    if (fields.has('format')) {
      fields.word('format', [FORMAT])
      const version = fields.number('version')
      if (version === VERSION) return { kind: 'header' }
      throw new MalformedError(
        `the export file has version ${version}, and this program reads ${VERSION}: import it with the raft-p2p that wrote it`,
      )
    }
    if (fields.has('sha256')) {
      return { kind: 'trailer', count: fields.number('count'), sha256: fields.text('sha256') }
    }
    const key = toBytes(fields.bytes('key'))
    const value = toBytes(fields.bytes('value'))
    const mediaType = fields.text('mediaType', '')
    const ttlMs = fields.number('ttlMs', 0)
    // `get --json` and `list --json` print a revision. It is ignored, because an imported key gets
    // a new one.
    fields.number('revision', 0)
    if (key.length === 0)
      throw new MalformedError('"key" must have at least one byte, but is empty')
    if (!isMediaType(mediaType))
      throw new MalformedError(
        '"mediaType" must be printable ASCII of at most 255 characters, but is not',
      )
    const mistake = fields.has('ttlMs') ? ttlMistake(ttlMs, undefined) : null
    if (mistake !== null) throw new MalformedError(mistake)
    return { kind: 'key', key, value, mediaType, ttlMs }
  })
}

/**
 * Returns the line for a key. A key that was put with a TTL is attached to a shared lease, and is
 * exported with the time that it has left at `logTimeMs`.
 */
export function keyLineOf(
  { key, value, mediaType, lease }: KvItem,
  logTimeMs: number,
): KeyLine & KeyRecord {
  const ttlMs =
    lease === 0 ? 0 : Math.min(KEY_TTL_MS_MAX, Math.max(1, deadlineOf(lease) - logTimeMs))
  return { kind: 'key', key, value, mediaType, ttlMs }
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw new MalformedError(
      'a JSON object such as {"key":"a","value":"1"} is required for each imported key, but this is not valid JSON',
    )
  }
}

/**
 * Computes the trailer: a key count and a checksum. It hashes each parsed record, value included,
 * so reformatting the JSON keeps the checksum valid.
 */
export class Tally {
  readonly #hash = createHash('sha256')
  #count = 0

  add({ key, value, mediaType, ttlMs }: KeyRecord): void {
    this.#hash
      .update(`${key.length} ${value.length} ${ttlMs} ${mediaType}\n`)
      .update(key)
      .update(value)
    this.#count++
  }

  /** May be called only once. */
  finish(): Trailer {
    return { count: this.#count, sha256: this.#hash.digest('hex') }
  }
}
