/**
 * Paces the uploads of a backup, so that they leave only a short queue in the home's router. An S3
 * server acknowledges no part of a body, so the time to open a TCP connection to it measures that
 * queue. That needs no other member, and costs no request.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { BaseDelay, drainingMs } from '../../base/pure/base-delay.ts'
import { RateLimit } from '../../base/pure/rate-limit.ts'

export const PROBE_MS = 250
/** A lost SYN is repeated after a second, so a later answer measures nothing. */
const PROBE_MS_MAX = 900
/** A target that is nearer than this is on the LAN. */
const LAN_MS = 3
const BYTES_PER_SECOND = { first: 256 * 1024, min: 64 * 1024 }
const PIECE_MS = 10
/** After this many probes without a queue, the rate grows quickly. */
const CALM_PROBES = 4
/**
 * At the start the rate grows through this many delays that the line itself may cause. Otherwise a
 * wandering round trip would hold it wherever it happens to be. Some probes that meet a queue end
 * the start; a single one may show only that this machine was busy.
 */
const START = { probes: 40, factor: 1.12, queued: 3 }

/** Derives the rate from the probes. It does no I/O. */
export class LineRate {
  bytesPerSecond = BYTES_PER_SECOND.first
  readonly base = new BaseDelay()
  #lastMs: number | null = null
  #calm = CALM_PROBES
  /** The probes of the start that were not calm, or null after it. */
  #start: { readonly rttMs: number; readonly bytesPerSecond: number }[] | null = []

  /** `sentPerSecond` is what has really left since the last probe. */
  probed(rttMs: number, sentPerSecond: number, nowMs: number): void {
    const { base } = this
    base.add(rttMs, nowMs)
    const rate = this.bytesPerSecond
    base.paced({ rate, isLeast: rate < 2 * BYTES_PER_SECOND.min }, rttMs, nowMs)
    const spareMs = base.targetMs - rttMs
    const riseMs = rttMs - (this.#lastMs ?? rttMs)
    this.#lastMs = rttMs
    this.#calm = spareMs > 2 * (rttMs - base.ms - base.wanderMs) ? this.#calm + 1 : 0
    // A queue that rises by a tenth of the time shows a rate that is a tenth too high.
    const steering = 1 + (0.3 * spareMs - 0.7 * riseMs) / PROBE_MS
    const isCalm = this.#calm >= CALM_PROBES
    const isUsed = sentPerSecond > this.bytesPerSecond / 2
    if (!isCalm && isUsed) this.#noteStart(rttMs)
    const least = this.#start === null || base.isQueued(rttMs) ? 0.7 : START.factor
    const factor = isCalm ? 1.2 : Math.min(1.3, Math.max(least, steering))
    // An unused rate must not grow.
    const proven = Math.max(this.bytesPerSecond, 1.5 * sentPerSecond)
    this.bytesPerSecond = Math.max(
      BYTES_PER_SECOND.min,
      Math.min(proven, factor * this.bytesPerSecond),
    )
  }

  /** The delays at half of the rate that ends the start were not caused by this sender. */
  #noteStart(rttMs: number): void {
    const start = this.#start
    const { bytesPerSecond, base } = this
    if (start === null) return
    start.push({ rttMs, bytesPerSecond })
    const queued = start.filter((one) => base.isQueued(one.rttMs))
    if (queued.length < START.queued && start.length < START.probes) return
    this.#start = null
    const early = start.filter((one) => one.bytesPerSecond <= bytesPerSecond / 2)
    if (early.length >= CALM_PROBES)
      base.ownMs = early.map((one) => one.rttMs).sort((a, b) => a - b)[early.length >> 1] ?? 0
  }
}

export class LinePace {
  /** The far end of the last connection to the target. */
  peer: { readonly host: string; readonly port: number } | null = null
  readonly #rate = new LineRate()
  readonly #limit = new RateLimit()
  #probedMs = Number.NEGATIVE_INFINITY
  #probing: Promise<void> | null = null
  #sentBytes = 0

  /** Yields the body piece by piece. All bodies together keep to the rate. */
  async *pieces(body: Uint8Array): AsyncGenerator<Uint8Array> {
    const { base } = this.#rate
    for (let at = 0; at < body.length; ) {
      if (base.ms >= LAN_MS) this.#probeIfDue()
      if (!Number.isFinite(base.ms)) await this.#probing
      if (base.ms < LAN_MS || !Number.isFinite(base.ms)) return yield body.subarray(at)
      const { bytesPerSecond } = this.#rate
      const nowMs = performance.now()
      const piece = body.subarray(at, at + Math.ceil((bytesPerSecond * PIECE_MS) / 1000))
      const pauseMs = drainingMs(nowMs)
      await sleep(
        pauseMs + this.#limit.book(piece.length, { bytesPerSecond, nowMs: nowMs + pauseMs }),
      )
      at += piece.length
      this.#sentBytes += piece.length
      yield piece
    }
  }

  #probeIfDue(): void {
    const startMs = performance.now()
    if (this.peer === null || this.#probing !== null || startMs < this.#probedMs + PROBE_MS) return
    const sentPerSecond = (1000 * this.#sentBytes) / (startMs - this.#probedMs)
    this.#probedMs = startMs
    this.#sentBytes = 0
    const socket = connect(this.peer).on('error', () => {})
    this.#probing = once(socket, 'connect', { signal: AbortSignal.timeout(PROBE_MS_MAX) })
      .then(
        () => this.#rate.probed(performance.now() - startMs, sentPerSecond, startMs),
        () => {},
      )
      .finally(() => {
        socket.destroy()
        this.#probing = null
      })
  }
}
