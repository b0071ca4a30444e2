/**
 * Measures for how long clients may have been unable to renew their leases: the time in which this
 * node knew no leader or was stalled. If the node then leads, its next time entry reports that
 * outage, and the leases that it endangered are extended (`Leases.extend`). Pure.
 */

/**
 * The cap on a reported outage. A node that has just started assumes this length, because it cannot
 * know how long the cluster was down.
 */
const OUTAGE_MS_MAX = 60_000
/**
 * An outage is forgotten after this many election timeouts with a leader: if the outage was
 * cluster-wide, that leader has reported it by then.
 */
const STEADY_TIMEOUTS = 3

export class OutageMeter {
  readonly #electionMs: number
  #lostMs = 0
  #steadyMs = 0
  #hasJustStarted = true

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  /**
   * The time without a leader, plus one election timeout for noticing the loss. It is 0 if that
   * time was below one timeout, as in a normal election.
   */
  get outageMs(): number {
    if (this.#hasJustStarted) return OUTAGE_MS_MAX
    if (this.#lostMs < this.#electionMs) return 0
    return Math.min(Math.ceil(this.#lostMs + this.#electionMs), OUTAGE_MS_MAX)
  }

  tick(elapsedMs: number, hasLeader: boolean): void {
    const isLost = !hasLeader || elapsedMs > this.#electionMs
    if (isLost) this.#lostMs += elapsedMs
    this.#steadyMs = isLost ? 0 : this.#steadyMs + elapsedMs
    if (this.#steadyMs > STEADY_TIMEOUTS * this.#electionMs) this.clear()
  }

  /**
   * Drops the outage that is assumed at startup. Call it on applying a time entry of the current
   * leader, which has reported any real outage.
   */
  joined(): void {
    if (this.#hasJustStarted) this.clear()
  }

  clear(): void {
    this.#lostMs = 0
    this.#hasJustStarted = false
  }
}
