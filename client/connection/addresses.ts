/**
 * The node addresses that a client knows: those that it was given, and those that it learned from
 * the cluster.
 */
import { staysOnMachine } from '../../base/pure/loopback.ts'
import { CLIENT_PATH } from '../../protocol/protocol.ts'
import type { LeaderInfo } from '../../protocol/status.ts'

/**
 * The most learned addresses that are kept, which is more than any cluster has members. Beyond it
 * the oldest is dropped.
 */
const LEARNED_MAX = 64

/**
 * Normalises `ws://host:port`, `http://...` or `host:port`, with or without a path, to the URL of
 * the client endpoint. Throws TypeError for an invalid address.
 */
export function clientUrl(address: string): string {
  const withScheme = /^[a-z]+:\/\//i.test(address) ? address : `ws://${address}`
  const url = new URL(withScheme)
  if (url.protocol === 'http:') url.protocol = 'ws:'
  if (url.protocol === 'https:') url.protocol = 'wss:'
  if (url.protocol !== 'ws:' && url.protocol !== 'wss:') {
    throw new TypeError(`"${address}" is not an address of a node: use ws:// or wss://`)
  }
  const path = withoutSlashesAtEnd(url.pathname)
  url.pathname = path.endsWith(CLIENT_PATH) ? path : path + CLIENT_PATH
  url.hash = ''
  return url.href
}

/** Whether a token that is sent to this address would cross a network in clear text. */
export function isExposed(address: string): boolean {
  const { protocol, hostname } = new URL(clientUrl(address))
  return protocol === 'ws:' && !staysOnMachine(hostname) && hostname !== '0.0.0.0'
}

/** Normalises an address that a node reported. Returns null when it is invalid. */
export function namedUrl(address: unknown): string | null {
  try {
    return typeof address === 'string' ? clientUrl(address) : null
  } catch {
    return null
  }
}

/**
 * Strips trailing slashes with a loop. A regular expression would take quadratic time on many
 * slashes, and a node may send the address.
 */
function withoutSlashesAtEnd(path: string): string {
  let end = path.length
  while (path[end - 1] === '/') end--
  return path.slice(0, end)
}

/** Supplies a list of node addresses that changes over time, as discovery does. */
export interface AddressSource {
  /** Returns the addresses, the best first. */
  urls(): readonly string[]
  /** Returns the address to dial for this node, or null to use the one that the cluster reports. */
  urlOfNode(nodeKey: string): string | null
  /**
   * Calls `listener` with the address of each node that appears or is back after an absence.
   * Returns a function that cancels.
   */
  onAppeared(listener: (url: string) => void): () => void
  /**
   * Whether to keep connecting after the timeout, because a slow search, hole punch or handshake is
   * under way.
   */
  needsMoreTime(): boolean
}

export class Addresses {
  readonly #source: AddressSource | undefined
  /** The node key of each member, by memberId. */
  #nodeKeys: ReadonlyMap<unknown, unknown> = new Map()
  readonly #given: readonly string[]
  readonly #learned = new Set<string>()
  readonly #learning: boolean
  /** Only wss:// addresses are learned. */
  readonly #secureOnly: boolean

  constructor(
    given: readonly string[],
    options: {
      readonly learning: boolean
      /**
       * How this client authenticates. `token`: it uses a learned address only with TLS and a
       * verified certificate, to protect the token. `proof`: it sends no request before the node
       * has proved the topic, and may use every address.
       */
      readonly trust?: 'none' | 'token' | 'proof'
      /** If set, the addresses of this source replace the given ones. */
      readonly source?: AddressSource | undefined
    },
  ) {
    if (given.length === 0) throw new TypeError('connect needs the address of at least one node')
    this.#given = [...new Set(given.map(clientUrl))]
    this.#learning = options.learning
    this.#source = options.source
    const { trust = 'none' } = options
    // A client that was given only wss:// addresses uses no others, with or without a token.
    const isSecure = this.#given.every((url) => url.startsWith('wss:'))
    this.#secureOnly = trust === 'token' || (trust === 'none' && isSecure)
  }

  /**
   * Remembers an address that a node reported. Returns its normal form, or null when the client
   * must not use it.
   */
  learn(address: unknown): string | null {
    const url = this.#learning ? namedUrl(address) : null
    if (url === null) return null
    if (this.#given.includes(url)) return url
    if (this.#secureOnly && !url.startsWith('wss:')) return null
    if (!this.#learned.has(url)) {
      const [oldest] = this.#learned
      if (oldest !== undefined && this.#learned.size >= LEARNED_MAX) this.#learned.delete(oldest)
      this.#learned.add(url)
    }
    return url
  }

  /** Returns a function that cancels, or undefined if the addresses are fixed. */
  onAppeared(listener: (url: string) => void): (() => void) | undefined {
    return this.#source?.onAppeared((url) => listener(clientUrl(url)))
  }

  noteMembers(nodeKeys: ReadonlyMap<unknown, unknown>): void {
    this.#nodeKeys = nodeKeys
  }

  /**
   * Returns where to dial the leader. It prefers the address from discovery, because a leader
   * behind NAT reports a private one.
   */
  ofLeader({ leaderId, leaderUrl }: LeaderInfo): string | null {
    const nodeKey = this.#nodeKeys.get(leaderId)
    const better = typeof nodeKey === 'string' ? this.#source?.urlOfNode(nodeKey) : null
    return this.learn(better ?? leaderUrl)
  }

  /**
   * Returns the dial order: every address once, with `last` (the one that just failed) at the end.
   */
  round(last: string | null): string[] {
    const known = this.#source?.urls().flatMap((url) => namedUrl(url) ?? []) ?? this.#given
    const all = [...new Set([...known, ...this.#learned])]
    const at = last === null ? -1 : all.indexOf(last)
    return at === -1 ? all : [...all.slice(at + 1), ...all.slice(0, at + 1)]
  }
}
