/** The addresses of nodes that a client knows: it was given some, and the cluster named others. */
import { CLIENT_PATH } from '../../protocol/protocol.ts'
import type { LeaderInfo } from '../../protocol/status.ts'

/** More than any cluster has members; beyond it the oldest learned address is forgotten. */
const LEARNED_MAX = 64

/**
 * `ws://host:port`, `http://...` or `host:port`, with or without a path, becomes the address of the client endpoint. Throws TypeError
 * when it is no address.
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

/** The normal form of an address that a node named; null when it is none. */
export function namedUrl(address: unknown): string | null {
  try {
    return typeof address === 'string' ? clientUrl(address) : null
  } catch {
    return null
  }
}

/** A pattern would be tried anew at each slash: quadratic, and the address may come from a node. */
function withoutSlashesAtEnd(path: string): string {
  let end = path.length
  while (path[end - 1] === '/') end--
  return path.slice(0, end)
}

/** Knows addresses that change, such as those from discovery. */
export interface AddressSource {
  /** Best first. */
  urls(): readonly string[]
  /** Null: it knows no better address than the one that the cluster names. */
  urlOfNode(nodeKey: string): string | null
}

export class Addresses {
  readonly #source: AddressSource | undefined
  /** By memberId. */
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
       * What this client sends to a node. `token`: the client uses an address that a node named only with TLS and a verified certificate.
       * `proof`: it sends nothing before the node has proved the topic, and may use every address.
       */
      readonly trust?: 'none' | 'token' | 'proof'
      /** Its addresses take the place of the given ones. */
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

  /** Takes an address a node named. Returns its normal form, or null when the client must not use it. */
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

  noteMembers(nodeKeys: ReadonlyMap<unknown, unknown>): void {
    this.#nodeKeys = nodeKeys
  }

  /** Where to dial the leader. Behind NAT the address that it names is a private one. */
  ofLeader({ leaderId, leaderUrl }: LeaderInfo): string | null {
    const nodeKey = this.#nodeKeys.get(leaderId)
    const better = typeof nodeKey === 'string' ? this.#source?.urlOfNode(nodeKey) : null
    return this.learn(better ?? leaderUrl)
  }

  /** Every address once, `last` (the one that just failed) at the end. */
  round(last: string | null): string[] {
    const known = this.#source?.urls().flatMap((url) => namedUrl(url) ?? []) ?? this.#given
    const all = [...new Set([...known, ...this.#learned])]
    const at = last === null ? -1 : all.indexOf(last)
    return at === -1 ? all : [...all.slice(at + 1), ...all.slice(0, at + 1)]
  }
}
