/**
 * The rows of the object catalog (node/state/catalog/). They are packed and cloned like the keys,
 * but have no revisions and no history. Pure.
 */

import { viewOf } from '../../../base/pure/data-view.ts'
import { packUtf8, unpackUtf8 } from '../../../base/pure/utf8.ts'
import { ByteWriter, compareBytes } from '../../../protocol/bytes.ts'
import { keyAfter, rangeOf, writeItem } from '../../../protocol/protocol.ts'
import { Catalog } from '../catalog/catalog.ts'
import type { Row, ScanStart, Table } from '../catalog/table.ts'
import { hashViewed } from '../hash.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'
import { PackedItems } from './packed-items.ts'

/** What a row counts towards `max-state` besides its key and value. */
const ROW_OVERHEAD_BYTES = 32
/** Each row is encoded here, because allocating an array costs more than storing the row. */
const SCRATCH = new Uint8Array(32 * 1024)
const SCRATCH_VIEW = viewOf(SCRATCH)
const KEY_SCRATCH = new Uint8Array(512)

export class CatalogTable implements Table {
  readonly items: PackedItems
  readonly decoded = new Map<string, unknown>()
  readonly catalog: Catalog = new Catalog(this)

  /** Creates an empty table, or a copy-on-write clone of `from`. */
  constructor(from?: CatalogTable) {
    this.items = new PackedItems(from?.items)
  }

  get bytes(): number {
    return this.items.contentBytes + this.items.size * ROW_OVERHEAD_BYTES
  }

  get(key: string): Uint8Array | null {
    return this.items.find(encodeBriefly(key)).item?.value ?? null
  }

  *scan(prefix: string, start?: ScanStart): Generator<Row> {
    const range = rangeOf(encodeKey(prefix))
    const after = encodeKey(start?.after ?? '')
    const next = start?.isPrefix ? rangeOf(after).to : keyAfter(after)
    if (next === null) return
    const from = compareBytes(next, range.from) > 0 ? next : range.from
    for (const { key, value } of this.items.sorted.entries({ from, to: range.to })) {
      yield { key: unpackUtf8(packBytes(key)), value }
    }
  }

  set(name: string, value: Uint8Array): void {
    this.decoded.delete(name)
    const key = encodeBriefly(name)
    const writer = new ByteWriter(SCRATCH)
    // No key has the revision 0, so a row never has the hash of a key.
    writeItem(writer, {
      key,
      value,
      revision: 0,
      createRevision: 0,
      version: 0,
      lease: 0,
      mediaType: '',
    })
    const { room: bytes, length: end } = writer
    this.items.set(this.items.find(key), {
      bytes,
      start: 0,
      end,
      lanes: hashViewed(bytes === SCRATCH ? SCRATCH_VIEW : viewOf(bytes), 0, end),
    })
  }

  delete(key: string): void {
    this.decoded.delete(key)
    this.items.delete(this.items.find(encodeBriefly(key)))
  }
}

/** Works like `encodeKey`, but the result is valid only until the next call. */
function encodeBriefly(key: string): Uint8Array {
  if (key.length > KEY_SCRATCH.length) return encodeKey(key)
  for (let at = 0; at < key.length; at++) {
    const code = key.charCodeAt(at)
    if (code > 0x7f) return encodeKey(key)
    KEY_SCRATCH[at] = code
  }
  return KEY_SCRATCH.subarray(0, key.length)
}

function encodeKey(key: string): Uint8Array {
  return unpackBytes(packUtf8(key))
}
