/**
 * The links over which `run` passes connections between machines (server/proxy/volume-routes.ts).
 */

import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadNativeCode } from '../../base/native-code.ts'
import { linkTokenFor, tokenWebSocket } from '../../client/connect-to.ts'
import type { Target } from '../../client/locate/find-cluster.ts'
import { ACCEPTED, headOf } from '../../hosting/route.ts'
import { SUBPROTOCOL, TOKEN_SUBPROTOCOL_PREFIX } from '../../protocol/protocol.ts'
import {
  decodeRoute,
  encodeRoute,
  ROUTE_BYTES,
  type Route,
  VOLUME_LINK_PROTOCOL,
  VOLUME_SERVICE,
} from '../../protocol/volumes.ts'
import type { Links } from '../../volumes/ports.ts'
import type { NodeLink } from '../proxy/node-link.ts'
import { NodePool, type PoolAccess } from '../proxy/node-pool.ts'

const RETRY_MS = 1000

export class VolumeLinks implements Links {
  readonly #name: string
  readonly #pool: NodePool
  #offer: { term: number; link: NodeLink; accept: Parameters<Links['offer']>[1] } | null = null

  /** It connects with the same credentials as the command's client. */
  static async start(name: string, target: Target): Promise<VolumeLinks> {
    const { token, tls = {}, local } = target
    const user = linkTokenFor(token, target)
    const capability = user?.capability ?? (token === null ? await target.proof() : null)
    if (capability !== null) {
      await loadNativeCode()
      return new VolumeLinks(name, target, { capability, role: 'write', ...(user && { user }) })
    }
    const credentials = token === null ? [] : [TOKEN_SUBPROTOCOL_PREFIX + token]
    const protocols = [SUBPROTOCOL, VOLUME_LINK_PROTOCOL, ...credentials]
    return new VolumeLinks(name, target, { WebSocket: tokenWebSocket(tls, local), protocols })
  }

  private constructor(name: string, target: Target, access: PoolAccess) {
    this.#name = name
    this.#pool = new NodePool(target, access, (stream) => void this.#accept(stream))
    // The search for nodes may fail, as without a network, and the ports need it again later.
    const keep = (): Promise<void> => this.#pool.run().catch(() => sleep(RETRY_MS).then(keep))
    void keep()
  }

  async open(route: Route): Promise<Duplex | null> {
    const [link] = this.#pool.links
    return (await link?.open(VOLUME_SERVICE, { head: encodeRoute(route) })) ?? null
  }

  offer(term: number, accept: Parameters<Links['offer']>[1]): string | undefined {
    const [link] = this.#pool.links
    if (link !== undefined && (this.#offer?.link !== link || this.#offer.term !== term)) {
      this.#offer = { term, link, accept }
      link.tunnels.note({ primaryOf: this.#name, term })
    }
    return link?.node?.key
  }

  close(): void {
    this.#pool.close()
  }

  async #accept(stream: Duplex): Promise<void> {
    const route = decodeRoute(await headOf(stream, ROUTE_BYTES))
    const join = route && route.term === this.#offer?.term && (await this.#offer.accept(route))
    if (!join) return void stream.destroy()
    stream.write(ACCEPTED)
    join(stream)
  }
}
