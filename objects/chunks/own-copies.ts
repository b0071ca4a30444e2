/**
 * Reads and writes this node's copies of chunks, and records which ones repair must look at. Every
 * read is checked against the chunk's CRC.
 *
 * A large chunk has a file of its own. A small one is usually a record in a *pack*, a file that
 * holds many. *Compaction* erases the deleted records of packs, and frees their space
 * (docs/internals/packs.md).
 */
import { crc32 } from 'node:zlib'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { CHUNK_BYTES, type Chunk } from '../../node/state/catalog/records.ts'
import { isChunkName } from '../../protocol/object-names.ts'
import type { Host, LogRoom, Pieces } from '../host.ts'
import { PACKED_BYTES_MAX } from '../packs/format.ts'
import { Packs } from '../packs/packs.ts'
import { sizeOf } from './file-parts.ts'
import { EXHAUSTED, SLOW_DISK, WatchedDisk } from './watched-disk.ts'

/**
 * The state of apps may exceed a member's capacity by this share, so that files never stop an app.
 */
const APP_SHARE = 0.02
const SHARDS = 256
const FREEING = { pollMs: 250, waitMsMax: 5000 }

/**
 * A chunk with the id of its cluster's object store, which names the folder of the chunks. A
 * request to another member carries all these fields, because that member's catalog may lag.
 */
export interface ChunkFile extends Pick<Chunk, 'name' | 'size' | 'crc'> {
  readonly store: string
  readonly isAppState?: boolean
}

export interface MemberRoom {
  /** The space that chunks may still use. It is negative if the member is beyond its limit. */
  readonly bytes: number
  /** How long ago a chunk was last refused for lack of space. */
  readonly refusedMsAgo: number | null
  readonly log: LogRoom
}

/** The chunks are spread over 256 folders, the *shards*, by the first two digits of their names. */
export function pathOf({ store, name }: Pick<ChunkFile, 'store' | 'name'>): string {
  return `${store}/${name.slice(0, 2)}/${name}`
}

export class OwnCopies {
  readonly disk: WatchedDisk
  /** The chunks of which this node should have a copy, but could not read one. */
  readonly suspects = new Set<string>()
  /**
   * The files that may be here although the catalog does not list them. Those that this process has
   * written have their size, and the others 0.
   */
  readonly unlisted = new Map<string, number>()
  /** The unlisted files that this process has neither written nor seen listed. */
  readonly found = new Set<string>()
  /** The chunks whose file or row has changed since repair last looked at them. */
  readonly changed = new Set<string>()
  /**
   * The `WatchedDisk.generation` at which repair last compared the disk's files with the catalog.
   * That number rises when the disk fails or is replaced.
   */
  comparedGeneration = -1
  /**
   * Whether repair has completed one pass over all chunks, and so has reported the files that it
   * found.
   */
  isReviewed = false
  /** When a chunk was last refused for lack of space. */
  refusedMs = Number.NEGATIVE_INFINITY
  /** The bytes that compaction is about to free on a disk that is short of space. */
  freeingBytes = 0
  readonly #host: Host
  readonly #packs = new Map<string, Packs>()
  /** The chunks in packs that may also have a file of their own, as after a repair or a restore. */
  readonly #doubled = new Set<string>()
  #writingBytes = 0

  constructor(host: Host) {
    this.#host = host
    this.disk = new WatchedDisk(host)
  }

  /** Whether, as far as this node can tell, it has every copy that the catalog lists for it. */
  get isConfirmed(): boolean {
    return this.comparedGeneration === this.disk.generation && this.suspects.size === 0
  }

  /** Whether the disk may have chunks that this node has not reported yet. */
  get isListing(): boolean {
    if (this.isReviewed || this.disk.fault !== null) return false
    return this.comparedGeneration !== this.disk.generation || this.found.size > 0
  }

  packsOf(store: string): Packs {
    return this.#packs.getOrInsertComputed(store, () => new Packs(this.#host, this.disk, store))
  }

  /** Marks a copy as possibly damaged, so that repair checks it. */
  suspect(name: string): void {
    if (!this.suspects.has(name)) this.changed.add(name)
    this.suspects.add(name)
  }

  /**
   * Returns this member's free space. It includes `freeingBytes`, so that no restore point is
   * evicted for space that compaction is about to free.
   */
  async room(): Promise<MemberRoom> {
    const host = this.#host
    const { self } = host.view()
    const { roomBytes = 0, lackBytes = 0 } = this.disk.space ?? {}
    const { freeingBytes } = this
    const log = host.logRoom()
    const leftBytes = await host.read((catalog) => {
      const { capacity } = catalog.member(self)
      return typeof capacity === 'number'
        ? capacity - catalog.bytesOn(self)
        : Number.POSITIVE_INFINITY
    })
    const hasRefused = Number.isFinite(this.refusedMs) && freeingBytes < CHUNK_BYTES
    return {
      bytes: Math.min(leftBytes, roomBytes - lackBytes + freeingBytes),
      refusedMsAgo: hasRefused ? host.nowMs() - this.refusedMs : null,
      log: log.isShared ? { ...log, lackBytes: log.lackBytes - freeingBytes } : log,
    }
  }

  /** Stores a copy. The caller must have checked the bytes against the CRC. */
  async write(file: ChunkFile, ...pieces: Pieces): Promise<void> {
    const host = this.#host
    await host.read((catalog) => {
      if (!this.#fitsCapacity(catalog, file)) {
        this.refusedMs = host.nowMs()
        throw new Error('ENOSPC: the member has reached its capacity; see `raft-p2p layout`')
      }
      this.#writingBytes += file.size
    })
    try {
      await this.#storeWhenFreed(file, pieces)
      this.unlisted.set(file.name, file.size)
      this.changed.add(file.name)
    } catch (error) {
      if (isDiskFull(error as Error)) this.refusedMs = host.nowMs()
      host.warn('a chunk cannot be written', (error as Error).message)
      throw error
    } finally {
      this.#writingBytes -= file.size
    }
  }

  async read(file: ChunkFile, isImpatient = false): Promise<Uint8Array> {
    const host = this.#host
    try {
      const bytes = await this.#load(file, isImpatient)
      // A download has found a good copy that repair had found damaged.
      if (isImpatient && this.unlisted.has(file.name)) this.changed.add(file.name)
      return bytes
    } catch (error) {
      const { message } = error as Error
      if (message === SLOW_DISK || EXHAUSTED.test(message) || this.disk.fault !== null) throw error
      if (
        await host.read((catalog) => catalog.chunk(file.name)?.holders.includes(host.view().self))
      ) {
        host.warn('a chunk cannot be read, and will be copied from another member', message)
        mark('copies: a listed copy is unreadable')
        this.suspect(file.name)
      }
      throw error
    }
  }

  /**
   * Deletes a copy that the catalog does not list. If it is in a pack, compaction erases its bytes
   * later.
   */
  async remove(file: Pick<ChunkFile, 'store' | 'name'>): Promise<void> {
    this.unlisted.delete(file.name)
    this.found.delete(file.name)
    try {
      const { table } = (await this.packsOf(file.store).loaded()).reader
      if (!table.delete(file.name) || this.#doubled.has(file.name))
        await this.disk.remove(pathOf(file))
      this.#doubled.delete(file.name)
    } catch (error) {
      this.unlisted.set(file.name, 0)
      throw error
    }
  }

  /** Yields each shard with the names of its copies. A folder that cannot be listed has none. */
  async *shards(store: string): AsyncGenerator<[shard: string, files: string[]]> {
    const { table } = (await this.packsOf(store).refreshed()).reader
    const folders = new Set(await this.disk.list(store, { isRequired: true }))
    for (let at = 0; at < SHARDS; at++) {
      const shard = at.toString(16).padStart(2, '0')
      const names = folders.has(shard)
        ? await this.disk
            .list(`${store}/${shard}`)
            .catch(({ message }) => this.#host.warn('a folder of chunks cannot be listed', message))
        : []
      const copies = new Set(table.namesIn(shard))
      for (const name of (names ?? []).filter(isChunkName))
        (copies.has(name) ? this.#doubled : copies).add(name)
      yield [shard, [...copies]]
      // Shards without a folder need no I/O, and would otherwise never yield to the event loop.
      if (at % 16 === 15 || copies.size > 100) await this.#host.sleep(0)
    }
  }

  /**
   * Stores a chunk, and on a full disk waits briefly if compaction is about to free enough space.
   * An upload right after a delete may be faster than that compaction.
   */
  async #storeWhenFreed(file: ChunkFile, pieces: Pieces): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += FREEING.pollMs) {
      try {
        return await this.#store(file, pieces)
      } catch (error) {
        const { lackBytes = 0 } = this.disk.space ?? {}
        const isComing = this.freeingBytes >= file.size + lackBytes && waitedMs < FREEING.waitMsMax
        if (!isComing || !isDiskFull(error as Error)) throw error
        await this.#host.sleep(FREEING.pollMs)
      }
    }
  }

  #store(file: ChunkFile, pieces: Pieces): Promise<void> {
    const { name, size, crc } = file
    const claim = file.isAppState ? 'apps' : 'files'
    if (size > PACKED_BYTES_MAX) return this.disk.write(pathOf(file), pieces, claim)
    if (this.unlisted.has(name) || this.suspects.has(name)) this.#doubled.add(name)
    return this.packsOf(file.store).write({ name, size, crc, pieces }, claim)
  }

  async #load(file: ChunkFile, isImpatient: boolean): Promise<Uint8Array> {
    const fromFile = async (): Promise<Uint8Array> =>
      checked(file, await this.disk.read(pathOf(file), undefined, isImpatient))
    if (file.size > PACKED_BYTES_MAX) return fromFile()
    try {
      const bytes = await this.packsOf(file.store).read(file.name, isImpatient)
      if (bytes !== null) return checked(file, bytes)
    } catch (error) {
      const { table } = this.packsOf(file.store)
      const place = table?.find(file.name)
      const bytes = await fromFile().catch(() => Promise.reject(error))
      // The record in the pack is damaged, but the chunk also has a good file. Repair would never
      // replace the record, and compaction could never move it, so it is dropped here.
      if (place && table?.isCurrent(place)) table.delete(file.name)
      return bytes
    }
    return fromFile()
  }

  /** The chunks of uploads in progress count too. */
  #fitsCapacity(catalog: Catalog, { size, isAppState }: ChunkFile): boolean {
    const { self } = this.#host.view()
    const { capacity = this.#host.settings().initial.capacity } = catalog.member(self)
    if (typeof capacity !== 'number') return true
    let bytes = catalog.bytesOn(self) + this.#writingBytes + size
    for (const unlisted of this.unlisted.values()) bytes += unlisted
    const bytesMax = capacity * (isAppState ? 1 + APP_SHARE : 1)
    if (bytes <= bytesMax) return true
    // A committed chunk stays in `unlisted` until repair has looked at it, so it counts twice.
    for (const [name, unlisted] of this.unlisted)
      if (unlisted > 0 && catalog.chunk(name)?.holders.includes(self)) bytes -= unlisted
    return bytes <= bytesMax
  }
}

export function checked(file: ChunkFile, bytes: Uint8Array): Uint8Array {
  requireWhole(file, [bytes])
  return bytes
}

export function requireWhole({ name, size, crc }: ChunkFile, pieces: Pieces): void {
  if (sizeOf(pieces) === size && pieces.reduce((sum, one) => crc32(one, sum), 0) === crc) return
  throw new Error(`chunk ${name} does not match its checksum; check this machine's disk and memory`)
}
