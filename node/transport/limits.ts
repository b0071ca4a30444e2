/** The times and sizes that bound links and dials. */

export const TRANSPORT_LIMITS = {
  /** The time limit from the first byte to the accepted hello. */
  handshakeMs: 4000,
  /** A link on which nothing was heard for this long, despite pings, is dead. */
  linkTimeoutMs: 2000,
  /** How often links are checked, and the silence after which one is pinged. */
  pingMs: 900,
  /**
   * The limit of inbound connections that have proved neither the topic nor the key of a member.
   * The gateway has its own limit on connections to its port, and may close them earlier.
   */
  unprovenMax: 1024,
  queueBytesMax: 64 * 1024 * 1024,
  batchBytesMax: 1024 * 1024,
  /** First pause after a failed dial, doubled up to the maximum, with 50% jitter either way. */
  redialMsMin: 100,
  redialMsMax: 2000,
  /** Pause before a node is dialled again that refused this one, or was refused. */
  refusedMs: 5000,
  hintsMax: 256,
  dialsMax: 16,
  /** Failures in a row after which a hint (an address from discovery) is forgotten. */
  hintFailuresMax: 8,
  /** The longest pause between dials of an address whose node is linked over a worse carrier. */
  upgradeMsMax: 10_000,
  /**
   * The relay bandwidth of this node, over all *circuits* (the connections that it relays)
   * together. 0 turns relaying off.
   */
  relayBytesPerSecond: 64 * 1024 * 1024,
  circuitsMax: 2048,
  /**
   * The limit of circuits in which at least one end is not a member. Before founding, that is every
   * circuit.
   */
  strangerCircuitsMax: 512,
  /** The limit of open circuits per opening node. */
  circuitsPerNodeMax: 64,
}

export type TransportLimits = Readonly<typeof TRANSPORT_LIMITS>
