/**
 * Reads the packs of one store, and builds their table (docs/internals/packs.md, "Recovery").
 *
 * A *pack* is a file that holds many small chunks, each as one *record* (docs/internals/packs.md).
 * *Debris* is a block that belongs to no record and is not zeros. A pack is *doubted* if its file
 * may have records that the table lacks, or that are not synced.
 */
import { mark } from '../../base/pure/marks.ts'
import { isId } from '../../protocol/object-names.ts'
import { EXHAUSTED, type WatchedDisk } from '../chunks/watched-disk.ts'
import {
  BLOCK_BYTES,
  BLOCKS_MAX,
  type Blocks,
  blocksOf,
  checkedIndex,
  decodeEntries,
  decodeRecord,
  ENTRY_BYTES,
  type Entry,
  type FoundRecord,
  INDEX_BLOCKS,
  isOfLaterFormat,
  isWhole,
  PACKS_FOLDER,
  scanPack,
} from './format.ts'
import { type Pack, PackTable, type Place } from './pack-table.ts'

type Disk = Pick<WatchedDisk, 'list' | 'read' | 'edit' | 'fault'>

const SCAN_BLOCKS = 256
/** Of two records of a chunk, the one with the higher rank is kept. */
const RANKS = { erased: 0, damaged: 1, whole: 2, synced: 3 }

export class PackReader {
  readonly table = new PackTable()
  readonly #disk: Disk
  readonly #folder: string

  constructor(disk: Disk, store: string) {
    this.#disk = disk
    this.#folder = `${store}/${PACKS_FOLDER}`
  }

  pathOf({ id }: Pick<Pack, 'id'>): string {
    return `${this.#folder}/${id}`
  }

  /** Call it once, while nothing changes the packs. */
  async load(): Promise<void> {
    for (const id of await this.#ids()) {
      const head = await this.readBlocks({ id }, { start: 0, end: INDEX_BLOCKS }).catch(nullIfLocal)
      const index = head && checkedIndex(id, head)
      const pack = this.table.addPack(id, (index?.length ?? 0) / ENTRY_BYTES)
      pack.isIndexed = index !== null
      const entries = index
        ? decodeEntries(this.table.addUntilKnown(pack, index))
        : await this.#scan(pack, head !== null)
      for (const entry of entries) {
        pack.blocks = Math.max(pack.blocks, blocksOf(entry).end)
        const known = this.table.find(entry.name)
        if (known === null) this.table.add(pack, entry)
        else await this.#keepOne(known, { ...entry, pack })
      }
    }
  }

  /** Whether another `load` might find other records, as after an operator has moved packs. */
  async isOutdated(): Promise<boolean> {
    const before = this.table.packs
    const used = before.filter(({ liveBlocks }) => liveBlocks > 0)
    const ids = new Set(await this.#ids())
    if (used.some(({ id, liveBlocks }) => liveBlocks > 0 && !ids.has(id))) return true
    for (const { id } of [...before, ...this.table.packs]) ids.delete(id)
    return ids.size > 0 || before.some(({ isDoubted }) => isDoubted)
  }

  async hasUnknownPacks(): Promise<boolean> {
    const ids = new Set(await this.#ids())
    for (const { id } of this.table.packs) ids.delete(id)
    return ids.size > 0
  }

  /**
   * Marks a pack as doubted if it has grown since its scan, as when an operator was still copying
   * it.
   */
  async confirmScan(pack: Pack): Promise<void> {
    const start = pack.scannedBytes
    if (start === null || pack.isDoubted) return
    const rest = await this.#disk
      .read(this.pathOf(pack), { start, end: start + 1 })
      .catch((error) => (error.code === 'ENOENT' ? [] : Promise.reject(error)))
    pack.scannedBytes = null
    if (rest.length === 0) return
    pack.isDoubted = true
    // What looked like debris may be the start of a record, so nothing is erased now. Repair finds
    // the deleted records again when it next compares all files with the catalog.
    pack.unerased.length = 0
  }

  /** Returns the unchecked data of a chunk, or null if no pack has it. */
  async read(name: string, isImpatient = false): Promise<Uint8Array | null> {
    for (let place = this.table.find(name); place !== null; place = this.table.find(name)) {
      const record = await this.#recordAt(place, isImpatient).catch((error: Error) => error)
      // If the record has moved or was deleted during the read, look it up again. Otherwise the
      // read is valid, because blocks are erased only after the table has changed, and are never
      // reused.
      if (!this.table.isCurrent(place)) continue
      if (record instanceof Error) throw record
      if (record !== null) return record.bytes
      throw new Error(`chunk ${name} is damaged in ${this.pathOf(place.pack)}; check this disk`)
    }
    return null
  }

  readBlocks(pack: Pick<Pack, 'id'>, blocks: Blocks, isImpatient = false): Promise<Uint8Array> {
    const range = { start: blocks.start * BLOCK_BYTES, end: blocks.end * BLOCK_BYTES }
    return this.#disk.read(this.pathOf(pack), range, isImpatient)
  }

  async #ids(): Promise<string[]> {
    return (await this.#disk.list(this.#folder, { isRequired: true })).filter(isId)
  }

  async #recordAt(place: Place, isImpatient = false): Promise<FoundRecord | null> {
    const bytes = await this.readBlocks(place.pack, blocksOf(place), isImpatient)
    return decodeRecord(place.pack.id, place.block, bytes)
  }

  async #scan(pack: Pack, isReadable: boolean): Promise<Entry[]> {
    mark('packs: a pack without an index is scanned')
    // A killed process may have left records that only the kernel's cache has.
    const synced = await this.#disk.edit(this.pathOf(pack), { writes: [] }).catch(nullIfLocal)
    if (synced === null) pack.isDoubted = true
    const pieces: Uint8Array[] = []
    for (let start = 0; start < BLOCKS_MAX; start += SCAN_BLOCKS) {
      pieces.push(await this.#salvage(pack, { start, end: start + SCAN_BLOCKS }, isReadable))
      if (pieces.at(-1)?.length !== SCAN_BLOCKS * BLOCK_BYTES) break
    }
    const bytes = Buffer.concat(pieces)
    pack.scannedBytes = bytes.length
    // The records of a later version look like debris, which must be neither erased nor compacted.
    if (isOfLaterFormat(bytes)) pack.isDoubted = true
    const { records, debris } = scanPack(pack.id, bytes)
    pack.blocks = Math.max(pack.blocks, Math.ceil(bytes.length / BLOCK_BYTES))
    // In a doubted pack, debris may belong to a record whose header was unreadable only this time.
    if (!pack.isDoubted) pack.unerased.push(...debris)
    return records
  }

  /**
   * Reads around bad sectors, and returns zeros for them. On a failed disk it does so only if the
   * start of the pack was readable, because a dead disk would otherwise be asked for every block.
   */
  async #salvage(pack: Pack, { start, end }: Blocks, isReadable: boolean): Promise<Uint8Array> {
    try {
      return await this.readBlocks(pack, { start, end })
    } catch (error) {
      nullIfLocal(error as Error)
      pack.isDoubted = true
      const isSector = (error as NodeJS.ErrnoException).code === 'EIO'
      if (!isSector || (this.#disk.fault !== null && !isReadable)) return new Uint8Array(0)
      if (end - start === 1) return new Uint8Array(BLOCK_BYTES)
      const middle = (start + end) / 2
      const first = await this.#salvage(pack, { start, end: middle }, isReadable)
      return Buffer.concat([first, await this.#salvage(pack, { start: middle, end }, isReadable)])
    }
  }

  async #keepOne(known: Place, found: Place): Promise<void> {
    const rankOf = async (place: Place): Promise<number> => {
      const record = await this.#recordAt(place).catch((error: Error) => error)
      if (record === null) return RANKS.erased
      if (record instanceof Error || !isWhole(record)) return RANKS.damaged
      return place.pack.isDoubted ? RANKS.whole : RANKS.synced
    }
    const ranks = [await rankOf(known), await rankOf(found)] as const
    const other = ranks[1] > ranks[0] ? known : found
    if (other === known) {
      this.table.forget(known.name)
      this.table.add(found.pack, found)
    }
    if (ranks.includes(RANKS.synced) || ranks.includes(RANKS.erased)) other.pack.discard(other)
    else other.pack.isDoubted = true
  }
}

/**
 * Returns null for an error of one file, which must not hide the other packs. Throws if the process
 * has run out of a resource, because that says nothing about the file.
 */
function nullIfLocal(error: Error): null {
  if (EXHAUSTED.test(error.message)) throw error
  return null
}
