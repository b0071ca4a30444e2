/**
 * Hosts that find each other only by `--peer` names, through the production code for seeds.
 * Addresses change, and the name server may be late or answer with old ones.
 */

import type { Announcement } from '../../../discovery/discovery.ts'
import { createSeedsDiscovery } from '../../../discovery/seeds.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import type { PeerTransport } from '../../../node/transport/peer-transport.ts'
import { App } from '../apps/app.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import type { Addressing } from '../carriers/nat-network.ts'

const SERVICE = 'cluster.test'

export class Names implements Addressing {
  readonly #world: BusyWorld
  readonly #members: number
  /** One name for all hosts, as a Compose service has. Otherwise each host has its own. */
  readonly #hasService: boolean
  #addresses: string[]
  /** What the name server answers, by host. */
  #published: readonly string[] = []
  #nextAddress = 1
  readonly #resolvers = new Map<SimProcess, App>()

  /** The hosts from `members` on have no name. */
  constructor(world: BusyWorld, { members, hosts }: { members: number; hosts: number }) {
    this.#world = world
    this.#members = members
    this.#hasService = world.dice.below(2) === 0
    this.#addresses = Array.from({ length: hosts }, () => this.#newAddress())
  }

  publish(): void {
    this.#published = this.#addresses.slice(0, this.#members)
  }

  /** The hosts swap their addresses or get new ones. The name server does not know yet. */
  renumber(): void {
    const { dice } = this.#world
    const swapped = dice.shuffle(this.#addresses)
    this.#addresses = swapped.map((old) => (dice.below(2) === 0 ? old : this.#newAddress()))
    if (dice.below(2) === 0) this.#published = []
  }

  urlOf(index: number): string {
    return `ws://${this.#addresses[index]}:7700`
  }

  /**
   * A dial of a name takes its first address, and the system sorts the host's own first (RFC 6724).
   */
  hostAt(url: string, from: number): number {
    const { hostname } = new URL(url)
    const addresses = hostname.endsWith('.test') ? this.#resolve(hostname) : [hostname]
    const hosts = addresses.map((address) => this.#addresses.indexOf(address))
    return hosts.includes(from) ? from : (hosts[0] ?? -1)
  }

  discover(process: SimProcess, transport: PeerTransport): void {
    const names = Array.from({ length: this.#members }, (_, at) => `n${at + 1}.test`)
    const urls = (this.#hasService ? [SERVICE] : names).map((name) => `ws://${name}:7700`)
    const resolver = new App(
      process.hello.name,
      { clockPpm: 1_000_000, sleeps: false },
      this.#world,
    )
    this.#resolvers.set(process, resolver)
    resolver.run(() => {
      createSeedsDiscovery(urls, async (name) => this.#resolve(name)).announce({} as Announcement, {
        hint: (hint) => process.run(() => transport.hint(hint)),
        swept: () => {},
        warning: () => {},
      })
    })
  }

  ended(process: SimProcess): void {
    this.#resolvers.get(process)?.kill()
    this.#resolvers.delete(process)
  }

  #resolve(name: string): readonly string[] {
    if (name === SERVICE) return this.#published
    return this.#published.filter((_, at) => name === `n${at + 1}.test`)
  }

  #newAddress(): string {
    return `203.0.113.${this.#nextAddress++}`
  }
}
