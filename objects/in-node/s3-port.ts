/**
 * A port with the S3 API. It is never the node's own port, so a stored HTML page cannot run scripts
 * in the dashboard's origin.
 */
import type { Server, Socket } from 'node:net'
import type { Server as TlsServer } from 'node:tls'
import { type ConnectionLimits, Connections } from '../../node/gateway/connections.ts'
import {
  createPort,
  type NamedTls,
  type PortEvents,
  type PortTls,
  secureContextOf,
} from '../../node/gateway/port.ts'
import { ANONYMOUS } from '../host.ts'
import { type FrontEndParts, HEAD_BYTES_MAX, refuseUnparsed, serveS3 } from '../s3/front-end.ts'

const SETTINGS = {
  headersTimeout: 10_000,
  // This is in effect no limit. A body times out when it stalls instead (objects/s3/exchange.ts).
  requestTimeout: 7 * 24 * 3_600_000,
  keepAliveTimeout: 75_000,
  connectionsCheckingInterval: 5000,
  maxHeaderSize: HEAD_BYTES_MAX,
  noDelay: true,
}

export interface S3PortSettings
  extends Pick<FrontEndParts, 'addressing' | 'isProxied'>,
    Pick<ConnectionLimits, 'evicted'>,
    Pick<PortEvents, 'takes'> {
  readonly connectionsMax: number
  readonly tls: PortTls | NamedTls | null
}

export class S3Port {
  readonly server: Server
  readonly #connections: Connections

  constructor({
    connectionsMax,
    tls,
    takes,
    evicted,
    ...parts
  }: Omit<FrontEndParts, 'admit'> & S3PortSettings) {
    const { listener, http } = createPort(SETTINGS, tls, {
      http2: (socket) => socket.destroy(),
      unparsed: refuseUnparsed,
      takes: (socket) => {
        if (!takes?.(socket)) return false
        connections.asked(socket)
        connections.admit(socket, 'ordinary')
        return true
      },
    })
    // Requests under way keep their connections: anonymous ones up to half of the slots, and signed
    // ones up to three quarters. Any other may be closed for a new one.
    const connections = new Connections({
      connectionsMax,
      clientsMax: connectionsMax / 2,
      reservedMax: connectionsMax / 4,
      askedMax: connectionsMax / 8,
      evicted,
    })
    serveS3(http, {
      ...parts,
      admit: (socket, caller) => {
        connections.asked(socket)
        connections.admit(socket, caller === ANONYMOUS ? 'ordinary' : 'operator')
      },
      answered: (exchange, ...outcome) => {
        // Marking the idle connection as `asked` makes it the first to be closed, before a new
        // connection that has not sent its request yet.
        connections.rest(exchange.request.socket)
        connections.asked(exchange.request.socket)
        parts.answered(exchange, ...outcome)
      },
    })
    this.#connections = connections
    this.server = listener
      .on('connection', (socket: Socket) => connections.accept(socket))
      .on('secureConnection', (socket: Socket) => connections.secured(socket))
  }

  renewCertificate(tls: PortTls): void {
    ;(this.server as TlsServer).setSecureContext(secureContextOf(tls))
  }

  close(): void {
    this.server.close()
    for (const socket of this.#connections.sockets) socket.destroy()
  }
}
