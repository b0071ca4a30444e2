/**
 * Discovery for clients: turns its results into addresses, best first, and keeps them current. A
 * node reached by hole punching gets the pseudo-address `ws://KEY.punched.invalid`, which is never
 * looked up in DNS. Addresses are untrusted: each node must prove that it knows the topic.
 *
 * A private address from another LAN may lead to any machine on this one. So a wrong topic counts
 * as a refusal only at an address that the user gave.
 */
import { advice, onMachine, type Text } from '../../base/pure/advice.ts'
import { bareHost, isOfContainerBridge } from '../../discovery/addresses.ts'
import { type DiscoverOptions, discover, type NetworkDiscovery } from '../../discovery/all.ts'
import type { SeenNode } from '../../discovery/nat.ts'
import { newKeyPair } from '../../options/key-pair.ts'
import { punchedWebSocket } from '../../protocol/secure/punched-web-socket.ts'
import type { NodeFinder } from '../connection/node-finder.ts'

/**
 * `settled` resolves MORE_MS after the first address is found, because the other nodes answer soon
 * after it, or after SEARCH_MS_MAX if none is found. If that address comes from a DHT on other
 * machines, it resolves at once, because one reply of the DHT names all nodes. Discovery itself
 * continues until the search is released.
 */
const SEARCH_MS_MAX = 8000
const MORE_MS = 500
/**
 * How long to wait for a slow DHT and for hole punching if the user set no timeout. HyperDHT
 * guesses ports for 35 s.
 */
const PATIENCE_MS = 45_000
/** A handshake counts as under way for this long after its last step. */
const STEP_MS = 5000
const DOCTOR = advice`run \`${onMachine('a member', 'doctor')}\` where a node runs`
const HINTS_MAX = 256
const PUNCHED_URL = /^ws:\/\/([0-9a-f]{64})\.punched\.invalid(\/|$)/

export interface SearchOptions {
  readonly where: DiscoverOptions
  readonly discoveryKey: Uint8Array
  readonly punches: boolean
  readonly isPatient: boolean
}

/**
 * A reference-counted search. It starts with one *holder*, a user of the search, and closes when
 * the last holder calls `release`.
 */
export class NodeSearch implements NodeFinder {
  /** Resolves shortly after the first address is found, or when the search times out. */
  readonly settled: Promise<void>
  readonly named: readonly string[]
  /** Resolves when the search has closed. Null while it still has a holder. */
  ending: Promise<void> | null = null
  readonly #discovery: NetworkDiscovery
  readonly #punches: boolean
  readonly #patienceEndMs: number
  /** The node key for each address, in the order of discovery. */
  readonly #hints = new Map<string, string | null>()
  readonly #listeners = new Set<(url: string) => void>()
  /** When the handshake of each open socket took its last step. */
  readonly #stepMs = new Map<object, number>()
  #hasHeardLan = false
  #isTokenRefused = false
  #holders = 1
  #connections = 0
  #timer: NodeJS.Timeout
  #disconnected = (): void => {}

  constructor({ where, discoveryKey, punches, isPatient }: SearchOptions) {
    this.named = where.seeds
    this.#punches = punches
    this.#patienceEndMs = isPatient ? performance.now() + PATIENCE_MS : 0
    const { promise, resolve: settle } = Promise.withResolvers<void>()
    this.settled = promise
    const giveUp = (): void => {
      if (this.needsMoreTime()) this.#timer = setTimeout(giveUp, MORE_MS)
      else settle()
    }
    this.#timer = setTimeout(giveUp, SEARCH_MS_MAX)
    const nothing = (): void => {}
    const offer = (nodeKey: string): void => {
      if (this.#punches) for (const listener of this.#listeners) listener(punchedUrlOf({ nodeKey }))
    }
    const events = { offer, withdraw: nothing, accept: nothing }
    this.#discovery = discover(where, punches ? events : undefined)
    const self = { discoveryKey, keyPair: newKeyPair(), port: 0, host: '::', urls: [] }
    this.#discovery.announce(self, {
      hint: ({ url, nodeKey, source, isFromHere }) => {
        this.#hasHeardLan ||= source === 'lan'
        if (this.#hints.size === 0) {
          clearTimeout(this.#timer)
          this.#timer = setTimeout(settle, source === 'dht' && !isFromHere ? 0 : MORE_MS)
        }
        if (this.#hints.get(url) === nodeKey) return
        this.#hints.set(url, nodeKey)
        const [oldest = ''] = this.#hints.keys()
        if (this.#hints.size > HINTS_MAX) this.#hints.delete(oldest)
      },
      swept: nothing,
      warning: nothing,
    })
  }

  /**
   * Returns the addresses, best first. For nodes behind another NAT, hole punching comes before
   * their direct addresses, because a private address of theirs is not valid on this network.
   */
  urls(): string[] {
    const { seen } = this.#discovery.view()
    const hidden = new Set(seen.filter(this.#isHidden).map(({ nodeKey }) => nodeKey))
    const hinted = (areHidden: boolean): string[] =>
      [...this.#hints].flatMap(([url, key]) => (hidden.has(key ?? '') === areHidden ? [url] : []))
    const punched = seen
      .filter(({ punches }) => punches && this.#punches)
      .sort((a, b) => Number(isRandom(a)) - Number(isRandom(b)))
    return [...hinted(false), ...punched.map(punchedUrlOf), ...hinted(true)]
  }

  /**
   * Returns a hole-punching address for a node behind another NAT. Returns null for any other node,
   * when either end cannot punch, and when a router randomises ports: guessing them is too costly
   * just to talk to this node directly.
   */
  urlOfNode(nodeKey: string): string | null {
    const view = this.#discovery.view()
    const node = view.seen.find((one) => one.nodeKey === nodeKey)
    if (node === undefined || !node.punches || !this.#punches || !this.#isHidden(node)) return null
    return isRandom(view) || isRandom(node) ? null : punchedUrlOf(node)
  }

  onAppeared(listener: (url: string) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  punch(url: string): object | null {
    const nodeKey = PUNCHED_URL.exec(url)?.[1]
    return nodeKey === undefined ? null : punchedWebSocket(nodeKey, this.#discovery.punch)
  }

  connected(isUp: boolean): void {
    this.#connections += isUp ? 1 : -1
    this.#discovery.eager(this.#connections === 0)
    if (this.#connections === 0) this.#disconnected()
  }

  tokenRefused(): void {
    this.#isTokenRefused = true
  }

  advanced(socket: object): void {
    this.#stepMs.set(socket, performance.now())
  }

  ended(socket: object): void {
    this.#stepMs.delete(socket)
  }

  needsMoreTime(): boolean {
    const nowMs = performance.now()
    const isBusy =
      this.#discovery.isGuessingPorts() ||
      this.#discovery.isSearching() ||
      [...this.#stepMs.values()].some((stepMs) => nowMs - stepMs < STEP_MS)
    return isBusy && nowMs < this.#patienceEndMs
  }

  explain(): Text {
    const view = this.#discovery.view()
    const hidden = view.seen.filter(this.#isHidden)
    const tried = [...this.#hints.keys()].slice(0, 6).join(', ')
    if (this.#isTokenRefused)
      return `this token belongs to no user at the nodes that answer (of ${tried}): its user may have been removed or revoked, or the token replaced. Ask an administrator for a new one`
    const found = `nodes of the topic were found, but none could be reached (${tried})`
    const firewalls = advice`${found}. Check their firewalls, and ${DOCTOR}`
    if (this.#hasHeardLan) return firewalls
    // Only each node's first address is examined. A record lists the best one first, and that of a
    // host's own container bridge later.
    const bestUrls = [
      ...new Map([...this.#hints].reverse().map(([url, key]) => [key, url])).values(),
    ]
    if (bestUrls.length > 0 && bestUrls.every((url) => isOfContainerBridge(bareHost(url))))
      return advice`${found}. They seem to run in containers: publish the port of one, and name it with --connect ws://<its host>:<port>; ${DOCTOR}`
    if (hidden.length === 0) return firewalls
    const answers = hidden.some(({ answeredMsAgo }) => answeredMsAgo !== null)
    const why = (): string => {
      if (!this.#punches || !hidden.some(({ punches }) => punches)) return 'hole punching is off'
      if (isRandom(view) && hidden.every(isRandom)) {
        return "their routers and this machine's all randomise ports, so no hole can be punched"
      }
      return answers ? 'no hole could be punched in time' : 'do not answer: they may have stopped'
    }
    return advice`${found}. They are behind NAT, and ${why()}. Forward the TCP port of one node on its router, or add a node with a public address; ${DOCTOR}`
  }

  /** Adds a holder. Returns false if the search has already closed. */
  hold(): boolean {
    if (this.#holders > 0) this.#holders++
    return this.#holders > 0
  }

  release(): void {
    if (--this.#holders > 0) return
    clearTimeout(this.#timer)
    // Discovery owns the punched streams, so it must stay open until the clients have sent their
    // close messages.
    const gone = new Promise<void>((resolve) => {
      this.#disconnected = resolve
    })
    this.ending = this.#discovery.close(this.#connections === 0 ? undefined : gone)
  }

  /** Whether the node is behind a different NAT than this machine. */
  readonly #isHidden = ({ nat }: SeenNode): boolean =>
    nat.address !== null && nat.address !== this.#discovery.view().nat.address
}

function isRandom({ nat }: Pick<SeenNode, 'nat'>): boolean {
  return nat.kind === 'random-ports'
}

function punchedUrlOf({ nodeKey }: Pick<SeenNode, 'nodeKey'>): string {
  return `ws://${nodeKey}.punched.invalid`
}
