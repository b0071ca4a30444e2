/**
 * Finds rows in a stored snapshot without reading it from the start. The snapshot holds the rows,
 * or *items*, in sorted *records*. The index of its segments (segment-index.ts) stores the length
 * and type of each such record apart from the content, as *framing*. So the index tells where the
 * records lie in the content.
 *
 * A binary search of the records by their first keys then reads only a few segments.
 */
import { ByteReader, ByteWriter, compareBytes } from '../../protocol/bytes.ts'
import { ROWS_PAGE_BYTES } from '../../protocol/points.ts'
import { itemFrom } from '../../protocol/protocol.ts'
import { insertsOf, type Segment } from './segment-index.ts'

/** No other framing has this size: a u32 length and a type. */
const RECORD_HEAD_BYTES = 5

export interface RowRange {
  /** The type of the table's records. */
  readonly table: number
  readonly prefix: Uint8Array
  /** The least key. It must begin with the prefix. */
  readonly from: Uint8Array
}

/** A record's items begin at `offset` in that segment, and may go on in the next ones. */
interface Place {
  readonly segment: number
  readonly offset: number
  readonly size: number
}

/** Returns a page of encoded items, in their order. `read` gives a segment's content. */
export async function rowsIn(
  segments: readonly Segment[],
  { table, prefix, from }: RowRange,
  read: (segment: Segment) => Promise<Uint8Array>,
): Promise<Uint8Array> {
  const places = placesOf(segments, table)
  const contents = new Map<number, Uint8Array>()
  const recordAt = async ({ segment, offset, size }: Place): Promise<Uint8Array> => {
    const record = new ByteWriter(size)
    for (let at = segment, start = offset; record.length < size; at++, start = 0) {
      const content = contents.get(at) ?? (await read(segments[at] as Segment))
      contents.set(at, content)
      record.raw(content.subarray(start, start + size - record.length))
    }
    return record.finish()
  }
  // The search ends at the last record that begins at or before `from`, or else at the first.
  let first = 0
  for (let end = places.length; end - first > 1;) {
    const middle = (first + end) >> 1
    const { key } = itemFrom(new ByteReader(await recordAt(places[middle] as Place)))
    if (compareBytes(key, from) <= 0) first = middle
    else end = middle
    contents.clear()
  }
  const page = new ByteWriter()
  for (const place of places.slice(first)) {
    if (page.length >= ROWS_PAGE_BYTES) break
    const record = await recordAt(place)
    for (const reader = new ByteReader(record); reader.remaining > 0;) {
      const start = reader.at
      const { key } = itemFrom(reader)
      if (compareBytes(key, from) < 0) continue
      if (compareBytes(key.subarray(0, prefix.length), prefix) !== 0) return page.finish()
      page.raw(record.subarray(start, reader.at))
    }
  }
  return page.finish()
}

function placesOf(segments: readonly Segment[], table: number): Place[] {
  return segments.flatMap((one, segment) =>
    Array.from(insertsOf(one)).flatMap(([offset, head]) =>
      head.length === RECORD_HEAD_BYTES && head.at(-1) === table
        ? { segment, offset, size: new ByteReader(head).u32() - 1 }
        : [],
    ),
  )
}
