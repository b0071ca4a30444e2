/**
 * How many requests a client keeps with its node. A node that has too much to do refuses some as `overloaded`, and a refusal costs it half
 * as much as an answer. Clients that send everything again would keep it busy with refusals. So the window halves when a request is refused,
 * and grows with each answer, as TCP's does.
 *
 * Example: 200 clients with 1,000 open writes each meet a node that takes 20,000. After a few rounds each client sends about 100 at a
 * time and keeps the others. When the other clients leave, its window is whole again after some 70 rounds.
 */

/** A full session window of writes, and as many reads. */
export const WINDOW_MAX = 2048
/** What a round of answers adds: one request, and this share of the window. */
const GROWTH = 1 / 16

export class RequestWindow {
  #size = WINDOW_MAX
  /** Without an answer when the client last sent something: a client that does not fill its window learns nothing about the rest of it. */
  #used = 0
  /** Requests that had left when the window halved. What becomes of them says nothing about the smaller window. */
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

  /** `due`: the other requests without an answer. */
  refused(due: number): void {
    if (this.#earlier > 0) {
      this.#earlier--
      return
    }
    this.#size = Math.max(1, Math.min(this.#size, this.#used) / 2)
    this.#earlier = due
  }

  /** The connection ended: no answer will come to what had left. */
  lost(): void {
    this.#earlier = 0
  }
}
