/** What a workerd process has yet to finish, as far as its host knows. */
import { decodeJsonObject } from '../../base/json.ts'

/**
 * The answer to a ping (inside/background.ts). A script in the older service-worker format gives
 * none.
 */
export interface WorkReport {
  /** The number of unfinished `waitUntil` tasks. */
  readonly tasks: number
  readonly newestAgeMs: number
  /** How often a server's program has ended in this process. */
  readonly serverEnds: number
  /** Whether a request to start the server has succeeded. */
  readonly isListening: boolean
}

/** As on Cloudflare, a task has this long after its response. */
export const WAIT_UNTIL_MS = 30_000

export class OpenWork {
  /** Requests and events. */
  requests = 0
  /** WebSockets and RPC connections, which may never end. */
  sockets = 0
  readonly #clock: { readonly nowMs: number }
  #usedMs: number | null = null
  #report: Partial<WorkReport> = {}
  /**
   * The number of reports since the last work has ended. The first of them may have been made
   * before that end.
   */
  #reports = 0

  constructor(clock: { readonly nowMs: number }) {
    this.#clock = clock
  }

  /** Returns the function to call at the work's end. */
  begin(kind: 'requests' | 'sockets'): () => void {
    this[kind]++
    return () => {
      this[kind]--
      this.#usedMs = this.#clock.nowMs
      this.#reports = 0
    }
  }

  hear(report: Uint8Array): void {
    this.#report = decodeJsonObject(report) ?? {}
    this.#reports++
  }

  get wasUsed(): boolean {
    return this.#usedMs !== null
  }

  /** The time since the last work from the host has ended. It is negative while some is open. */
  get idleMs(): number {
    return this.requests + this.sockets > 0 ? -1 : this.#unusedMs
  }

  /** Whether a `waitUntil` task may still be running, and has not used up WAIT_UNTIL_MS. */
  get hasTasks(): boolean {
    const { tasks, newestAgeMs = 0 } = this.#report
    if (this.#reports < 2) return true
    if (tasks === undefined) return this.wasUsed && this.#unusedMs <= WAIT_UNTIL_MS
    return tasks > 0 && Math.min(newestAgeMs, this.#unusedMs) <= WAIT_UNTIL_MS
  }

  get serverEnds(): number {
    return this.#report.serverEnds ?? 0
  }

  get tasks(): number {
    return this.#report.tasks ?? 0
  }

  get #unusedMs(): number {
    return this.#clock.nowMs - (this.#usedMs ?? 0)
  }
}
