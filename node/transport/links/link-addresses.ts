/**
 * Tracks which local addresses the links use. An interface does not show whether others can reach
 * it: the bridge of LXD or libvirt has the same address on every host. A link to another machine
 * shows that its local address works.
 */
import { isLoopback, type WorkingAddresses } from '../../../discovery/addresses.ts'
import type { Link } from '../transport.ts'

/**
 * The IP addresses of a connection. They are absent while the JavaScript runtime has not reported
 * them.
 */
export interface Route {
  localAddress?: string | undefined
  remoteAddress?: string | undefined
}

export class LinkAddresses {
  readonly #routes = new WeakMap<Link, Route>()
  readonly #links: () => readonly Link[]
  /**
   * The local addresses of links to other machines. They are kept while there is no such link, so
   * that an outage does not change the node's URLs.
   */
  #ofLinks: readonly string[] = []
  #told = ''

  constructor(links: () => readonly Link[]) {
    this.#links = links
  }

  add(link: Link, route: Route): void {
    this.#routes.set(link, route)
  }

  routeOf(link: Link): Route {
    return this.#routes.get(link) ?? {}
  }

  /**
   * Returns the addresses that are known to work. `route` belongs to the link on which they will be
   * announced.
   */
  working(route: Route = {}): WorkingAddresses {
    const used = this.#links().flatMap((link) => outwardAddress(this.#routes.get(link)) ?? [])
    if (used.length > 0) this.#ofLinks = used.sort()
    return { ofLinks: this.#ofLinks, ofThisLink: outwardAddress(route) }
  }

  /** Whether links use other addresses than at the last call. */
  haveChanged(): boolean {
    const before = this.#told
    this.#told = [...new Set(this.working().ofLinks)].join()
    return this.#told !== before
  }
}

/**
 * Returns the route's local address. Returns null if it is unknown, or for a link within this host,
 * which does not show that others can reach it.
 */
function outwardAddress({ localAddress, remoteAddress }: Route = {}): string | null {
  if (localAddress === undefined || localAddress === remoteAddress) return null
  const address = localAddress.replace(/^::ffff:/, '')
  return isLoopback(address) ? null : address
}
