/**
 * Lends connections to transfers. A node runs one transfer for each connection, and nothing
 * overtakes the bytes in a socket, so a transfer must not share one with the renewal of a lock.
 *
 * The limit counts only transfers that wait for the cluster. A program may open 20 downloads before
 * it reads any, or pipe each into an upload, and a plain limit would deadlock it. So a transfer
 * that waits for the program is *parked*, and lets another one begin.
 */
import type { FileConnection } from '../file-requests.ts'
import { aborted } from '../retry.ts'
import { onAbort } from '../signals.ts'

/** A transfer is parked after this long without an open request. */
const PARKED_MS = 200
/** An unused connection is closed after this time, because it counts towards `--max-clients`. */
const UNUSED_MS = 5_000

export interface OwnConnection extends FileConnection {
  close(): void
}

export interface Loan extends FileConnection {
  /**
   * Ends the loan. Idempotent. A connection with an unfinished transfer is not reusable: closing it
   * makes the node drop that transfer.
   */
  release(isReusable: boolean): void
}

interface Usage {
  openRequests: number
  answeredMs: number
}

export class ConnectionPool {
  readonly #open: () => OwnConnection
  readonly #activeMax: number
  readonly #closed: AbortSignal
  readonly #lent = new Map<OwnConnection, Usage>()
  readonly #unused = new Map<OwnConnection, ReturnType<typeof setTimeout>>()
  readonly #waiting = new Set<() => void>()
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(open: () => OwnConnection, activeMax: number, closed: AbortSignal) {
    this.#open = open
    this.#activeMax = activeMax
    this.#closed = closed
    onAbort(closed, () => {
      clearTimeout(this.#timer)
      for (const one of [...this.#lent.keys(), ...this.#unused.keys()]) this.#close(one)
    })
  }

  /** Callers are served in their order. */
  borrow(signal: AbortSignal | undefined): Promise<Loan> {
    return new Promise((resolve, reject) => {
      const signals = signal ? [signal, this.#closed] : [this.#closed]
      const settle = (): void => {
        this.#waiting.delete(settle)
        for (const forget of listeners) forget()
        const ended = signals.find((one) => one.aborted)
        if (ended) reject(aborted(ended))
        else resolve(this.#lend())
      }
      const listeners = signals.filter((one) => !one.aborted).map((one) => onAbort(one, settle))
      if (listeners.length < signals.length) return settle()
      this.#waiting.add(settle)
      this.#serve()
    })
  }

  async use<T>(signal: AbortSignal | undefined, work: (loan: Loan) => Promise<T>): Promise<T> {
    const loan = await this.borrow(signal)
    try {
      const result = await work(loan)
      loan.release(true)
      return result
    } finally {
      loan.release(false)
    }
  }

  #serve(): void {
    clearTimeout(this.#timer)
    const parkedBeforeMs = performance.now() - PARKED_MS
    let free = this.#activeMax
    for (const { openRequests, answeredMs } of this.#lent.values())
      if (openRequests > 0 || answeredMs > parkedBeforeMs) free--
    for (const settle of this.#waiting) {
      if (free-- <= 0) break
      settle()
    }
    if (this.#waiting.size > 0) this.#timer = setTimeout(() => this.#serve(), PARKED_MS)
  }

  #lend(): Loan {
    const [connection = this.#open()] = this.#unused.keys()
    clearTimeout(this.#unused.get(connection))
    this.#unused.delete(connection)
    const usage = { openRequests: 0, answeredMs: performance.now() }
    this.#lent.set(connection, usage)
    return {
      admin: (...request) => {
        usage.openRequests++
        return connection.admin(...request).finally(() => {
          usage.openRequests--
          usage.answeredMs = performance.now()
        })
      },
      release: (isReusable) => {
        if (this.#lent.get(connection) !== usage) return
        this.#lent.delete(connection)
        const close = (): void => this.#close(connection)
        if (isReusable) this.#unused.set(connection, setTimeout(close, UNUSED_MS))
        else close()
        this.#serve()
      },
    }
  }

  #close(connection: OwnConnection): void {
    clearTimeout(this.#unused.get(connection))
    this.#unused.delete(connection)
    this.#lent.delete(connection)
    connection.close()
  }
}
