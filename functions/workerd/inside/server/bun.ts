/** The part of the global `Bun` that a server needs. */

import { extname } from 'node:path'
import process from 'node:process'
import { inspect } from 'node:util'
import type { ProgramFacts, Provided } from '../../server-program.ts'
import { fileOf, noteBody, withRange } from './bun-files.ts'
import { type RouteHandler, Routes } from './bun-routes.ts'
import { BunSocket, type Message, type SocketHandlers, Topics } from './bun-sockets.ts'
import { addressOf, checkedResponse, type Listeners } from './listeners.ts'
import { acceptSocket, asksForSocket } from './sockets.ts'

interface Options {
  readonly port?: number | string
  readonly hostname?: string
  readonly routes?: object
  /** The earlier name of `routes`. */
  readonly static?: object
  readonly websocket?: SocketHandlers
  readonly fetch?: RouteHandler
  readonly error?: (error: unknown) => unknown
}

function extendWebClasses(): void {
  globalThis.Response = new Proxy(Response, {
    construct(Native, [given, init], target) {
      const body = given?.[Symbol.toStringTag] === 'AsyncGeneratorFunction' ? given() : given
      const response = Reflect.construct(Native, [body, init], target)
      noteBody(response, body, init)
      return response
    },
  })
  Response.prototype.constructor = Response
  Reflect.set(Headers.prototype, 'toJSON', function (this: Headers & Iterable<[string, string]>) {
    const cookies = this.has('set-cookie') && { 'set-cookie': this.getSetCookie() }
    return { ...Object.fromEntries(this), ...cookies }
  })
  // Bun also takes a relative URL, and options in place of the status.
  Response.redirect = (url, given: number | ResponseInit = 302) => {
    const init = typeof given === 'number' ? { status: given } : { status: 302, ...given }
    const response = new Response(null, init)
    response.headers.set('location', `${url}`)
    return response
  }
}

export function bunOf(facts: ProgramFacts, listeners: Listeners) {
  extendWebClasses()
  return {
    serve: (options: unknown): object => new BunServer(options as Options, listeners),
    file: (path: string | URL, { type = facts.types[extname(`${path}`)] } = {}): object =>
      fileOf(path, type ?? 'application/octet-stream', facts.modifiedMs),
    sleep: (until: number | Date): Promise<void> =>
      new Promise((done) => setTimeout(done, until instanceof Date ? +until - Date.now() : until)),
    env: process.env,
    argv: process.argv,
    main: facts.main,
    version: '1.2.3',
    inspect,
    gc(): void {},
  } satisfies Provided<'Bun'>
}

class BunServer {
  readonly port: number
  readonly hostname: string
  readonly url: URL
  readonly protocol = 'http'
  readonly id = ''
  readonly development = false
  pendingRequests = 0
  #options: Options
  #routes: Routes
  readonly #topics = new Topics()
  readonly #upgrades = new WeakMap<Request, Response>()
  readonly #remove: () => void

  constructor(options: Options, listeners: Listeners) {
    if (!(options?.fetch || options?.routes))
      throw new TypeError('Bun.serve needs "fetch" or "routes", but got neither')
    this.#options = options
    this.#routes = new Routes(options.routes ?? options.static)
    this.port = Number(options.port) || Number(process.env.PORT)
    this.hostname = options.hostname ?? 'localhost'
    this.url = new URL(`http://localhost:${this.port}`)
    this.#remove = listeners.add(this.port, (request) => this.fetch(request))
  }

  async fetch(given: Request | string): Promise<Response> {
    const request = typeof given === 'string' ? new Request(new URL(given, this.url)) : given
    const handler = this.#routes.find(request) ?? this.#options.fetch
    if (handler === undefined) return new Response(null, { status: 404 })
    this.pendingRequests++
    try {
      const result = await handler.call(this, request, this)
      return this.#upgrades.get(request) ?? withRange(request, checkedResponse(result))
    } catch (error) {
      const result = await this.#options.error?.(error)
      if (result instanceof Response) return result
      throw error
    } finally {
      this.pendingRequests--
    }
  }

  upgrade(request: Request, given: { data?: unknown; headers?: HeadersInit } = {}): boolean {
    const { websocket } = this.#options
    if (!websocket) throw new TypeError('an upgrade needs "websocket" in Bun.serve, which has none')
    if (!asksForSocket(request) || this.#upgrades.has(request)) return false
    const headers = new Headers(given.headers ?? {})
    const name = 'sec-websocket-protocol'
    const protocol = headers.get(name) ?? request.headers.get(name)?.split(',')[0]
    if (protocol) headers.set(name, protocol)
    const { socket, response } = acceptSocket(headers)
    this.#upgrades.set(request, response)
    const opened = new BunSocket(socket, websocket, this.#topics, addressOf(request), given.data)
    try {
      websocket.open?.(opened)
    } catch (error) {
      reportError(error)
      opened.close(1011)
    }
    return true
  }

  requestIP(request: Request): object {
    const address = addressOf(request)
    return { address, family: address.includes(':') ? 'IPv6' : 'IPv4', port: 0 }
  }

  publish(topic: string, message: Message): number {
    return this.#topics.publish(topic, message, null)
  }

  subscriberCount(topic: string): number {
    return this.#topics.subscribers.get(topic)?.size ?? 0
  }

  get pendingWebSockets(): number {
    return this.#topics.socketCount
  }

  reload(options: Options): void {
    this.#options = { ...this.#options, ...options }
    this.#routes = new Routes(this.#options.routes ?? this.#options.static)
  }

  async stop(): Promise<void> {
    this.#remove()
  }

  /** The host owns the connections and the process, so these three have nothing to do. */
  timeout(): void {}
  ref(): void {}
  unref(): void {}
}
