/**
 * How a client follows the changes of keys. It asks from a cursor on, and the node answers as soon as there is something, or after a few
 * seconds with a cursor that has moved on. All that a watch has lies in its cursor, so any node can go on where another one stopped, and
 * a client that does not ask costs nothing. Pure.
 *
 * A `stream` is such a request with credit. The node pushes each answer as `changes`, moves the cursor past it and keeps waiting. It sends
 * the answer as the `result` that ends the request, instead, when that answer
 *
 *   - uses up the credit (`costOfPush`), or comes more than STREAM_MS after the request;
 *   - has no events, or does not reach the node's newest revision: the client pulls a backlog at its own pace.
 *
 * The client grants new credit by its next request, once a consumer has taken everything. A `watch` is a stream without credit.
 */
import { ByteReader, ByteWriter, MalformedError } from './bytes.ts'
import { decodeKvEvent, type KvEvent } from './kv/events.ts'

/** How far a watch has come. */
export interface WatchPosition {
  /** The first revision that the client wants; 0: the one after the present, which a linearizable read finds. */
  readonly from: number
  /** Events of revision `from` that the client has already. Large revisions take several answers. */
  readonly skip: number
}

export interface WatchCursor extends WatchPosition {
  /** What the keys begin with; with `isKey` the one key. */
  readonly target: Uint8Array
  readonly isKey: boolean
  /** Events come with the items of before. */
  readonly hasPrevious: boolean
  /** The node answers at once, even when there is nothing. */
  readonly isBrief: boolean
}

/** Where the next cursor stands, and what lies before it. All events of revisions below `from` are there. */
export interface Changes extends WatchPosition {
  readonly events: readonly KvEvent[]
}

/** What an error for a watch may say beside the usual fields. */
export interface WatchRefusal {
  /** The node hears a majority but no leader, so the cluster probably goes on without it. */
  readonly leaderLost?: boolean
}

/** Credit expires after this time, so that a node does not serve a client for long that has stopped reading. */
export const STREAM_MS = 5000
/** What a client needs to keep an answer, besides its bytes. */
const PUSH_OVERHEAD_BYTES = 512

const IS_KEY = 1
const HAS_PREVIOUS = 2
const IS_BRIEF = 4

/** How much credit these encoded Changes take. */
export function costOfPush(body: Uint8Array): number {
  return PUSH_OVERHEAD_BYTES + body.length
}

/** The same watch at another place. Field by field, for speed (docs/internals/decisions.md). */
export function cursorAt(
  { target, isKey, hasPrevious, isBrief }: WatchCursor,
  { from, skip }: WatchPosition,
): WatchCursor {
  return { target, isKey, from, skip, hasPrevious, isBrief }
}

/** The place after an event of `revision` that followed `place`. `isLast`: the revision has no further event for this watch. */
export function positionAfter(
  place: WatchPosition,
  revision: number,
  isLast: boolean,
): WatchPosition {
  if (isLast) return { from: revision + 1, skip: 0 }
  return { from: revision, skip: (place.from === revision ? place.skip : 0) + 1 }
}

/** The cursor that users see. `17:2` continues with the third event of revision 17. */
export function formatPosition({ from, skip }: WatchPosition): string {
  return `${from}:${skip}`
}

/** Null: the text is no cursor. */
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

/** The target is a copy, because a watch outlives its frame. Throws MalformedError. */
export function readWatchCursor(reader: ByteReader): WatchCursor {
  const from = reader.u64()
  const skip = reader.u32()
  const flags = reader.u8()
  if (flags > (IS_KEY | HAS_PREVIOUS | IS_BRIEF)) throw new MalformedError('unknown flags')
  return {
    target: reader.rest().slice(),
    isKey: (flags & IS_KEY) !== 0,
    from,
    skip,
    hasPrevious: (flags & HAS_PREVIOUS) !== 0,
    isBrief: (flags & IS_BRIEF) !== 0,
  }
}

/** `events`: encoded ones, each behind its length. */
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
