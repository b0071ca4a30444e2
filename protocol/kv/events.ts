/** The changes of keys, as the history keeps them and watches get them. Pure. */
import { ByteReader, ByteWriter, unknownCode } from '../bytes.ts'
import { itemFrom, type KvItem, writeItem } from './items.ts'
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
