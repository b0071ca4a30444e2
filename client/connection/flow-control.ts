/**
 * Limits how many requests a client has in flight: its *window*. An overloaded node refuses some as
 * `overloaded`, and a refusal costs it half as much as an answer. Clients that resent everything
 * would keep it busy with refusals. So the window halves when a request is refused, and grows with
 * each answer, like TCP's congestion window.
 *
 * Example: 200 clients with 1,000 open writes each meet a node that accepts 20,000. After a few
 * round trips each client sends about 100 at a time and queues the others. When the other clients
 * leave, its window is back at the maximum after about 70 round trips.
 */

/**
 * The largest window: enough for the 1,024 writes that a session may have unanswered, plus 1,024
 * reads.
 */
export const WINDOW_MAX = 2048
/** A full window of answers grows the window by one request plus this fraction of its size. */
const GROWTH = 1 / 16

export class RequestWindow {
  #size = WINDOW_MAX
  /**
   * The number of requests in flight at the last send. If it is below the window, a refusal halves
   * this number instead, because halving a window that was not filled might not reduce the load.
   */
  #used = 0
  /**
   * How many requests from before the last halving are unanswered. Their refusals do not halve the
   * window again.
   */
  #earlier = 0

  get size(): number {
    return Math.floor(this.#size)
  }

  sent(due: number): void {
    this.#used = due
  }

  answered(): void {
    if (this.#earlier > 0) this.#earlier--
    this.#size = Math.min(WINDOW_MAX, this.#size + 1 / this.#size + GROWTH)
  }

  /** Records an `overloaded` refusal. `due` is the number of other unanswered requests. */
  refused(due: number): void {
    if (this.#earlier > 0) {
      this.#earlier--
      return
    }
    this.#size = Math.max(1, Math.min(this.#size, this.#used) / 2)
    this.#earlier = due
  }

  /** Records that the connection ended, so that the requests in flight will get no answer. */
  lost(): void {
    this.#earlier = 0
  }
}
