/**
 * The transport of one simulated process: the links that its runtime sees, one to each peer.
 * Everything that happens on them is decided by the network (sim-network.ts).
 */
import type { PeerIdentity } from '../raft/types.ts'
import { KnownStarts } from '../transport/links/known-starts.ts'
import type {
  Hello,
  Link,
  LinkDownReason,
  PeerFrame,
  Transport,
  TransportEvents,
} from '../transport/transport.ts'
import type { SimNetwork } from './sim-network.ts'

/**
 * The process behind an endpoint: its events wait while it is paused or busy, and are dropped once
 * it is dead.
 */
export interface EndpointOwner extends PeerIdentity {
  readonly index: number
  readonly hello: Hello
  /** The same as `hello.clusterId`: null while the node is blank. */
  readonly clusterId: string | null
  /** False while the process is paused. Then it answers nothing, and its events wait. */
  readonly isRunning: boolean
  run(event: () => void): void
  /** A crash point. Returns false if the process has died, and then the effect does not happen. */
  boundary(name: string): boolean
}

export interface End {
  readonly owner: EndpointOwner
  readonly endpoint: SimTransport
  link: SimLink | null
  heardUs: number
}

/** One connection between two processes. */
export interface Wire {
  readonly a: End
  readonly b: End
  closed: boolean
}

export class SimLink implements Link {
  readonly linkId: number
  readonly carrier = 'direct'
  readonly relayKey = null
  isDistant = false
  rttMs: number | null = null
  hello: Hello
  readonly wire: Wire
  room: (() => number) | null = null

  constructor(linkId: number, hello: Hello, wire: Wire) {
    this.linkId = linkId
    this.hello = hello
    this.wire = wire
  }

  get roomBytes(): number | undefined {
    return this.room?.()
  }
}

/** The links of one process. */
export class SimTransport implements Transport {
  readonly owner: EndpointOwner
  events: TransportEvents | null = null
  /** The machines whose first dial has not finished. */
  readonly undialled = new Set<number>()
  readonly #network: SimNetwork
  readonly #wires = new Map<number, Wire>()
  readonly #byKey = new Map<string, Wire>()
  /** The link that the runtime sees to each peer, by machine index. */
  readonly #shown = new Map<number, End>()
  readonly #starts = new KnownStarts()
  #isCopy = false

  constructor(network: SimNetwork, owner: EndpointOwner) {
    this.#network = network
    this.owner = owner
  }

  get pendingDials(): number {
    return this.undialled.size
  }

  get links(): readonly Link[] {
    return [...this.#wires.values()].flatMap((wire) => {
      const { link } = ownEnd(wire, this)
      return link === null ? [] : [link]
    })
  }

  start(events: TransportEvents): void {
    this.events = events
    this.#network.joined(this)
  }

  hint(): void {}

  keep(): void {}

  send(peer: PeerIdentity, frames: readonly PeerFrame[]): boolean {
    const wire = this.#byKey.get(peer.nodeKey)
    if (wire === undefined || wire.closed || ownEnd(wire, this).link === null) return false
    if (otherEnd(wire, this).owner.storageId !== peer.storageId) return false
    return this.#network.send(this, wire, frames)
  }

  /**
   * Sends the peers the new hello. It needs no argument, because the process's hello shows the new
   * clusterId already.
   */
  setClusterId(): void {
    this.#network.clusterIdSet(this)
  }

  /** Does nothing: every machine of a world supports the same feature level. */
  requireLevel(): void {}

  withdrawAsCopy(): void {
    this.#isCopy = true
    for (const wire of this.wires()) this.#network.closeByUs(wire, this)
  }

  disconnect(link: Link): void {
    this.#network.closeByUs((link as SimLink).wire, this)
  }

  async close(): Promise<void> {
    this.#network.left(this)
  }

  // --- for the network ---------------------------------------------------------------------------

  wireTo(index: number): Wire | undefined {
    return this.#wires.get(index)
  }

  wires(): Wire[] {
    return [...this.#wires.values()]
  }

  adopt(index: number, wire: Wire): void {
    this.#wires.set(index, wire)
    this.#byKey.set(otherEnd(wire, this).owner.nodeKey, wire)
  }

  forget(index: number): void {
    const wire = this.#wires.get(index)
    if (wire !== undefined) this.drop(wire)
  }

  /**
   * Reports the link as up to the runtime. It replaces an older link to the same peer whose death
   * has not been noticed.
   */
  show(index: number, end: End): void {
    const before = this.#shown.get(index)
    const link = end.link as SimLink
    this.#shown.set(index, end)
    this.#starts.accepted(link.hello)
    this.events?.linkUp(link)
    if (before !== undefined && before !== end) this.hide(before, 'replaced')
  }

  /**
   * Returns why this process takes `peer` for one that runs on a copy of a disk, by the checks of
   * link-table.ts, or null if it does not.
   */
  copyOf(peer: SimTransport): string | null {
    const { hello } = peer.owner
    const { nodeKey, bootId, name } = hello
    if (nodeKey === this.owner.nodeKey) return 'another process has the key of this node'
    const wire = this.#byKey.get(nodeKey)
    const other = wire === undefined ? null : otherEnd(wire, this).owner
    if (
      other !== null &&
      other.hello.bootId !== bootId &&
      this.#network.answers(this.owner, other)
    ) {
      return `two processes have the key of ${name}: ${nodeKey}`
    }
    const isOld = peer.#isCopy || this.#starts.isCopy(hello) || this.#starts.isOutdated(hello)
    return isOld ? `a copy of the data directory of ${name} was started: ${nodeKey}` : null
  }

  refusedCopy(peer: SimTransport): void {
    this.#starts.refused(peer.owner.hello)
  }

  hide(end: End, reason: LinkDownReason): void {
    const { link } = end
    if (link === null) return
    end.link = null
    const index = otherEnd(link.wire, this).owner.index
    const last = this.#shown.get(index) === end
    if (last) this.#shown.delete(index)
    this.events?.linkDown(link, reason, last)
  }

  drop(wire: Wire): void {
    const { owner } = otherEnd(wire, this)
    if (this.#wires.get(owner.index) !== wire) return
    this.#wires.delete(owner.index)
    this.#byKey.delete(owner.nodeKey)
  }
}

export function ownEnd(wire: Wire, endpoint: SimTransport): End {
  return wire.a.endpoint === endpoint ? wire.a : wire.b
}

export function otherEnd(wire: Wire, endpoint: SimTransport): End {
  return wire.a.endpoint === endpoint ? wire.b : wire.a
}
