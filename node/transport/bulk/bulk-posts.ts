/**
 * Sends large posts to a member on a fast LAN over a *bulk line*, a TLS connection of their own.
 * A line has no send window, so every slower or longer path keeps its posts on the link.
 */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { StreamFrame } from '../../frames.ts'
import { type PeerIdentity, peerIdOf } from '../../raft/types.ts'
import { MemberPosts, type PostsParts } from '../member-posts.ts'
import type { Link } from '../transport.ts'
import { BulkConnections } from './connection.ts'
import { LineSender, serveLine } from './line.ts'

const LARGE_BYTES = 128 * 1024
/** A path with a longer least round trip may leave the LAN, and share a household's uplink. */
const LAN_MS_MAX = 2
/** About 50 Mbit/s. On a slower network, a line's queue would delay the link's heartbeats. */
const FAST_BYTES_PER_MS = 6000
/** The pause after a line has failed, or could not be opened. */
const RETRY_MS = 60_000
/** An offer is this text, whether its sender will dial, and the key. */
const OFFER = Buffer.from('\xff\xff\xff\xffbulk line', 'latin1')
const KEY_BYTES = 32
/** A line needs TLS with a pre-shared key on an upgraded socket, which is tested only on Node. */
const IS_NODE = !('Bun' in globalThis || 'Deno' in globalThis)

export interface BulkParts extends PostsParts {
  readonly links: () => readonly Link[]
}

/** The large posts that this node sends to the peer of one link. */
interface Path {
  line: LineSender | null
  deliveredBytes: number
  isFast: boolean
  retryMs: number
}

export class BulkPosts {
  handler: (pieces: readonly Uint8Array[]) => Promise<unknown>
  readonly connections = new BulkConnections()
  readonly #parts: BulkParts
  readonly #posts: MemberPosts
  readonly #paths = new WeakMap<Link, Path>()
  /** A line ends with the link over which its key has come. */
  readonly #sockets = new Map<Socket, Link>()

  constructor(parts: BulkParts) {
    const posts = new MemberPosts(parts)
    this.#posts = posts
    this.#parts = parts
    this.handler = posts.handler as BulkPosts['handler']
    posts.handler = (pieces, from) => {
      const [first = new Uint8Array()] = pieces
      const isOffer = OFFER.equals(first.subarray(0, OFFER.length))
      return isOffer ? this.#accept(first.subarray(OFFER.length), from) : this.handler(pieces)
    }
  }

  /** As `MemberPosts.post`, but the member may get the post twice. */
  async post(member: number, pieces: readonly Uint8Array[]): Promise<void> {
    const posts = this.#posts
    const { members } = this.#parts
    const size = pieces.reduce((sum, { length }) => sum + length, 0)
    const peer = size >= LARGE_BYTES && members().find(({ memberId }) => memberId === member)
    const link = peer && this.#lanLinkTo(peer)
    if (!link) return posts.post(member, pieces)
    const path = this.#paths.getOrInsert(link, {
      line: null,
      deliveredBytes: 0,
      isFast: false,
      retryMs: 0,
    })
    const { deliveredBytes } = path
    const startMs = performance.now()
    if (path.line?.socket.destroyed) path.line = null
    if (path.isFast && path.line === null && startMs >= path.retryMs) this.#open(member, link, path)
    if (!path.isFast || path.line === null) await posts.post(member, pieces)
    else
      await path.line.post(pieces).catch(() => {
        path.retryMs = performance.now() + RETRY_MS
        return posts.post(member, pieces)
      })
    path.deliveredBytes += size
    const elapsedMs = performance.now() - startMs
    path.isFast = path.deliveredBytes - deliveredBytes >= FAST_BYTES_PER_MS * elapsedMs
  }

  receive(from: PeerIdentity, frame: StreamFrame): boolean {
    return this.#posts.receive(from, frame)
  }

  linkDown(peer: PeerIdentity): void {
    this.#posts.linkDown(peer)
    for (const [socket, { hello }] of this.#sockets)
      if (peerIdOf(hello) === peerIdOf(peer)) socket.destroy()
  }

  close(): void {
    this.#posts.close()
    for (const socket of this.#sockets.keys()) socket.destroy()
  }

  #lanLinkTo(peer: PeerIdentity): Link | undefined {
    const link = this.#linkTo(peer)
    return (link?.leastRttMs ?? Number.POSITIVE_INFINITY) <= LAN_MS_MAX ? link : undefined
  }

  #linkTo(peer: PeerIdentity): Link | undefined {
    const link = this.#parts.links().find(({ hello }) => peerIdOf(hello) === peerIdOf(peer))
    return IS_NODE && link?.carrier === 'direct' && !link.url?.startsWith('wss') ? link : undefined
  }

  #open(member: number, link: Link, path: Path): void {
    const key = randomBytes(KEY_BYTES)
    const { url } = link
    const offered = this.#posts.post(member, [
      Buffer.concat([OFFER, Uint8Array.of(url ? 1 : 0), key]),
    ])
    const opening = url
      ? offered.then(() => this.connections.dial(url, key))
      : this.connections.expect(key)
    path.retryMs = performance.now() + RETRY_MS
    offered.catch(() => {})
    opening.then(
      (socket) => {
        path.line = new LineSender(this.#track(socket, link))
        path.retryMs = 0
      },
      () => {},
    )
  }

  async #accept(offer: Uint8Array, from: PeerIdentity): Promise<void> {
    const link = this.#linkTo(from)
    const key = Buffer.from(offer.subarray(1))
    const url = offer[0] === 1 ? null : link?.url
    if (link === undefined || key.length !== KEY_BYTES || (offer[0] !== 1 && !url))
      throw new Error('this member takes no bulk line')
    const take = async (pieces: readonly Uint8Array[]): Promise<unknown> => {
      if (!this.#parts.members().some((one) => peerIdOf(one) === peerIdOf(from)))
        throw new Error('only members may send posts')
      return this.handler(pieces)
    }
    const opening = url ? this.connections.dial(url, key) : this.connections.expect(key)
    opening.then(
      (socket) => serveLine(this.#track(socket, link), take),
      () => {},
    )
  }

  #track(socket: Socket, link: Link): Socket {
    this.#sockets.set(socket, link)
    if (!this.#parts.links().includes(link)) socket.destroy()
    return socket.once('close', () => this.#sockets.delete(socket))
  }
}
