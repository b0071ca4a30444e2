/** A key with its value and numbers, and the one encoding of that. Pure. */
import { type ByteReader, type ByteWriter, MalformedError } from '../bytes.ts'

export interface KvItem {
  /** Keys are ordered by their bytes. */
  readonly key: Uint8Array
  /** Empty in a list with `keysOnly`. */
  readonly value: Uint8Array
  /** Of the last change. */
  readonly revision: number
  /** Of the write that made the key. */
  readonly createRevision: number
  /** How often it was written since then, this write included. */
  readonly version: number
  /** It is deleted when this lease ends; 0: none. */
  readonly lease: number
  /** The `Content-Type` that came with the value; empty: none. */
  readonly mediaType: string
}

/** What an item takes besides its key, its media type and its value. */
export const ITEM_HEADER_BYTES = 4 * 8 + 1 + 4 + 4

/**
 * An item has one encoding, in memory, in snapshots, in the history and on its way to clients:
 *   u64 revision, u64 createRevision, u64 version, u64 lease, u8 length of the media type, u32 length of the key, u32 length of the value,
 *   key, media type, value
 */
export function writeItem(writer: ByteWriter, item: KvItem): void {
  const { key, value, mediaType } = item
  writer.u64(item.revision).u64(item.createRevision).u64(item.version).u64(item.lease)
  writer.u8(mediaType.length).u32(key.length).u32(value.length).raw(key)
  if (mediaType !== '') writeAscii(writer, mediaType)
  writer.raw(value)
}

/** Reads what `writeItem` wrote. Key and value are views. */
export function itemFrom(reader: ByteReader): KvItem {
  const revision = reader.u64()
  const createRevision = reader.u64()
  const version = reader.u64()
  const lease = reader.u64()
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  const key = reader.raw(keyBytes)
  const mediaType = readAscii(reader, mediaBytes)
  const value = reader.raw(valueBytes)
  return { key, value, revision, createRevision, version, lease, mediaType }
}

/** Passes over what `itemFrom` would read, with the same checks, and makes no views. */
export function skipItem(reader: ByteReader): Pick<KvItem, 'revision' | 'version' | 'lease'> {
  const revision = reader.u64()
  reader.u64()
  const version = reader.u64()
  const lease = reader.u64()
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  reader.skip(keyBytes)
  readAscii(reader, mediaBytes)
  reader.skip(valueBytes)
  return { revision, version, lease }
}

/** The longest `Content-Type` that is kept. */
export const MEDIA_TYPE_BYTES_MAX = 255

/** Visible ASCII and spaces, as in an HTTP header. */
export function isMediaType(text: string): boolean {
  return text.length <= MEDIA_TYPE_BYTES_MAX && /^[ -~]*$/.test(text)
}

export function writeAscii(writer: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) writer.u8(text.charCodeAt(i))
}

export function readAscii(reader: ByteReader, length: number): string {
  if (length === 0) return ''
  const text = String.fromCharCode(...reader.raw(length))
  if (!isMediaType(text)) throw new MalformedError('a media type has other characters')
  return text
}
