/** A function's process as its host needs it: IPC, sockets, and the count of unfinished work. It knows nothing of the Fetch API. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import type { FromFunction, FunctionEvent, StartMessage, ToFunction } from './messages.ts'

/**
 * In a request, `cf-connecting-ip` is the caller's address and `x-forwarded-proto` is `http` or `https`; the caller cannot forge either. The
 * process stays until the response or the upgraded socket has closed.
 */
export interface Handlers {
  readonly exports: readonly string[]
  readonly request: (incoming: IncomingMessage, outgoing: ServerResponse) => unknown
  readonly upgrade: (incoming: IncomingMessage, socket: Duplex, head: Buffer) => unknown
  /** Rejects with what the function threw. */
  readonly event: (event: FunctionEvent) => Promise<unknown>
}

let handlers: Handlers | null = null

/** Resolves with the host's first message. From now on the process ends with its host. */
export function linkToHost(): Promise<StartMessage> {
  // A logout signals the whole process group. The parent decides whether that ends it.
  process.on('SIGHUP', () => {})
  process.on('disconnect', () => process.exit(0))
  return new Promise((resolve) => {
    process.on('message', (message: ToFunction) => {
      if (message.type === 'start') resolve(message)
      else if (message.type === 'event') void run(message)
      else tell({ type: 'pong', memoryMb: process.memoryUsage.rss() / 2 ** 20 })
    })
  })
}

/** Tells the host that the module is loaded. */
export function serve(given: Handlers): void {
  handlers = given
  const server = createServer(given.request).on('upgrade', given.upgrade)
  server.listen(0, '127.0.0.1', () => {
    tell({ type: 'ready', port: (server.address() as AddressInfo).port, exports: given.exports })
  })
}

/** Tells the host why the module cannot be loaded. The host then ends the process. */
export function failToStart(reason: string): void {
  tell({ type: 'failed', reason })
}

/** For `waitUntil`: the process is not stopped before `work` has settled. */
export function stayFor(work: Promise<unknown>): void {
  work.catch(() => {})
}

async function run(message: ToFunction & { type: 'event' }): Promise<void> {
  try {
    await handlers?.event(message)
    tell({ type: 'done', id: message.id, error: null })
  } catch (error) {
    tell({ type: 'done', id: message.id, error: String(error) })
  }
}

function tell(message: FromFunction): void {
  process.send?.(message)
}
