/**
 * The chunk files of one simulated machine. As with chunk-files.ts, a write is whole or absent
 * after a power cut, and a removal is not synced.
 */

import type { Dice } from '../../../node/testing/dice.ts'
import type { ChunkDisk, DiskSpace } from '../../../objects/host.ts'
import { pause } from '../apps/app-context.ts'

export const FAST_MS = 3
/** A power cut can undo a removal for this long. */
const WRITEBACK_MS = 5000

export class SimChunkDisk implements ChunkDisk {
  readonly files = new Map<string, Uint8Array>()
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
  readonly #removing: (path: string) => void
  /** What a power cut would bring back at each path, or undefined for no file. */
  readonly #unsynced = new Map<string, Uint8Array | undefined>()

  /** `removing` is called just before the node removes a file. */
  constructor(dice: Dice, removing: (path: string) => void) {
    this.#dice = dice
    this.#removing = removing
  }

  // These methods wait on the timers of the calling process, so they stop with it.

  async write(path: string, bytes: Uint8Array): Promise<void> {
    await this.#work()
    this.#requireWritable()
    if (this.isFull) throw new Error('ENOSPC: the simulated disk is full')
    this.#unsynced.set(path, this.hasGood(path) ? this.files.get(path) : undefined)
    this.files.set(path, bytes)
    await pause(this.#dice.magnitude(1, this.slowestMs))
    this.#unsynced.delete(path)
    if (this.files.has(path)) this.damaged.delete(path)
  }

  async read(path: string): Promise<Uint8Array> {
    const bytes = this.files.get(path)
    await this.#work()
    if (bytes === undefined || this.#isAbsent)
      throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' })
    return bytes
  }

  async remove(path: string): Promise<void> {
    await this.#work()
    this.#requireWritable()
    if (path.endsWith('probe')) this.files.delete(path)
    if (!this.files.has(path)) return
    this.#removing(path)
    const before = this.hasGood(path) ? this.files.get(path) : undefined
    this.files.delete(path)
    this.damaged.delete(path)
    this.#unsynced.set(path, before)
    setTimeout(() => this.files.has(path) || this.#unsynced.delete(path), WRITEBACK_MS)
  }

  async list(folder: string): Promise<string[]> {
    await this.#work()
    if (this.#isAbsent) return []
    const inside = [...this.files.keys()].filter((path) => path.startsWith(`${folder}/`))
    return [...new Set(inside.map((path) => path.slice(folder.length + 1).split('/')[0] ?? ''))]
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
    for (const path of this.files.keys()) this.damaged.add(path)
    this.files.clear()
    this.#unsynced.clear()
  }

  hasGood(path: string): boolean {
    return this.files.has(path) && !this.damaged.has(path)
  }

  /** Flips a bit of the file, or sometimes deletes it. */
  damage(path: string): void {
    const dice = this.#dice
    const bytes = Buffer.from(this.files.get(path) ?? [])
    const at = dice.below(bytes.length)
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << dice.below(8)), at)
    this.damaged.add(path)
    this.#unsynced.delete(path)
    if (dice.below(4) === 0) this.files.delete(path)
    else this.files.set(path, bytes)
  }

  /** Call it when the process has died. */
  detach(how: 'killed' | 'powerCut'): void {
    for (const [path, before] of this.#unsynced) {
      const isUndone = how === 'powerCut' && this.#dice.below(2) === 0
      if (!isUndone) this.damaged.delete(path)
      else if (before === undefined) this.files.delete(path)
      else this.files.set(path, before)
    }
    this.#unsynced.clear()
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
