/**
 * Tracks the base delay of a network path (its round trip without any queue), and the target delay
 * above it at which background senders slow down, as in LEDBAT (RFC 6817).
 *
 * On a radio or cable uplink the round trip varies even without a queue. The code calls that jitter
 * *wander*. A sender that slowed down for it would leave the uplink idle. So a delay that remains
 * after the sender has slowed down counts as jitter, and raises the target for some minutes.
 *
 * On a slow uplink, a delay just above the target may instead be the queue that other background
 * senders cause. In that case the target is raised only for a *trial*, and stays raised if the
 * total throughput of the node's senders grows by TRIAL_GAIN.
 */

/**
 * The queueing delay that background traffic may cause. A quarter of the base delay is added for
 * jitter.
 */
const QUEUE_MS = 25
/**
 * The base delay is the lowest round trip within this many periods, so it follows a changed route.
 */
const PERIODS = 6
const PERIOD_MS = 30_000
const DRAIN_MS = 300
/**
 * The most jitter that is tolerated. A longer delay above the base counts as the queue of other
 * traffic, which has priority.
 */
const WANDER_MS_MAX = 120
/**
 * Jitter is forgotten after this many short round trips in a row, over this time. A sender's own
 * queue hides that the jitter has ended, so this happens between two transfers.
 */
const CALM = { samples: 5, ms: 3000 }
/** Other background senders keep the delay at the target, or at most this far above it. */
const TOLERANCE_MS = 15
/** A sender counts as having slowed down when its rate is at most this share of its peak rate. */
const YIELDED_SHARE = 0.6
/**
 * After a sender has slowed down, its own queue gets SETTLE_MS to drain. The round trips are then
 * sampled for WATCH_MS.
 */
const SETTLE_MS = 500
const WATCH_MS = 1000
/** A trial must raise the uplink's throughput by this factor, within TRIAL_MS. */
const TRIAL_GAIN = 1.4
const TRIAL_MS = 1500
/**
 * No trial is made above this throughput, 14 Mbit/s. Senders that slow down because of jitter stay
 * below it.
 */
const TRIAL_BYTES_PER_MS_MAX = 1750

/**
 * Returns how much longer background senders should pause. All senders of a process pause together
 * at the start of each period. That empties the queue, whose delay they would otherwise mistake for
 * a part of the base delay.
 */
export function drainingMs(nowMs: number): number {
  return Math.max(0, DRAIN_MS - (nowMs % PERIOD_MS))
}

interface Pace {
  /**
   * The sender's current rate, in bytes per millisecond. Without a shared Uplink any unit will do.
   */
  readonly rate: number
  /** Whether the sender is at its minimum rate, and cannot slow down further. */
  readonly isLeast: boolean
  /** How far background senders may overshoot the target, because they send in bursts. */
  readonly slackMs?: number
}

/** The state that all background senders of one node share. */
export class Uplink {
  /** The total bytes that these senders have delivered. */
  bytes = 0
  /**
   * The end of the last trial of any sender. Until then the trial may cause the delay, so no sender
   * takes it for jitter.
   */
  trialEndMs = 0
}

/** The longest round trip that was put down to jitter, and the period in which it is forgotten. */
interface Wander {
  rttMs: number
  readonly untilPeriod: number
}

/** A moment, with the uplink's count of bytes. */
interface Since {
  readonly sinceMs: number
  readonly bytes: number
}

export class BaseDelay {
  /** The base delay. It is infinite before the first sample. */
  ms = Number.POSITIVE_INFINITY
  /** A round trip that the sender knows to occur on this path without any queue. */
  ownMs = 0
  readonly #minima: number[] = []
  #period = -1
  readonly #uplink: Uplink
  #wander: Wander = { rttMs: 0, untilPeriod: 0 }
  #trial: (Since & { readonly before: Wander; readonly bytesPerMs: number }) | null = null
  /**
   * When the next trial may begin. The pause after a failed trial doubles, because on a slow uplink
   * every trial fails.
   */
  #retry = { atMs: 0, pauseMs: TRIAL_MS }
  #peakRate = 0
  /** The round trips since the last one above the target of a line without jitter. */
  #calm = { sinceMs: 0, count: 0 }
  /**
   * Since when the sender has slowed down, and the round trips that were sampled once SETTLE_MS had
   * passed.
   */
  #yielding: (Since & { readonly seenMs: number[] }) | null = null

  /** A sender that counts no bytes on `uplink` makes no trials. */
  constructor(uplink = new Uplink()) {
    this.#uplink = uplink
  }

  /** How far the round trip rises above the base without a queue. */
  get wanderMs(): number {
    return Math.min(WANDER_MS_MAX, Math.max(0, Math.max(this.ownMs, this.#wander.rttMs) - this.ms))
  }

  get targetMs(): number {
    return Math.max(this.#plainTargetMs, this.ms + 1.25 * this.wanderMs)
  }

  get #plainTargetMs(): number {
    return this.ms + this.ms / 4 + QUEUE_MS
  }

  /** Whether this round trip is too long for jitter, so that only a queue explains it. */
  isQueued(rttMs: number): boolean {
    return rttMs > Math.max(this.targetMs, this.ms + WANDER_MS_MAX)
  }

  add(rttMs: number, nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    const leastMs = period === this.#period ? Math.min(rttMs, this.#minima.pop() ?? rttMs) : rttMs
    this.#period = period
    if (this.#minima.push(leastMs) > PERIODS) this.#minima.shift()
    this.ms = Math.min(...this.#minima)
    if (rttMs > this.#plainTargetMs) this.#calm = { sinceMs: nowMs, count: 0 }
    const isCalm = ++this.#calm.count > CALM.samples && nowMs > this.#calm.sinceMs + CALM.ms
    if (isCalm || period >= this.#wander.untilPeriod) this.#wander.rttMs = 0
  }

  /**
   * Records the sender's rate at this round trip, and raises the target if the delay stays high
   * although the sender has slowed down.
   */
  paced({ rate, isLeast, slackMs = 0 }: Pace, rttMs: number, nowMs: number): void {
    this.#judgeTrial(rttMs, nowMs)
    const { bytes, trialEndMs } = this.#uplink
    const isQueued = this.isQueued(rttMs)
    if (!isQueued) this.#peakRate = Math.max(this.#peakRate, rate)
    if (isQueued || nowMs < trialEndMs || !(isLeast || rate <= YIELDED_SHARE * this.#peakRate)) {
      this.#yielding = null
      return
    }
    const yielding = this.#yielding ?? { sinceMs: nowMs, bytes, seenMs: [] }
    this.#yielding = yielding
    if (nowMs - yielding.sinceMs >= SETTLE_MS) yielding.seenMs.push(rttMs)
    if (nowMs - yielding.sinceMs < SETTLE_MS + WATCH_MS) return
    this.#yielding = null
    const seenMs = yielding.seenMs.sort((a, b) => a - b)
    // The median ignores a lost packet, and the moment in which another sender begins.
    const excessMs = (seenMs[seenMs.length >> 1] as number) - this.targetMs
    if (excessMs <= TOLERANCE_MS + slackMs) {
      if (excessMs <= 0 || nowMs < this.#retry.atMs) return
      const bytesPerMs = this.#throughput(yielding, nowMs)
      // If the uplink was partly idle, its throughput could rise for other reasons than the trial.
      if (bytesPerMs < rate / 2 || bytesPerMs > TRIAL_BYTES_PER_MS_MAX) return
      this.#trial = { sinceMs: nowMs, bytes, before: this.#wander, bytesPerMs }
      this.#uplink.trialEndMs = nowMs + TRIAL_MS
    }
    this.#wander = { rttMs: seenMs.at(-1) as number, untilPeriod: this.#period + PERIODS }
    this.#peakRate = rate
  }

  /**
   * Keeps or reverts the raised target when a trial is over. A trial ends early once it has built a
   * queue, because the throughput cannot rise any further then.
   */
  #judgeTrial(rttMs: number, nowMs: number): void {
    const trial = this.#trial
    if (trial === null) return
    if (nowMs < trial.sinceMs + TRIAL_MS && rttMs < this.#wander.rttMs + TOLERANCE_MS / 2) return
    this.#trial = null
    if (this.#throughput(trial, nowMs) >= TRIAL_GAIN * trial.bytesPerMs) return
    this.#wander = trial.before
    const pauseMs = Math.min(2 * this.#retry.pauseMs, PERIOD_MS)
    this.#retry = { atMs: nowMs + pauseMs, pauseMs }
  }

  #throughput({ sinceMs, bytes }: Since, nowMs: number): number {
    return (this.#uplink.bytes - bytes) / (nowMs - sinceMs)
  }
}
