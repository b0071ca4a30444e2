/** Keeps a link to each node in reach, and opens each connection at the best of them. */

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

interface Address {
  link?: NodeLink | undefined
  /** The node that has last answered there. */
  nodeKey?: string
  failures: number
  /** The ticks since its last link has ended. */
  idleTicks: number
}

/** While another node serves, the pause after a failed dial doubles up to this. */
const PAUSE_TICKS_MAX = 30
/** An election is over within this time. A node that is not ready for longer loses its callers. */
const UNREADY_TICKS_MAX = 4
/** Without a link for this long the search starts afresh, because the network may have changed. */
const LONELY_TICKS_MAX = 15
/** A tick that comes this late follows a sleep of the machine, or a step of its wall clock. */
const SLEEP_MS_MIN = 60_000
/** It was a sleep if no link answers at one of this many following ticks. */
const WAKING_TICKS = 5
/** A new connection waits this long for a link. */
const WAIT_MS_MAX = 20_000
const POLL_MS = 50

export class NodePool {
  /** Why the last link has ended. A refusal stays until a node admits the proxy. */
  failure: LinkEnd | null = null
  readonly #target: Target
  readonly #access: TopicAccess
  readonly #addresses = new Map<string, Address>()
  readonly #stop = new AbortController()
  #finder: NodeFinder | undefined
  #best: NodeLink | undefined

  constructor(target: Target, credentials: Pick<TopicAccess, 'capability' | 'user'>) {
    this.#target = target
    // The keys of later epochs outlast a new search.
    this.#access = { ...credentials, role: 'read', isProxy: true, keys: [] }
  }

  /** The links in the order of preference. The last best one stays first unless it is far worse. */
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
      await this.#whileInReach(
        topicWebSocket({ ...this.#access, named, ...(finder && { finder }) }),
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
    for (const endMs = performance.now() + WAIT_MS_MAX; performance.now() < endMs; ) {
      const { links } = this
      const link = links.find((one) => !tried.has(one))
      if (link === undefined) {
        if (links.length > 0 || this.failure?.refusal) break
        await pause(POLL_MS)
        continue
      }
      const stream = await link.open(service, s3Port)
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
    for (let lonelyTicks = 0; lonelyTicks < LONELY_TICKS_MAX || this.needsMoreTime; ) {
      if (wakingTicks-- > 0 && this.links.length === 0) return
      const isServed = this.links[0]?.node?.isReady === true
      for (const link of this.#all) {
        link.tick()
        if (isServed && link.unreadyTicks > UNREADY_TICKS_MAX) link.tunnels.cut()
      }
      this.#dialAll(WebSocket, isServed || this.failure?.refusal !== undefined)
      lonelyTicks = this.#all.some(({ node }) => node !== null) ? 0 : lonelyTicks + 1
      // The monotonic clock stands still during a sleep.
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
      const address = this.#addresses.get(url) ?? { failures: 0, idleTicks: 0 }
      this.#addresses.set(url, address)
      if (address.link !== undefined || this.#linksTo(address.nodeKey).length > 0) continue
      const pauseTicks = hasTime ? Math.min(2 ** address.failures, PAUSE_TICKS_MAX) : 0
      if (++address.idleTicks >= pauseTicks) this.#link(address, new WebSocket(url, []) as Socket)
    }
  }

  #link(address: Address, socket: Socket): void {
    let isFirst = true
    const link = new NodeLink(socket, () => {
      if (!isFirst) return
      ;[isFirst, this.failure] = [false, null]
      Object.assign(address, { nodeKey: link.node?.key, failures: 0 })
      // Of several addresses of a node, the one that answers first is kept.
      if (this.#linksTo(address.nodeKey).length > 1) link.close()
    })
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
