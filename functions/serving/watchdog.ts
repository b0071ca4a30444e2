/**
 * The time limits of a function's process, and its end on a machine that runs out of memory. Its
 * clock advances with each ping, so a suspension of the machine counts as one second.
 */
import { memoryShortage } from '../memory-shortage.ts'

const PING_MS = 1000
/** A process that answers no ping for this long, as in an endless loop, is killed. */
const SILENT_MS_MAX = 10_000
const EVENT_MS_MAX = 15 * 60_000

export class Watchdog {
  nowMs = 0
  #heardMs = 0
  readonly #deadlines = new Set<{ readonly atMs: number; readonly problem: string }>()

  /** Pings the process until it has ended. */
  watch(
    process: { readonly ended: Promise<unknown>; kill(problem: string): void },
    ping: () => void,
  ): void {
    const timer = setInterval(() => {
      this.nowMs += PING_MS
      for (const { atMs, problem } of this.#deadlines) if (this.nowMs > atMs) process.kill(problem)
      const shortage = memoryShortage()
      if (shortage !== null) return process.kill(shortage)
      if (this.nowMs - this.#heardMs <= SILENT_MS_MAX) return ping()
      process.kill(`it did not answer for ${SILENT_MS_MAX / 1000} s: its event loop may be blocked`)
    }, PING_MS)
    void process.ended.then(() => clearInterval(timer))
  }

  /** Records a sign of life. `graceMs` extends the time within which the next one is due. */
  heard(graceMs = 0): void {
    this.#heardMs = this.nowMs + graceMs
  }

  /** Kills the process after `durationMs`. Returns a function that cancels the deadline. */
  limit(durationMs: number, problem: string): () => void {
    const deadline = { atMs: this.nowMs + durationMs, problem }
    this.#deadlines.add(deadline)
    return () => void this.#deadlines.delete(deadline)
  }

  limitEvent(event: string): () => void {
    return this.limit(EVENT_MS_MAX, `${event} did not end within ${EVENT_MS_MAX / 60_000} minutes`)
  }
}
