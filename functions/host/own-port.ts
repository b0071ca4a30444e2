/**
 * A TCP port dedicated to one function. `raft-p2p serve` listens on it, so it stays open while
 * versions change and while the function is idle.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { SOCKET_SETTINGS } from '../../hosting/http/http-server.ts'

export interface OwnPortParts {
  readonly host: string
  readonly port: number
  /** Gets each connection paused, with nothing read. */
  readonly accept: (socket: Socket) => void
  /** Called when `isTried` or `problem` has changed. */
  readonly changed: () => void
}

const RETRY_MS = 1000

export class OwnPort {
  isTried = false
  /** Why the port is not open, or null. Listening is retried until it succeeds. */
  problem: string | null = null
  readonly #server: Server
  #retry: NodeJS.Timeout | undefined

  constructor({ host, port, accept, changed }: OwnPortParts) {
    const server = createServer({ ...SOCKET_SETTINGS, pauseOnConnect: true }, accept)
    this.#server = server
    const listen = (): void => void server.listen({ host, port, exclusive: true })
    const settle = (problem: string | null): void => {
      if (this.isTried && problem === this.problem) return
      this.isTried = true
      this.problem = problem
      changed()
    }
    server.on('listening', () => settle(null))
    server.on('error', (error) => {
      if (server.listening) return
      this.#retry = setTimeout(listen, RETRY_MS)
      settle(problemOf(port, error))
    })
    listen()
  }

  get isOpen(): boolean {
    return this.isTried && this.problem === null
  }

  /** Stops listening. Existing connections stay open. */
  close(): void {
    clearTimeout(this.#retry)
    this.#server.removeAllListeners('error').on('error', () => {})
    this.#server.close()
  }
}

function problemOf(port: number, { code, message }: NodeJS.ErrnoException): string {
  if (code === 'EADDRINUSE') {
    return `port ${port} is in use on this machine, by another program or another node`
  }
  if (code === 'EACCES') return `the node's user may not listen on port ${port}`
  return `port ${port} cannot be opened: ${message}`
}
