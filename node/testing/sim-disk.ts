/**
 * A disk that loses unsynced data in a power cut. It keeps two states: what the system shows (the
 * page cache) and, sector by sector, what would be left if the power failed now. A killed process
 * loses neither. A power cut undoes any subset of the unsynced sectors and of the unsynced renames.
 * A failed fsync leaves its sectors marked clean, so that no later fsync saves them
 * (docs/internals/wal.md, assumption 4). `DiskFate` decides about delays and failures.
 */
import type { Disk, DiskFile, DiskReader, FileStat } from '../../directory/disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import type { Dice } from './dice.ts'

export const SECTOR_BYTES = 512
/** How long a failing operation takes. */
const FAILURE_US = 100

/**
 * What happens to the next operation. `full` and `io`: it fails with that code; a number: how many
 * microseconds it takes.
 */
export type Fate = 'full' | 'io' | number

export interface DiskFate {
  /**
   * Decides the fate of a background operation, such as a write with its fdatasync or the creation
   * of a file.
   */
  background(bytes: number): Fate
  /** Decides the fate of a synchronous operation. Its time is not simulated. */
  immediate(bytes: number): Fate
  /**
   * A crash point before or after the effect of an operation. Returns false if the process is dead,
   * and then nothing more happens.
   */
  boundary(name: string): boolean
  /**
   * Runs `run` later as an event of the process: it waits while the process is paused, and is
   * dropped if the process has died.
   */
  later(delayUs: number, run: () => void): void
}

/** A sector whose new content is not durable. */
interface Unsynced {
  readonly durable: Uint8Array
  /**
   * Whether an fsync of the sector has failed. The kernel then treats it as clean, so later fsyncs
   * skip it until it is written again.
   */
  lost: boolean
}

class StoredFile {
  bytes: Uint8Array
  readonly unsynced = new Map<number, Unsynced>()
  /** The size that is durable; beyond it nothing is sure to survive a power cut. */
  durableSize: number

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
    this.durableSize = bytes.length
  }

  write(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length
    this.#grow(end)
    if (bytes.length === 0) return
    const last = Math.floor((end - 1) / SECTOR_BYTES)
    for (let sector = Math.floor(position / SECTOR_BYTES); sector <= last; sector++) {
      const known = this.unsynced.get(sector)
      if (known !== undefined) known.lost = false
      else {
        const from = sector * SECTOR_BYTES
        const durable = this.bytes.slice(from, from + SECTOR_BYTES)
        this.unsynced.set(sector, { durable, lost: false })
      }
    }
    this.bytes.set(bytes, position)
  }

  /** A write with its fdatasync, in one step. */
  writeDurably(position: number, buffers: readonly Uint8Array[]): void {
    if (this.unsynced.size > 0) {
      this.writeAll(position, buffers)
      return this.sync()
    }
    this.#grow(position + sizeOf(buffers))
    this.durableSize = this.bytes.length
    let at = position
    for (const buffer of buffers) {
      this.bytes.set(buffer, at)
      at += buffer.length
    }
  }

  /** Writes the buffers, but at most `count` bytes of them. */
  writeAll(position: number, buffers: readonly Uint8Array[], count = sizeOf(buffers)): void {
    let left = count
    for (const buffer of buffers) {
      this.write(position + count - left, buffer.subarray(0, left))
      left -= Math.min(left, buffer.length)
    }
  }

  #grow(size: number): void {
    if (size <= this.bytes.length) return
    const grown = new Uint8Array(size)
    grown.set(this.bytes)
    this.bytes = grown
  }

  sync(): void {
    for (const [sector, { lost }] of this.unsynced) if (!lost) this.unsynced.delete(sector)
    this.durableSize = this.bytes.length
  }

  syncFailed(): void {
    for (const unsynced of this.unsynced.values()) unsynced.lost = true
  }

  /**
   * `keeps` decides whether an unsynced sector has reached the disk, and `keepsSize` whether a new
   * file size has.
   */
  powerCut(keeps: (sector: number) => boolean, keepsSize: () => boolean): void {
    for (const [sector, { durable }] of this.unsynced) {
      if (!keeps(sector)) this.bytes.set(durable, sector * SECTOR_BYTES)
    }
    this.unsynced.clear()
    const hasGrown = this.bytes.length > this.durableSize
    if (hasGrown && !keepsSize()) this.bytes = this.bytes.slice(0, this.durableSize)
    this.durableSize = this.bytes.length
  }
}

/** What the process was doing in the background, so that its death can leave it half done. */
interface Running {
  /** Leaves the operation as the death of the process would: not done, partly done, or done. */
  readonly abandon: () => void
}

/** A change of names in a directory that was not synced since: a power cut may undo it. */
interface Renaming {
  readonly directory: string
  readonly undo: () => void
}

export class SimDisk implements Disk {
  readonly #files = new Map<string, StoredFile>()
  readonly #directories = new Set<string>()
  readonly #dice: Dice
  readonly #running = new Set<Running>()
  /**
   * The unsynced changes of names, in order. Only interrupted or failed operations leave one: a
   * completed one is durable.
   */
  #renamings: Renaming[] = []
  /** The DiskFate of the running process. Without a process the disk can only be inspected. */
  #fate: DiskFate | null = null

  constructor(dice: Dice) {
    this.#dice = dice
  }

  // --- for the owner of the machine --------------------------------------------------------------

  /** A process starts to use the disk. */
  attach(fate: DiskFate): void {
    this.#fate = fate
  }

  /**
   * Called when the process dies. Each operation under way is left undone, partly done or done.
   * With `powerCut` the page cache is lost too.
   */
  detach(how: 'killed' | 'powerCut'): void {
    this.#fate = null
    for (const running of this.#running) running.abandon()
    this.#running.clear()
    if (how === 'killed') return
    for (const { undo } of this.#renamings.reverse()) if (this.#dice.below(2) === 0) undo()
    this.#renamings = []
    for (const file of this.#files.values()) {
      const mode = this.#dice.below(4)
      file.powerCut(
        () => (mode === 0 ? false : mode === 1 ? true : this.#dice.below(2) === 0),
        () => this.#dice.below(2) === 0,
      )
    }
  }

  /**
   * Returns the file's own buffer, so that changing it simulates bit rot. Returns null when there
   * is no such file.
   */
  rot(path: string): Uint8Array | null {
    return this.#files.get(path)?.bytes ?? null
  }

  truncate(path: string, sizeBytes: number): void {
    const file = this.#files.get(path)
    if (file === undefined) return
    file.bytes = file.bytes.slice(0, sizeBytes)
    file.durableSize = file.bytes.length
    file.unsynced.clear()
  }

  /** Copies everything to another disk, as restoring or cloning a machine image does. */
  copyTo(other: SimDisk): void {
    for (const [path, file] of this.#files) {
      other.#files.set(path, new StoredFile(file.bytes.slice()))
    }
    for (const path of this.#directories) other.#directories.add(path)
  }

  paths(): string[] {
    return [...this.#files.keys()].sort()
  }

  erase(prefix: string): void {
    for (const path of this.#files.keys()) if (path.startsWith(prefix)) this.#files.delete(path)
    this.#renamings = this.#renamings.filter(({ directory }) => !`${directory}/`.startsWith(prefix))
  }

  // --- Disk: looking -----------------------------------------------------------------------------

  stat(path: string): FileStat | null {
    const file = this.#files.get(path)
    if (file !== undefined) return { kind: 'file', sizeBytes: file.bytes.length }
    return this.#directories.has(path) ? { kind: 'directory', sizeBytes: 0 } : null
  }

  read(path: string, into?: Uint8Array): Uint8Array | null {
    const bytes = this.#files.get(path)?.bytes
    if (bytes === undefined || into?.length !== bytes.length) return bytes?.slice() ?? null
    into.set(bytes)
    return into
  }

  readPart(path: string, position: number, length: number): Uint8Array | null {
    return this.#files.get(path)?.bytes.slice(position, position + length) ?? null
  }

  list(path: string): string[] {
    const names = new Set<string>()
    const prefix = `${path}/`
    for (const known of [...this.#files.keys(), ...this.#directories]) {
      if (!known.startsWith(prefix)) continue
      const end = known.indexOf('/', prefix.length)
      names.add(known.slice(prefix.length, end < 0 ? known.length : end))
    }
    return [...names].sort()
  }

  // --- Disk: changing, at once -------------------------------------------------------------------

  makeDirectory(path: string): void {
    this.#now('make directory', path, 0, () => {
      if (this.#directories.has(path)) return
      this.#directories.add(path)
      this.#synced(parentOf(path))
    })
  }

  syncDirectory(path: string): void {
    this.#now('sync directory', path, 0, () => this.#synced(path))
  }

  replace(path: string, bytes: Uint8Array): void {
    this.#now('replace', path, bytes.length, () => {
      // The constructor copies even a Buffer, whose slice() would return a view.
      this.#files.set(path, new StoredFile(new Uint8Array(bytes)))
      this.#synced(parentOf(path))
    })
  }

  overwrite(path: string, position: number, bytes: Uint8Array): void {
    const file = this.#file(path)
    if (!this.#boundary(`before overwrite ${path}`)) return
    const fate = this.#fate?.immediate(bytes.length) ?? 0
    if (fate === 'full') throw failure('full', path)
    file.write(position, bytes)
    // If the process dies here and the power fails too, any subset of the sectors may survive.
    if (!this.#boundary(`in overwrite ${path}`)) return
    if (fate === 'io') {
      file.syncFailed()
      throw failure('io', path)
    }
    file.sync()
    this.#boundary(`after overwrite ${path}`)
  }

  rename(from: string, to: string): void {
    this.#now('rename', from, 0, () => {
      for (const [path, file] of [...this.#files]) {
        if (path !== from && !path.startsWith(`${from}/`)) continue
        this.#files.delete(path)
        this.#files.set(to + path.slice(from.length), file)
      }
      for (const path of [...this.#directories]) {
        if (path !== from && !path.startsWith(`${from}/`)) continue
        this.#directories.delete(path)
        this.#directories.add(to + path.slice(from.length))
      }
      this.#synced(parentOf(from))
      this.#synced(parentOf(to))
      this.#forget(from)
    })
  }

  remove(path: string): void {
    if (!this.#boundary(`before remove ${path}`)) return
    for (const known of this.paths()) {
      if (known !== path && !known.startsWith(`${path}/`)) continue
      this.#files.delete(known)
      // A directory may be half gone.
      if (!this.#boundary(`in remove ${path}`)) return
    }
    this.#directories.delete(path)
    this.#synced(parentOf(path))
    this.#forget(path)
  }

  // --- Disk: in the background -------------------------------------------------------------------

  allocate(
    path: string,
    head: Uint8Array,
    sizeBytes: number,
    done: (error: StorageError | null, file: DiskFile | null) => void,
  ): void {
    const bytes = new Uint8Array(sizeBytes)
    bytes.set(head)
    this.#background(`allocate ${path}`, path, sizeBytes, {
      abandon: () => {
        const left = this.#dice.below(3)
        if (left === 1) this.#files.set(`${path}.tmp`, new StoredFile(bytes))
        if (left !== 2) return
        this.#files.set(path, new StoredFile(bytes))
        this.#changed(path, () => this.#takeBack(path, `${path}.tmp`))
      },
      ended: (error) => {
        if (error !== null) return done(error, null)
        this.#files.set(path, new StoredFile(bytes))
        this.#synced(parentOf(path))
        done(null, this.open(path))
      },
    })
  }

  open(path: string): DiskFile {
    const file = this.#file(path)
    return {
      path,
      write: (buffers, position, done) => this.#write({ path, file }, buffers, position, done),
      close: (done) => this.soon(done),
    }
  }

  reader(path: string): DiskReader {
    const file = this.#file(path)
    return {
      read: (position, length, done) => {
        this.#background(`read ${path}`, path, length, {
          abandon: () => {},
          ended: (error) => {
            // A read cannot fail on a full disk, so a simulated `disk-full` is ignored.
            if (error !== null && error.code !== 'disk-full') return done(error, null)
            done(null, file.bytes.slice(position, position + length))
          },
        })
      },
      close: () => {},
    }
  }

  move(from: string, to: string, done: (error: StorageError | null) => void): void {
    this.#file(from)
    const effect = () => {
      const file = this.#files.get(from)
      if (file === undefined) return
      this.#files.delete(from)
      this.#files.set(to, file)
    }
    const maybe = () => {
      const before = this.#files.get(to)
      effect()
      this.#changed(to, () => {
        this.#takeBack(to, from)
        if (before !== undefined) this.#files.set(to, before)
      })
    }
    this.#onceOrNot(`move ${from}`, to, { effect, maybe }, done)
  }

  discard(path: string, done: (error: StorageError | null) => void): void {
    const effect = () => this.#files.delete(path)
    const maybe = () => {
      const file = this.#files.get(path)
      effect()
      if (file !== undefined) this.#changed(path, () => this.#files.set(path, file))
    }
    this.#onceOrNot(`discard ${path}`, path, { effect, maybe }, done)
  }

  soon(callback: () => void): void {
    this.#fate?.later(0, callback)
  }

  #write(
    { path, file }: { readonly path: string; readonly file: StoredFile },
    buffers: readonly Uint8Array[],
    position: number,
    done: (error: StorageError | null) => void,
  ): void {
    // Not copied: if the caller changes the buffers during the write, the changed bytes reach the
    // disk, as on a real one.
    const size = sizeOf(buffers)
    const reached = (): number => (this.#dice.below(3) === 0 ? size : this.#dice.below(size + 1))
    this.#background(`write ${path}`, path, size, {
      // If the process dies during the write, all of the bytes, some or none have reached the page
      // cache.
      abandon: () => file.writeAll(position, buffers, reached()),
      ended: (error) => {
        if (error === null) {
          file.writeDurably(position, buffers)
          return done(null)
        }
        // A full disk may be detected only at the fsync, when all bytes are already in the page
        // cache.
        const isLate = error.code === 'io' || this.#dice.below(2) === 0
        file.writeAll(position, buffers, isLate ? size : reached())
        if (isLate) file.syncFailed()
        done(error)
      },
    })
  }

  /**
   * Runs a rename or unlink, which after a crash or a failed sync may or may not have happened.
   * `maybe` applies it so that a power cut can undo it.
   */
  #onceOrNot(
    name: string,
    path: string,
    change: { readonly effect: () => void; readonly maybe: () => void },
    done: (error: StorageError | null) => void,
  ): void {
    const maybe = () => {
      if (this.#dice.below(2) === 0) change.maybe()
    }
    this.#background(name, path, 0, {
      abandon: maybe,
      ended: (error) => {
        if (error === null) {
          change.effect()
          this.#synced(parentOf(path))
        } else if (error.code === 'io') maybe()
        done(error)
      },
    })
  }

  #background(
    name: string,
    path: string,
    bytes: number,
    work: Running & { readonly ended: (error: StorageError | null) => void },
  ): void {
    const fate = this.#fate
    if (fate === null || !this.#boundary(`before ${name}`)) return
    const what = fate.background(bytes)
    this.#running.add(work)
    fate.later(typeof what === 'number' ? what : FAILURE_US, () => {
      this.#running.delete(work)
      work.ended(typeof what === 'number' ? null : failure(what, path))
    })
    this.#boundary(`in ${name}`)
  }

  #now(name: string, path: string, bytes: number, effect: () => void): void {
    if (!this.#boundary(`before ${name} ${path}`)) return
    const fate = this.#fate?.immediate(bytes) ?? 0
    if (typeof fate !== 'number') throw failure(fate, path)
    effect()
    this.#boundary(`after ${name} ${path}`)
  }

  #boundary(name: string): boolean {
    return this.#fate?.boundary(name) ?? false
  }

  #changed(path: string, undo: () => void): void {
    this.#renamings.push({ directory: parentOf(path), undo })
  }

  /** Records an fsync of the directory, which makes its changes of names durable. */
  #synced(directory: string): void {
    if (this.#renamings.length === 0) return
    this.#renamings = this.#renamings.filter((renaming) => renaming.directory !== directory)
  }

  /** Drops the pending undos under a path that was renamed or removed. */
  #forget(path: string): void {
    this.#renamings = this.#renamings.filter(
      ({ directory }) => !`${directory}/`.startsWith(`${path}/`),
    )
  }

  #takeBack(to: string, from: string): void {
    const file = this.#files.get(to)
    if (file === undefined) return
    this.#files.delete(to)
    this.#files.set(from, file)
  }

  #file(path: string): StoredFile {
    const file = this.#files.get(path)
    if (file === undefined)
      throw new StorageError('io', `no file ${path} on the simulated disk: create it first`, {
        path,
      })
    return file
  }
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

function sizeOf(buffers: readonly Uint8Array[]): number {
  let size = 0
  for (const buffer of buffers) size += buffer.length
  return size
}

function failure(what: 'full' | 'io', path: string): StorageError {
  return what === 'full'
    ? new StorageError('disk-full', `No room on the disk for ${path}.`, { path })
    : new StorageError(
        'io',
        `fdatasync of ${path} failed. The simulation injected this fault: start the node again.`,
        { path },
      )
}
