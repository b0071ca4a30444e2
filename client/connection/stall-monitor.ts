/**
 * Notices that a node is alive but does not serve. Example: n1 leads and is cut off from n2 and n3. It accepts writes and answers status
 * requests, but commits nothing. A stall is only a reason to ask other nodes (scouts.ts): a busy cluster looks the same.
 */

/** With the time to dial, well under half a second. */
const PATIENCE_MS_MIN = 200
/** The default election timeout: after a silent fault there is no new leader before it. */
const PATIENCE_MS_MAX = 1_000
/** Added for each client of the node, so that a short pause does not make thousands dial at once. */
const PATIENCE_MS_PER_CLIENT = 0.25
/** After a blocked event loop, timers run before sockets are read. So a stall is confirmed by a second look. */
const CONFIRM_MS = 25
/** Between two reports of one stall. */
const AGAIN_MS = 100

export interface StallSubject {
  /** How many clients the node has. */
  readonly clients: number
  /** Something waits that only a node with a majority can answer. */
  readonly needsMajority: boolean
}

export class StallMonitor {
  readonly #subject: StallSubject
  readonly #stalled: () => void
  /**
   * Since when the client has waited without progress; null: it does not wait. An error is no progress, so calls with short timeouts add up
   * to a stall.
   */
  #sinceMs: number | null = null
  /** The length of the last wait that ended with progress. A slow cluster gets more patience. */
  #lastWaitMs = 0
  #phase: 'patient' | 'confirming' | 'stalled' = 'patient'
  #timer: ReturnType<typeof setTimeout> | null = null

  /** `stalled` is called repeatedly while the stall lasts. */
  constructor(subject: StallSubject, stalled: () => void) {
    this.#subject = subject
    this.#stalled = stalled
  }

  get isStalled(): boolean {
    return this.#phase === 'stalled' && this.#subject.needsMajority
  }

  /** Call when `needsMajority` may have become true. An idle client keeps no timer. */
  start(): void {
    if (!this.#subject.needsMajority) return
    this.#sinceMs ??= performance.now()
    if (this.#timer === null) this.#lookIn(Math.max(AGAIN_MS, this.#leftMs()))
  }

  /** The node has served a call that needs a majority. */
  progressed(nowMs: number): void {
    // The answers of one frame end one wait.
    if (this.#sinceMs !== null && this.#sinceMs < nowMs) this.#lastWaitMs = nowMs - this.#sinceMs
    this.restart(nowMs)
  }

  /** Gives the node its full time again, as when it has found a leader. */
  restart(nowMs: number): void {
    this.#sinceMs = this.#subject.needsMajority ? nowMs : null
    this.#phase = 'patient'
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }

  #leftMs(): number {
    const usualMs = Math.max(PATIENCE_MS_MIN, 2 * this.#lastWaitMs)
    const crowdMs = this.#subject.clients * PATIENCE_MS_PER_CLIENT
    const nowMs = performance.now()
    return (this.#sinceMs ?? nowMs) + Math.min(usualMs + crowdMs, PATIENCE_MS_MAX) - nowMs
  }

  #lookIn(delayMs: number): void {
    this.#timer = setTimeout(() => this.#look(), delayMs)
  }

  #look(): void {
    this.#timer = null
    if (!this.#subject.needsMajority) {
      this.#phase = 'patient'
      return
    }
    const leftMs = this.#leftMs()
    // The next wait may get less patience than this one.
    if (leftMs > 0) return this.#lookIn(Math.min(leftMs, PATIENCE_MS_MIN))
    this.#phase = this.#phase === 'patient' ? 'confirming' : 'stalled'
    this.#lookIn(this.#phase === 'confirming' ? CONFIRM_MS : AGAIN_MS)
    if (this.#phase === 'stalled') this.#stalled()
  }
}
