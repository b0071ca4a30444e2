/**
 * What a node knows of its packs, and where each record is. It is a chained hash table in typed
 * arrays, because a Map of a million names would take a small machine's memory. Pure.
 *
 * A *pack* is a file that holds many small chunks, each as one *record* (docs/internals/packs.md).
 * It consists of *blocks* of 4,096 bytes. The table is split into *shards* by the first two digits
 * of the chunks' names.
 */
import { invariant } from '../../base/pure/assert.ts'
import { chunkName } from '../../node/state/catalog/records.ts'
import {
  type Blocks,
  blockCountOf,
  blocksOf,
  ENTRY_BYTES,
  type Entry,
  INDEX_BLOCKS,
} from './format.ts'

/**
 * A row has three words with the blob's id, and then the words at these offsets. The row of a
 * deleted record is zeros.
 */
const NUMBER_AND_BLOCK = 3
const SIZE = 4
const NEXT = 5
const ROW_WORDS = 6
/**
 * A *link* names a row. Its low ROW_BITS bits are the row's number, and the others are the slot of
 * its pack. The link 0 ends a chain.
 */
const ROW_BITS = 10
/**
 * Each shard has 2 ** CHAIN_BITS chains. At startup every name is looked up, and each step along a
 * chain misses the CPU's cache, so the chains must stay short with a million names.
 */
const CHAIN_BITS = 10
const SHARD_CHAINS = 2 ** CHAIN_BITS

/** The three words of a blob's id, and the chunk's number. */
type NameWords = readonly [number, number, number, number]

export class Pack {
  readonly id: string
  readonly slot: number
  /** The length of the file. */
  blocks: number = INDEX_BLOCKS
  liveBlocks = 0
  /** The blocks that hold deleted data. */
  readonly unerased: Blocks[] = []
  /** Whether the index in the file lists exactly the live records. */
  isIndexed = false
  /** Whether the file may have records that the table lacks, or that are not synced. */
  isDoubted = false
  /** The file's length at its scan. It is null once that has been confirmed, or without a scan. */
  scannedBytes: number | null = null
  rowCount = 0
  rows: Uint32Array

  constructor(id: string, slot: number, expectedRows: number) {
    this.id = id
    this.slot = slot
    this.rows = new Uint32Array(ROW_WORDS * expectedRows)
  }

  /** The live records, in the order of their blocks. */
  get places(): Place[] {
    return Array.from({ length: this.rowCount }, (_, row) => ROW_WORDS * row)
      .filter((at) => this.rows[at + NUMBER_AND_BLOCK] !== 0)
      .map((at) => placeAt(this, at))
  }

  /** Notes a record that is to be erased. */
  discard(entry: Entry): void {
    this.unerased.push(blocksOf(entry))
    this.isIndexed = false
  }
}

export interface Place extends Entry {
  readonly pack: Pack
}

export class PackTable {
  readonly #slots: (Pack | null)[] = [null]
  readonly #freeSlots: number[] = []
  readonly #chains = new Uint32Array(256 * SHARD_CHAINS)

  get packs(): Pack[] {
    return this.#slots.filter((one) => one !== null)
  }

  has(pack: Pack): boolean {
    return this.#slots[pack.slot] === pack
  }

  addPack(id: string, expectedRows = 0): Pack {
    const pack = new Pack(id, this.#freeSlots.pop() ?? this.#slots.length, expectedRows)
    this.#slots[pack.slot] = pack
    return pack
  }

  removePack({ slot, liveBlocks }: Pack): void {
    invariant(liveBlocks === 0, 'only a pack without records may be removed')
    this.#slots[slot] = null
    this.#freeSlots.push(slot)
  }

  find(name: string): Place | null {
    const [words, at] = this.#linkTo(wordsOf(name))
    const link = words[at] as number
    return link === 0 ? null : placeAt(this.#packOf(link), rowAt(link), name)
  }

  isCurrent({ name, pack, block }: Place): boolean {
    const found = this.find(name)
    return found?.pack === pack && found.block === block
  }

  /** The name must be absent, and the block must follow those of the pack's other records. */
  add(pack: Pack, { name, block, size }: Entry): void {
    this.#addRow(pack, wordsOf(name), block, size)
  }

  /**
   * Adds the entries of an index up to the first whose name is known, and returns the rest. The
   * first read after a start waits for this, so for speed it never converts the names to strings.
   */
  addUntilKnown(pack: Pack, entries: Buffer): Buffer {
    for (let at = 0; at < entries.length; at += ENTRY_BYTES) {
      const name: NameWords = [
        entries.readUInt32BE(at),
        entries.readUInt32BE(at + 4),
        entries.readUInt32BE(at + 8),
        entries.readUInt16BE(at + 12),
      ]
      const [words, linkAt] = this.#linkTo(name)
      if (words[linkAt] !== 0) return entries.subarray(at)
      const block = entries.readUInt16BE(at + 14)
      const size = entries.readUInt32BE(at + 16)
      this.#addRow(pack, name, block, size)
      pack.blocks = Math.max(pack.blocks, block + blockCountOf(size))
    }
    return entries.subarray(entries.length)
  }

  #addRow(pack: Pack, [a, b, c, number]: NameWords, block: number, size: number): void {
    invariant(pack.rowCount < 2 ** ROW_BITS, 'a pack has a limited number of records')
    const at = ROW_WORDS * pack.rowCount
    if (at === pack.rows.length) {
      const larger = new Uint32Array(at + 32 * ROW_WORDS)
      larger.set(pack.rows)
      pack.rows = larger
    }
    const { rows } = pack
    const chain = chainOf(a, b, c, number)
    rows[at] = a
    rows[at + 1] = b
    rows[at + 2] = c
    rows[at + NUMBER_AND_BLOCK] = (number << 16) | block
    rows[at + SIZE] = size
    rows[at + NEXT] = this.#chains[chain] as number
    this.#chains[chain] = (pack.slot << ROW_BITS) | pack.rowCount++
    pack.liveBlocks += blockCountOf(size)
  }

  /** Removes the record from the table, and returns where it was. */
  forget(name: string): Place | null {
    const [words, linkAt] = this.#linkTo(wordsOf(name))
    const link = words[linkAt] as number
    if (link === 0) return null
    const pack = this.#packOf(link)
    const at = rowAt(link)
    const place = placeAt(pack, at, name)
    words[linkAt] = pack.rows[at + NEXT] as number
    pack.rows.fill(0, at, at + ROW_WORDS)
    pack.liveBlocks -= blockCountOf(place.size)
    return place
  }

  /** Forgets a record, and has it erased. Returns whether there was one. */
  delete(name: string): boolean {
    const place = this.forget(name)
    place?.pack.discard(place)
    return place !== null
  }

  /** Returns the names that begin with these two digits. */
  namesIn(shard: string): string[] {
    const first = Number.parseInt(shard, 16) * SHARD_CHAINS
    const names = [] as string[]
    for (let link of this.#chains.subarray(first, first + SHARD_CHAINS)) {
      for (; link !== 0; link = this.#packOf(link).rows[rowAt(link) + NEXT] as number)
        names.push(nameAt(this.#packOf(link), rowAt(link)))
    }
    return names
  }

  /** Returns the word that holds the link to the name's row, or else the end of its chain. */
  #linkTo([a, b, c, number]: NameWords): [words: Uint32Array, at: number] {
    let words: Uint32Array = this.#chains
    let linkAt = chainOf(a, b, c, number)
    for (let link = words[linkAt]; link; link = words[linkAt]) {
      const { rows } = this.#packOf(link)
      const at = rowAt(link)
      const isSameBlob = rows[at] === a && rows[at + 1] === b && rows[at + 2] === c
      if (isSameBlob && (rows[at + NUMBER_AND_BLOCK] as number) >>> 16 === number) break
      words = rows
      linkAt = at + NEXT
    }
    return [words, linkAt]
  }

  #packOf(link: number): Pack {
    return this.#slots[link >>> ROW_BITS] as Pack
  }
}

function rowAt(link: number): number {
  return ROW_WORDS * (link % 2 ** ROW_BITS)
}

function wordsOf(name: string): NameWords {
  return [hexAt(name, 0, 8), hexAt(name, 8, 16), hexAt(name, 16, 24), hexAt(name, 25, 29)]
}

/** Reads lower-case hex digits. `parseInt` of a slice takes several times as long. */
function hexAt(name: string, start: number, end: number): number {
  let word = 0
  for (let at = start; at < end; at++) {
    const code = name.charCodeAt(at)
    word = (word << 4) | ((code & 15) + 9 * (code >> 6))
  }
  return word >>> 0
}

/** All of the name is hashed, because the ids of a restore point's segments begin alike. */
function chainOf(a: number, b: number, c: number, number: number): number {
  const mixed = Math.imul(a ^ b ^ (c + number), 0x9e37_79b1)
  return (a >>> 24) * SHARD_CHAINS + (mixed >>> (32 - CHAIN_BITS))
}

const BLOB_ID = Buffer.alloc(12)

function nameAt({ rows }: Pack, at: number): string {
  for (let word = 0; word < 3; word++) BLOB_ID.writeUInt32BE(rows[at + word] as number, 4 * word)
  return chunkName(BLOB_ID.toString('hex'), (rows[at + NUMBER_AND_BLOCK] as number) >>> 16)
}

function placeAt(pack: Pack, at: number, name = nameAt(pack, at)): Place {
  const block = (pack.rows[at + NUMBER_AND_BLOCK] as number) & 0xffff
  return { pack, name, block, size: pack.rows[at + SIZE] as number }
}
