/**
 * The process of an application that uses the client library. It can be frozen as by SIGSTOP, sleep
 * with its machine, have its clocks set, be cut off from the nodes, and be killed.
 */
import type { Event, Runner, Timeline } from '../../../node/testing/timeline.ts'
import type { Surroundings, VirtualGlobals } from './virtual-globals.ts'

export interface AppHost {
  readonly timeline: Timeline
  readonly globals: VirtualGlobals
  readonly failed: (error: unknown) => void
}

/** Virtual time begins here, as for the nodes. */
const EPOCH_MS = Date.UTC(2026, 0, 1)
const PPM = 1_000_000
/** A timer of Node waits for one millisecond at least. */
const TIMER_MS_MIN = 1
/**
 * Until code that was frozen has run everything that was due, and until a lease has looked at the
 * clock behind a sleep (client/coordination/kept-lease.ts).
 */
const THAW_US = 100_000
const WAKE_US = 1_200_000

export class App implements Runner, Surroundings {
  readonly name: string
  readonly #host: AppHost
  readonly #clockPpm: number
  #isAlive = true
  #isFrozen = false
  #backlog: (() => void)[] = []
  /** For so long its machine has slept. The steady clock stands still then, and timers with it. */
  #sleptMs = 0
  #dateOffsetMs = 0
  /** From here on it knows what time it is. */
  awakeUs = 0
  isCutOff = false
  /**
   * Its machine sleeps now and then, or has its time of day set back. With both, neither clock
   * would tell how long a sleep was, and a holder could not know that its lock is lost.
   */
  readonly sleeps: boolean

  /** `clockPpm`: how fast its clocks run, parts per million of the true time. */
  constructor(
    name: string,
    { clockPpm, sleeps }: { clockPpm: number; sleeps: boolean },
    host: AppHost,
  ) {
    this.name = name
    this.sleeps = sleeps
    this.#clockPpm = clockPpm
    this.#host = host
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  get isRunning(): boolean {
    return this.#isAlive && !this.#isFrozen
  }

  steadyMs(): number {
    return this.#elapsedMs - this.#sleptMs
  }

  dateMs(): number {
    return EPOCH_MS + Math.floor(this.#elapsedMs + this.#dateOffsetMs)
  }

  get #elapsedMs(): number {
    return (this.#host.timeline.nowMs * this.#clockPpm) / PPM
  }

  after(delayMs: number, run: () => void): () => void {
    const dueMs = this.steadyMs() + Math.max(TIMER_MS_MIN, delayMs)
    let event: Event
    const arm = (): void => {
      const leftUs = ((dueMs - this.steadyMs()) * 1000 * PPM) / this.#clockPpm
      event = this.#host.timeline.after(Math.max(1, Math.ceil(leftUs)), fire, this)
    }
    const fire = (): void => {
      if (this.steadyMs() < dueMs) arm()
      else run()
    }
    arm()
    return () => {
      event.run = null
    }
  }

  run(run: () => void): void {
    if (!this.#isAlive) return
    if (this.#isFrozen) {
      this.#backlog.push(run)
      return
    }
    this.#host.globals.enter(this)
    try {
      run()
    } catch (error) {
      this.#host.failed(error)
    }
  }

  /** `isAsleep`: the machine sleeps with it. */
  freeze(durationUs: number, isAsleep: boolean): void {
    if (!this.isRunning) return
    this.#isFrozen = true
    const { timeline } = this.#host
    const fromMs = this.#elapsedMs
    timeline.after(durationUs, () => {
      if (isAsleep) this.#sleptMs += this.#elapsedMs - fromMs
      this.#isFrozen = false
      this.awakeUs = timeline.nowUs + (isAsleep ? WAKE_US : THAW_US)
      const backlog = this.#backlog
      this.#backlog = []
      for (const [position, event] of backlog.entries()) timeline.after(position, event, this)
    })
  }

  /** Sets the time of day. */
  setClock(byMs: number): void {
    this.#dateOffsetMs += byMs
  }

  kill(): void {
    this.#isAlive = false
    this.#backlog = []
  }
}
