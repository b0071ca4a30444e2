/**
 * Keeps a link to each reachable node, and opens each new connection over the best link.
 *
 * It counts time in *ticks* of one second.
 */

import type { Duplex } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import type { Text } from '../../base/pure/advice.ts'
import { namedUrl } from '../../client/connection/addresses.ts'
import type { Socket, WebSocketConstructor } from '../../client/connection/connection.ts'
import type { NodeFinder } from '../../client/connection/node-finder.ts'
import { type TopicAccess, topicWebSocket } from '../../client/connection/topic-web-socket.ts'
import type { Target } from '../../client/locate/find-cluster.ts'
import type { ProxyService } from '../../protocol/proxy.ts'
import { NOTE_MS } from '../../server/proxy/tunnels.ts'
import { type LinkEnd, NodeLink } from './node-link.ts'

/** The credentials of an encrypted link, or the class and subprotocols of a plain WebSocket. */
export type PoolAccess =
  | Pick<TopicAccess, 'capability' | 'user' | 'role'>
  | { readonly WebSocket: WebSocketConstructor; readonly protocols: string[] }

interface Address {
  link?: NodeLink | undefined
  /** The key of the node that last answered at this address. */
  nodeKey?: string
  failures: number
  /** The number of ticks since the last link to this address ended. */
  idleTicks: number
}

/**
 * The pause after a failed dial doubles up to this limit. Without a ready node, there is no pause
 * unless the proxy was refused.
 */
const PAUSE_TICKS_MAX = 30
/**
 * If a node is not ready for longer than this while another is, its connections are cut. An
 * election takes less time.
 */
const UNREADY_TICKS_MAX = 4
/**
 * After this many ticks without a link, discovery starts afresh, because the network may have
 * changed.
 */
const LONELY_TICKS_MAX = 15
/** A tick that is this late means that the machine was suspended, or that its wall clock jumped. */
const SLEEP_MS_MIN = 60_000
/**
 * For this many ticks after such a late tick, discovery starts afresh as soon as no link answers.
 */
const WAKING_TICKS = 5
/** A new connection waits this long for a link. */
const WAIT_MS_MAX = 20_000
const POLL_MS = 50

export class NodePool {
  /** Why the last link ended. A refusal is kept until a node admits the proxy. */
  failure: LinkEnd | null = null
  readonly #target: Target
  readonly #access: PoolAccess
  readonly #opened: ((stream: Duplex) => void) | undefined
  /**
   * All searches for nodes share these keys, so that those learned after a rotation of the secret
   * survive a restart of discovery.
   */
  readonly #keys: Uint8Array[] = []
  readonly #addresses = new Map<string, Address>()
  readonly #stop = new AbortController()
  #finder: NodeFinder | undefined
  #best: NodeLink | undefined

  /** `opened` takes the streams that a node opens. */
  constructor(target: Target, access: PoolAccess, opened?: (stream: Duplex) => void) {
    this.#target = target
    this.#access = access
    this.#opened = opened
  }

  /**
   * The usable links, best first. The previous best link stays first unless another is clearly
   * faster.
   */
  get links(): NodeLink[] {
    const costOf = (link: NodeLink): number => (link.rttMs + 2) * (link === this.#best ? 0.7 : 1)
    const links = this.#all
      .filter(({ node, isSuspect }) => node !== null && !isSuspect)
      .sort((a, b) => Number(b.node?.isReady) - Number(a.node?.isReady) || costOf(a) - costOf(b))
    this.#best = links[0]
    return links
  }

  /** Whether a slow hole punch or search is under way. */
  get needsMoreTime(): boolean {
    return this.#finder?.needsMoreTime() === true
  }

  /** Says why there is no link. */
  get problem(): Text {
    const { reason = 'no node answers', refusal } = this.failure ?? {}
    return refusal || !this.#finder?.urls().length ? reason : this.#finder.explain()
  }

  /** Resolves after `close`. */
  async run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const finder = await this.#target.finder?.()
      this.#finder = finder
      const named = finder?.named ?? this.#target.urls
      const access = this.#access
      const asProxy = { isProxy: true, keys: this.#keys, named, ...(finder && { finder }) }
      await this.#whileInReach(
        'WebSocket' in access ? access.WebSocket : topicWebSocket({ ...access, ...asProxy }),
      )
      for (const link of this.#all) link.close()
      this.#addresses.clear()
      finder?.release()
      await this.#target.ended?.()
    }
  }

  /**
   * Returns null if no node takes the connection. No byte of the caller has been sent before this
   * resolves, so trying another node repeats no request.
   */
  async open(service: ProxyService, s3Port?: number): Promise<Duplex | null> {
    const tried = new Set<NodeLink>()
    for (const endMs = performance.now() + WAIT_MS_MAX; performance.now() < endMs;) {
      const { links } = this
      const link = links.find((one) => !tried.has(one))
      if (link === undefined) {
        if (links.length > 0 || this.failure?.refusal) break
        await pause(POLL_MS)
        continue
      }
      const stream = await link.open(service, { s3Port })
      if (stream !== null) return stream
      if (!link.isSuspect) tried.add(link)
    }
    return null
  }

  close(): void {
    this.#stop.abort()
  }

  get #all(): NodeLink[] {
    return [...this.#addresses.values()].flatMap(({ link }) => link ?? [])
  }

  async #whileInReach(WebSocket: WebSocketConstructor): Promise<void> {
    const { signal } = this.#stop
    let wakingTicks = 0
    for (let lonelyTicks = 0; lonelyTicks < LONELY_TICKS_MAX || this.needsMoreTime;) {
      if (wakingTicks-- > 0 && this.links.length === 0) return
      const isServed = this.links[0]?.node?.isReady === true
      for (const link of this.#all) {
        link.tick()
        if (isServed && link.unreadyTicks > UNREADY_TICKS_MAX) link.tunnels.cut()
      }
      this.#dialAll(WebSocket, isServed || this.failure?.refusal !== undefined)
      lonelyTicks = this.#all.some(({ node }) => node !== null) ? 0 : lonelyTicks + 1
      // Use the wall clock, because the monotonic clock stops while the machine is suspended.
      const wallMs = Date.now()
      await pause(NOTE_MS, null, { signal }).catch(() => {})
      if (signal.aborted) return
      if (Date.now() - wallMs > SLEEP_MS_MIN) wakingTicks = WAKING_TICKS
    }
  }

  #dialAll(WebSocket: WebSocketConstructor, hasTime: boolean): void {
    const urls = (this.#finder?.urls() ?? this.#target.urls).flatMap((one) => namedUrl(one) ?? [])
    for (const [url, { link }] of this.#addresses)
      if (link === undefined && !urls.includes(url)) this.#addresses.delete(url)
    for (const url of urls) {
      const address = this.#addresses.getOrInsert(url, { failures: 0, idleTicks: 0 })
      if (address.link !== undefined || this.#linksTo(address.nodeKey).length > 0) continue
      const pauseTicks = hasTime ? Math.min(2 ** address.failures, PAUSE_TICKS_MAX) : 0
      const protocols = 'protocols' in this.#access ? this.#access.protocols : []
      if (++address.idleTicks >= pauseTicks)
        this.#link(address, new WebSocket(url, protocols) as Socket)
    }
  }

  #link(address: Address, socket: Socket): void {
    let isFirst = true
    const reported = (): void => {
      if (!isFirst) return
      ;[isFirst, this.failure] = [false, null]
      Object.assign(address, { nodeKey: link.node?.key, failures: 0 })
      // Of several addresses of a node, the one that answers first is kept.
      if (this.#linksTo(address.nodeKey).length > 1) link.close()
    }
    const link = new NodeLink(socket, reported, this.#opened)
    address.link = link
    void link.ended.then((end) => {
      Object.assign(address, { link: undefined, failures: address.failures + 1, idleTicks: 0 })
      if (end.refusal ? this.links.length === 0 : !this.failure?.refusal) this.failure = end
    })
  }

  #linksTo(nodeKey: string | undefined): NodeLink[] {
    return this.#all.filter(({ node, isSuspect }) => node && node.key === nodeKey && !isSuspect)
  }
}
