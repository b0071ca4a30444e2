/**
 * What the runtime sees of links. A link is one authenticated, encrypted stream of frames to one
 * peer; frames of the same priority stay in order (links/send-queue.ts). It exists only after the
 * Noise handshake, the check for the expected node key, the topic proof and the exchange of hellos,
 * so the runtime never sees an unproven peer. The WebSocket and the in-memory implementation pass
 * the same contract tests.
 */
import type { Hint } from '../../discovery/discovery.ts'
import type { Carrier } from '../../protocol/carriers.ts'
import type { DialFailure } from '../../protocol/status.ts'
import type { PeerFrame } from '../frames.ts'
import type { PeerIdentity } from '../raft/types.ts'
import type { Hello } from './links/hello.ts'

export type { PeerFrame } from '../frames.ts'
export type { Hello } from './links/hello.ts'

/** `unresolved`: the host name has no address, or no name server answers. */
export type DialProblem = DialFailure | 'unresolved'

export interface Link {
  /** Unique within this process, never reused. */
  readonly linkId: number
  readonly hello: Hello
  /** Smoothed time from a ping to its pong in ms, null before the first. */
  readonly rttMs: number | null
  /** The least round trip of the last minutes. */
  readonly leastRttMs?: number | null
  /** The address that this end has dialled, if it has. */
  readonly url?: string | null
  /** Whether even the least round trip of the last minutes is too long for a LAN. */
  readonly isDistant?: boolean
  /**
   * How many more bytes of Appends and requests the link should be given now. It may be negative.
   */
  readonly roomBytes?: number | undefined
  readonly carrier: Carrier
  /** The node key of the relay; null unless the carrier is `relayed`. */
  readonly relayKey: string | null
  /**
   * The bytes that are queued, and those sent so far. Both are absent on a link without a queue.
   */
  readonly queuedBytes?: number
  readonly sentBytes?: number
  /** How many parts of large frames have arrived. */
  readonly receivedParts?: number
}

/** The load of this node as a relay. */
export interface RelayLoad {
  /** The open *circuits*, the connections between two other nodes that this node relays. */
  readonly circuits: number
  /** The bytes forwarded since the node started. */
  readonly forwardedBytes: number
  /** The circuits refused at a limit since the node started. */
  readonly refusedCircuits: number
}

export type LinkDownReason =
  | 'closed-by-peer'
  | 'reset'
  | 'ping-timeout'
  | 'replaced'
  /**
   * Traffic has moved to a better link, which is up. This is the only reason that guarantees that
   * no frame was lost.
   */
  | 'moved'
  /** The circuit has failed, which says nothing about the peer. */
  | 'relay-lost'
  | 'closed-by-us'
  | 'protocol-error'

/** The wire format encodes a reason as its index in this list. */
export const REFUSAL_REASONS = [
  'wrong-topic',
  'wrong-key',
  'wrong-cluster',
  'handshake-timeout',
  'malformed',
  'clone',
  'version',
  /** The cluster has renewed its secret, and the node has no invitation. */
  'not-invited',
  /** The node's invitation is wrong, used up or expired. */
  'invitation-ended',
] as const
export type RefusalReason = (typeof REFUSAL_REASONS)[number]

/**
 * A peer or a dial target that was turned away, with everything known of it. For logs and alarms.
 */
export interface Refusal {
  readonly reason: RefusalReason
  readonly url: string | null
  readonly nodeKey: string | null
  readonly detail: string
  /** Set for `wrong-cluster`: the name and the storageId of the other side. */
  readonly name?: string
  readonly storageId?: string
  /** Set for `wrong-cluster`: the cluster that the other side belongs to. */
  readonly clusterId: string | null
  /** The other side has refused this node, and not the other way round. */
  readonly isByPeer: boolean
}

/** Callbacks are called one at a time, never from inside a call to the transport. */
export interface TransportEvents {
  linkUp(link: Link): void
  /** `last`: no other link to this peer identity remains. */
  linkDown(link: Link, reason: LinkDownReason, last: boolean): void
  frame(link: Link, frame: PeerFrame): void
  /**
   * The peer has sent a new hello on a live link, because it has joined a cluster or its addresses
   * may have changed.
   */
  helloChanged(link: Link): void
  refused(info: Refusal): void
  /**
   * A frame for `peer` is larger than a link carries. `send` dropped it and all other frames of the
   * same call. Unlike with a full queue, a retry cannot succeed.
   */
  oversized(info: { peer: PeerIdentity; frame: PeerFrame['type']; bytes: number }): void
}

/** An address where a node might be. It is never trusted: the handshake shows who is there. */
export type DialHint = Pick<Hint, 'nodeKey' | 'url'> & { readonly source: string }

export interface Transport {
  /** Starts dialling and accepting. Idempotent. */
  start(events: TransportEvents): void
  /**
   * Adds an address to dial. Known ones are ignored; a dead one is retried with back-off and
   * jitter.
   */
  hint(hint: DialHint): void
  /**
   * Sets the peers that must stay connected (the members), and replaces the earlier list. They are
   * redialled for as long as they are listed.
   */
  keep(peers: readonly { nodeKey: string; urls: readonly string[] }[]): void
  /**
   * How many addresses and node keys have not finished their first dial, with success or failure.
   * Founding waits for 0 (rule F9).
   */
  readonly pendingDials: number
  /** The link in use to each connected peer. */
  readonly links: readonly Link[]
  /** Absent in a transport that has no relay. */
  readonly relaying?: RelayLoad
  /**
   * Queues frames for a peer. The frames of one call are written together as far as they fit, Raft
   * heartbeats first. Returns false when there is no link or its queue is full: the frames are
   * dropped, as on a lossy network. A frame that no link can carry is also reported by `oversized`.
   */
  send(peer: PeerIdentity, frames: readonly PeerFrame[]): boolean
  /**
   * Call it when this node becomes bound. Later hellos carry the cluster id, and the peers on live
   * links get a new hello.
   */
  setClusterId(clusterId: string): void
  /**
   * The cluster uses this feature level: peers that support less are turned away. It only rises.
   */
  requireLevel(featureLevel: number): void
  /**
   * This node runs on a copy of a data directory. It ends its links, accepts no more, and its hello
   * tells the peers why.
   */
  withdrawAsCopy(): void
  /** Closes the link. With `refusal`, the other end is told why. */
  disconnect(link: Link, reason: string, refusal?: RefusalReason): void
  /** Idempotent; resolves when every socket is closed. */
  close(): Promise<void>
}
