/**
 * The domains inside a node. The port of `--https` routes each connection by the name in its TLS
 * handshake: it is an S3 port, and the connections for apps are taken from it and forwarded to a
 * host.
 */

import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { descriptorLimit } from '../../base/descriptor-limit.ts'
import { spliceHttp } from '../../base/streams.ts'
import type { Feature } from '../../node/features.ts'
import { httpsSlots } from '../../node/gateway/descriptors.ts'
import { listenOnFirst } from '../../node/local/listen.ts'
import type { NodeObjects } from '../../objects/in-node/node-objects.ts'
import { hostNameOf } from '../../objects/s3/host-style.ts'
import { withoutWildcard } from '../../protocol/domains.ts'
import type { DomainStatus, MemberReport, NodeStatus } from '../../protocol/status.ts'
import { volumeKeysOf } from '../../protocol/volumes.ts'
import type { VolumeVisitors } from '../proxy/volume-visitors.ts'
import type { AppConnections, AppConnectionsParts } from './app-connections.ts'
import { Certificates } from './certificates.ts'
import { DnsChallenges, type DnsChallengesParts } from './dns-challenges.ts'
import { DomainTable, type KnownDomain } from './domain-table.ts'
import { RedirectPort } from './redirect-port.ts'
import { isOld, retryInMs } from './renewal.ts'

interface NodeDomainsParts extends DnsChallengesParts, Pick<AppConnectionsParts, 'crowded'> {
  readonly apps: AppConnections
  readonly objects: NodeObjects
  readonly toVolume: VolumeVisitors['serve']
}

/**
 * `host` is the name in the TLS handshake. For a wildcard domain it differs from the domain's own
 * name.
 */
type Visit = KnownDomain & { readonly host: string }

const NO_APP =
  'HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\nno machine can serve this app at the moment\n'
const LINGER_MS = 5000

export class NodeDomains implements Feature {
  readonly #parts: NodeDomainsParts
  readonly #table: DomainTable
  readonly #certificates: Certificates
  readonly #dns: DnsChallenges
  readonly #ports: { close(): void }[] = []
  /** The open connections, each with the domain that it had at its start. */
  readonly #visitors = new Map<Duplex, Visit>()
  #httpsPort: number | undefined
  #checked: unknown = null
  /** The domains whose app, bucket or volume does not exist. */
  #orphans: readonly KnownDomain[] = []

  constructor(parts: NodeDomainsParts) {
    this.#parts = parts
    this.#table = new DomainTable(() => parts.runtime.notes)
    this.#dns = new DnsChallenges(parts, this.#table)
    this.#certificates = new Certificates(parts.runtime, this.#table, this.#dns, parts.log)
  }

  /** Opens the ports of `--https`, if that is given. */
  async listen(): Promise<void> {
    const { options, objects, log } = this.#parts
    this.#dns.check()
    if (!options.https) return
    // If `--https` names no address, the port listens on IPv6 too, which a CA prefers.
    const { host, port } = options.https === true ? { host: undefined, port: 443 } : options.https
    const slots = httpsSlots(descriptorLimit())
    const secure = await objects.newPublicPort({
      connectionsMax: slots.https,
      tls: { contextOf: (name) => this.#table.contextOf(hostNameOf(name)) },
      takes: (socket) => this.#takes(socket),
      evicted: (origin, socket) => {
        if (['app', 'volume'].includes(`${this.#visitors.get(socket)?.domain.kind}`))
          this.#parts.crowded('at the HTTPS port', origin)
      },
      addressing: (socket) => {
        const { name = '', host = '', domain } = this.#visitors.get(socket) ?? {}
        return domain?.kind === 'bucket'
          ? { domains: [host], site: domain.to }
          : { domains: [withoutWildcard(name)] }
      },
    })
    this.#ports.push(secure)
    const httpsPort = await listenOnFirst(secure.server, host, [port], '--https HOST:PORT')
    this.#httpsPort = httpsPort
    const plain = new RedirectPort(this.#table, { httpsPort, connectionsMax: slots.http })
    this.#ports.push(plain)
    const httpPort = await listenOnFirst(plain.server, host, [options.httpPort], '--http-port PORT')
    log('info', 'https.listening', { httpsPort, httpPort })
  }

  tick(): void {
    this.#certificates.tick()
    this.#dns.tick()
    this.#findOrphans()
    const { all } = this.#table
    if (all === this.#checked) return
    this.#checked = all
    for (const [socket, { host, domain }] of this.#visitors) {
      const now = this.#table.find(host)?.domain
      if (now?.kind !== domain.kind || now.to !== domain.to || now.port !== domain.port)
        socket.destroy()
    }
  }

  status(): Pick<NodeStatus, 'domains'> {
    const domains = Array.from(this.#table.all.values(), (one) => ({
      ...statusOf(one, Date.now()),
      ...(this.#orphans.includes(one) && { isOrphaned: true }),
    }))
    return domains.length === 0 ? {} : { domains }
  }

  report(): Pick<MemberReport, 'servesHttps' | 'httpsPort' | 'hasDnsHook'> {
    const { https, dnsHook } = this.#parts.options
    return {
      ...(https && { servesHttps: true, httpsPort: this.#httpsPort }),
      ...(dnsHook && { hasDnsHook: true }),
    }
  }

  close(): void {
    this.#certificates.stop()
    this.#dns.close()
    for (const port of this.#ports) port.close()
  }

  #findOrphans(): void {
    const { runtime } = this.#parts
    const state = runtime.replica?.isMidEntry === false ? runtime.replica.keyHistory : null
    // Skip the check until this node has caught up, because it may know a domain before it knows
    // that domain's app.
    if (state === null || this.#table.all.size === 0 || !runtime.readiness().ready) return
    this.#orphans = [...this.#table.all.values()].filter(({ domain: { kind, to } }) =>
      kind === 'app' || kind === 'volume'
        ? state.hasKey?.(
            Buffer.from(kind === 'app' ? `functions/${to}` : volumeKeysOf(to).base),
          ) === false
        : kind === 'bucket' && state.catalog?.bucket(to) === null,
    )
  }

  /** Returns false for a connection that the S3 API is to serve. */
  #takes(socket: Socket): boolean {
    const host = hostNameOf((socket as TLSSocket & { servername?: string }).servername || '')
    const known = this.#table.find(host)
    if (known === undefined) socket.destroy()
    else {
      this.#visitors.set(
        socket.once('close', () => this.#visitors.delete(socket)),
        { ...known, host },
      )
      const { kind, to, port } = known.domain
      const visitor = { address: `${socket.remoteAddress}`, domain: host }
      if (kind === 'app') void this.#toApp(socket, host, to)
      else if (kind !== 'volume') return false
      else void this.#parts.toVolume(socket.setKeepAlive(true, 60_000), { name: to, port }, visitor)
    }
    return true
  }

  async #toApp(socket: Socket, name: string, to: string): Promise<void> {
    const others = [...this.#table.all.values()]
      .filter((one) => one.name !== name && one.domain.kind === 'app' && one.domain.to === to)
      .map((one) => one.name)
    const host = await this.#parts.apps.open(to, `${socket.remoteAddress}`, [name, ...others])
    if (host !== null) return spliceHttp(socket.setKeepAlive(true, 60_000), host)
    socket.resume().end(NO_APP)
    setTimeout(() => socket.destroy(), LINGER_MS).unref()
  }
}

function statusOf({ name, domain, tls }: KnownDomain, nowMs: number): DomainStatus {
  const { kind, to, acme, failure, certificate, challenge } = domain
  return {
    name,
    kind,
    to,
    isAutomatic: acme !== undefined,
    ...(challenge && { challenge }),
    isPending:
      acme !== undefined &&
      (tls === null || certificate?.acme !== acme || isOld(tls, nowMs, certificate.renewAtMs)),
    validForMs: tls && tls.toMs - nowMs,
    ...(failure && { failure: failure.text, retryInMs: retryInMs(domain, nowMs) }),
  }
}
