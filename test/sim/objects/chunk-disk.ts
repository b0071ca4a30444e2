/**
 * The chunk files of one simulated machine. As with chunk-files.ts, a write is whole or absent
 * after a power cut, and a removal is not synced. Only packs can be torn.
 */

import type { Dice } from '../../../node/testing/dice.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import type { ByteRange, ChunkDisk, DiskSpace, FileEdit, Pieces } from '../../../objects/host.ts'
import { BLOCK_BYTES, isWhole, scanPack } from '../../../objects/packs/format.ts'
import { pause } from '../apps/app-context.ts'
import { absent, CachedFiles, namesIn } from './cached-files.ts'

export const FAST_MS = 3
/** A power cut can undo a removal for this long. */
const WRITEBACK_MS = 5000

const isPack = (path: string): boolean => /\/packs\/[0-9a-f]+$/.test(path)
/** The whole records in the bytes of a pack, each with the path that its own file would have. */
const RECORDS = new WeakMap<Uint8Array, { path: string; at: number; size: number }[]>()

function recordsIn([pack, bytes]: [string, Uint8Array]) {
  const [store = '', , id = ''] = pack.split('/')
  const records =
    RECORDS.get(bytes) ??
    scanPack(id, bytes)
      .records.filter(isWhole)
      .map(({ name, block, size }) => ({
        path: pathOf({ store, name }),
        at: block * BLOCK_BYTES,
        size,
      }))
  RECORDS.set(bytes, records)
  return records
}

export class SimChunkDisk implements ChunkDisk {
  readonly #files = new Map<string, Uint8Array>()
  #packs = new CachedFiles()
  /**
   * The paths that a fault has corrupted or deleted, and that the node has not written or removed
   * since.
   */
  readonly damaged = new Set<string>()
  isFull = false
  readonly path = '/chunks'
  sizeBytes = 2 ** 40
  threads = 4
  /** A replaced disk is unmounted until it is accepted. */
  fault: 'dead' | 'read-only' | 'unmounted' | 'replaced' | 'hung' | null = null
  /** The longest duration of an operation. */
  slowestMs = FAST_MS
  readonly #dice: Dice
  /** It is called just before the node removes a copy. */
  readonly removing: (path: string) => void
  /** What a power cut would bring back at each path, or undefined for no file. */
  readonly #unsynced = new Map<string, Uint8Array | undefined>()

  constructor(dice: Dice, removing: (path: string) => void) {
    this.#dice = dice
    this.removing = removing
  }

  // These methods wait on the timers of the calling process, so they stop with it.

  async write(path: string, pieces: Pieces): Promise<void> {
    const bytes = Buffer.concat(pieces)
    await this.#work()
    this.#requireWritable()
    if (this.isFull) throw new Error('ENOSPC: the simulated disk is full')
    if (isPack(path)) return this.#changePack(path, () => this.#packs.set(path, bytes))
    this.#unsynced.set(path, this.hasGood(path) ? this.#files.get(path) : undefined)
    this.#files.set(path, bytes)
    await pause(this.#dice.magnitude(1, this.slowestMs))
    this.#unsynced.delete(path)
    if (this.#files.has(path)) this.damaged.delete(path)
  }

  async edit(path: string, edit: FileEdit): Promise<void> {
    await this.#work()
    this.#requireWritable()
    if (this.isFull && edit.claim) throw new Error('ENOSPC: the simulated disk is full')
    await this.#changePack(path, () => this.#packs.edit(path, edit))
  }

  async read(path: string, range?: ByteRange): Promise<Uint8Array> {
    const opened = this.#files.get(path)
    await this.#work()
    const bytes = opened ?? this.#packs.shown.get(path)?.subarray(range?.start, range?.end)
    return bytes === undefined || this.#isAbsent ? absent(path) : bytes
  }

  async remove(path: string): Promise<void> {
    await this.#work()
    this.#requireWritable()
    if (isPack(path)) {
      this.#packs.set(path)
      return void setTimeout(() => this.#packs.sync(path), WRITEBACK_MS)
    }
    if (path.endsWith('probe')) this.#files.delete(path)
    if (!this.#files.has(path)) return
    this.removing(path)
    const before = this.hasGood(path) ? this.#files.get(path) : undefined
    this.#files.delete(path)
    this.damaged.delete(path)
    this.#unsynced.set(path, before)
    setTimeout(() => this.#files.has(path) || this.#unsynced.delete(path), WRITEBACK_MS)
  }

  async list(folder: string): Promise<string[]> {
    await this.#work()
    if (this.#isAbsent) return []
    return namesIn([...this.#files.keys(), ...this.#packs.shown.keys()], folder)
  }

  async check(): Promise<DiskSpace> {
    await this.#work()
    this.#requireWritable()
    return { sizeBytes: this.sizeBytes, roomBytes: this.isFull ? 0 : this.sizeBytes }
  }

  async accept(): Promise<void> {
    if (this.fault === 'replaced') this.fault = null
  }

  replace(): void {
    this.fault = 'replaced'
    for (const path of this.copies) this.damaged.add(path)
    this.#packs = new CachedFiles()
    this.#files.clear()
    this.#unsynced.clear()
  }

  /** The paths of the files and of the whole records. */
  get copies(): string[] {
    return [
      ...this.#files.keys(),
      ...[...this.#packs.shown].flatMap(recordsIn).map(({ path }) => path),
    ]
  }

  /** Damage that nobody has noticed counts as a copy, as the manual says. */
  has(path: string): boolean {
    return this.damaged.has(path) || this.hasGood(path)
  }

  isPacked(path: string): boolean {
    return [...this.#packs.shown].some((pack) => recordsIn(pack).some((one) => one.path === path))
  }

  hasGood(path: string): boolean {
    return this.#files.has(path) ? !this.damaged.has(path) : this.isPacked(path)
  }

  /** Flips a bit of the copy, or sometimes deletes its file. */
  damage(path: string): void {
    const dice = this.#dice
    this.damaged.add(path)
    for (const [pack, before] of this.#packs.shown) {
      for (const record of recordsIn([pack, before]).filter((one) => one.path === path)) {
        const bytes = Buffer.from(this.#packs.shown.get(pack) ?? [])
        const at = record.at + dice.below(dice.pick([32, record.size]))
        this.#packs.shown.set(pack, bytes.fill(bytes.readUInt8(at) ^ 1, at, at + 1))
      }
    }
    if (!this.#files.has(path)) return
    const bytes = Buffer.from(this.#files.get(path) ?? [])
    const at = dice.below(bytes.length)
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << dice.below(8)), at)
    this.#unsynced.delete(path)
    if (dice.below(4) === 0) this.#files.delete(path)
    else this.#files.set(path, bytes)
  }

  /** Call it when the process has died. */
  detach(how: 'killed' | 'powerCut'): void {
    if (how === 'powerCut') this.#packs = this.#packs.afterPowerCut(this.#dice)
    for (const [path, before] of this.#unsynced) {
      const isUndone = how === 'powerCut' && this.#dice.below(2) === 0
      if (!isUndone) this.damaged.delete(path)
      else if (before === undefined) this.#files.delete(path)
      else this.#files.set(path, before)
    }
    this.#unsynced.clear()
  }

  async #changePack(path: string, change: () => void): Promise<void> {
    change()
    await pause(this.#dice.magnitude(1, this.slowestMs))
    this.#packs.sync(path)
    for (const one of this.damaged) if (this.isPacked(one)) this.damaged.delete(one)
  }

  get #isAbsent(): boolean {
    return this.fault === 'unmounted' || this.fault === 'replaced'
  }

  #requireWritable(): void {
    if (this.#isAbsent) throw new Error('its marker is missing')
    if (this.fault === 'read-only') throw new Error('EROFS: read-only file system')
  }

  async #work(): Promise<void> {
    await pause(this.#dice.magnitude(1, this.slowestMs))
    while (this.fault === 'hung') await pause(500)
    if (this.fault === 'dead') throw new Error('EIO: i/o error')
  }
}
