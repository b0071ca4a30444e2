/**
 * Paces the uploads of a backup, so that they keep the queue in the uplink's router short. An S3
 * server does not acknowledge parts of a body, so the queueing delay is measured by probes that
 * time a TCP connect to the server. That needs no other member, and no S3 request.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { BaseDelay, drainingMs } from '../../base/pure/base-delay.ts'
import { RateLimit } from '../../base/pure/rate-limit.ts'

export const PROBE_MS = 250
/** A slower probe is discarded, because it may only show a lost SYN, which is resent after 1 s. */
const PROBE_MS_MAX = 900
/** A target with a shorter round trip than this is on the LAN, and uploads to it are not paced. */
const LAN_MS = 3
const BYTES_PER_SECOND = { first: 256 * 1024, min: 64 * 1024 }
const PIECE_MS = 10
/** After this many probes without a queue, the rate grows quickly. */
const CALM_PROBES = 4
/**
 * The start phase. The rate grows by at least `factor` per probe, despite small delays, because
 * those may be the uplink's own jitter, which would otherwise hold the rate down. The phase ends
 * after `probes` delayed probes, or after `queued` probes that show a real queue. One such probe is
 * not enough, because this machine may just have been busy.
 */
const START = { probes: 40, factor: 1.12, queued: 3 }

/** Derives the upload rate from the probes. It does no I/O. */
export class UplinkRate {
  bytesPerSecond = BYTES_PER_SECOND.first
  readonly base = new BaseDelay()
  #lastMs: number | null = null
  #calm = CALM_PROBES
  /** The delayed probes of the start phase, or null once that has ended. */
  #start: { readonly rttMs: number; readonly bytesPerSecond: number }[] | null = []

  /** Takes a probe's result. `sentPerSecond` is the actual rate since the last probe. */
  probed(rttMs: number, sentPerSecond: number, nowMs: number): void {
    const { base } = this
    base.add(rttMs, nowMs)
    const rate = this.bytesPerSecond
    base.paced({ rate, isLeast: rate < 2 * BYTES_PER_SECOND.min }, rttMs, nowMs)
    const spareMs = base.targetMs - rttMs
    const riseMs = rttMs - (this.#lastMs ?? rttMs)
    this.#lastMs = rttMs
    this.#calm = spareMs > 2 * (rttMs - base.ms - base.wanderMs) ? this.#calm + 1 : 0
    // If the delay grows by a tenth of the elapsed time, the rate is a tenth too high.
    const steering = 1 + (0.3 * spareMs - 0.7 * riseMs) / PROBE_MS
    const isCalm = this.#calm >= CALM_PROBES
    const isUsed = sentPerSecond > this.bytesPerSecond / 2
    if (!isCalm && isUsed) this.#noteStart(rttMs)
    const least = this.#start === null || base.isQueued(rttMs) ? 0.7 : START.factor
    const factor = isCalm ? 1.2 : Math.min(1.3, Math.max(least, steering))
    // Do not raise the limit far above what is actually being sent.
    const proven = Math.max(this.bytesPerSecond, 1.5 * sentPerSecond)
    this.bytesPerSecond = Math.max(
      BYTES_PER_SECOND.min,
      Math.min(proven, factor * this.bytesPerSecond),
    )
  }

  /**
   * Records a delayed probe, and ends the start phase if it is over. The delays that were seen at
   * half the final rate or less were not caused by this sender, so their median is taken as the
   * uplink's own delay.
   */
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

export class UplinkPace {
  /** The target's address, from the last connection. The probes go there. */
  peer: { readonly host: string; readonly port: number } | null = null
  readonly #rate = new UplinkRate()
  readonly #limit = new RateLimit()
  #probedMs = Number.NEGATIVE_INFINITY
  #probing: Promise<void> | null = null
  #sentBytes = 0

  /** Yields the body piece by piece. All bodies together keep to the rate. */
  async *pieces(body: Uint8Array): AsyncGenerator<Uint8Array> {
    const { base } = this.#rate
    for (let at = 0; at < body.length;) {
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
