/**
 * Decides how fast a UDX stream sends, by a short form of BBR (Cardwell et al., ACM Queue, 2016),
 * which libudx uses too. It measures the path's bandwidth and its least round trip, and sends at
 * that bandwidth. So it fills no router's queue, and random loss does not slow it down. Pure.
 *
 *   phase     rate, times the bandwidth    it ends
 *   startup   2.9                          after three round trips without growth
 *   drain     0.75                         when the queue is gone
 *   cruise    1                            after six round trips
 *   probe     1.25                         after one round trip, and drain follows
 */

const PACKET_BYTES = 1200
const GAINS = { startup: 2.9, drain: 0.75, cruise: 1, probe: 1.25 } as const
const PHASE_ROUNDS = { startup: 3, drain: 8, cruise: 6, probe: 1 } as const
const NEXT = { startup: 'drain', drain: 'cruise', cruise: 'probe', probe: 'drain' } as const
const WINDOW_PACKETS = { first: 10, min: 4 }
/** The bandwidth is the highest of this many round trips. */
const BANDWIDTH_ROUNDS = 10
/** Timers and a busy event loop delay both ends by about this much. */
const SLACK_MS = 4
/**
 * When the measurement of the least round trip is this old, it is repeated, with so few bytes in
 * flight that no queue forms.
 */
const RTT_AGE_MS = 10_000
/**
 * The round trip that is assumed before the first sample. The first probe then comes after a
 * second, as in RFC 9002.
 */
const FIRST_RTT_MS = 333

/**
 * The state at the time a packet was sent. Its acknowledgement turns this into a bandwidth sample.
 */
export interface Departure {
  readonly sentMs: number
  readonly deliveredBytes: number
  readonly deliveredMs: number
  /** The send time of the packet that had last been acknowledged at that moment. */
  readonly lastSentMs: number
  /** Whether the writer had too little data to fill the link. */
  readonly isIdle: boolean
}

export class Congestion {
  /** The smoothed round trip, and its variation (RFC 6298). */
  rttMs = FIRST_RTT_MS
  jitterMs = FIRST_RTT_MS / 2
  minRttMs = FIRST_RTT_MS
  #minRttAtMs: number | null = null
  #remeasuring: { readonly untilRound: number; minRttMs: number } | null = null
  #phase: keyof typeof GAINS = 'startup'
  #phaseRounds = 0
  #round = 0
  #roundEndBytes = 0
  /** The highest bandwidth of each recent round trip, in bytes per ms, the present one last. */
  readonly #rates = [0]
  #rate = 0
  #startupRate = 0
  #deliveredBytes = 0
  #deliveredMs = 0
  #lastSentMs = 0
  #idleUntilBytes = 1

  get bytesPerMs(): number {
    const packets = this.#phase === 'startup' ? WINDOW_PACKETS.first : 1
    const floor = (packets * PACKET_BYTES) / (this.rttMs + SLACK_MS)
    return GAINS[this.#phase] * Math.max(this.#rate, floor)
  }

  /** How many bytes may be in flight. */
  get windowBytes(): number {
    const isStarting = this.#phase === 'startup'
    const gain = this.#remeasuring ? 0.5 : isStarting ? GAINS.startup : 2
    const packets = WINDOW_PACKETS[isStarting ? 'first' : 'min']
    return Math.max(gain * this.#pipeBytes, packets * PACKET_BYTES)
  }

  get #pipeBytes(): number {
    return this.#rate * (this.minRttMs + SLACK_MS)
  }

  depart(nowMs: number, flyingBytes: number): Departure {
    if (flyingBytes === 0) this.#deliveredMs = this.#lastSentMs = nowMs
    return {
      sentMs: nowMs,
      deliveredBytes: this.#deliveredBytes,
      deliveredMs: this.#deliveredMs,
      lastSentMs: this.#lastSentMs,
      isIdle: this.#deliveredBytes < this.#idleUntilBytes,
    }
  }

  /** Call it when more could be sent, but nothing is queued. */
  ranDry(flyingBytes: number): void {
    this.#idleUntilBytes = this.#deliveredBytes + flyingBytes + 1
  }

  sampleRtt(nowMs: number, sampleMs: number): void {
    if (this.#minRttAtMs === null) {
      this.rttMs = this.minRttMs = sampleMs
      this.jitterMs = sampleMs / 2
    }
    this.jitterMs += (Math.abs(sampleMs - this.rttMs) - this.jitterMs) / 4
    this.rttMs += (sampleMs - this.rttMs) / 8
    const again = this.#remeasuring
    if (again) again.minRttMs = Math.min(again.minRttMs, sampleMs)
    const isMeasured = again !== null && this.#round >= again.untilRound
    if (sampleMs <= this.minRttMs || isMeasured) {
      this.minRttMs = again?.minRttMs ?? sampleMs
      this.#minRttAtMs = nowMs
      this.#remeasuring = null
    } else if (nowMs > (this.#minRttAtMs ?? nowMs) + RTT_AGE_MS)
      this.#remeasuring ??= { untilRound: this.#round + 3, minRttMs: sampleMs }
  }

  /** `newest` is the last to be sent of the packets whose `bytes` were just acknowledged. */
  delivered(nowMs: number, bytes: number, newest: Departure, flyingBytes: number): void {
    this.#deliveredBytes += bytes
    this.#deliveredMs = nowMs
    this.#lastSentMs = newest.sentMs
    const isLimited = newest.isIdle || this.#remeasuring !== null
    if (newest.deliveredBytes >= this.#roundEndBytes) this.#endRound(isLimited)
    // Acknowledgements that arrive in a burst must not count for more than was sent.
    const spanMs = Math.max(nowMs - newest.deliveredMs, newest.sentMs - newest.lastSentMs)
    const rate = (this.#deliveredBytes - newest.deliveredBytes) / Math.max(spanMs, this.minRttMs, 1)
    this.#rates.push(Math.max(this.#rates.pop() ?? 0, rate))
    this.#rate = Math.max(...this.#rates)
    if (this.#phase === 'drain' && flyingBytes <= this.#pipeBytes) this.#nextPhase()
  }

  /**
   * Ends a round trip. One in which the sender did not fill the link says nothing about the
   * bandwidth, so it does not age the earlier samples.
   */
  #endRound(isLimited: boolean): void {
    this.#round++
    this.#roundEndBytes = this.#deliveredBytes
    if (isLimited && this.#phase === 'startup') return
    if (!isLimited && this.#rates.push(0) > BANDWIDTH_ROUNDS) this.#rates.shift()
    if (this.#phase === 'startup' && this.#rate > GAINS.probe * this.#startupRate) {
      this.#startupRate = this.#rate
      this.#phaseRounds = 0
    } else if (++this.#phaseRounds >= PHASE_ROUNDS[this.#phase]) this.#nextPhase()
  }

  #nextPhase(): void {
    this.#phase = NEXT[this.#phase]
    this.#phaseRounds = 0
  }
}
