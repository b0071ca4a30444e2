/** The part of the global `Deno` that a server needs. */
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { inspect } from 'node:util'
import type { ProgramFacts, Provided } from '../../server-program.ts'
import { DENO_FILES } from './deno-files.ts'
import { addressOf, checkedResponse, failure, type Listeners } from './listeners.ts'
import { type Accepted, acceptSocket, asksForSocket } from './sockets.ts'

interface Options {
  readonly port?: number
  readonly hostname?: string
  readonly signal?: AbortSignal
  readonly handler?: (request: Request, info: object) => unknown
  readonly onError?: (error: unknown) => unknown
  readonly onListen?: (address: object) => void
}

/** A socket opens when the handler has returned, so that it can add its listeners until then. */
const UPGRADED = new WeakMap<Request | Response, WebSocket>()

export function denoOf({ main }: ProgramFacts, listeners: Listeners) {
  const { env } = process
  const ignore = (): void => {}
  const granted = (): object => ({ state: 'granted' })
  return {
    ...DENO_FILES,
    serve: (...args: unknown[]): object => serve(listeners, args),
    upgradeWebSocket,
    env: {
      get: (name: string): string | undefined => env[name],
      has: (name: string): boolean => Object.hasOwn(env, name),
      set: (name: string, value: string): void => void Reflect.set(env, name, value),
      delete: (name: string): void => void Reflect.deleteProperty(env, name),
      toObject: (): object => ({ ...env }),
    },
    args: [],
    pid: 1,
    noColor: true,
    inspect,
    exit: process.exit,
    build: { os: 'linux', arch: 'x86_64', vendor: 'unknown', target: 'x86_64-unknown-linux-gnu' },
    version: { deno: '2.0.0', v8: process.versions.v8, typescript: '5.6.2' },
    mainModule: pathToFileURL(main).href,
    permissions: {
      query: async () => granted(),
      request: async () => granted(),
      querySync: granted,
      requestSync: granted,
    },
    addSignalListener: ignore,
    removeSignalListener: ignore,
    unrefTimer: ignore,
  } satisfies Provided<'Deno'>
}

function serve(listeners: Listeners, args: readonly unknown[]): object {
  const options: Options = args.find((one) => typeof one === 'object') ?? {}
  const handler = args.find((one) => typeof one === 'function') ?? options.handler
  if (typeof handler !== 'function') throw new TypeError('Deno.serve needs a handler, but got none')
  const { port, hostname = '0.0.0.0', signal, onError = failure, onListen } = options
  const addr = { transport: 'tcp', hostname, port: port || 8000 }
  const remove = listeners.add(addr.port, async (request) => {
    const remoteAddr = { transport: 'tcp', hostname: addressOf(request), port: 0 }
    const { promise: completed, resolve: complete } = Promise.withResolvers<void>()
    // To notice the end of a body, it must be piped through a stream, which costs a copy and loses
    // its Content-Length. So that is done only if the handler reads `completed`.
    let isFollowed = false
    const info = {
      remoteAddr,
      get completed(): Promise<void> {
        isFollowed = true
        return completed
      },
    }
    const response = await Promise.resolve()
      .then(() => handler(request, info))
      .then(checkedResponse)
      .catch(async (error) => checkedResponse(await onError(error)))
      .catch(failure)
    if (isFollowed && response.body !== null && response.url === '') {
      const { readable, writable } = new TransformStream()
      response.body.pipeTo(writable).then(complete, complete)
      return new Response(readable, response)
    }
    complete()
    const socket = UPGRADED.get(response) ?? UPGRADED.get(request)
    socket?.dispatchEvent(new Event('open'))
    return response
  })
  const { promise: finished, resolve: finish } = Promise.withResolvers<void>()
  const shutdown = async (): Promise<void> => {
    remove()
    finish()
  }
  signal?.addEventListener('abort', shutdown)
  onListen?.(addr)
  return { addr, finished, shutdown, ref() {}, unref() {}, [Symbol.asyncDispose]: shutdown }
}

function upgradeWebSocket(request: Request, { protocol = '' } = {}): Accepted {
  if (!asksForSocket(request))
    throw new TypeError(
      'an upgrade needs the header "Upgrade: websocket", but the request has none',
    )
  const accepted = acceptSocket(protocol ? { 'sec-websocket-protocol': protocol } : {})
  guardMessages(accepted.socket)
  UPGRADED.set(request, accepted.socket).set(accepted.response, accepted.socket)
  return accepted
}

/**
 * workerd closes a socket if a listener throws for an event of its own. So the program's listeners
 * get a copy.
 */
function guardMessages(socket: WebSocket): void {
  const copies = new WeakSet<Event>()
  socket.addEventListener('message', (event) => {
    if (copies.has(event)) return
    event.stopImmediatePropagation()
    const copy = new MessageEvent('message', { data: event.data })
    copies.add(copy)
    socket.dispatchEvent(copy)
  })
}
