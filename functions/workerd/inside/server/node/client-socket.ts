/**
 * Stands for the connection of an `http.request`, which workerd's `fetch` hides. It carries no
 * bytes, but clients wait for it before they send or start their timers, and they expect its error
 * codes.
 */
import { EventEmitter } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import net from 'node:net'
import { define, wrap } from '../patch.ts'

const IDEMPOTENT = ['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE']
const PROBE_MS = 1000
/** workerd passes on only the texts of the resolver and of rustls. The first match applies. */
const CODES: readonly (readonly [RegExp, string])[] = [
  [/failed to lookup address.*(Temporary failure|Try again)/, 'EAI_AGAIN'],
  [/failed to lookup address/, 'ENOTFOUND'],
  [/peer certificate.*expired/i, 'CERT_HAS_EXPIRED'],
  [/peer certificate.*not ?valid ?yet/i, 'CERT_NOT_YET_VALID'],
  [/peer certificate.*not ?valid ?for ?name/i, 'ERR_TLS_CERT_ALTNAME_INVALID'],
  [/peer certificate.*CaUsedAsEndEntity/, 'DEPTH_ZERO_SELF_SIGNED_CERT'],
  [/peer certificate/, 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'],
  [/TLS handshake failed.*(eof|reset)/i, 'ECONNRESET'],
  [/TLS handshake failed/, 'EPROTO'],
]

export class ClientSocket extends EventEmitter {
  readonly connecting = false
  readonly readable = true
  readonly writable = true
  destroyed = false
  timeout = 0
  readonly #request: ClientRequest
  #response: IncomingMessage | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(request: ClientRequest) {
    super()
    this.#request = request
    if (request.protocol === 'https:') define(this, { encrypted: true, authorized: true })
    this.#attach(request, 'write')
    // workerd's own timer would destroy the request, which Node leaves to the listener.
    this.setTimeout(Reflect.get(request, 'timeout') ?? 0)
    define(request, { timeout: undefined })
    wrap(request, 'destroy', (destroy, [error]) => {
      if (this.#response || !isLost(error)) return destroy(withCode(error, request))
      void errorOfLost(request).then(destroy)
      return request
    })
    request.prependListener('response', (response) => {
      this.#response = define(response, { req: request })
      this.#attach(response, 'push')
      wrap(response, 'destroy', (destroy, [error]) =>
        destroy(isLost(error) ? reset('aborted') : error),
      )
      this.#restartTimer()
    })
    request.once('close', () => {
      this.destroyed = true
      this.setTimeout(0).emit('close', false)
    })
  }

  setTimeout(ms: number, listener?: () => void): this {
    this.timeout = ms
    this.#restartTimer()
    return listener ? this[ms ? 'once' : 'off']('timeout', listener) : this
  }

  destroy(error?: Error): this {
    this.#request.destroy(error)
    return this
  }

  readonly end = (): this => this.destroy()
  readonly address = (): object => ({})
  readonly setKeepAlive = (): this => this
  readonly setNoDelay = (): this => this
  readonly ref = (): this => this
  readonly unref = (): this => this

  #attach(message: ClientRequest | IncomingMessage, activity: string): void {
    const setTimeout = (ms: number, listener?: () => void): unknown => {
      this.setTimeout(ms)
      return listener ? (message as EventEmitter).once('timeout', listener) : message
    }
    define(message, { socket: this, connection: this, setTimeout })
    this.on('timeout', () => message.emit('timeout'))
    wrap(message, activity, (call, args) => {
      this.#restartTimer()
      return call(...args)
    })
  }

  #restartTimer(): void {
    clearTimeout(this.#timer)
    if (this.timeout > 0 && !this.destroyed && !this.#response?.complete)
      this.#timer = setTimeout(() => this.emit('timeout'), this.timeout)
  }
}

export function reset(message: string): Error {
  return Object.assign(new Error(message), { code: 'ECONNRESET' })
}

function withCode(error: unknown, { host: hostname }: ClientRequest): unknown {
  if (!(error instanceof Error) || !error.message.startsWith('Network connection failed'))
    return error
  const [, code] = CODES.find(([pattern]) => pattern.test(error.message)) ?? []
  if (code !== 'ENOTFOUND' && code !== 'EAI_AGAIN') return Object.assign(error, code && { code })
  const fields = { code, syscall: 'getaddrinfo', hostname }
  return Object.assign(new Error(`getaddrinfo ${code} ${hostname}`), fields)
}

function isLost(error: unknown): boolean {
  return /^Network connection lost|disconnected prematurely/.test(Object(error).message)
}

/**
 * workerd has one error for a refused connection and a broken one, so a second connection tells
 * them apart. The server may also have died after it took the request. Clients retry on
 * ECONNREFUSED, so only a request that may be repeated gets that code.
 */
async function errorOfLost(request: ClientRequest): Promise<Error> {
  const { host: address, method } = request
  const port = Number(Reflect.get(request, 'port'))
  if (!IDEMPOTENT.includes(method) || !(await isRefused(address, port)))
    return reset('socket hang up')
  const fields = { code: 'ECONNREFUSED', syscall: 'connect', address, port }
  return Object.assign(new Error(`connect ECONNREFUSED ${address}:${port}`), fields)
}

function isRefused(host: string, port: number): Promise<boolean> {
  const probe = net.connect({ host, port })
  return new Promise<boolean>((resolve) => {
    probe.on('error', () => resolve(true)).on('connect', () => resolve(false))
    setTimeout(resolve, PROBE_MS, false)
  }).finally(() => probe.destroy())
}
