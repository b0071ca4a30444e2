/**
 * Fetches all that a restore needs to the local disk, before the restore changes the local copy.
 * If the cluster has lost a part of the volume, that copy may be the last whole one.
 */
import fs from 'node:fs/promises'
import { inParallel } from '../../base/in-parallel.ts'
import { type BaseRecord, type LogEntry, Outdated } from '../store.ts'
import { batchesIn } from './batches.ts'
import { type FileSource, PARALLEL_PACKS } from './restore.ts'

export class Incoming implements FileSource {
  readonly bucket: string
  readonly #store: FileSource
  readonly #folder: string
  /** The names of the fetched files on the disk. A file in the bucket never changes. */
  readonly #fetched = new Map<string, string>()
  #count = 0

  constructor(store: FileSource, folder: string) {
    this.bucket = store.bucket
    this.#store = store
    this.#folder = folder
  }

  /** Fetches the packs, and the log of the base. After a failure, the next call goes on. */
  async fetch(
    base: BaseRecord,
    log: readonly LogEntry[],
    packs: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const needed = new Set([...packs, ...log.flatMap((one) => ('file' in one ? one.file : []))])
    if (this.#fetched.size === 0) await this.clear()
    for (const file of this.#fetched.keys()) if (!needed.has(file)) await this.#drop(file)
    await fs.mkdir(this.#folder, { recursive: true })
    let next = base.sequence + 1
    for (const entry of log) {
      const batches = 'batches' in entry ? entry.batches : await this.#keep(entry.file, signal)
      for (const { sequence } of batchesIn(batches)) {
        if (sequence > next) throw new Outdated(`the log lacks batch ${next}`)
        if (sequence === next) next++
      }
    }
    await inParallel(packs, PARALLEL_PACKS, async (file) => {
      if (!this.#fetched.has(file)) await this.#keep(file, signal)
    })
  }

  /** A fetched file leaves the disk when it is read. */
  async read(file: string, signal: AbortSignal): Promise<Buffer> {
    const path = this.#fetched.get(file)
    if (path === undefined) return this.#store.read(file, signal)
    return fs.readFile(path).finally(() => this.#drop(file))
  }

  async clear(): Promise<void> {
    this.#fetched.clear()
    await fs.rm(this.#folder, { recursive: true, force: true })
  }

  async #keep(file: string, signal: AbortSignal): Promise<Buffer> {
    const known = this.#fetched.get(file)
    if (known !== undefined) return fs.readFile(known)
    const bytes = await this.#store.read(file, signal)
    const path = `${this.#folder}/${this.#count++}`
    await fs.writeFile(path, bytes).catch(async (error) => {
      await fs.rm(path, { force: true })
      throw error
    })
    this.#fetched.set(file, path)
    return bytes
  }

  async #drop(file: string): Promise<void> {
    const path = this.#fetched.get(file)
    this.#fetched.delete(file)
    if (path !== undefined) await fs.rm(path, { force: true })
  }
}
