/**
 * Measures for how long clients may have been unable to renew their leases: the time in which this node knew no leader or stood still. If the node
 * then leads, its next time entry reports that outage, and the leases that it endangered are extended (`Leases.extend`). Pure.
 */

/** A node that has just started cannot know how long the cluster was down, and assumes this. Longer outages count as no more. */
const OUTAGE_MS_MAX = 60_000
/** An outage is forgotten after this many election timeouts under a leader: if it was one of the whole cluster, that leader has reported it. */
const STEADY_TIMEOUTS = 3

export class OutageMeter {
  readonly #electionMs: number
  #lostMs = 0
  #steadyMs = 0
  #hasJustStarted = true

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  /** The length of the outage, or 0 if there was none or only an ordinary election. It includes the timeout in which the loss went unnoticed. */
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

  /** Records that the present leader keeps the time, and so has dealt with any outage before this node's start. */
  joined(): void {
    if (this.#hasJustStarted) this.clear()
  }

  clear(): void {
    this.#lostMs = 0
    this.#hasJustStarted = false
  }
}
