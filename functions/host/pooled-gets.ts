/** Forwards plain GET requests to workerd with undici, which takes much less CPU time than `node:http`. Bun and Deno do not use it. */
import type { ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type { Writable } from 'node:stream'
import type { Dispatcher, Pool } from 'undici'
import { HEAD_BYTES_MAX } from '../http-server.ts'
import type { Gate } from './gate.ts'
import { type Head, passBack, passWhole, refuseAfter } from './pass-back.ts'

export class PooledGets {
  readonly #pool: Pool
  readonly #gate: Gate | undefined

  constructor(socketPath: string, idleMs: number, gate: Gate | undefined) {
    // Only a host with a function on workerd loads the package.
    const undici: typeof import('undici') = createRequire(import.meta.url)('undici')
    this.#gate = gate
    this.#pool = new undici.Pool('http://localhost', {
      socketPath,
      keepAliveTimeout: idleMs,
      keepAliveMaxTimeout: idleMs,
      maxHeaderSize: HEAD_BYTES_MAX,
      headersTimeout: 0,
      bodyTimeout: 0,
    })
  }

  /** Calls `done` once, when the exchange with the process is over. */
  get(path: string, headers: string[], outgoing: ServerResponse, done: () => void): void {
    this.#pool.dispatch({ method: 'GET', path, headers }, new Exchange(outgoing, this.#gate, done))
  }
}

/** The exchanges whose head has arrived in this event-loop turn. Writing them together wakes their callers less often. */
const arrived: Exchange[] = []

function flushArrived(): void {
  for (const exchange of arrived.splice(0)) exchange.flush()
}

/** Holds an answer's head and first piece until the end of the event-loop turn. Most answers are complete by then, and need no stream. */
class Exchange implements Dispatcher.DispatchHandler {
  readonly #outgoing: ServerResponse
  readonly #gate: Gate | undefined
  readonly #done: () => void
  #held: { readonly head: Head; readonly resume: () => void; piece: Buffer | undefined } | null =
    null
  #body: Writable | null = null
  #isOver = false

  constructor(outgoing: ServerResponse, gate: Gate | undefined, done: () => void) {
    this.#outgoing = outgoing
    this.#gate = gate
    this.#done = done
  }

  onConnect(abort: () => void): void {
    if (this.#outgoing.destroyed) abort()
    else this.#outgoing.on('close', () => this.#isOver || abort())
  }

  onHeaders(statusCode: number, raw: Buffer[], resume: () => void, statusText: string): boolean {
    const rawHeaders = raw.map((bytes) => bytes.toString('latin1'))
    const statusMessage =
      statusText === 'OK' ? statusText : Buffer.from(statusText).toString('latin1')
    this.#held = { head: { statusCode, statusMessage, rawHeaders }, resume, piece: undefined }
    if (arrived.push(this) === 1) setImmediate(flushArrived)
    return true
  }

  onData(bytes: Buffer): boolean {
    if (this.#held !== null && this.#held.piece === undefined) {
      this.#held.piece = bytes
      return true
    }
    this.flush()
    return this.#body?.write(bytes) === true
  }

  onComplete(): void {
    this.#end()
    this.#body?.end()
  }

  onError(error: Error): void {
    // The held part must begin a stream, so that it does not look like a complete answer.
    this.flush()
    this.#end()
    if (this.#body === null) refuseAfter(error, this.#outgoing)
    else this.#outgoing.destroy()
  }

  flush(): void {
    if (this.#held === null) return
    const { head, piece, resume } = this.#held
    this.#held = null
    if (this.#isOver) return passWhole(head, piece, this.#outgoing, this.#gate)
    this.#body = passBack(head, this.#outgoing, this.#gate).on('drain', resume)
    if (piece !== undefined) this.#body.write(piece)
  }

  #end(): void {
    this.#isOver = true
    this.#done()
  }
}
