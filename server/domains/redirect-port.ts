/** Port 80 of a node with `--https`. It answers the CA's challenges, and redirects the rest. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server, Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Connections } from '../../node/gateway/connections.ts'
import { createPort } from '../../node/gateway/port.ts'
import { hostNameOf } from '../../objects/s3/host-style.ts'
import type { DomainTable } from './domain-table.ts'

const SETTINGS = { headersTimeout: 10_000, requestTimeout: 10_000, keepAliveTimeout: 5000 }
/** The CA may ask before this node has applied the order, so a request waits this long. */
const APPLY_MS_MAX = 3000
const POLL_MS = 100

export class RedirectPort {
  readonly server: Server
  readonly #connections: Connections
  readonly #table: DomainTable
  readonly #httpsPort: number

  constructor(
    table: DomainTable,
    { httpsPort, connectionsMax }: Readonly<Record<'httpsPort' | 'connectionsMax', number>>,
  ) {
    this.#table = table
    this.#httpsPort = httpsPort
    this.#connections = new Connections({
      connectionsMax,
      clientsMax: 0,
      reservedMax: 0,
      askedMax: 0,
    })
    const { listener, http } = createPort(SETTINGS, null, {
      http2: (socket) => socket.destroy(),
      unparsed: (_, socket) => socket.destroy(),
    })
    // Only the first request of a connection is answered.
    const asked = new WeakSet<Socket>()
    http.on('request', (request, response) => {
      if (asked.has(request.socket)) return void request.socket.destroy()
      asked.add(request.socket)
      this.#answer(request, response).catch(() => response.destroy())
    })
    this.server = listener.on('connection', (socket: Socket) => this.#connections.accept(socket))
  }

  close(): void {
    this.server.close()
    for (const socket of this.#connections.sockets) socket.destroy()
  }

  async #answer({ headers, url = '' }: IncomingMessage, response: ServerResponse): Promise<void> {
    const send = (status: number, text: string, more = {}): void =>
      void response
        .writeHead(status, { 'content-type': 'text/plain', connection: 'close', ...more })
        .end(text)
    const name = hostNameOf(headers.host)
    const [, token] = /^\/\.well-known\/acme-challenge\/([\w-]+)$/.exec(url) ?? []
    if (token !== undefined) {
      const answer = await this.#answerTo(name, token)
      return answer === null ? send(404, 'there is no such challenge\n') : send(200, answer)
    }
    if (this.#table.find(name) === undefined) return send(404, 'this cluster has no such domain\n')
    // If the Host header has no port, the caller came through port 80, perhaps that of a router
    // which also forwards 443. The redirect then names no port either.
    const port =
      this.#httpsPort === 443 || !/:(?!80$)\d+$/.test(`${headers.host}`)
        ? ''
        : `:${this.#httpsPort}`
    send(308, '', { location: `https://${name}${port}${url.startsWith('/') ? url : '/'}` })
  }

  async #answerTo(name: string, token: string): Promise<string | null> {
    for (let waitedMs = 0; waitedMs < APPLY_MS_MAX; waitedMs += POLL_MS) {
      const answer = this.#table.all.get(name)?.domain.order?.answer
      if (answer?.startsWith(`${token}.`)) return answer
      await pause(POLL_MS, null, { ref: false })
    }
    return null
  }
}
