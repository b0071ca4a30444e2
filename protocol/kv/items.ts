/** A key with its value and metadata, and its encoding. Pure. */
import { type ByteReader, type ByteWriter, MalformedError } from '../bytes.ts'

export interface KvItem {
  /** The key. Keys are ordered by their bytes. */
  readonly key: Uint8Array
  /** The value. It is empty in a list with `keysOnly`. */
  readonly value: Uint8Array
  /** The revision of the last change. */
  readonly revision: number
  /** The revision of the write that created the key. */
  readonly createRevision: number
  /** The number of writes since the key was created, starting at 1. */
  readonly version: number
  /** The lease whose end deletes the key, or 0 for none. */
  readonly lease: number
  /** The `Content-Type` that came with the value, or an empty string. */
  readonly mediaType: string
}

/** The encoded size of an item without its key, media type and value. */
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

/**
 * Reads an item with the checks of `itemFrom`, but returns only its revision, version and lease. It
 * allocates no views of the key and value.
 */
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

/** The longest `Content-Type` that an item can have. */
export const MEDIA_TYPE_BYTES_MAX = 255

/** Whether the text is short enough and has only printable ASCII, as in an HTTP header. */
export function isMediaType(text: string): boolean {
  return text.length <= MEDIA_TYPE_BYTES_MAX && /^[ -~]*$/.test(text)
}

export function writeAscii(writer: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) writer.u8(text.charCodeAt(i))
}

export function readAscii(reader: ByteReader, length: number): string {
  if (length === 0) return ''
  const text = String.fromCharCode(...reader.raw(length))
  if (!isMediaType(text))
    throw new MalformedError('a media type must be printable ASCII, but has other characters')
  return text
}
