/**
 * Runs the work on answers that are too large for one turn: selecting a million keys, and encoding
 * them while the client reads. Each such answer is a job. In every event-loop turn one job gets one
 * short slice of time, round-robin, so a small request never waits long for them.
 *
 * Jobs have a memory budget of their own, apart from the read budget (read-scheduler.ts), so a slow
 * reader holds up no small answer. A job holds its selection, a little unread output, and the old
 * version of whatever is overwritten in its range meanwhile.
 */
import type { Sliced } from '../../../base/pure/slices.ts'
import type { LongRead, Service } from '../../service.ts'
import type { Call } from './call.ts'
import { type Refusal, refuse } from './refusal.ts'

export const LONG_READ_LIMITS = {
  /** The running jobs of one connection. Further ones wait. */
  longReadsMax: 4,
  /**
   * The memory limit of all jobs together. Above half of it, only one large job at a time selects
   * keys. Above the limit, jobs are aborted.
   */
  longReadBytesMax: 128 * 1024 * 1024,
  /** A job is aborted when its client has read nothing for this long. */
  longReadIdleMsMax: 60_000,
}

type Limits = Readonly<typeof LONG_READ_LIMITS> & { readonly stuckMsMax: number }

/**
 * A slice of time ends after this long, or after this many steps on a clock that is too coarse to
 * tell.
 */
const SLICE_MS = 0.5
const SLICE_STEPS = 256
/** A job makes no further output while its client has this much to read. */
const UNREAD_BYTES_MAX = 256 * 1024
/** A job with less memory than this never waits for the others to free some. */
const LARGE_JOB_BYTES = 4 * 1024 * 1024
const MEASURE_EVERY_MS = 250

/**
 * The parts of an encoded answer. An undefined part sends nothing, and lets the job yield to the
 * event loop if its slice is over.
 */
export type Parts = Iterable<Uint8Array | undefined>

/**
 * Hands bytes to a connection, which calls `taken` with the size of each piece that has left the
 * process.
 */
export type Write = (bytes: Uint8Array, taken: (bytes: number) => void) => void

export class LongReads {
  readonly #service: Pick<Service, 'isReadable'>
  readonly #limits: Limits
  /** The jobs of each connection, oldest first. The first `longReadsMax` of them are running. */
  readonly #byConnection = new Map<object, Job[]>()
  /** The running jobs, oldest first. */
  readonly #running = new Set<Job>()
  /** The running jobs that wait for a slice of time. The first is next. */
  readonly #ready = new Set<Job>()
  /** The jobs that get no time to select keys until the next measurement of memory. */
  #held = new Set<Job>()
  #isScheduled = false
  #measuring: ReturnType<typeof setInterval> | undefined

  constructor(service: Pick<Service, 'isReadable'>, limits: Limits) {
    this.#service = service
    this.#limits = limits
  }

  /**
   * Calls `work` in the first slice of a new job. The job's methods reject with a Refusal once it
   * is aborted, or the call has ended. `heldBytes` is the memory that `work` already holds, which
   * counts even while the job waits to run.
   */
  async run<Result>(
    call: Call,
    work: (job: Job) => Promise<Result>,
    heldBytes = 0,
  ): Promise<Result> {
    const job: Job = new Job(() => this.#wantsTime(job))
    job.heldBytes = heldBytes
    const siblings = this.#byConnection.getOrInsert(call.reader, [])
    if (siblings.push(job) <= this.#limits.longReadsMax) this.#running.add(job)
    this.#measuring ??= setInterval(() => this.#measure(), MEASURE_EVERY_MS)
    call.onEnd((refusal) => job.abort(refusal))
    try {
      await job.nextSlice()
      return await work(job)
    } finally {
      call.onEnd(null)
      job.read?.release()
      siblings.splice(siblings.indexOf(job), 1)
      if (siblings.length === 0) this.#byConnection.delete(call.reader)
      this.#ended(job, siblings[this.#limits.longReadsMax - 1])
    }
  }

  #ended(job: Job, successor: Job | undefined): void {
    this.#ready.delete(job)
    if (this.#running.delete(job) && successor !== undefined) {
      this.#running.add(successor)
      this.#wantsTime(successor)
    }
    if (this.#running.size > 0) return
    clearInterval(this.#measuring)
    this.#measuring = undefined
    this.#held.clear()
  }

  #wantsTime(job: Job): void {
    if (!this.#running.has(job)) return
    this.#ready.add(job)
    this.#schedule()
  }

  readonly #schedule = (): void => {
    if (this.#isScheduled || this.#ready.size === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      if (this.#service.isReadable?.(this.#schedule) === false) return
      for (const job of this.#ready) {
        if (this.#held.has(job)) continue
        this.#ready.delete(job)
        job.resume()
        return this.#schedule()
      }
    })
  }

  /**
   * Enforces the idle and memory limits. Over the memory limit it aborts jobs of stalled clients
   * first, then the largest, but always spares one.
   */
  #measure(): void {
    const { longReadBytesMax, longReadIdleMsMax, stuckMsMax } = this.#limits
    const all = [...this.#byConnection.values()].flat()
    const waiting = all.filter((job) => job.heldBytes > 0 && !this.#running.has(job))
    const jobs = [...this.#running, ...waiting].map((job) => ({
      job,
      bytes: job.bytes,
      isStuck: job.idleMs > stuckMsMax,
    }))
    let total = jobs.reduce((sum, { bytes }) => sum + bytes, 0)
    const selecting = jobs.filter(({ job, bytes }) => job.isSelecting && bytes > LARGE_JOB_BYTES)
    this.#held = new Set(
      total > longReadBytesMax / 2 ? selecting.slice(1).map(({ job }) => job) : [],
    )
    jobs.sort((a, b) => Number(b.isStuck) - Number(a.isStuck) || b.bytes - a.bytes)
    for (const [at, { job, bytes }] of jobs.entries()) {
      if (job.idleMs > longReadIdleMsMax) {
        job.abort(refuse('timeout', `the client has read nothing for ${longReadIdleMsMax} ms`))
      } else if (total > longReadBytesMax && at < jobs.length - 1) {
        job.abort(
          refuse('overloaded', 'large reads take too much memory; set a limit, or try again later'),
        )
      } else continue
      total -= bytes
    }
    this.#schedule()
  }
}

export class Job {
  /** The frozen state that the job reads, if any. It is released when the job ends. */
  read: LongRead | null = null
  heldBytes = 0
  isSelecting = false
  readonly #wantsTime: () => void
  #wake: (() => void) | null = null
  #refusal: Refusal | null = null
  #sliceEndMs = 0
  #stepsLeft = 0
  #unreadBytes = 0
  /**
   * While the job waits for its client to read: when that wait began, or the client last read.
   * Otherwise null.
   */
  #stalledSinceMs: number | null = null

  constructor(wantsTime: () => void) {
    this.#wantsTime = wantsTime
  }

  get bytes(): number {
    return this.heldBytes + this.#unreadBytes + (this.read?.bytes() ?? 0)
  }

  /** For how long the job has waited without its client reading anything. */
  get idleMs(): number {
    return this.#stalledSinceMs === null ? 0 : performance.now() - this.#stalledSinceMs
  }

  /** Runs the work that finds the answer, and returns its result. */
  async select<Result>(work: Sliced<Result>): Promise<Result> {
    this.isSelecting = true
    let step = work.next()
    for (; !step.done; step = work.next()) if (this.#endsSlice()) await this.nextSlice()
    this.isSelecting = false
    return step.value
  }

  /** Makes and writes the parts at the pace at which the client reads them. */
  async send(parts: Parts, write: Write): Promise<void> {
    for (const part of parts) {
      if (part !== undefined && part.length > 0) {
        this.#unreadBytes += part.length
        write(part, this.#taken)
      }
      if (this.#endsSlice() || this.#unreadBytes >= UNREAD_BYTES_MAX) await this.nextSlice()
    }
  }

  /** Waits until the client has room for more, and it is this job's turn. */
  async nextSlice(): Promise<void> {
    if (this.#refusal === null) {
      if (this.#unreadBytes < UNREAD_BYTES_MAX) this.#wantsTime()
      else this.#stalledSinceMs = performance.now()
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (this.#refusal !== null) throw this.#refusal
    this.#sliceEndMs = performance.now() + SLICE_MS
    this.#stepsLeft = SLICE_STEPS
  }

  resume(): void {
    this.#wake?.()
  }

  abort(refusal: Refusal): void {
    this.#refusal ??= refusal
    this.#wake?.()
  }

  /** Counts a step, and returns whether it was the last of this slice. */
  #endsSlice(): boolean {
    return --this.#stepsLeft <= 0 || performance.now() >= this.#sliceEndMs
  }

  readonly #taken = (bytes: number): void => {
    this.#unreadBytes -= bytes
    if (this.#stalledSinceMs === null) return
    this.#stalledSinceMs = this.#unreadBytes < UNREAD_BYTES_MAX ? null : performance.now()
    if (this.#stalledSinceMs === null) this.#wantsTime()
  }
}
