/**
 * Keeps the table of one store's packs current while its disk fails, returns or is replaced.
 *
 * A *pack* is a file that holds many small chunks, each as one *record* (docs/internals/packs.md).
 * The *table* says where each record is (pack-table.ts).
 */
import { SLOW_DISK, type WatchedDisk } from '../chunks/watched-disk.ts'
import type { Host, RoomClaim } from '../host.ts'
import type { PackedChunk } from './format.ts'
import { PackReader } from './pack-reader.ts'
import type { PackTable } from './pack-table.ts'
import { PackWriter } from './pack-writer.ts'

/**
 * An *impatient* read, which another member may serve instead, waits for the table until it has
 * been loading for this long.
 */
const PATIENCE_MS = 2000
/** A failed disk is searched for further packs at most this often. */
const SEARCH_MS = 1000

interface Load {
  /**
   * The `WatchedDisk.generation` at this load, which rises when the disk fails or is replaced. It
   * is -1 if the disk had failed.
   */
  readonly generation: number
  readonly startMs: number
  readonly ended: Promise<PackWriter>
  writer?: PackWriter
}

export class Packs {
  readonly #host: Host
  readonly #disk: WatchedDisk
  readonly #store: string
  #load: Load | null = null
  #search = { nextMs: 0, ended: Promise.resolve() }

  constructor(host: Host, disk: WatchedDisk, store: string) {
    this.#host = host
    this.#disk = disk
    this.#store = store
  }

  /** The table of the packs, or null while it loads. */
  get table(): PackTable | null {
    return this.#load?.writer?.reader.table ?? null
  }

  loaded(): Promise<PackWriter> {
    return this.#current.ended
  }

  /** Like `loaded`, but it also notices packs that another program has added or deleted. */
  async refreshed(): Promise<PackWriter> {
    if (await (await this.loaded()).reader.isOutdated()) this.#loadAgain()
    return this.loaded()
  }

  async write(chunk: PackedChunk, claim: RoomClaim): Promise<void> {
    if (this.#disk.space === null) await this.#disk.examine()
    const writer = await this.loaded()
    try {
      await writer.append(chunk, claim)
    } catch (error) {
      if (!writer.isStopped) throw error
      await this.write(chunk, claim)
    }
  }

  /** Returns the unchecked data, or null if no pack has the chunk. */
  async read(name: string, isImpatient: boolean): Promise<Uint8Array | null> {
    if (this.#disk.fault !== null && this.table?.find(name) === null) {
      const searched = this.#searched()
      await (isImpatient ? Promise.race([searched, this.#host.sleep(PATIENCE_MS)]) : searched)
    }
    const host = this.#host
    const load = this.#current
    if (isImpatient && load.writer === undefined) {
      const leftMs = Math.max(0, load.startMs + PATIENCE_MS - host.nowMs())
      if (!(await Promise.race([load.ended, host.sleep(leftMs)]))) throw new Error(SLOW_DISK)
    }
    return (await load.ended).reader.read(name, isImpatient)
  }

  /**
   * Looks for new packs on a failed disk. Normally repair finds new packs when it compares all
   * files on the disk with the catalog (upkeep/repair.ts), but repair does not run on a failed
   * disk. A disk that is mounted late and read-only still counts as failed, so without this search
   * its packs would never be found.
   */
  #searched(): Promise<void> {
    const load = this.#load
    const nowMs = this.#host.nowMs()
    const search = async (): Promise<void> => {
      if ((await load?.writer?.reader.hasUnknownPacks()) && this.#load === load)
        this.#loadAgain().ended.catch(() => {})
    }
    if (nowMs >= this.#search.nextMs)
      this.#search = { nextMs: nowMs + SEARCH_MS, ended: search().catch(() => {}) }
    return this.#search.ended
  }

  /**
   * The current load of the table. A failed disk is still read, with the table from before it
   * failed.
   */
  get #current(): Load {
    const load = this.#load
    const { fault, generation } = this.#disk
    return load && (fault !== null || load.generation === generation) ? load : this.#loadAgain()
  }

  #loadAgain(): Load {
    const host = this.#host
    const disk = this.#disk
    const before = this.#load
    const read = async (): Promise<PackWriter> => {
      await (await before?.ended.catch(() => null))?.stop()
      const reader = new PackReader(disk, this.#store)
      await reader.load().catch((error) => {
        if (this.#load === load) this.#load = null
        throw error
      })
      load.writer = new PackWriter(reader, disk, () => host.randomId())
      return load.writer
    }
    const generation = disk.fault === null ? disk.generation : -1
    const load: Load = { generation, startMs: host.nowMs(), ended: read() }
    this.#load = load
    return load
  }
}
