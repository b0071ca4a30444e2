/** Spaces transfers so that together they stay within a rate. Idle time earns no burst. */
export class RateLimit {
  #freeAtMs = 0

  /**
   * Books a transfer after those that are booked already, and returns how many ms it must wait.
   * `nowMs` is from the monotonic clock.
   */
  book(
    bytes: number,
    { bytesPerSecond, nowMs }: Readonly<Record<'bytesPerSecond' | 'nowMs', number>>,
  ): number {
    const startMs = Math.max(nowMs, this.#freeAtMs)
    this.#freeAtMs = startMs + (1000 * bytes) / bytesPerSecond
    return startMs - nowMs
  }
}
