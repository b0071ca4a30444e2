/**
 * Divides the node's limit on open reads and writes among its WebSocket and gRPC clients. Below the
 * limit, a client may take any part of it. At the limit, only clients below an equal share get
 * more.
 *
 * Example: twenty batch jobs have reached the limit, and another client asks for a lock. That
 * request passes, and further ones of the jobs are refused. Without shares a job would take each
 * slot again as soon as an answer has freed it.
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

  /** Records a change in the number of open requests of one client. */
  count(before: number, after: number): void {
    this.#requests += after - before
    this.#clients += Math.sign(after) - Math.sign(before)
  }
}
