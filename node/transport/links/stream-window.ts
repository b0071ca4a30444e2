/**
 * Bounds what the byte streams between members (member-streams.ts) may have in flight on a link, so
 * that uploads and repair leave only a short queue in the router, and yield to other traffic. As in
 * LEDBAT (RFC 6817), the window aims at a *target* delay: the round trip without any queue, plus a
 * margin (`BaseDelay.targetMs`). It runs above TCP, and sees round trips instead of one-way delays.
 */
import { BaseDelay, drainingMs, type Uplink } from '../../../base/pure/base-delay.ts'

const FIRST_BYTES = 32 * 1024
const BYTES_MIN = 16 * 1024
/** Streams yield only down to this rate, so that other traffic makes none of them time out. */
const BYTES_PER_MS_MIN = 200
/**
 * Each link wants this much more than its share, so links on one uplink converge to equal shares.
 */
const FAIRNESS_BYTES = 1024
/**
 * The best of this many round-trip samples counts, because a lost packet or a busy peer delays a
 * few of them even when there is no queue.
 */
const SAMPLES = 12
const DRAIN_BYTES = 4 * 1024
export const PIECE_BYTES_MIN = 4 * 1024

export class StreamWindow {
  #sizeBytes = FIRST_BYTES
  readonly #estimates: number[] = []
  readonly #roundTripsMs: number[] = []
  readonly base: BaseDelay

  constructor(uplink: Uplink) {
    this.base = new BaseDelay(uplink)
  }

  sizeBytes(nowMs: number): number {
    return drainingMs(nowMs) > 0 ? DRAIN_BYTES : this.#sizeBytes
  }

  /**
   * Shrinks the window after the link was idle, because the path may have become slower unnoticed.
   */
  restart(): void {
    this.#sizeBytes = Math.min(this.#sizeBytes, FIRST_BYTES)
    this.#estimates.length = 0
  }

  /**
   * Records that a ping was answered after `rttMs`. It was sent while `inFlightBytes` of streams
   * were in flight ahead of it.
   */
  sample(inFlightBytes: number, rttMs: number, nowMs: number): void {
    this.base.add(rttMs, nowMs)
    const ratio = this.base.targetMs / rttMs
    // At the measured rate, this much in flight would meet the target. While the delay is below the
    // target, a result smaller than the window shows only that there was little to send, so it does
    // not shrink the window.
    const fitting = inFlightBytes * ratio + FAIRNESS_BYTES
    const estimate = ratio > 1 ? Math.max(fitting, this.#sizeBytes) : fitting
    if (this.#estimates.push(estimate) > SAMPLES) this.#estimates.shift()
    if (this.#roundTripsMs.push(rttMs) > SAMPLES) this.#roundTripsMs.shift()
    const bestMs = Math.min(...this.#roundTripsMs)
    const leastBytes = Math.max(BYTES_MIN, BYTES_PER_MS_MIN * bestMs)
    this.#sizeBytes = Math.max(leastBytes, ...this.#estimates)
    // A window below twice the minimum counts as minimal. It may never shrink all the way, because
    // FAIRNESS_BYTES adds back what a long delay takes away.
    const isLeast = this.#sizeBytes < 2 * leastBytes
    const rate = this.#sizeBytes / bestMs
    this.base.paced({ rate, isLeast, slackMs: PIECE_BYTES_MIN / rate }, bestMs, nowMs)
  }
}
