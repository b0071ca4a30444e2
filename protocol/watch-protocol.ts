/**
 * Watches use long polling. The client sends a cursor, and the node answers as soon as there are
 * changes after it, or after a few seconds with an advanced cursor. The cursor is the whole state
 * of a watch, so any node can resume where another one stopped, and a client that does not poll
 * costs nothing. Pure.
 *
 * A `stream` is such a request with credit: a number of bytes that the node may push. The node
 * pushes each answer as `changes`, moves the cursor past it and keeps waiting. An answer is instead
 * sent as the final `result`, which ends the stream, if it
 *
 *   - uses up the credit (`costOfPush`), or comes more than STREAM_MS after the request; or
 *   - has no events, or does not reach the node's newest revision: the client pulls a backlog at
 *     its own pace.
 *
 * The client grants new credit by its next request, once a consumer has taken everything. A `watch`
 * is a stream without credit.
 */
import { ByteReader, ByteWriter, unknownCode } from './bytes.ts'
import { decodeKvEvent, type KvEvent } from './kv/events.ts'
import { type KeyRange, keyAfter, rangeOf } from './kv/keys.ts'

/** How far a watch has come. */
export interface WatchPosition {
  /**
   * The first revision that the client wants. 0 means the current revision + 1, found by a
   * linearizable read.
   */
  readonly from: number
  /**
   * How many events of revision `from` the client already has. A large revision takes several
   * answers.
   */
  readonly skip: number
}

export interface WatchCursor extends WatchPosition {
  /** The key prefix, or the single key if `isKey` is true. */
  readonly target: Uint8Array
  readonly isKey: boolean
  /** Whether events include the previous item. */
  readonly hasPrevious: boolean
  /** Whether the node answers at once, even when there are no changes. */
  readonly isBrief: boolean
}

/**
 * The answer to a watch: the position for the next request, and the events before it. Every
 * revision below `from` is complete.
 */
export interface Changes extends WatchPosition {
  readonly events: readonly KvEvent[]
}

/** What an error for a watch may say beside the usual fields. */
export interface WatchRefusal {
  /** The node reaches a majority but not the leader, so the cluster probably goes on without it. */
  readonly leaderLost?: boolean
}

/**
 * Credit expires after this time, so that a node soon stops pushing to a client that has stopped
 * reading.
 */
export const STREAM_MS = 5000
/** The memory that a client needs to buffer an answer, besides its bytes. */
const PUSH_OVERHEAD_BYTES = 512

const IS_KEY = 1
const HAS_PREVIOUS = 2
const IS_BRIEF = 4

/** How much credit these encoded Changes take. */
export function costOfPush(body: Uint8Array): number {
  return PUSH_OVERHEAD_BYTES + body.length
}

/**
 * Returns the same watch at another position. It copies field by field for speed
 * (docs/internals/decisions.md).
 */
export function cursorAt(
  { target, isKey, hasPrevious, isBrief }: WatchCursor,
  { from, skip }: WatchPosition,
): WatchCursor {
  return { target, isKey, from, skip, hasPrevious, isBrief }
}

export function rangeOfCursor({ target, isKey }: WatchCursor): KeyRange {
  return isKey ? { from: target, to: keyAfter(target) } : rangeOf(target)
}

/**
 * Advances a position past one event of `revision`. `isLast` means that the revision has no further
 * event for this watch.
 */
export function positionAfter(
  position: WatchPosition,
  revision: number,
  isLast: boolean,
): WatchPosition {
  if (isLast) return { from: revision + 1, skip: 0 }
  return { from: revision, skip: (position.from === revision ? position.skip : 0) + 1 }
}

/** The cursor that users see. `17:2` continues with the third event of revision 17. */
export function formatPosition({ from, skip }: WatchPosition): string {
  return `${from}:${skip}`
}

/** Parses the output of `formatPosition`. Returns null for any other text, and for revision 0. */
export function parsePosition(text: string): WatchPosition | null {
  const match = /^([1-9]\d{0,14}):(\d{1,9})$/.exec(text)
  return match === null ? null : { from: Number(match[1]), skip: Number(match[2]) }
}

/** u64 from, u32 skip, u8 flags, rest = target */
export function writeWatchCursor(writer: ByteWriter, cursor: WatchCursor): ByteWriter {
  const flags =
    (cursor.isKey ? IS_KEY : 0) |
    (cursor.hasPrevious ? HAS_PREVIOUS : 0) |
    (cursor.isBrief ? IS_BRIEF : 0)
  return writer.u64(cursor.from).u32(cursor.skip).u8(flags).raw(cursor.target)
}

/**
 * The target is a copy, because a watch outlives the message that it came in. Throws
 * MalformedError.
 */
export function readWatchCursor(reader: ByteReader): WatchCursor {
  const from = reader.u64()
  const skip = reader.u32()
  const flags = reader.u8()
  if (flags > (IS_KEY | HAS_PREVIOUS | IS_BRIEF)) throw unknownCode('flags of a watch', flags)
  return {
    target: reader.rest().slice(),
    isKey: (flags & IS_KEY) !== 0,
    from,
    skip,
    hasPrevious: (flags & HAS_PREVIOUS) !== 0,
    isBrief: (flags & IS_BRIEF) !== 0,
  }
}

/** `events` holds encoded events, each with a length prefix. */
export function encodeChanges({ from, skip }: WatchPosition, events: Uint8Array): Uint8Array {
  return new ByteWriter(8 + 4 + events.length).u64(from).u32(skip).raw(events).finish()
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeChanges(bytes: Uint8Array): Changes {
  const reader = new ByteReader(bytes)
  const from = reader.u64()
  const skip = reader.u32()
  const events: KvEvent[] = []
  while (reader.remaining > 0) events.push(decodeKvEvent(reader.bytes()))
  return { from, skip, events }
}
