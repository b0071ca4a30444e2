/**
 * The port of `--s3`. It is never the node's own port, so a stored page cannot act in the
 * dashboard's origin.
 */
import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import type { Server as TlsServer } from 'node:tls'
import {
  type FrontEndParts,
  HEAD_BYTES_MAX,
  refuseUnparsed,
  serveS3,
} from '../../objects/s3/front-end.ts'
import { createPort, type PortTls, secureContextOf } from '../gateway/port.ts'
import { StartError } from '../local/start-error.ts'

const CONNECTIONS_MAX = 2048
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
  readonly #sockets = new Set<Socket>()
  readonly #failed: FrontEndParts['failed']

  /** Callers prove themselves by signatures, so the port asks for no client certificate. */
  constructor(parts: FrontEndParts, tls: PortTls | null) {
    const { listener, http } = createPort(SETTINGS, tls && { cert: tls.cert, key: tls.key }, {
      http2: (socket) => socket.destroy(),
      unparsed: refuseUnparsed,
    })
    serveS3(http, parts)
    this.#failed = parts.failed
    this.#server = listener.on('connection', (socket: Socket) => {
      if (this.#sockets.size >= CONNECTIONS_MAX) return void socket.destroy()
      this.#sockets.add(socket.on('close', () => this.#sockets.delete(socket)))
    })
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
    for (const socket of this.#sockets) socket.destroy()
  }
}
