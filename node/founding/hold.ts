/**
 * F11: a blank node neither offers nor pledges while discovery shows a node that it has no link to,
 * because that node may belong to a cluster. Pure. It only delays, so it cannot break another rule.
 * Anybody can forge most signs of a node, so the weaker a sign, the shorter the wait.
 */

/** The longest total wait for each kind of sign, strongest first. */
const WAIT_MS_MAX = {
  /** The node answers now, and has shown that it knows the topic. */
  proved: Number.POSITIVE_INFINITY,
  /** The node answers now, but has proved nothing. */
  running: 10 * 60_000,
  /** A DHT record, which may be stale, or an address from `--peer`. */
  named: 20_000,
}
/** The longest total wait for a slow search of the DHT. */
const SEARCH_MS_MAX = 60_000
/** A link may take this long to come up, so a shorter wait is not reported. */
const QUIET_MS = 3000
const SHOWN_MAX = 3

export interface Sighting {
  /** The node's key. It is null for an address from `--peer`. */
  readonly nodeKey: string | null
  readonly url: string
  readonly source: 'lan' | 'dht' | 'seeds'
  readonly sign: keyof typeof WAIT_MS_MAX
  /** The last dial could not look up its host name. */
  readonly isUnresolved?: boolean
}

/** What discovery shows at present, linked nodes included. */
export interface Outlook {
  readonly sightings: readonly Sighting[]
  readonly isSearching: boolean
}

export class Hold {
  #outlook: Outlook = { sightings: [], isSearching: false }
  /**
   * The time waited so far. It is one total for all nodes, so that a stranger cannot extend the
   * wait by changing keys.
   */
  #waitedMs = 0
  #searchedMs = 0

  /**
   * Records what discovery shows. `knownKeys` are the nodes that this node knows through its links.
   * They are left out, because the other rules cover them.
   */
  observe({ sightings, isSearching }: Outlook, knownKeys: readonly string[]): void {
    const unknown = sightings.filter(({ nodeKey }) => !knownKeys.includes(nodeKey ?? ''))
    this.#outlook = { sightings: unknown, isSearching }
  }

  /** Counts time in which the node would otherwise have offered or pledged. */
  waited(ms: number): void {
    if (this.#awaited.length > 0) this.#waitedMs += ms
    if (this.#outlook.isSearching) this.#searchedMs += ms
  }

  /**
   * Whether the step must wait. A pledge waits only for a node that answers now. It need not wait
   * for the search of the DHT or for a mere record there, because the node that made the offer has
   * waited for those. But that node may be on another LAN, and may not have heard the one that
   * answers here.
   */
  delays(step: 'offer' | 'pledge'): boolean {
    if (step === 'pledge') return this.#awaited.some(({ sign }) => sign !== 'named')
    const isSearching = this.#outlook.isSearching && this.#searchedMs < SEARCH_MS_MAX
    return isSearching || this.#awaited.length > 0
  }

  /** Says for whom the node waits and why, or is null. */
  get reason(): string | null {
    const awaited = this.#awaited
    if (awaited.length === 0 || this.#waitedMs < QUIET_MS) return null
    const ms = Math.max(...awaited.map(({ sign }) => WAIT_MS_MAX[sign]))
    const time = ms < 60_000 ? `${ms / 1000} s` : `${ms / 60_000} minutes`
    const limit = Number.isFinite(ms) ? `, for at most ${time}` : ''
    return `This node waits for a link${limit}, so that it does not found a second cluster. ${describe(awaited)}`
  }

  /** Warns of the nodes for which the wait has run out, or is null. */
  get warning(): string | null {
    const { sightings } = this.#outlook
    if (sightings.length === 0) return null
    return `This node has stopped waiting for a link, and founds a cluster. ${describe(sightings)} If a cluster runs there, this topic now has two.`
  }

  get #awaited(): readonly Sighting[] {
    return this.#outlook.sightings.filter(({ sign }) => this.#waitedMs < WAIT_MS_MAX[sign])
  }
}

function describe(sightings: readonly Sighting[]): string {
  const shown = sightings.map(sentenceOf).sort().slice(0, SHOWN_MAX)
  const more = sightings.length - shown.length
  return shown.join(' ') + (more > 0 ? ` There is no link to ${more} more.` : '')
}

function sentenceOf({ nodeKey, url, source, sign, isUnresolved }: Sighting): string {
  const node = `Node ${nodeKey?.slice(0, 8)} at ${url}`
  if (isUnresolved)
    return `The name in --peer ${url} cannot be looked up: check its spelling, and the name servers of this machine.`
  if (source === 'seeds')
    return `No node answers at --peer ${url}: none runs there, or a firewall is in the way.`
  if (source === 'lan')
    return `${node} answers by mDNS but not on its TCP port: a host firewall is the likely cause.`
  return sign === 'named'
    ? `${node} is listed in the DHT: it has stopped, or a NAT router or a firewall is in the way.`
    : `${node} answers through the DHT: a NAT router or a firewall is in the way.`
}
