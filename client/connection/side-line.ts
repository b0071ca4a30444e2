/**
 * A second connection, for renewals of leases. Nothing overtakes the bytes in a socket, so on a
 * slow link a renewal may wait for many seconds behind the client's own writes, or its answer
 * behind those to large reads and watches. Such a renewal is also sent on the second connection.
 * Renewing twice is harmless, and the first answer counts. A renewal that is late for another
 * reason opens no connection, or each election would double the connections to a node.
 */
import type { CallOptions, CallRequest, CallResult } from './call.ts'
import type { Dispatcher } from './dispatcher.ts'

/** How often an unanswered renewal is checked. */
const LATE_MS = 250
/** With this many bytes unanswered, or received since the renewal, the connection is busy. */
const BULK_BYTES = 32 * 1024
const UNUSED_MS = 60_000

export class SideLine {
  readonly #main: Dispatcher
  #side: Dispatcher | null = null
  #unused: ReturnType<typeof setTimeout> | undefined

  constructor(main: Dispatcher) {
    this.#main = main
  }

  /**
   * Sends a call on the main connection, and also on the second one if the main one is busy with
   * bulk data. Only a failure on the main connection rejects.
   */
  call<T>(request: CallRequest, options: CallOptions, read: (result: CallResult) => T): Promise<T> {
    const main = this.#main
    const before = main.traffic.receivedBytes
    return new Promise((resolve, reject) => {
      const look = (): void => {
        const { pendingBytes, receivedBytes } = main.traffic
        if (Math.max(pendingBytes, receivedBytes - before) < BULK_BYTES)
          timer = setTimeout(look, LATE_MS)
        else this.#open().call(request, options, read).then(resolve, ignore)
      }
      let timer = setTimeout(look, LATE_MS)
      main
        .call(request, options, read)
        .finally(() => clearTimeout(timer))
        .then(resolve, reject)
    })
  }

  close(): void {
    clearTimeout(this.#unused)
    this.#side?.close()
    this.#side = null
  }

  #open(): Dispatcher {
    clearTimeout(this.#unused)
    this.#unused = setTimeout(() => this.close(), UNUSED_MS)
    this.#side ??= this.#main.twin()
    return this.#side
  }
}

function ignore(): void {}
