/**
 * The contents of a volume's files on the local disk, in one file for each inode number. Nothing is
 * synced, because every start compares these files with the cluster's (base.ts).
 *
 * The calls block. A primary whose disk hangs therefore stops renewing its lease, and is replaced.
 */
import fs from 'node:fs'
import type { Inode } from './tree.ts'

const OPEN_FILES_MAX = 128
/** A file system may round a file's time up by this much. */
const TIME_SLACK_MS = 2000

type File = Pick<Inode, 'id' | 'size'>

/** The local copy does not hold what was written to it. */
export class DamagedCopy extends Error {}

export class Contents {
  readonly folder: string
  /** The open descriptors, the least recently used first. */
  readonly #open = new Map<number, number>()
  /** When this process last changed or verified each file, by the wall clock. */
  readonly #knownMs = new Map<number, number>()

  constructor(folder: string) {
    this.folder = folder
    fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
  }

  /** Returns the bytes of the range that lie within the file. */
  read(file: File, offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, file.size - offset)))
    for (let at = 0; at < bytes.length; ) {
      const count = fs.readSync(this.#descriptor(file), bytes, at, bytes.length - at, offset + at)
      if (count === 0) throw new DamagedCopy(`${this.#pathOf(file.id)} is cut short`)
      at += count
    }
    return bytes
  }

  /** Returns how many bytes were written. It throws only if that is none. */
  write(file: File, offset: number, bytes: Uint8Array): number {
    const count = fs.writeSync(this.#descriptor(file), bytes, 0, bytes.length, offset)
    this.#knownMs.set(file.id, Date.now())
    return count
  }

  writeAll(file: File, offset: number, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) at += this.write(file, offset + at, bytes.subarray(at))
  }

  resize(file: File, size: number): void {
    fs.ftruncateSync(this.#descriptor(file), size)
    this.#knownMs.set(file.id, Date.now())
  }

  remove(id: number): void {
    this.#close(id)
    this.#knownMs.delete(id)
    fs.rmSync(this.#pathOf(id), { force: true })
  }

  /**
   * Gives a file that an earlier process has left its size, and returns whether it may hold any
   * data. A sparse file is emptied, because reading its holes would take longer than fetching it.
   */
  adopt({ id, size }: File): boolean {
    const { blocks = 0 } = fs.statSync(this.#pathOf(id), { throwIfNoEntry: false }) ?? {}
    const isKept = blocks > 0 && blocks * 512 >= size / 16
    if (!isKept) this.remove(id)
    this.resize({ id, size: 0 }, size)
    return isKept
  }

  removeAllBut(isKept: (id: number) => boolean): void {
    for (const name of fs.readdirSync(this.folder))
      if (/^\d+$/.test(name) && !isKept(Number(name))) this.remove(Number(name))
  }

  /** Throws DamagedCopy if another program has changed or removed the file. */
  verify({ id, size }: File): void {
    const found = fs.statSync(this.#pathOf(id), { throwIfNoEntry: false })
    const isChanged =
      size > 0 && (found?.mtimeMs ?? 0) > (this.#knownMs.get(id) ?? 0) + TIME_SLACK_MS
    if (isChanged || (found?.size ?? 0) !== size)
      throw new DamagedCopy(`another program has changed or removed ${this.#pathOf(id)}`)
  }

  close(): void {
    for (const id of [...this.#open.keys()]) this.#close(id)
  }

  #descriptor({ id, size }: File): number {
    const descriptor = this.#open.get(id) ?? this.#openFile(id, size === 0)
    this.#open.delete(id)
    this.#open.set(id, descriptor)
    if (this.#open.size > OPEN_FILES_MAX) this.#close(this.#open.keys().next().value as number)
    return descriptor
  }

  #openFile(id: number, mayCreate: boolean): number {
    const { O_CREAT, O_RDWR } = fs.constants
    try {
      return fs.openSync(this.#pathOf(id), O_RDWR | (mayCreate ? O_CREAT : 0), 0o600)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      throw new DamagedCopy(`${this.#pathOf(id)} is missing`)
    }
  }

  #close(id: number): void {
    const descriptor = this.#open.get(id)
    this.#open.delete(id)
    if (descriptor !== undefined) fs.closeSync(descriptor)
  }

  #pathOf(id: number): string {
    return `${this.folder}/${id}`
  }
}
