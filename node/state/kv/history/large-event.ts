/**
 * An event that is larger than a block of the history. It shares its large values with the map of
 * items, which never changes them in place (packed-items.ts), and is encoded only for a watch or a
 * snapshot. So a put copies its value once, and the value that it replaces not at all. Pure.
 *
 * Each shared value has an array of its own, so it keeps no log entry in memory. All limits count
 * the event's encoded size, so members of every release drop the same events.
 */
import { ByteWriter } from '../../../../protocol/bytes.ts'
import {
  decodeKvEvent,
  ITEM_HEADER_BYTES,
  type KvEvent,
  type KvItem,
  writeEventHead,
  writeItem,
} from '../../../../protocol/protocol.ts'
import { SHARED_BYTES_MIN } from '../packed-item.ts'

const NOTHING = new Uint8Array(0)

export class LargeEvent {
  /** A block with this one event, in which the shared values are empty. Searches read only this. */
  readonly stub: Uint8Array
  /** The size of `event`. */
  readonly eventBytes: number
  readonly #whole: KvEvent

  /** Keeps the values of at least SHARED_BYTES_MIN as they are, and copies all else. */
  constructor({ type, item, previous }: KvEvent) {
    this.stub = blockOf({ type, item: stubOf(item), previous: previous && stubOf(previous) })
    const copy = decodeKvEvent(this.stub.subarray(4))
    this.#whole = {
      type,
      item: sharesValue(item) ? withValue(copy.item, item.value) : copy.item,
      previous:
        previous !== null && sharesValue(previous)
          ? withValue(copy.previous as KvItem, previous.value)
          : copy.previous,
    }
    this.eventBytes = bytesOf(this.#whole)
  }

  get revision(): number {
    return this.#whole.item.revision
  }

  get key(): Uint8Array {
    return this.#whole.item.key
  }

  get previous(): KvItem | null {
    return this.#whole.previous
  }

  /** Encodes the event with its previous item. */
  get event(): Uint8Array {
    return blockOf(this.#whole).subarray(4)
  }

  /** Encodes the event without its previous item. */
  get alone(): Uint8Array {
    return blockOf({ ...this.#whole, previous: null }).subarray(4)
  }

  /** Encodes the event as a block of a snapshot, in `room` if that is large enough. */
  blockIn(room: Uint8Array): Uint8Array {
    return blockOf(this.#whole, room)
  }
}

export function sharesValue({ value }: KvItem): boolean {
  return value.length >= SHARED_BYTES_MIN
}

export function withValue(item: KvItem, value: Uint8Array): KvItem {
  const { key, revision, createRevision, version, lease, mediaType } = item
  return { key, value, revision, createRevision, version, lease, mediaType }
}

export function encodedBytesOf({ key, mediaType, value }: KvItem): number {
  return ITEM_HEADER_BYTES + key.length + mediaType.length + value.length
}

function stubOf(item: KvItem): KvItem {
  return sharesValue(item) ? withValue(item, NOTHING) : item
}

function bytesOf({ item, previous }: KvEvent): number {
  return 1 + encodedBytesOf(item) + (previous === null ? 0 : encodedBytesOf(previous))
}

function blockOf(event: KvEvent, room: Uint8Array = NOTHING): Uint8Array {
  const bytes = bytesOf(event)
  const writer = new ByteWriter(room).expect(4 + bytes)
  writeEventHead(writer.u32(bytes), event.type)
  writeItem(writer, event.item)
  if (event.previous !== null) writeItem(writer, event.previous)
  return writer.since(0)
}
