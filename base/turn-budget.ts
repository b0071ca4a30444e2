/**
 * Limits the bytes that a stream handles in one event-loop turn. Node reads up to 2 MiB of a socket
 * at once, and writes until the kernel refuses.
 */

/** Encrypting, copying and saving this much takes a few milliseconds. */
export const TURN_BYTES = 256 * 1024
/** A smaller message is not bulk data, and never waits for a turn on account of its own size. */
export const BULK_BYTES_MIN = 32 * 1024

export class TurnBudget {
  readonly #renewed: () => void
  /**
   * The count spans turns until it reaches the limit, so that light traffic needs no callback in
   * each turn.
   */
  #bytes = 0

  /** `renewed` is called when the event loop has run after the budget was spent. */
  constructor(renewed: () => void) {
    this.#renewed = renewed
  }

  get isSpent(): boolean {
    return this.#bytes >= TURN_BYTES
  }

  spend(bytes: number): void {
    if (this.isSpent) return
    this.#bytes += bytes
    if (!this.isSpent) return
    setImmediate(() => {
      this.#bytes = 0
      this.#renewed()
    })
  }
}
