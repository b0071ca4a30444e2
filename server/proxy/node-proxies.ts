/**
 * Serves the links of `raft-p2p proxy`. Their streams lead to ports at which a caller has no rights
 * but those of its own token or keys. `raft-p2p run` has such links too (volume-routes.ts). It may
 * open one with a plain token, and that link then leads only to volumes.
 *
 * A stream to the apps names the link's user, and the host checks that user's grants for each
 * request.
 *
 * A proxy with the topic gets the key of each new epoch over its link, and keeps it only in memory.
 * So it is refused after `token rotate --revoke`, after its own restart, or if it sleeps through a
 * rotation's grace period.
 */

import type { EventEmitter } from 'node:events'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { integer } from '../../base/pure/shapes.ts'
import { spliceHttp, takeHttpHead } from '../../base/streams.ts'
import { HEAD_BYTES_MAX, refuseOn } from '../../hosting/http/http-server.ts'
import { ACCEPTED, headOf } from '../../hosting/route.ts'
import type { Feature } from '../../node/features.ts'
import { type Caller, whyExpired } from '../../node/gateway/access/access.ts'
import type { TokenEpochs } from '../../node/gateway/access/client-tokens.ts'
import type { NodeObjects } from '../../objects/in-node/node-objects.ts'
import { hostNameOf } from '../../objects/s3/host-style.ts'
import { callerPrefixOf, needsCallGrant } from '../../protocol/access-setting.ts'
import { rangeOf } from '../../protocol/kv/keys.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import { ANY_APP, PROXY_ADDRESS, PROXY_SERVICES, type ProxyService } from '../../protocol/proxy.ts'
import type { WebSocketOverChannel } from '../../protocol/secure/web-socket-over-channel.ts'
import { isVolumeName, VOLUME_SERVICE } from '../../protocol/volumes.ts'
import type { AppConnections } from '../domains/app-connections.ts'
import type { NodeVolumes } from '../volumes.ts'
import { SERVICE_BYTES, Tunnels } from './tunnels.ts'
import { type VolumeLink, VolumeRoutes, type VolumeRoutesParts } from './volume-routes.ts'
import { VolumeVisitors } from './volume-visitors.ts'

/** Opens the connection for a stream, or returns null if this node cannot serve it. */
type Dial = (link: Link) => Promise<Duplex | null>

interface NodeProxiesParts extends Omit<VolumeRoutesParts, 'links'> {
  readonly name: string
  readonly volumes: NodeVolumes
  readonly isReady: () => boolean
  readonly tokens: () => TokenEpochs
  readonly listenForApi: () => Promise<number>
  /** The store's features, or null if the state machine is not the key-value store. */
  readonly store: { readonly objects: NodeObjects; readonly apps: AppConnections } | null
}

interface Link extends VolumeLink {
  readonly socket: WebSocketOverChannel | WebSocket
  /** Only a caller that has proved the topic or a roaming token reaches all services. */
  readonly reach: 'all' | 'volumes'
  readonly caller: Pick<Caller, 'role' | 'epoch' | 'user' | 'isSameUser'>
  silentTicks: number
  /** The port at which the proxy serves S3, if it has told that. */
  s3Port?: number
}

const isPort = integer(1, 65_535)
const NO_HOST = 'no volume has this name, and apps need a node with --functions'
const SILENT_TICKS_MAX = 60
const CLOSE = { stopping: 1001, unauthorised: 4401 }

export class NodeProxies implements Feature {
  readonly visitors: VolumeVisitors
  readonly #parts: NodeProxiesParts
  readonly #links = new Set<Link>()
  readonly #services: Readonly<Partial<Record<ProxyService, Dial>>>
  readonly #volumes: VolumeRoutes
  #isDraining = false

  constructor(parts: NodeProxiesParts) {
    this.#parts = parts
    this.#volumes = new VolumeRoutes({ ...parts, links: this.#links })
    this.visitors = new VolumeVisitors(parts.volumes, this.#volumes)
    const { listenForApi, store } = parts
    this.#services = {
      api: onLoopback(listenForApi),
      ...(store && {
        s3: onLoopback(() => store.objects.listenForProxies()),
        apps: (link) => {
          const { s3Port } = link
          const user = limitedUserOf(link)
          return store.apps.open(
            ANY_APP,
            s3Port ? `${PROXY_ADDRESS}:${s3Port}` : PROXY_ADDRESS,
            user ? [user.name] : [],
          )
        },
      }),
    }
  }

  accept(socket: Link['socket'], caller: Link['caller'], reach: Link['reach']): void {
    const tunnels = new Tunnels({
      socket,
      noted: ({ sentMs, s3Port, primaryOf: name, term }) => {
        if (isPort(s3Port)) link.s3Port = s3Port
        else if (isVolumeName(name) && typeof term === 'number') link.primaryOf = { name, term }
        else this.#report(link, typeof sentMs === 'number' ? sentMs : undefined)
      },
      opened: (stream) => void this.#serve(link, stream),
    })
    const link: Link = { socket, tunnels, caller, reach, silentTicks: 0 }
    this.#links.add(link)
    const events: EventEmitter = socket
    events.on('error', () => {})
    events.on('message', (message: Buffer) => {
      link.silentTicks = 0
      tunnels.receive(message)
    })
    events.once('close', () => {
      this.#links.delete(link)
      tunnels.cut()
    })
  }

  tick(): void {
    for (const link of this.#links) {
      if (++link.silentTicks > SILENT_TICKS_MAX) link.socket.terminate()
      // The node sends its status message (`note` in tunnels.ts) unasked too, because the proxy's
      // own message, which it would answer, may wait behind an upload.
      else if (this.#isStillAdmitted(link)) this.#report(link)
    }
  }

  renewTokens(): void {
    for (const link of this.#links) this.#isStillAdmitted(link)
  }

  drain(): void {
    this.#isDraining = true
    for (const link of this.#links) this.#report(link)
  }

  close(): void {
    for (const { socket } of this.#links) socket.close(CLOSE.stopping, 'the node is stopping')
  }

  /**
   * Sends this node's status message. `sentMs` repeats the time in the proxy's message, so that the
   * proxy can measure the round trip.
   */
  #report({ tunnels }: Link, sentMs?: number): void {
    const { nodeKey, name, isReady } = this.#parts
    tunnels.note({ nodeKey, name, sentMs, isReady: !this.#isDraining && isReady() })
  }

  #isStillAdmitted(link: Link): boolean {
    const reason = whyExpired(link.caller, this.#parts.tokens())
    if (reason !== null) link.socket.close(CLOSE.unauthorised, reason)
    return reason === null
  }

  async #serve(link: Link, stream: Duplex): Promise<void> {
    const name = (await headOf(stream, SERVICE_BYTES)).trim()
    if (name === VOLUME_SERVICE && this.#isStillAdmitted(link))
      return this.#volumes.serve(link, stream)
    const service = link.reach === 'all' && PROXY_SERVICES.find((one) => one === name)
    const dial =
      service && !this.#isDraining && this.#isStillAdmitted(link) && this.#services[service]
    if (dial && service === 'apps' && this.#parts.volumes.names.length > 0)
      return this.#serveByHost(link, stream, dial)
    const far = dial ? await dial(link).catch(() => null) : null
    if (far === null) return void stream.destroy()
    stream.write(ACCEPTED)
    spliceHttp(stream, far)
  }

  /**
   * Leads a connection for `NAME.localhost` to the volume of that name, unless an app has it. The
   * first request decides, because a browser uses a connection for only one host name.
   */
  async #serveByHost(link: Link, stream: Duplex, toApps: Dial): Promise<void> {
    const { volumes } = this.#parts
    stream.write(ACCEPTED)
    const first = await takeHttpHead(stream, HEAD_BYTES_MAX).catch(() => null)
    if (first === null) return void stream.destroy()
    stream.unshift(Buffer.concat([Buffer.from(first.head, 'latin1'), first.rest]))
    const host = hostNameOf(/\r\nhost:[ \t]*(\S*)/i.exec(first.head)?.[1])
    const name = volumes.names.find((one) => host === `${one}.localhost` && !volumes.hasApp(one))
    if (name === undefined) {
      const far = await toApps(link).catch(() => null)
      return far ? spliceHttp(stream, far) : refuseOn(stream, 503, NO_HOST)
    }
    if (limitedUserOf(link)?.mayRead(rangeOf(toBytes(callerPrefixOf(name)))) === false)
      return refuseOn(stream, 403, needsCallGrant(name))
    return this.visitors.serve(
      stream,
      { name },
      { address: PROXY_ADDRESS, s3Port: link.s3Port ?? 0 },
    )
  }
}

/** Returns the link's named user, unless it is an administrator, who may call every app. */
function limitedUserOf({ caller: { user, role } }: Link): Link['caller']['user'] {
  return role === 'admin' ? undefined : user
}

/** Dials a port on loopback, which `listen` opens at the first call. */
function onLoopback(listen: () => Promise<number>): Dial {
  let port: Promise<number> | undefined
  return async () => {
    port ??= listen().catch((error) => {
      port = undefined
      throw error
    })
    return connect({ host: '127.0.0.1', port: await port, noDelay: true })
  }
}
