/**
 * Shares the room for open reads and writes among the WebSocket clients of a node. While there is room, a client may take any part of it. After
 * that, only clients below an equal share get more.
 *
 * Example: twenty batch jobs have filled the room, and another client asks for a lock. That request passes, and further ones of the jobs are
 * refused. Without shares a job would take each place again as soon as its answer has freed it.
 */
export class RequestShares {
  readonly #room: number
  #requests = 0
  /** Clients with an open request. */
  #clients = 0

  constructor(room: number) {
    this.#room = room
  }

  /** Whether a client with so many open requests may have another one. */
  admits(open: number): boolean {
    return this.#requests < this.#room || open * this.#clients < this.#room
  }

  /** The open requests of one client have changed. */
  count(before: number, after: number): void {
    this.#requests += after - before
    this.#clients += Math.sign(after) - Math.sign(before)
  }
}
