/**
 * The interface through which a client without addresses uses discovery. This file has only types,
 * because discovery needs native code, which the client library loads lazily.
 */
import type { Text } from '../../base/pure/advice.ts'
import type { AddressSource } from './addresses.ts'

export interface NodeFinder extends AddressSource {
  /**
   * The addresses that the user gave with `--peer`. A node with another topic at one of them is
   * reported as the user's mistake.
   */
  readonly named: readonly string[]
  /**
   * Starts a hole punch and returns the connecting `ws` WebSocket, or null when this address is
   * dialled by TCP. It is typed as `object` to avoid Node's types.
   */
  punch(url: string): object | null
  /**
   * Tells the finder that a connection began or ended. Without a connection the finder searches
   * eagerly, because nodes may have appeared or moved.
   */
  connected(isUp: boolean): void
  /**
   * Tells the finder that a node, perhaps of another cluster, does not know the client's roaming
   * token (protocol/secure/roaming-token.ts).
   */
  tokenRefused(): void
  /** Tells the finder that the handshake of this socket has taken a step. */
  advanced(socket: object): void
  /** Tells the finder that this socket has ended, in its handshake or later. */
  ended(socket: object): void
  /** Returns a message that says why no node was reached, and what to do. */
  explain(): Text
  /** Frees the finder. It is called once, when the client is closed. */
  release(): void
}

/** Opens a finder for one client. The finders of one cluster share the underlying discovery. */
export type OpenFinder = () => Promise<NodeFinder>
