/** Counts the requests of one function, and names those that have failed. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { performance } from 'node:perf_hooks'
import { Histogram } from '../base/pure/histogram.ts'
import type { Work } from '../protocol/host-ports.ts'

export class RequestMeter {
  readonly #log: (line: string) => void
  #durations = new Histogram()
  #errors = 0

  constructor(log: (line: string) => void) {
    this.#log = log
  }

  get work(): Work {
    const { counts, sumMs } = this.#durations
    return { counts: [...counts], sumMs, errors: this.#errors }
  }

  /** The query is left out of the log, because it often holds a token. */
  watch({ method, url = '' }: IncomingMessage, outgoing: ServerResponse): void {
    const startMs = performance.now()
    outgoing.on('close', () => {
      this.#durations.add(performance.now() - startMs)
      if (outgoing.statusCode < 500) return
      this.#errors++
      this.#log(`${method} ${url.split('?', 1)[0]} has failed with status ${outgoing.statusCode}`)
    })
  }

  /** Returns the work since the last call. */
  take(): Work {
    const { work } = this
    this.#durations = new Histogram()
    this.#errors = 0
    return work
  }

  add({ counts, sumMs, errors }: Work): void {
    const own = this.#durations
    own.counts.set(counts.map((count, at) => count + (own.counts[at] ?? 0)))
    own.sumMs += sumMs
    this.#errors += errors
  }
}
