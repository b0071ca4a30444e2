/**
 * Watches this node's disk for chunks, which may fail or hang while the node keeps running. A disk
 * has *failed* while a call hangs, or from a failed examination until one succeeds. An
 * *examination* runs `ChunkDisk.check`, and after a failed call also tries a write. A failed disk
 * is only read.
 *
 * The calls that run at a time, hanging ones included, always leave the log an I/O thread:
 *
 *   threads     calls
 *   under 4     one
 *   4 to 31     a read and two writes
 *   32 or more  a read and twelve writes, because name lookups may take half of the threads
 */

import { isDiskFull } from '../../base/files/disk-full.ts'
import { mark } from '../../base/pure/marks.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { ByteRange, DiskSpace, FileEdit, Host, Pieces, RoomClaim } from '../host.ts'
import { sizeOf } from './file-parts.ts'

/**
 * Time is counted in ticks of a second, so that a paused process does not blame its disk.
 * HUNG_TICKS is longer than a sleeping disk takes to spin up, so that one does not count as hung.
 */
const SLOW_TICKS = 2
const HUNG_TICKS = 20
const IDLE_CHECK_TICKS = 5
/**
 * Only two larger chunks are written at a time, because the log's syncs queue behind their bytes.
 */
const SMALL_BYTES_MAX = 256 * 1024
const PROBE = [new Uint8Array(1)]
/**
 * The message with which an *impatient* read is refused: one that must not wait for a slow disk,
 * because another member may serve it.
 */
export const SLOW_DISK = 'the disk is slow to answer'
/** These errors are the process's, and say nothing about the disk or the file. */
export const EXHAUSTED = /\b(EMFILE|ENFILE|ENOMEM|Too many open files)\b/

interface Call {
  readonly isImpatient: boolean
  readonly reject: (error: Error) => void
}

export class WatchedDisk {
  /** The result of the last examination that succeeded. */
  space: DiskSpace | null = null
  /**
   * Counts the times that the disk has failed or was replaced. Its files are unknown afterwards.
   */
  generation = 0
  readonly #host: Host
  readonly #writes: Semaphore
  readonly #largeWrites = new Semaphore(2)
  readonly #reads = new Semaphore(1)
  /** The calls whose callers still wait. */
  readonly #waiting = new Set<Call>()
  readonly #running = new Set<{ readonly lane: Semaphore; ticks: number }>()
  #fault: string | null = null
  /** The folder of the last failed call. The next examination tests it with a write. */
  #doubted: string | null = null
  /** The required folders that could not be listed, which each examination tries again. */
  readonly #unlistable = new Set<string>()
  #examining: Promise<void> | null = null
  #ticksToCheck = 0

  constructor(host: Host) {
    this.#host = host
    const { threads = 4 } = host.disk
    this.#writes = threads < 4 ? this.#reads : new Semaphore(threads < 32 ? 2 : 12)
  }

  /** Why the disk has failed, or null. */
  get fault(): string | null {
    return this.#fault
  }

  async write(path: string, pieces: Pieces, claim?: RoomClaim): Promise<void> {
    if (this.space === null) await this.examine()
    const write = (): Promise<void> =>
      this.#change(path, () => this.#host.disk.write(path, pieces, claim))
    return sizeOf(pieces) > SMALL_BYTES_MAX ? this.#largeWrites.run(write) : write()
  }

  edit(path: string, edit: FileEdit): Promise<void> {
    return this.#change(path, () => this.#host.disk.edit(path, edit))
  }

  remove(path: string): Promise<void> {
    return this.#change(path, () => this.#host.disk.remove(path))
  }

  /** An impatient read fails with SLOW_DISK rather than wait for seconds. */
  read(path: string, range?: ByteRange, isImpatient = false): Promise<Uint8Array> {
    return this.#doubting(
      path,
      this.#run(this.#reads, () => this.#host.disk.read(path, range), isImpatient),
    )
  }

  /**
   * Lists a folder. Repair cannot work without a required one, so if that cannot be listed, the
   * disk counts as failed until it can.
   */
  list(folder: string, { isRequired = false } = {}): Promise<string[]> {
    const names = this.#run(this.#reads, () => this.#host.disk.list(folder))
    if (isRequired) names.catch(() => this.#unlistable.add(folder))
    return this.#doubting(`${folder}/`, names)
  }

  /**
   * If the disk has failed, accepts whichever disk is now at its path as its replacement. Returns
   * whether it had failed.
   */
  async accept(): Promise<boolean> {
    await this.examineAnew()
    if (this.#fault === null) return false
    await this.#run(this.#reads, () => this.#host.disk.accept())
    await this.examineAnew()
    if (this.#fault !== null) throw new Error(this.#fault)
    return true
  }

  /** Ends the waits that have lasted too long. Call it once a second. */
  tick(): void {
    for (const call of this.#running) call.ticks++
    if (this.#isHung) {
      mark('disk: a call hangs')
      // The callers of all running calls are about to get an error. Marking each call as hung keeps
      // the disk failed until the last one has ended.
      for (const call of this.#running) call.ticks = HUNG_TICKS
      this.#doubted ??= ''
      this.#noteFault(`it has not answered for ${HUNG_TICKS} s`)
    }
    for (const call of this.#waiting) this.#endIfOverdue(call)
  }

  /** Examines the disk, but an idle one only now and then. Call it once a second. */
  async examineIfDue(): Promise<void> {
    if (--this.#ticksToCheck <= 0 || this.#fault !== null) await this.examine()
  }

  /** Brings `fault` and `space` up to date. Concurrent calls share one examination. */
  examine(): Promise<void> {
    this.#examining ??= this.#examine().finally(() => {
      this.#examining = null
    })
    return this.#examining
  }

  /** Like `examine`, but does not rely on an examination that began before the call. */
  async examineAnew(): Promise<void> {
    await this.#examining
    await this.examine()
  }

  async #examine(): Promise<void> {
    const host = this.#host
    const expected = this.space === null ? await this.#expectedFolder() : null
    const doubted = this.#doubted
    this.#doubted = null
    this.#ticksToCheck = IDLE_CHECK_TICKS
    try {
      this.space = await this.#run(this.#reads, () => host.disk.check(expected))
      if (this.space.isNew) this.generation++
      for (const folder of this.#unlistable) {
        await this.#run(this.#reads, () => host.disk.list(folder))
        this.#unlistable.delete(folder)
      }
      if (doubted !== null) await this.#run(this.#writes, () => this.#probe(`${doubted}probe`))
    } catch (error) {
      const { message } = error as Error
      if (isDiskFull(error as Error)) this.space ??= { sizeBytes: 0, roomBytes: 0 }
      else {
        this.#doubted ??= doubted
        if (EXHAUSTED.test(message)) throw error
        return this.#isHung ? undefined : this.#noteFault(message)
      }
    }
    if (this.#fault === null || this.#isHung) return
    mark('disk: a failed disk works again')
    this.#fault = null
  }

  /** Returns the folder that must exist because this member has copies, or null. */
  async #expectedFolder(): Promise<string | null> {
    const host = this.#host
    await host.catchUp()
    return host.read(
      (catalog) => (catalog.bytesOn(host.view().self) > 0 && catalog.store?.id) || null,
    )
  }

  async #probe(path: string): Promise<void> {
    const { disk } = this.#host
    await disk.write(path, PROBE, 'apps')
    await disk.read(path).finally(() => disk.remove(path))
  }

  #noteFault(reason: string): void {
    // A system error's message ends with the system call and a path. These differ from one try to
    // the next, so they are cut off.
    const fault = `${this.#host.disk.path}: ${reason.replace(/^(E[A-Z]+: [^,]*|.*\(os error \d+\)).*/s, '$1')}`
    if (this.#fault === null) this.generation++
    if (this.#fault !== fault) this.#host.warn('the disk for chunks has failed', fault)
    this.#fault = fault
  }

  #change(path: string, work: () => Promise<void>): Promise<void> {
    if (this.#fault !== null) return Promise.reject(new Error(this.#fault))
    return this.#doubting(path, this.#run(this.#writes, work)).finally(() => {
      this.#ticksToCheck = 0
    })
  }

  #doubting<T>(path: string, call: Promise<T>): Promise<T> {
    return call.catch((error: NodeJS.ErrnoException) => {
      const isExplained =
        error.code === 'ENOENT' || error.message === SLOW_DISK || isDiskFull(error)
      if (!isExplained) this.#doubted ??= path.slice(0, path.lastIndexOf('/') + 1)
      this.#ticksToCheck = 0
      throw error
    })
  }

  #run<T>(lane: Semaphore, work: () => Promise<T>, isImpatient = false): Promise<T> {
    return new Promise((resolve, reject) => {
      const call = { isImpatient, reject, lane, ticks: 0 }
      if (this.#endIfOverdue(call)) return
      this.#waiting.add(call)
      void lane.run(async () => {
        if (!this.#waiting.has(call)) return
        this.#running.add(call)
        await work()
          .finally(() => this.#running.delete(call))
          .then(resolve, reject)
        this.#waiting.delete(call)
      })
    })
  }

  #endIfOverdue(call: Call): boolean {
    if (!this.#isHung && !(call.isImpatient && this.#isSlow)) return false
    this.#waiting.delete(call)
    call.reject(new Error(this.#isHung ? `${this.#fault}` : SLOW_DISK))
    return true
  }

  get #isHung(): boolean {
    return [...this.#running].some(({ ticks }) => ticks >= HUNG_TICKS)
  }

  get #isSlow(): boolean {
    return [...this.#running].some(({ lane, ticks }) => lane === this.#reads && ticks >= SLOW_TICKS)
  }
}
