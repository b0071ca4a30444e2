/** The times and sizes that bound links and dials. */

export const TRANSPORT_LIMITS = {
  /** From the first byte to the accepted hello. */
  handshakeMs: 4000,
  /** A link on which nothing was heard for this long, pings notwithstanding, is dead. */
  linkTimeoutMs: 2000,
  /** How often links are looked at, and the silence after which one is pinged. */
  pingMs: 900,
  /**
   * Inbound connections that have proved neither the topic nor the key of a member. The gateway closes them earlier where it counts
   * connections.
   */
  unprovenMax: 1024,
  queueBytesMax: 64 * 1024 * 1024,
  batchBytesMax: 1024 * 1024,
  /** First pause after a failed dial, doubled up to the maximum, with jitter of half. */
  redialMsMin: 100,
  redialMsMax: 2000,
  /** Pause before a node is dialled again that refused this one, or was refused. */
  refusedMs: 5000,
  hintsMax: 256,
  dialsMax: 16,
  /** Failures in a row after which a hint is forgotten. */
  hintFailuresMax: 8,
  /** The longest pause between dials of an address whose node is linked over a worse carrier. */
  upgradeMsMax: 10_000,
  /** What this node forwards as a relay, in all circuits together. 0: it does not relay. */
  relayBytesPerSecond: 64 * 1024 * 1024,
  circuitsMax: 2048,
  /** Circuits with an end that is no member. Before founding no node is. */
  strangerCircuitsMax: 512,
  /** Circuits that one node has opened. */
  circuitsPerNodeMax: 64,
}

export type TransportLimits = Readonly<typeof TRANSPORT_LIMITS>
