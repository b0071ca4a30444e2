/** Forwards plain GET requests to workerd with undici, which takes much less CPU time than `node:http`. Bun and Deno do not use it. */
import type { ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type { Writable } from 'node:stream'
import type { Pool } from 'undici'
import { HEAD_BYTES_MAX } from '../http-server.ts'
import type { Gate } from './gate.ts'
import { passBack, refuseAfter } from './pass-back.ts'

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
    let body: Writable | undefined
    let abort: (() => void) | undefined
    outgoing.on('close', () => abort?.())
    const end = (): void => {
      abort = undefined
      done()
    }
    this.#pool.dispatch(
      { method: 'GET', path, headers },
      {
        onConnect(given) {
          if (outgoing.destroyed) given()
          else abort = given
        },
        onHeaders: (statusCode, raw, resume, statusText) => {
          const rawHeaders = raw.map((bytes) => bytes.toString('latin1'))
          const statusMessage = Buffer.from(statusText).toString('latin1')
          body = passBack({ statusCode, statusMessage, rawHeaders }, outgoing, this.#gate).on(
            'drain',
            resume,
          )
          return true
        },
        onData: (bytes) => body?.write(bytes) === true,
        onComplete() {
          end()
          body?.end()
        },
        onError(error) {
          end()
          if (body === undefined) refuseAfter(error, outgoing)
          else outgoing.destroy()
        },
      },
    )
  }
}
