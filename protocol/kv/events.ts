/** The changes of keys, as the history keeps them and watches get them. Pure. */
import { ByteReader, ByteWriter, unknownCode } from '../bytes.ts'
import { ITEM_HEADER_BYTES, itemFrom, type KvItem, writeItem } from './items.ts'
import { only } from './results.ts'

const EVENT_TYPES = ['put', 'delete'] as const

/**
 * One change of one key. A deleted item has its key and the revision of the deletion; its other
 * numbers are 0. `previous`: what was there before; null when the key was absent, or when previous
 * values were not asked for.
 */
export interface KvEvent {
  readonly type: (typeof EVENT_TYPES)[number]
  readonly item: KvItem
  readonly previous: KvItem | null
}

/** Encodes an event as the history stores it: u8 type, the item, and the previous item, if any. */
export function encodeKvEvent({ type, item, previous }: KvEvent): Uint8Array {
  const writer = new ByteWriter(256)
  writeEventHead(writer, type)
  writeItem(writer, item)
  if (previous !== null) writeItem(writer, previous)
  return writer.finish()
}

/** Writes the type byte of an event. Returns the offset at which the item begins. */
export function writeEventHead(writer: ByteWriter, type: KvEvent['type']): number {
  return writer.u8(EVENT_TYPES.indexOf(type)).length
}

/** Keys and values are views of the input. */
export function decodeKvEvent(bytes: Uint8Array): KvEvent {
  const reader = new ByteReader(bytes)
  const type = eventTypeFrom(reader)
  const item = itemFrom(reader)
  return only(reader, { type, item, previous: reader.remaining === 0 ? null : itemFrom(reader) })
}

export function eventTypeFrom(reader: ByteReader): KvEvent['type'] {
  const type = EVENT_TYPES[reader.u8()]
  if (type === undefined) throw unknownCode('event of a watch')
  return type
}

/**
 * Reads only the revision and key of an encoded event, to match it against watches. `alone` is the
 * event without the previous item. The bytes are views.
 */
export function glanceAtKvEvent(event: Uint8Array): {
  readonly revision: number
  readonly key: Uint8Array
  readonly alone: Uint8Array
} {
  const reader = new ByteReader(event)
  reader.u8()
  const revision = reader.u64()
  reader.raw(3 * 8)
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  const key = reader.raw(keyBytes)
  const bytes = 1 + ITEM_HEADER_BYTES + keyBytes + mediaBytes + valueBytes
  return { revision, key, alone: event.subarray(0, bytes) }
}
