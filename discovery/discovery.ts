/**
 * Discovery turns a topic's discovery key into hints: addresses where nodes of the topic might be.
 * A hint is untrusted: it is only an address to dial. Each implementation is one file and passes
 * test/contract/discovery.
 */

export interface Hint {
  /** 64 hex digits when the source knows it, else null. */
  readonly nodeKey: string | null
  /** ws:// or wss:// address of the node's one port. */
  readonly url: string
  /** The source. `dns` means a current address of a host name among the seeds. */
  readonly source: DiscoveryName | 'dns'
  /**
   * True when only programs on this machine could have supplied the hint. Then it may name a
   * loopback address (hint-rules.ts).
   */
  readonly isFromHere?: boolean
  /** True when the node has recently shown that it knows the topic. The address stays untrusted. */
  readonly isProved?: boolean
}

export type DiscoveryName = 'dht' | 'lan' | 'local' | 'seeds'

/** What a node announces about itself. */
export interface Announcement {
  /** 32 bytes; all that a DHT ever sees of a topic. */
  readonly discoveryKey: Uint8Array
  /** A key derived from the topic, for proofs in mDNS answers (lan-proof.ts). It is never sent. */
  readonly secret?: Uint8Array
  /** Ed25519 key pair of the node: 32 byte public key, 64 byte secret key (libsodium layout). */
  readonly keyPair: { readonly publicKey: Uint8Array; readonly secretKey: Uint8Array }
  /**
   * The TCP port of the node's listener. 0 means that the caller only searches, and announces
   * nothing.
   */
  readonly port: number
  /** The host the listener is bound to: `0.0.0.0`, `::`, or one address. */
  readonly host: string
  /** What the node believes its reachable URLs are, best first. */
  readonly urls: readonly string[]
}

/**
 * A source may send events repeatedly or late. `createDiscovery` (all.ts) passes on `swept` and
 * each warning only once, and nothing after `close`.
 */
export interface DiscoveryEvents {
  hint(hint: Hint): void
  /**
   * Called once, when every source has finished its first search, whether or not it found anything.
   * Founding waits for this (F9).
   */
  swept(): void
  /**
   * Reports a problem to log once, such as a port in use or no multicast. Discovery continues
   * regardless.
   */
  warning(code: string, detail: string): void
}

export interface Discovery {
  readonly name: DiscoveryName
  /** Starts announcing and looking. Returns at once. Called at most once, and not after `close`. */
  announce(self: Announcement, events: DiscoveryEvents): void
  /**
   * Sets the pace: `true` while nodes are missing (search every second), and `false` when all are
   * linked (back off).
   */
  eager(wanted: boolean): void
  /**
   * Called once; withdraws the announcement where that is possible, within 2 s. Sockets that carry
   * links stay open until `linksClosed`.
   */
  close(linksClosed?: Promise<unknown>): Promise<void>
}
