/**
 * Bounds what streams may have in flight on a link, so that uploads and repair leave only a short
 * queue in the router, and yield to other traffic. It takes the base delay and the fixed target
 * from LEDBAT (RFC 6817). It runs above TCP, and sees round trips instead of one-way delays.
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
 * The best of this many samples counts. A lost packet or a busy peer delays a few without a queue.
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

  /** A ping that left behind `inFlightBytes` was answered after `rttMs`. */
  sample(inFlightBytes: number, rttMs: number, nowMs: number): void {
    this.base.add(rttMs, nowMs)
    const ratio = this.base.targetMs / rttMs
    // At the measured rate, this much in flight would meet the target. Below the target a smaller
    // value shows only that there was little to send.
    const fitting = inFlightBytes * ratio + FAIRNESS_BYTES
    const estimate = ratio > 1 ? Math.max(fitting, this.#sizeBytes) : fitting
    if (this.#estimates.push(estimate) > SAMPLES) this.#estimates.shift()
    if (this.#roundTripsMs.push(rttMs) > SAMPLES) this.#roundTripsMs.shift()
    const bestMs = Math.min(...this.#roundTripsMs)
    const leastBytes = Math.max(BYTES_MIN, BYTES_PER_MS_MIN * bestMs)
    this.#sizeBytes = Math.max(leastBytes, ...this.#estimates)
    // Just above the least window, FAIRNESS_BYTES already balance what the delay takes away.
    const isLeast = this.#sizeBytes < 2 * leastBytes
    const rate = this.#sizeBytes / bestMs
    this.base.paced({ rate, isLeast, slackMs: PIECE_BYTES_MIN / rate }, bestMs, nowMs)
  }
}
