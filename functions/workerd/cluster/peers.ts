/**
 * Follows the instances of all hosts, while this host has a stateful one. It keeps a tunnel to
 * each, and expires the records of those that are gone.
 *
 * A function is *stateful* if it keeps data in its bucket, as with Durable Objects or D1. The hosts
 * list its instances in the *registry* (registry.ts), and each instance writes a *record* into that
 * bucket (node-records.ts).
 */
import { hostname, networkInterfaces } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { linkedSignal } from '../../../client/signals.ts'
import { reachableHosts } from '../../../discovery/addresses.ts'
import { HostLease, leaseMsFor } from '../../../hosting/lease.ts'
import { bucketOf } from '../account.ts'
import type { NodeLink } from '../node-link.ts'
import { NodeRecords } from './node-records.ts'
import { type Instance, Registry } from './registry.ts'
import { openTunnel, type Tunnel } from './tunnel.ts'

/**
 * Records and blocked addresses (see `#reportBlocked`) are checked at this interval even without a
 * change, because an instance that lost its lease while starting may write its record late.
 */
const RECHECK_MS = 5000
const RETRY_MS = 100
const POLL_MS = 10

export class Peers {
  readonly member: number
  readonly machine = machineName()
  blocked: readonly string[] = []
  readonly lease: HostLease
  readonly registry: Registry
  /** These are called after each reading of the registry. */
  readonly followers = new Set<() => void>()
  readonly #link: NodeLink
  /** The functions that run here, each with the number of its instances. */
  readonly #functions = new Map<string, { readonly records: NodeRecords; count: number }>()
  readonly #tunnels = new Map<string, Tunnel>()
  #instances: readonly Instance[] = []
  #unreached: readonly string[] = []

  static async open(link: NodeLink): Promise<Peers> {
    const { sharedKey, electionMs } = await link.ports()
    const ttlMs = leaseMsFor(electionMs)
    const { memberId } = await link.admin().status()
    if (memberId === null)
      throw new Error('the node must be a member, but has not been admitted yet')
    const lease = await HostLease.grant({ client: link.admin, ttlMs, clock: SYSTEM_CLOCK })
    return new Peers(link, memberId, lease, new Registry(link.admin, sharedKey))
  }

  private constructor(link: NodeLink, member: number, lease: HostLease, registry: Registry) {
    this.#link = link
    this.member = member
    this.lease = lease
    this.registry = registry
    void this.#follow()
  }

  /** Counts an instance of this host. Each call must be matched by a call of `leave`. */
  enter(name: string): NodeRecords {
    const known = this.#functions.getOrInsertComputed(name, () => ({
      records: new NodeRecords(this.#link.admin, bucketOf(name)),
      count: 0,
    }))
    known.count++
    return known.records
  }

  /**
   * The last instance releases the lease, so that a cluster without stateful functions writes no
   * renewals.
   */
  leave(name: string): void {
    const known = this.#functions.get(name)
    if (known !== undefined && --known.count === 0) this.#functions.delete(name)
    if (this.#functions.size === 0) void this.lease.release()
  }

  instancesOf(name: string): Instance[] {
    return this.#instances.filter((one) => one.name === name)
  }

  /** Waits until the condition holds, for at most `limitMs`. Returns whether it holds. */
  async until(isMet: () => boolean | Promise<boolean>, limitMs: number): Promise<boolean> {
    const endMs = performance.now() + limitMs
    while (!this.lease.ended.aborted && performance.now() < endMs) {
      if (await isMet()) return true
      await pause(POLL_MS)
    }
    return false
  }

  /**
   * Marks the records of instances that are not registered as expired. `unstarted` is the address
   * of an instance that has no process yet, so a record with that address is an older instance's.
   */
  async expireDead(name: string, unstarted?: string): Promise<void> {
    await this.#functions.get(name)?.records.expireAllBut(async () => {
      const { instances } = await this.registry.list()
      return instances
        .filter((one) => one.name === name && one.address !== unstarted)
        .map(({ address }) => address)
    })
  }

  async #follow(): Promise<void> {
    let checkedMs = performance.now()
    const suspect = new Set<string>()
    while (!this.lease.ended.aborted) {
      const round = linkedSignal(this.lease.ended)
      try {
        const { instances, blocked, revision } = await this.registry.list()
        this.blocked = blocked
        const present = new Set(instances.map(routeOf))
        for (const one of this.#instances) if (!present.has(routeOf(one))) suspect.add(one.name)
        if (performance.now() - checkedMs >= RECHECK_MS) {
          for (const name of this.#functions.keys()) suspect.add(name)
          checkedMs = performance.now()
          await this.#reportBlocked(instances)
        }
        await Promise.allSettled(
          [...suspect].map((name) => this.expireDead(name).then(() => suspect.delete(name))),
        )
        await this.#updateTunnels(instances)
        this.#instances = instances
        for (const follow of this.followers) follow()
        await Promise.race([
          this.registry.changed(revision, round.signal),
          SYSTEM_CLOCK.wait(suspect.size > 0 ? RETRY_MS : RECHECK_MS, round.signal),
        ])
      } catch {
        await pause(RETRY_MS)
      }
      round.abort()
    }
    await this.#updateTunnels([])
  }

  /**
   * Each instance has a loopback address on which every machine must listen, to forward connections
   * to it (tunnel.ts). If another program on this machine already has that port, this reports the
   * address as *blocked*, so that the instance moves to a new address. Nothing is reported if a
   * second host runs on this machine, because that host then listens on the address and forwards
   * the connections.
   */
  async #reportBlocked(instances: readonly Instance[]): Promise<void> {
    const others = instances.filter(({ member }) => member !== this.member)
    if (others.some(({ machine }) => machine === this.machine)) return
    await this.#updateTunnels(instances)
    const unreached = others.filter((one) => !this.#tunnels.has(routeOf(one)))
    // A host that is just starting or stopping may have the address without being registered, so
    // only the second failure counts.
    for (const { address } of unreached) {
      if (this.#unreached.includes(address)) await this.registry.block(address, this.lease.id)
    }
    this.#unreached = unreached.map(({ address }) => address)
  }

  async #updateTunnels(instances: readonly Instance[]): Promise<void> {
    const wanted = instances.filter(({ member }) => member !== this.member)
    for (const [route, tunnel] of this.#tunnels) {
      if (wanted.some((one) => routeOf(one) === route)) continue
      tunnel.close()
      this.#tunnels.delete(route)
    }
    for (const instance of wanted.filter((one) => !this.#tunnels.has(routeOf(one)))) {
      const { member, address } = instance
      const tunnel = await openTunnel(address, () => this.#link.tunnel(member, address))
      if (tunnel !== null) this.#tunnels.set(routeOf(instance), tunnel)
    }
  }
}

function routeOf({ member, address }: Instance): string {
  return `${member} ${address}`
}

/** Node, Bun and Deno describe interfaces differently, so only the addresses count. */
function machineName(): string {
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address }) => address),
  )
  // IPv6 addresses change more often, so they count only on a machine that has no others.
  const own = reachableHosts('::')
  const telling = own[0]?.includes(':') ? own : addresses.filter((one) => !one.includes(':'))
  return `${hostname()} ${telling.sort()}`
}
