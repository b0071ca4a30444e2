/**
 * The round trip of a path without any queue, and the target above it, as in LEDBAT (RFC 6817).
 *
 * On a radio or cable line the round trip wanders without any queue, and a sender that yields to
 * that delay would leave the line idle. So a delay that stays after the sender has yielded
 * counts as the line's own, and raises the target for some minutes.
 *
 * A delay just above the target may also be the queue of such senders on a thin line. Then the
 * higher target is only tried, and stays if all senders together get much more through.
 */

/** The queue that background traffic may cause. A quarter of the base delay is added for jitter. */
const QUEUE_MS = 25
/** The base delay is the least of this many periods, so it follows a changed route. */
const PERIODS = 6
const PERIOD_MS = 30_000
const DRAIN_MS = 300
/** A longer delay above the base is taken for the queue of other traffic, which goes first. */
const WANDER_MS_MAX = 120
/** Other senders of this kind hold the delay at the target, or this little above it. */
const TOLERANCE_MS = 15
/** A sender has yielded when it is down to this share of its highest rate. */
const YIELDED_SHARE = 0.6
/** After yielding, the sender's own queue gets time to drain. Then the delay is watched. */
const SETTLE_MS = 500
const WATCH_MS = 1000
/** A trial must raise the uplink's throughput by this factor, and has this long for it. */
const TRIAL_GAIN = 1.4
const TRIAL_MS = 1500
/** Senders that yield to a line's own delay settle below this throughput, which is 14 Mbit/s. */
const TRIAL_BYTES_PER_MS_MAX = 1750

/**
 * Returns for how long senders should still hold back. They do so at the start of each period, all
 * of one process at once. That empties the queue, which they would otherwise take for the base.
 */
export function drainingMs(nowMs: number): number {
  return Math.max(0, DRAIN_MS - (nowMs % PERIOD_MS))
}

interface Pace {
  /** It is in bytes per millisecond, or without an Uplink in any unit. */
  readonly rate: number
  /** The sender yields no further. */
  readonly isLeast: boolean
  /** How far such senders may miss the target, because they send in pieces. */
  readonly slackMs?: number
}

/** What the senders of one node share. */
export class Uplink {
  /** The bytes that they have got through. */
  bytes = 0
  /** Until then a delay may come from the trial of one of them, so the others do not judge it. */
  trialEndMs = 0
}

/** The longest round trip that was the line's own, and the period in which it is forgotten. */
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
  /** It is infinite before the first sample. */
  ms = Number.POSITIVE_INFINITY
  /** A round trip that the sender knows to be the line's own. */
  ownMs = 0
  readonly #minima: number[] = []
  #period = -1
  readonly #uplink: Uplink
  #wander: Wander = { rttMs: 0, untilPeriod: 0 }
  #trial: (Since & { readonly before: Wander; readonly bytesPerMs: number }) | null = null
  /** The pause after a failed trial doubles, because on a thin line each one fails. */
  #retry = { atMs: 0, pauseMs: TRIAL_MS }
  #peakRate = 0
  /** Since when the sender has held back, and the round trips after SETTLE_MS of that. */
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
    return this.ms + Math.max(this.ms / 4 + QUEUE_MS, 1.25 * this.wanderMs)
  }

  /** Whether only a queue explains this round trip. */
  isQueued(rttMs: number): boolean {
    return rttMs > Math.max(this.targetMs, this.ms + WANDER_MS_MAX)
  }

  add(rttMs: number, nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    const leastMs = period === this.#period ? Math.min(rttMs, this.#minima.pop() ?? rttMs) : rttMs
    this.#period = period
    if (this.#minima.push(leastMs) > PERIODS) this.#minima.shift()
    this.ms = Math.min(...this.#minima)
    if (period >= this.#wander.untilPeriod) this.#wander.rttMs = 0
  }

  /** Notes how the sender runs at this round trip. */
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
      // An uplink that was partly idle would gain without any trial.
      if (bytesPerMs < rate / 2 || bytesPerMs > TRIAL_BYTES_PER_MS_MAX) return
      this.#trial = { sinceMs: nowMs, bytes, before: this.#wander, bytesPerMs }
      this.#uplink.trialEndMs = nowMs + TRIAL_MS
    }
    this.#wander = { rttMs: seenMs.at(-1) as number, untilPeriod: this.#period + PERIODS }
    this.#peakRate = rate
  }

  /** A trial ends early once it has built a queue, because no more can get through then. */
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
