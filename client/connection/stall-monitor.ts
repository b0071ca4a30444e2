/**
 * Notices that a node is alive but does not serve. Example: n1 leads and is cut off from n2 and n3.
 * It accepts writes and answers status requests, but commits nothing. A stall is only a reason to
 * ask other nodes (scouts.ts): a busy cluster looks the same.
 */

/**
 * The shortest wait that counts as a stall. Together with a dial it stays well under half a second.
 */
const PATIENCE_MS_MIN = 200
/**
 * The longest wait before a stall is reported. It is the default election timeout: after a silent
 * fault there is no new leader any sooner.
 */
const PATIENCE_MS_MAX = 1_000
/**
 * Added for each client of the node, so that a short pause does not make thousands dial at once.
 */
const PATIENCE_MS_PER_CLIENT = 0.25
/**
 * The delay of a second check that confirms a stall. After a blocked event loop, timers run before
 * sockets are read, so the first check may miss an answer that has already arrived.
 */
const CONFIRM_MS = 25
/** The interval between two reports of the same stall. */
const AGAIN_MS = 100

export interface StallSubject {
  /** How many clients the node has. */
  readonly clients: number
  /** Whether a pending call can be answered only by a node with a majority. */
  readonly needsMajority: boolean
}

export class StallMonitor {
  readonly #subject: StallSubject
  readonly #stalled: () => void
  /**
   * When the wait without progress began, or null when the client is not waiting. An error is not
   * progress, so calls with short timeouts add up to a stall.
   */
  #sinceMs: number | null = null
  /**
   * The length of the last wait that ended with progress. The stall timeout grows with it, so that
   * a slow cluster is not taken for a stalled one.
   */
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
    // Only the first answer of a frame measures the wait. The others have the same `nowMs`.
    if (this.#sinceMs !== null && this.#sinceMs < nowMs) this.#lastWaitMs = nowMs - this.#sinceMs
    this.restart(nowMs)
  }

  /** Restarts the stall timeout, for example when the node has found a leader. */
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
    // The sleep is capped, because the timeout may shrink before the timer fires.
    if (leftMs > 0) return this.#lookIn(Math.min(leftMs, PATIENCE_MS_MIN))
    this.#phase = this.#phase === 'patient' ? 'confirming' : 'stalled'
    this.#lookIn(this.#phase === 'confirming' ? CONFIRM_MS : AGAIN_MS)
    if (this.#phase === 'stalled') this.#stalled()
  }
}
