/**
 * The port of `--s3`. It is never the node's own port, so a stored page cannot act in the
 * dashboard's origin.
 */
import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import type { Server as TlsServer } from 'node:tls'
import { ANONYMOUS } from '../../objects/host.ts'
import {
  type FrontEndParts,
  HEAD_BYTES_MAX,
  refuseUnparsed,
  serveS3,
} from '../../objects/s3/front-end.ts'
import { Connections } from '../gateway/connections.ts'
import { createPort, type PortTls, secureContextOf } from '../gateway/port.ts'
import { StartError } from '../local/start-error.ts'

const SETTINGS = {
  headersTimeout: 10_000,
  // A body is limited by its progress instead (objects/s3/exchange.ts).
  requestTimeout: 7 * 24 * 3_600_000,
  keepAliveTimeout: 75_000,
  connectionsCheckingInterval: 5000,
  maxHeaderSize: HEAD_BYTES_MAX,
  noDelay: true,
}

export class S3Port {
  readonly #server: Server
  readonly #connections: Connections
  readonly #failed: FrontEndParts['failed']

  /** Callers prove themselves by signatures, so the port asks for no client certificate. */
  constructor(parts: Omit<FrontEndParts, 'admit'>, connectionsMax: number, tls: PortTls | null) {
    const { listener, http } = createPort(SETTINGS, tls && { cert: tls.cert, key: tls.key }, {
      http2: (socket) => socket.destroy(),
      unparsed: refuseUnparsed,
    })
    // Requests under way keep their connections: anonymous ones up to half of the slots, and signed
    // ones up to three quarters. Any other may be closed for a new one.
    const connections = new Connections({
      connectionsMax,
      clientsMax: connectionsMax / 2,
      reservedMax: connectionsMax / 4,
      askedMax: connectionsMax / 8,
    })
    serveS3(http, {
      ...parts,
      admit: (socket, caller) => {
        connections.asked(socket)
        connections.admit(socket, caller === ANONYMOUS ? 'ordinary' : 'operator')
      },
      answered: (exchange, ...outcome) => {
        // As `asked`, idle connections are closed before a new one that has not sent its request
        // yet.
        connections.rest(exchange.request.socket)
        connections.asked(exchange.request.socket)
        parts.answered(exchange, ...outcome)
      },
    })
    this.#connections = connections
    this.#failed = parts.failed
    this.#server = listener
      .on('connection', (socket: Socket) => connections.accept(socket))
      .on('secureConnection', (socket: Socket) => connections.secured(socket))
  }

  /** Listens on the first of the ports that is free, and returns it. */
  async listen(host: string, ports: readonly number[]): Promise<number> {
    for (const port of ports) {
      try {
        await once(this.#server.listen({ host, port, backlog: 1024, exclusive: true }), 'listening')
        return (this.#server.on('error', this.#failed).address() as AddressInfo).port
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        if (code !== 'EADDRINUSE')
          throw new StartError(
            'io',
            `Cannot listen for S3: ${message}. Choose another address with --s3 HOST:PORT.`,
          )
      }
    }
    throw new StartError(
      'port-in-use',
      `Port ${ports[0]} on ${host} is in use. Choose another with --s3 HOST:PORT.`,
    )
  }

  renewCertificate(tls: PortTls): void {
    ;(this.#server as TlsServer).setSecureContext(secureContextOf(tls))
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#connections.sockets) socket.destroy()
  }
}
