/**
 * The folder of this node's chunks. It holds a *marker*, an empty file whose name the data
 * directory remembers. Nothing is written without it, so an empty mount point is never filled, and
 * two nodes never share a folder.
 */
import { randomBytes } from 'node:crypto'
import { lstat, mkdir, open, readdir, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { nullIfAbsent } from '../../base/files/absent.ts'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import { ChunkFiles, syncFolder } from '../chunks/chunk-files.ts'
import { readPart, sizeOf } from '../chunks/file-parts.ts'
import type { ByteRange, ChunkDisk, DiskSpace, FileEdit, Pieces, RoomClaim } from '../host.ts'
import { PACKS_FOLDER } from '../packs/format.ts'
import { Ballast } from './ballast.ts'
import type { DiskNotes } from './disk-notes.ts'
import { countIoThreads } from './io-threads.ts'
import { type LogReserve, spareBytesOf } from './log-reserve.ts'

const MARKER = 'raft-p2p-disk-'
const FOREIGN = 'it has the marker of another node, or of a former data directory'

export class MarkedDisk implements ChunkDisk {
  readonly path: string
  readonly threads: number = countIoThreads()
  readonly #isDefault: boolean
  readonly #notes: DiskNotes
  readonly #reserve: LogReserve
  #files: ChunkFiles
  #ballast: Ballast
  /** The device of the marker at the last check. */
  #device = -1

  constructor(
    paths: { readonly directory: string; readonly objectsDir: string | null },
    notes: DiskNotes,
    reserve: LogReserve,
  ) {
    const byDefault = resolve(paths.directory, OBJECTS_FOLDER)
    this.path = resolve(paths.objectsDir ?? byDefault)
    this.#isDefault = this.path === byDefault
    this.#notes = notes
    this.#reserve = reserve
    this.#files = new ChunkFiles(this.path)
    this.#ballast = new Ballast(this.path)
  }

  write(path: string, pieces: Pieces, claim: RoomClaim = 'files'): Promise<void> {
    return this.#claiming(path, claim, sizeOf(pieces), (roomBytes) =>
      this.#files.writeWithin(path, pieces, async () => roomBytes),
    )
  }

  async edit(path: string, edit: FileEdit): Promise<void> {
    const within = (roomBytes: number): Promise<void> =>
      this.#files.editWithin(path, edit, roomBytes)
    const bytes = sizeOf(edit.writes.flatMap(({ pieces }) => pieces))
    if (edit.claim) return this.#claiming(path, edit.claim, bytes, within)
    await this.#requireOwn()
    await within(Number.POSITIVE_INFINITY)
  }

  read(path: string, range?: ByteRange): Promise<Uint8Array> {
    return range ? readPart(join(this.path, path), range) : this.#files.read(path)
  }

  async remove(path: string): Promise<void> {
    await this.#requireOwn()
    await this.#files.remove(path)
  }

  list(folder: string): Promise<string[]> {
    return this.#files.list(folder)
  }

  /**
   * Opening the marker for writing detects a read-only disk. It is cheap, because the kernel's
   * caches serve it.
   */
  async check(expected: string | null): Promise<DiskSpace> {
    const found = await open(this.#marker, 'r+').catch(nullIfAbsent)
    if (found === null) await this.#adopt(expected)
    const { dev } = await (found?.stat().finally(() => found.close()) ?? stat(this.#marker))
    if (dev !== this.#device) await this.#remember(this.#notes.disk?.id ?? '')
    this.#device = dev
    return { ...(await this.#space(false)), isNew: found === null }
  }

  async accept(): Promise<void> {
    for (const name of (await this.#names()).filter(isMarker)) await rm(join(this.path, name))
    await this.#mark()
  }

  get #marker(): string {
    return join(this.path, `${MARKER}${this.#notes.disk?.id}`)
  }

  /**
   * Marks a folder that lacks this node's marker. If that may be unsafe, it throws an error that
   * tells the operator why.
   */
  async #adopt(expected: string | null): Promise<void> {
    const known = this.#notes.disk
    const names = await this.#names()
    const wasElsewhere = known?.isApart === true && known.path !== this.path
    if (this.#isDefault && !wasElsewhere) {
      // The default folder was deleted, or was copied here with another marker for a restore. It is
      // not an unmounted disk, whose mount point would still exist.
      const isDeleted = !known?.isApart && (await lstat(this.path).catch(nullIfAbsent)) === null
      if (isDeleted || names.some(isMarker)) return this.accept()
    }
    if (names.some(isMarker)) throw new Error(FOREIGN)
    if (known === undefined && (expected === null || names.includes(expected))) return this.#mark()
    throw new Error(
      known === undefined || known.path === this.path
        ? 'its marker is missing, so the disk is not mounted or was replaced'
        : `its marker is missing. The chunks were in ${known.path}: move the contents here, or name that folder with --objects-dir`,
    )
  }

  async #mark(): Promise<void> {
    const id = randomBytes(16).toString('hex')
    const marker = join(this.path, MARKER + id)
    const made = await mkdir(this.path, { recursive: true, mode: 0o700 })
    await writeFile(marker, '', { mode: 0o600 })
    try {
      // Another node may have marked the folder at the same time.
      if ((await this.#names()).filter(isMarker).length > 1) throw new Error(FOREIGN)
      await syncFolder(this.path)
      if (made !== undefined) await syncFolder(dirname(made))
      await this.#remember(id)
    } catch (error) {
      await rm(marker)
      throw error
    }
    this.#files = new ChunkFiles(this.path)
    this.#ballast = new Ballast(this.path)
  }

  async #remember(id: string): Promise<void> {
    const own = await lstat(this.path)
    const parent = await stat(dirname(this.path))
    const isApart = !this.#isDefault || own.isSymbolicLink() || own.dev !== parent.dev
    const disk = { id, path: this.path, isApart }
    if (JSON.stringify(disk) !== JSON.stringify(this.#notes.disk)) this.#notes.disk = disk
  }

  async #names(): Promise<string[]> {
    return (await readdir(this.path).catch(nullIfAbsent)) ?? []
  }

  /**
   * Rejects if the marker is gone, because the folder may be another node's by now. The default
   * folder is exempt, because its disk may have been too full to create the marker.
   */
  async #requireOwn(): Promise<void> {
    if (!this.#isDefault) await stat(this.#marker)
  }

  /** Calls `write` with the free space that a write with this `RoomClaim` (../host.ts) may use. */
  async #claiming(
    path: string,
    claim: RoomClaim,
    bytes: number,
    write: (roomBytes: number) => Promise<void>,
  ): Promise<void> {
    const { roomBytes } = await this.#space(claim === 'apps')
    try {
      await write(claim === 'all' ? Number.POSITIVE_INFINITY : roomBytes)
    } catch (error) {
      if (claim === 'all' && isDiskFull(error as Error)) await this.#ballast.drop()
      throw error
    }
    if (path.includes(`/${PACKS_FOLDER}/`)) await this.#ballast.keep(roomBytes - bytes)
  }

  /** It measures the disk through the marker, and so rejects if that is gone. */
  async #space(isAppState: boolean): Promise<DiskSpace> {
    const disk = await statfs(this.#marker)
    // Some file systems report no size, and some claim 8 EiB.
    const sizeBytes = disk.blocks * disk.bsize
    if (!(sizeBytes > 0 && Number.isSafeInteger(sizeBytes)))
      return { sizeBytes: 0, roomBytes: 2 ** 50 }
    const reserved =
      (await this.#reserve.bytesOn(disk, this.#device)) + (isAppState ? 0 : spareBytesOf(disk))
    const leftBytes = disk.bavail * disk.bsize - reserved
    return { sizeBytes, roomBytes: Math.max(0, leftBytes), lackBytes: Math.max(0, -leftBytes) }
  }
}

function isMarker(name: string): boolean {
  return name.startsWith(MARKER)
}
