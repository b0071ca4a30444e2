/**
 * The links that are up, and the newest addresses of each member. The configuration holds the
 * addresses that a member had when it entered; its links tell newer ones.
 */
import { URLS_MAX } from '../raft/configuration.ts'
import {
  type ConfigurationRecord,
  type Member,
  type PeerId,
  type PeerIdentity,
  peerIdOf,
} from '../raft/types.ts'
import type { Identity } from '../storage/identity.ts'
import type { Link, Transport } from '../transport/transport.ts'
import type { SideFiles } from './side-files.ts'

/**
 * The close reasons that do not suggest a dead peer. A missing pong does suggest one, so it is not
 * listed, though this node closes that link.
 */
export const CLOSED_BY_US: ReadonlySet<string> = new Set([
  'closed-by-us',
  'protocol-error',
  'relay-lost',
])

/** How many peers' addresses are remembered: four times the maximum number of members. */
const PEERS_KEPT_MAX = 256

export class PeerBook {
  readonly #links = new Map<PeerId, Link[]>()
  readonly #urls = new Map<PeerId, readonly string[]>()
  /** The peer of each link, by linkId; needed for every frame. */
  readonly #peers = new Map<number, PeerId>()

  constructor(remembered: readonly Member[]) {
    for (const member of remembered) this.#urls.set(peerIdOf(member), member.urls)
  }

  /** Records the link. Returns whether the peer's addresses have changed. */
  linkUp(link: Link): boolean {
    const peer = peerIdOf(link.hello)
    this.#links.set(peer, [...(this.#links.get(peer) ?? []), link])
    this.#peers.set(link.linkId, peer)
    return this.noteUrls(link)
  }

  /** Records the URLs from the link's newest hello. Returns whether they have changed. */
  noteUrls(link: Link): boolean {
    const peer = peerIdOf(link.hello)
    const before = this.#urls.get(peer)
    const { urls } = link.hello
    // Put the peer last: the oldest ones are forgotten first.
    this.#urls.delete(peer)
    this.#urls.set(peer, urls)
    for (const known of this.#urls.keys()) {
      if (this.#urls.size <= PEERS_KEPT_MAX) break
      if (!this.#links.has(known)) this.#urls.delete(known)
    }
    return before?.join() !== urls.join()
  }

  linkDown(link: Link): void {
    const peer = peerIdOf(link.hello)
    this.#peers.delete(link.linkId)
    const left = (this.#links.get(peer) ?? []).filter((other) => other.linkId !== link.linkId)
    if (left.length > 0) this.#links.set(peer, left)
    else this.#links.delete(peer)
  }

  peerOf(link: Link): PeerId {
    return this.#peers.get(link.linkId) ?? peerIdOf(link.hello)
  }

  linkTo(peer: PeerId): Link | null {
    return this.#links.get(peer)?.[0] ?? null
  }

  /** The longest round-trip time to any linked peer, or 0 while none is known. */
  get rttMsMax(): number {
    let slowest = 0
    for (const [link] of this.#links.values()) slowest = Math.max(slowest, link?.rttMs ?? 0)
    return slowest
  }

  identityOfKey(nodeKey: string): Link['hello'] | null {
    for (const [link] of this.#links.values()) {
      if (link?.hello.nodeKey === nodeKey) return link.hello
    }
    return null
  }

  urlsOf(member: Member): readonly string[] {
    const seen = this.#urls.get(peerIdOf(member))
    return seen !== undefined && seen.length > 0 ? seen : member.urls
  }

  /** The members with the addresses under which they were last seen. */
  withUrls(members: readonly Member[]): Member[] {
    return members.map((member) => ({ ...member, urls: this.urlsOf(member) }))
  }
}

export interface MemberMemoryParts {
  readonly self: PeerIdentity
  readonly identity: Identity
  readonly transport: Transport
  readonly peers: PeerBook
  readonly urls: () => readonly string[]
  readonly sideFiles: Pick<SideFiles, 'write'>
}

/**
 * Keeps the committed members and their addresses in the identity file, so that a formed cluster
 * restarts without any discovery, and has the transport keep links to them. A failed write of the
 * file is retried and does no harm: the log knows the members.
 */
export class MemberMemory {
  readonly #parts: MemberMemoryParts

  constructor(parts: MemberMemoryParts) {
    this.#parts = parts
  }

  remember(record: ConfigurationRecord | null): void {
    if (record === null) return
    const { self, identity, peers, urls, sideFiles } = this.#parts
    const own = peerIdOf(self)
    const members = peers
      .withUrls(record.configuration.members)
      .map((member) =>
        peerIdOf(member) === own ? { ...member, urls: urls().slice(0, URLS_MAX) } : member,
      )
    const memberId = members.find((member) => peerIdOf(member) === own)?.memberId ?? null
    sideFiles.write('the list of members', () => {
      const known = JSON.stringify([identity.record.members, identity.record.memberId])
      if (known !== JSON.stringify([members, memberId])) identity.update({ members, memberId })
    })
    this.keep(members)
  }

  /** Tells the transport to redial these nodes whenever a link ends. */
  keep(members: readonly Member[] = this.#parts.identity.record.members): void {
    const { self, transport, peers } = this.#parts
    const others = members.filter((member) => member.nodeKey !== self.nodeKey)
    transport.keep(
      others.map((member) => ({ nodeKey: member.nodeKey, urls: peers.urlsOf(member) })),
    )
  }
}
