/**
 * The etcd API v3 (docs/guide/etcd.md): gRPC and its JSON gateway, as a front end of the store. The
 * gateway loads this file, and with it the protobuf library, at the first such request (lazy.ts).
 */
import type { Socket } from 'node:net'
import type { Service } from '../../service.ts'
import type { TokenEpochs } from '../access/client-tokens.ts'
import type { Exchange } from '../http/wire/exchange.ts'
import { GrpcConnection } from './grpc-connection.ts'
import { serveJson } from './json.ts'
import type { Backend, FrontParts } from './rpc.ts'

export type EtcdParts = Omit<FrontParts, 'backend'> & Omit<Backend, 'header'>

export class EtcdFrontEnd {
  readonly #parts: FrontParts
  readonly #connections = new Set<GrpcConnection>()

  constructor({ store, service, logIn, version, ...others }: EtcdParts) {
    const backend = { store, service, logIn, version, header: headersOf(service) }
    this.#parts = { ...others, backend }
  }

  /** Serves gRPC on a socket whose next bytes are the HTTP/2 preface. */
  accept(socket: Socket): void {
    const connection = new GrpcConnection(socket, this.#parts)
    this.#connections.add(connection)
    socket.on('close', () => this.#connections.delete(connection))
  }

  serveJson(exchange: Exchange): Promise<void> {
    return serveJson(this.#parts, exchange)
  }

  renewTokens(tokens: TokenEpochs): void {
    for (const connection of this.#connections) connection.renewTokens(tokens)
  }

  drain(): void {
    for (const connection of this.#connections) connection.drain()
  }

  close(): void {
    for (const connection of this.#connections) connection.close()
  }
}

/**
 * Returns the builder of a response's `header` field. `service.status()` is costly, so the cluster
 * and member ids are cached once both exist.
 */
function headersOf(service: Service): Backend['header'] {
  let clusterId: { readonly low: number; readonly high: number; toString(): string } | null = null
  let memberId: number | null = null
  return (revision) => {
    if (memberId === null) {
      const status = service.status()
      const id = BigInt(`0x${status.clusterId?.replace(/[^\da-f]/g, '').slice(0, 16) || 0}`)
      const low = Number(id & 0xffff_ffffn)
      const high = Number(id >> 32n)
      clusterId = { low, high, toString: () => String(id) }
      memberId = status.memberId
    }
    return { clusterId, memberId, revision, raftTerm: service.leader().term }
  }
}
