/**
 * What a client without addresses asks of discovery, for as long as it lives. Types only: discovery is native code, which the client
 * library loads only when it needs it.
 */
import type { AddressSource } from './addresses.ts'

export interface NodeFinder extends AddressSource {
  /** The addresses that the user gave with `--peer`: another topic there is the user's mistake. */
  readonly named: readonly string[]
  /** A WebSocket of `ws` that is still connecting; null when this address is dialled by TCP. Its type would need those of Node. */
  punch(url: string): object | null
  /** A connection was made, or has ended. While there is none it looks eagerly: nodes may have come or moved. */
  connected(isUp: boolean): void
  /** After the time to connect is over: whether to go on, because a slow punch is under way. */
  needsMoreTime(): boolean
  /** Why no node is reached, and what helps. */
  explain(): string
  /** Once, when the client is closed. */
  release(): void
}

/** Each client opens one. Clients of one cluster share what lies behind it. */
export type OpenFinder = () => Promise<NodeFinder>
