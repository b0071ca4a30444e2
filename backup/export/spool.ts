/**
 * A local copy of the snapshot's keys and catalog, in a file in the export's folder. It can be read
 * by key, and survives an interruption. The rest of the snapshot holds the cluster's secrets, and
 * is never written. The file is a series of snapshot records, each preceded by its length as u32.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { ByteReader, ByteWriter } from '../../protocol/bytes.ts'
import { itemFrom, type KvItem } from '../../protocol/protocol.ts'
import { itemsOfRecord, RECORD_TYPES, type StateReader } from '../state-reader.ts'

type Table = keyof typeof RECORD_TYPES

interface Page {
  readonly start: number
  readonly size: number
  /** Its first key. */
  readonly key: Uint8Array
}

export async function* spooled(state: StateReader): AsyncGenerator<Uint8Array> {
  for await (const record of state.records())
    if (record[0] === RECORD_TYPES.keys || record[0] === RECORD_TYPES.catalog)
      yield new ByteWriter().u32(record.length).raw(record).finish()
}

export class Spool {
  readonly #descriptor: number
  readonly #pages: Record<Table, Page[]> = { keys: [], catalog: [] }
  #last: { readonly page: Page; readonly items: readonly KvItem[] } | null = null

  /** The caller must have verified the file's hash. */
  constructor(file: string) {
    this.#descriptor = openSync(file, 'r')
    const end = fstatSync(this.#descriptor).size
    for (let start = 4; start < end;) {
      const size = new ByteReader(this.#read(start - 4, 4)).u32()
      const record = this.#read(start, size)
      const key = new Uint8Array(itemFrom(new ByteReader(record, 1)).key)
      this.#pages[record[0] === RECORD_TYPES.keys ? 'keys' : 'catalog'].push({ start, size, key })
      start += size + 4
    }
  }

  /** Yields the items whose keys begin with `prefix`, in their order. */
  *items(table: Table, prefix: string): Generator<KvItem> {
    const wanted = Buffer.from(prefix)
    const pages = this.#pages[table]
    for (let at = Math.max(0, countBefore(pages, wanted) - 1); at < pages.length; at++) {
      const items = this.#itemsOf(pages[at] as Page)
      for (const item of items.slice(countBefore(items, wanted))) {
        if (!wanted.equals(item.key.subarray(0, wanted.length))) return
        yield item
      }
    }
  }

  value(table: Table, key: string): Uint8Array | null {
    const [item] = this.items(table, key)
    return item?.key.length === Buffer.byteLength(key) ? item.value : null
  }

  close(): void {
    closeSync(this.#descriptor)
  }

  #itemsOf(page: Page): readonly KvItem[] {
    if (this.#last?.page !== page)
      this.#last = { page, items: itemsOfRecord(this.#read(page.start, page.size)) }
    return this.#last.items
  }

  #read(start: number, size: number): Buffer {
    const bytes = Buffer.alloc(size)
    for (let at = 0; at < size;) {
      const count = readSync(this.#descriptor, bytes, at, size - at, start + at)
      if (count === 0) throw new Error("the export's copy of the state was cut while it ran")
      at += count
    }
    return bytes
  }
}

function countBefore(sorted: readonly Pick<Page, 'key'>[], key: Buffer): number {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >> 1
    if (key.compare((sorted[middle] as Page).key) > 0) low = middle + 1
    else high = middle
  }
  return low
}
