/**
 * What the transport asks of the networks below it: channels (encrypted connections that carry
 * messages), opened by address or by node key.
 */
import type { Carrier } from '../../../protocol/carriers.ts'
import type { Channel } from '../../../protocol/secure/channel.ts'
import type { ByteStream } from '../../../protocol/secure/noise-channel.ts'
import type { Clock } from '../clock.ts'
import type { Route } from '../links/link-addresses.ts'
import type { MakeProof } from '../links/peer-link.ts'
import type { DialTarget } from './dialer.ts'

export interface Network {
  readonly clock: Clock
  /**
   * Calls back exactly once, asynchronously, with a channel or null. The returned function aborts
   * the dial, which then yields null.
   */
  connect(target: DialTarget, connected: (channel: Channel | null) => void): () => void
  /**
   * Makes a channel, with this node's key, over the bytes of a circuit, a connection that a third
   * node relays (relay/circuit.ts).
   */
  secure(bytes: ByteStream, isInitiator: boolean): Channel
  /** A simulated network may skip the topic proof, which would take most of its time. */
  readonly makeProof?: MakeProof
  /** Returns the local and remote IP address of a channel. A network in memory has none. */
  routeOf?(channel: Channel): Route | undefined
  /** Idempotent; resolves when nothing of it is open any more. */
  close(): Promise<void>
}

/** A further carrier, which reaches nodes by key instead of by address. */
export interface KeyedNetwork {
  readonly carrier: Carrier
  /**
   * Works like `Network.connect`, with a time limit of its own. This end is the initiator of the
   * channel.
   */
  connect(nodeKey: string, connected: (channel: Channel | null) => void): () => void
  /** Idempotent; resolves when nothing of it is open any more. */
  close(): Promise<void>
}

/** What a KeyedNetwork tells the transport. */
export interface KeyedNetworkEvents {
  /**
   * The node can be dialled from now on. Repeat it when there is a new route to the node: that
   * resets the back-off.
   */
  offer(nodeKey: string, delayMs?: number): void
  withdraw(nodeKey: string): void
  /**
   * Accepts a channel that a node or a client has opened. `proved` is called when it has proved the
   * topic, or the key of a member.
   */
  accept(channel: Channel, proved?: () => void): void
}
