/**
 * Frees unreferenced buffers by running young-generation garbage collections while a node moves
 * bulk data. V8 schedules those by the size of new objects on its heap, which does not include the
 * contents of buffers. So without this, every 64 MiB of buffers would cause a full garbage
 * collection, which takes a third of the CPU time of an upload.
 */

/** A young-generation garbage collection is run when buffer memory has grown by this much. */
const GROWTH_BYTES_MAX = 12 * 1024 * 1024
const SIGN_BYTES = 2 * 1024 * 1024
const POLL_MS = 10
/**
 * Polling stops after this many polls without a garbage collection, so that it costs nothing on an
 * idle node or under small writes.
 */
const QUIET_POLLS_MAX = 100

export interface Heap {
  bufferBytes(): number
  /**
   * Whether a full collection is under way. A young collection would then finish it in one long
   * pause.
   */
  isMarking(): boolean
  collectYoung(): void
}

export class DeadBuffers {
  readonly #heap: Heap
  #timer: ReturnType<typeof setInterval> | null = null
  #lowestBytes = 0
  #quietPolls = 0

  constructor(heap: Heap) {
    this.#heap = heap
  }

  get isPolling(): boolean {
    return this.#timer !== null
  }

  /**
   * Call this after each young collection. It starts polling as soon as buffer memory has changed
   * noticeably. Waiting for a full collection would be too late, because the allocator does not
   * return the peak memory to the system.
   */
  check(): void {
    if (!this.isPolling && Math.abs(this.#heap.bufferBytes() - this.#lowestBytes) > SIGN_BYTES)
      this.wake()
  }

  /** Starts polling. Call it after each full garbage collection, which is a sign of bulk data. */
  wake(): void {
    this.#quietPolls = 0
    this.#lowestBytes = this.#heap.bufferBytes()
    // Poll from an immediate. Node reports the start of a full collection just before the
    // immediates run, so only then is `isMarking` up to date.
    this.#timer ??= setInterval(() => setImmediate(() => this.poll()), POLL_MS).unref()
  }

  poll(): void {
    if (this.#heap.isMarking()) return
    const bytes = this.#heap.bufferBytes()
    this.#lowestBytes = Math.min(this.#lowestBytes, bytes)
    if (bytes - this.#lowestBytes > GROWTH_BYTES_MAX) {
      this.#heap.collectYoung()
      this.wake()
    } else if (++this.#quietPolls >= QUIET_POLLS_MAX && this.#timer !== null) {
      clearInterval(this.#timer)
      this.#timer = null
    }
  }
}
