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
    ...{ args: [], pid: 1, noColor: true, inspect, exit: process.exit },
    ...{ build: { os: 'linux', arch: 'x86_64' }, version: { deno: '2.0.0' } },
    mainModule: pathToFileURL(main).href,
    permissions: {
      query: async () => granted(),
      request: async () => granted(),
      querySync: granted,
    },
    ...{ addSignalListener: ignore, removeSignalListener: ignore, unrefTimer: ignore },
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
    const answer: Promise<Response> = Promise.resolve()
      .then(() => handler(request, { remoteAddr, completed }))
      .then(checkedResponse)
      .catch(async (error) => checkedResponse(await onError(error)))
    const completed = Promise.allSettled([answer]).then(() => {})
    const response = await answer
    const socket = UPGRADED.get(response) ?? UPGRADED.get(request)
    socket?.dispatchEvent(new Event('open'))
    return response
  })
  let finish = (): void => {}
  const finished = new Promise<void>((resolve) => {
    finish = resolve
  })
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
  UPGRADED.set(request, accepted.socket).set(accepted.response, accepted.socket)
  return accepted
}
