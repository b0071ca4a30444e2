/**
 * Reads the keys and the catalog of a snapshot as a stream, without building the state in memory.
 */

import { CommandError } from '../base/command-error.ts'
import { decodeJsonObject } from '../base/json.ts'
import { decodeConfigurationRecord } from '../node/raft/configuration.ts'
import type { ConfigurationRecord } from '../node/raft/types.ts'
import { MACHINE } from '../node/state/applied-state.ts'
import { decodeObject, headOf, type StoredObject } from '../node/state/catalog/catalog.ts'
import { type Extent, KEYS, type Part } from '../node/state/catalog/records.ts'
import { ITEMS, OBJECTS } from '../node/state/kv/snapshot-codec.ts'
import { PieceJoiner } from '../node/state/pieces.ts'
import { SnapshotReading } from '../node/storage/snapshots/snapshot-format.ts'
import type { RowRange } from '../objects/segments/rows.ts'
import { ByteReader } from '../protocol/bytes.ts'
import { ROWS_PAGE_BYTES } from '../protocol/points.ts'
import { itemFrom, type KvItem } from '../protocol/protocol.ts'
import { keyText } from './user-keys.ts'

const [OBJECT_ROW, PART_ROW] = Buffer.from('oq')

export const RECORD_TYPES = { keys: ITEMS, catalog: OBJECTS }

/** Returns a page of encoded items (`readRows`). */
export type Seek = (range: RowRange) => Promise<Uint8Array>

/** `start` is where the items begin. */
export function itemsOfRecord(record: Uint8Array, start = 1): KvItem[] {
  const items: KvItem[] = []
  for (const reader = new ByteReader(record, start); reader.remaining > 0;)
    items.push(itemFrom(reader))
  return items
}

export class StateReader {
  /** The snapshot's log time, once something was read. */
  logTimeMs: number | null = null
  #record: ConfigurationRecord | null = null
  readonly #size: number
  readonly #open: () => AsyncIterable<Uint8Array>
  readonly #seek: Seek | undefined

  constructor(size: number, open: () => AsyncIterable<Uint8Array>, seek?: Seek) {
    this.#seek = seek
    this.#size = size
    this.#open = open
  }

  /** Yields the keys, or the rows of the catalog, that begin with `prefix`, in their order. */
  async *items(table: 'keys' | 'catalog', prefix: string): AsyncGenerator<KvItem> {
    const range = { table: RECORD_TYPES[table], prefix: Buffer.from(prefix) }
    for (let from = range.prefix; this.#seek !== undefined;) {
      const page = await this.#seek({ ...range, from })
      const items = itemsOfRecord(page, 0)
      yield* items
      if (page.length < ROWS_PAGE_BYTES) return
      from = Buffer.concat([(items.at(-1) as KvItem).key, Uint8Array.of(0)])
    }
    const wanted = keyText(range.prefix)
    for await (const page of this.#pages(range.table, wanted)) {
      for (const item of page) {
        const key = keyText(item.key)
        if (key < wanted) continue
        if (!key.startsWith(wanted)) return
        yield item
      }
    }
  }

  async configuration(): Promise<ConfigurationRecord | null> {
    if (this.#record === null) for await (const _ of this.records()) break
    return this.#record
  }

  async value(table: 'keys' | 'catalog', key: string): Promise<Uint8Array | null> {
    for await (const item of this.items(table, key))
      return item.key.length === Buffer.byteLength(key) ? item.value : null
    return null
  }

  /** Reads and checks the whole snapshot. Returns the blobs of its objects and parts. */
  async blobs(): Promise<Extent[]> {
    const sizes = new Map<string, number>()
    for await (const page of this.#pages(OBJECTS)) {
      for (const { key, value } of page) {
        const extents =
          key[0] === OBJECT_ROW
            ? decodeObject(value).extents
            : key[0] === PART_ROW
              ? [headOf<Part>(value)]
              : []
        for (const { blob, size } of extents) sizes.set(blob, size)
      }
    }
    return Array.from(sizes, ([blob, size]) => ({ blob, size }))
  }

  /**
   * Yields the decoded items of each record of this type. Decoding is most of the cost, so a record
   * is skipped if the next one begins at or before the key `from`.
   */
  async *#pages(type: number, from = ''): AsyncGenerator<KvItem[]> {
    let earlier: Uint8Array | null = null
    try {
      for await (const record of this.records()) {
        // Stop early only for keys. `blobs` reads the catalog, and must check the snapshot to its
        // end.
        if (type === ITEMS && Number(record[0]) > type) break
        if (record[0] !== type) continue
        const isBefore = keyText(itemFrom(new ByteReader(record, 1)).key) <= from
        if (earlier !== null && !isBefore) yield itemsOfRecord(earlier)
        earlier = isBefore ? record : null
        if (!isBefore) yield itemsOfRecord(record)
      }
    } catch (error) {
      // The record before the damage is intact, and may have all that the caller wants.
      if (earlier !== null) yield itemsOfRecord(earlier)
      throw error
    }
    if (earlier !== null) yield itemsOfRecord(earlier)
  }

  /** Yields the records of the key-value machine (snapshot-codec.ts), and checks the snapshot. */
  async *records(): AsyncGenerator<Uint8Array> {
    const reading = new SnapshotReading(this.#size)
    const records: Uint8Array[] = []
    const joiner = new PieceJoiner((record) => void records.push(record))
    for await (const bytes of this.#open()) {
      const fault = reading.push(bytes, (piece) => {
        // The first piece is a type byte and the metadata (applied-state.ts).
        this.logTimeMs ??= Number(decodeJsonObject(piece.subarray(1))?.logTimeMs ?? 0)
        this.#record ??=
          reading.meta && decodeConfigurationRecord(reading.meta.configuration.payload)
        if (piece[0] === MACHINE && this.#record?.settings.machine === undefined)
          joiner.write(piece.subarray(1))
      })
      if (fault !== null) {
        reading.refuseNewer('The snapshot')
        throw new CommandError('corrupt-snapshot', `the snapshot is damaged: ${fault}`)
      }
      yield* records.splice(0)
    }
    if (!reading.isWhole) throw new CommandError('corrupt-snapshot', 'the snapshot is cut off')
  }
}

/** Yields `BUCKET/KEY` and the object, for all objects or those at a path. */
export async function* objectsIn(
  state: StateReader,
  at?: Readonly<Record<'bucket' | 'key', string>>,
): AsyncGenerator<[path: string, object: StoredObject]> {
  const prefix = at ? KEYS.object(at.bucket, at.key) : KEYS.object('', '').slice(0, 1)
  for await (const { key, value } of state.items('catalog', prefix))
    yield [Buffer.from(key).toString('utf8', 1), decodeObject(value)]
}
