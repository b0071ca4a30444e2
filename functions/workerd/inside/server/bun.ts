/** The part of the global `Bun` that a server needs. */
import fs from 'node:fs'
import { extname } from 'node:path'
import process from 'node:process'
import { inspect } from 'node:util'
import type { ProgramFacts, Provided } from '../../server-program.ts'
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

export function bunOf(facts: ProgramFacts, listeners: Listeners) {
  // Bun also takes a relative URL, and options in place of the status.
  Response.redirect = (url, given: number | ResponseInit = 302) => {
    const init = typeof given === 'number' ? { status: given } : { status: 302, ...given }
    const response = new Response(null, init)
    response.headers.set('location', `${url}`)
    return response
  }
  return {
    serve: (options: unknown): object => new BunServer(options as Options, listeners),
    file: (path: string | URL, { type = facts.types[extname(`${path}`)] } = {}): object =>
      fileOf(path, type ?? 'application/octet-stream', facts.modifiedMs),
    sleep: (until: number | Date): Promise<void> =>
      new Promise((done) => setTimeout(done, until instanceof Date ? +until - Date.now() : until)),
    ...{ env: process.env, argv: process.argv, main: facts.main, version: '1.2.3', inspect },
    gc(): void {},
  } satisfies Provided<'Bun'>
}

/**
 * As in Bun, a missing file fails only when it is read, which `new Response` does by `toString`.
 */
function fileOf(path: string | URL, type: string, lastModified: number): object {
  const exists = fs.existsSync(path) && fs.statSync(path).isFile()
  const read = () => fs.readFileSync(path)
  const more = {
    exists: async () => exists,
    json: async () => JSON.parse(`${read()}`),
    stat: async () => fs.statSync(path),
  }
  if (exists) return Object.assign(new File([read()], `${path}`, { type, lastModified }), more)
  const fail = async () => read()
  const readers = { text: fail, bytes: fail, arrayBuffer: fail, stream: read, toString: read }
  return { ...more, ...readers, name: `${path}`, size: 0, type }
}

class BunServer {
  readonly port: number
  readonly hostname: string
  readonly url: URL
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
      return this.#upgrades.get(request) ?? checkedResponse(result)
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
    const [headers, name] = [new Headers(given.headers ?? {}), 'sec-websocket-protocol']
    const protocol = headers.get(name) ?? request.headers.get(name)?.split(',')[0]
    if (protocol) headers.set(name, protocol)
    const { socket, response } = acceptSocket(headers)
    this.#upgrades.set(request, response)
    const opened = new BunSocket(socket, websocket, this.#topics, addressOf(request), given.data)
    websocket.open?.(opened)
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
