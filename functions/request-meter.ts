/** Counts the requests of one function, and names those that have failed. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { performance } from 'node:perf_hooks'
import { Histogram } from '../base/pure/histogram.ts'
import type { Work } from '../protocol/host-ports.ts'

export class RequestMeter {
  /** If callers were refused, the address with the most connections. Whoever reads it clears it. */
  crowdedBy: string | undefined
  readonly #log: (line: string) => void
  #durations = new Histogram()
  #errors = 0
  #thrown = 0

  constructor(log: (line: string) => void) {
    this.#log = log
  }

  get work(): Work {
    const { counts, sumMs } = this.#durations
    return { counts: [...counts], sumMs, errors: this.#errors }
  }

  /**
   * `thrown` counts the status 500, which an exception gives. The host's own refusals have other
   * statuses.
   */
  get totals(): { readonly requests: number; readonly thrown: number } {
    const requests = this.#durations.counts.reduce((sum, count) => sum + count, 0)
    return { requests, thrown: this.#thrown }
  }

  /** The query is left out of the log, because it often holds a token. */
  watch({ method, url = '' }: IncomingMessage, outgoing: ServerResponse): void {
    const startMs = performance.now()
    outgoing.on('close', () => {
      this.#durations.add(performance.now() - startMs)
      if (outgoing.statusCode < 500) return
      this.#errors++
      if (outgoing.statusCode === 500) this.#thrown++
      this.#log(`${method} ${url.split('?', 1)[0]} has failed with status ${outgoing.statusCode}`)
    })
  }

  /** Returns the work since the last call. */
  take(): Work {
    const { work, crowdedBy } = this
    const thrown = this.#thrown
    this.#thrown = 0
    this.crowdedBy = undefined
    this.#durations = new Histogram()
    this.#errors = 0
    return { ...work, ...(thrown > 0 && { thrown }), ...(crowdedBy && { crowdedBy }) }
  }

  add({ counts, sumMs, errors, thrown = 0, crowdedBy }: Work): void {
    this.crowdedBy ??= crowdedBy
    const own = this.#durations
    own.counts.set(counts.map((count, at) => count + (own.counts[at] ?? 0)))
    own.sumMs += sumMs
    this.#errors += errors
    this.#thrown += thrown
  }
}
