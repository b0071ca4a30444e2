/** Leads the visitors of domains and of `raft-p2p proxy` to the primary of a volume. */
import type { Duplex } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { spliceHalfOpen, takeHead } from '../../base/streams.ts'
import { refuseOn } from '../../functions/http-server.ts'
import { encodeRoute, type Visitor } from '../../protocol/volumes.ts'
import type { NodeVolumes } from '../volumes.ts'
import { ACCEPTED } from './tunnels.ts'
import type { VolumeRoutes } from './volume-routes.ts'

/** A visitor waits this long for a primary whose program listens, as during a takeover. */
const WAIT_MS_MAX = 30_000
/** A primary that has lost its power does not refuse a connection, so it gets only this long. */
const ANSWER_MS_MAX = 3000
const RETRY_MS = 250
const CHECK_MS = 1000

export interface Destination {
  readonly name: string
  /** One of the ports of `--port`. By default it is the first. */
  readonly port?: number | undefined
}

export class VolumeVisitors {
  readonly #volumes: NodeVolumes
  readonly #routes: Pick<VolumeRoutes, 'dial'>

  constructor(volumes: NodeVolumes, routes: Pick<VolumeRoutes, 'dial'>) {
    this.#volumes = volumes
    this.#routes = routes
  }

  /** No byte of the visitor is sent before the program listens, so no request is repeated. */
  async serve(near: Duplex, { name, port }: Destination, visitor: Visitor): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX
    for (; performance.now() < endMs; await pause(RETRY_MS, null, { ref: false })) {
      if (near.destroyed) return
      const { term = 0, nodeKey, ports = [] } = this.#volumes.primaryOf(name) ?? {}
      if (nodeKey === undefined && this.#volumes.isMissing(name))
        return refuseOn(near, 503, `there is no volume ${name}`)
      if (nodeKey === undefined) continue
      const route = { name, term, nodeKey, port: port ?? ports[0] ?? 0, visitor }
      const far = await this.#routes.dial(route)?.catch(() => null)
      if (!far || !(await isAccepted(far, encodeRoute(route)))) continue
      // A former primary may be paused, and would never close the connection.
      let isFormer = false
      const check = setInterval(() => {
        if (isFormer) far.destroy()
        isFormer = this.#volumes.primaryOf(name)?.term !== term
      }, CHECK_MS).unref()
      far.once('close', () => clearInterval(check))
      return spliceHalfOpen(near, far)
    }
    refuseOn(near, 503, `no machine serves a port of the volume ${name} at the moment`)
  }
}

async function isAccepted(stream: Duplex, head: string): Promise<boolean> {
  const late = setTimeout(() => stream.destroy(), ANSWER_MS_MAX)
  stream.on('error', () => {}).write(head)
  const answer = await takeHead(stream, ACCEPTED.length).catch(() => '')
  clearTimeout(late)
  return `${answer}` === ACCEPTED
}
