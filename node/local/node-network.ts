/**
 * What a node knows of the network around it, for advice: its LAN and firewall, the nodes that it
 * hears there, and the links that flap. Nothing here decides whom the node dials or admits.
 */
import { advice, plainFields } from '../../base/pure/advice.ts'
import { flappingText } from '../../diagnosis/flapping.ts'
import { lanAdvice } from '../../diagnosis/reach.ts'
import {
  bareHost,
  inNetworks,
  type OwnAddress,
  ownAddresses,
  reachableHosts,
  subnetOf,
  systemText,
} from '../../discovery/addresses.ts'
import type { Hint } from '../../discovery/discovery.ts'
import { isInternal } from '../../discovery/internet-hosts.ts'
import type { NetworkView } from '../../discovery/nat.ts'
import type { Log } from '../../options/log.ts'
import type { Firewall, LanStatus, NodeStatus } from '../../protocol/status.ts'
import type { Feature } from '../features.ts'
import type { Alarms } from '../runtime/monitors/alarms.ts'
import type { HeardNode, Surroundings } from '../runtime/monitors/reach-monitor.ts'
import type { FlappingLink } from '../transport/links/flaps.ts'
import { dropOldest } from '../transport/links/known-starts.ts'
import { findFirewall, isBridged } from './host-facts.ts'

const HEARD_MAX = 128
/**
 * The firewall is inspected after this many ticks in a row without a link to each member. That may
 * start a program, so it is done rarely, and not at once, when a failover may be under way.
 */
const INSPECT_AT_TICKS = [2, 12, 60, 300]
const LONELY_TICKS = 15

export interface NodeNetworkParts {
  readonly name: string
  readonly usesMdns: boolean
  readonly usesTls: boolean
  readonly listener: () => { readonly host: string; readonly port: number }
  readonly view: () => NetworkView
  readonly isLinkWithheld: (nodeKey: string) => boolean
  readonly flapping: () => readonly FlappingLink[]
  /** Whether this node is in a cluster, and has a link to each member. */
  readonly isMeshed: () => boolean
  readonly status: () => NodeStatus
  readonly log: Log
}

export class NodeNetwork implements Feature, Surroundings {
  readonly #parts: NodeNetworkParts
  readonly #heard = new Map<string, { readonly address: string; readonly atMs: number }>()
  readonly #bridged = new Map<string, boolean>()
  #firewall: Firewall | null = null
  #flapping: string | null = null
  #unmeshedTicks = 0

  constructor(parts: NodeNetworkParts) {
    this.#parts = parts
  }

  hint({ source, nodeKey, url }: Hint): void {
    if (source !== 'lan' || nodeKey === null) return
    const address = bareHost(url)
    const before = this.#heard.get(nodeKey)?.address
    // A node with both IP versions is heard at two addresses. Its IPv4 address is kept, so that the
    // advice does not alternate.
    const shown = address.includes(':') && before?.includes('.') ? before : address
    this.#heard.set(nodeKey, { address: shown, atMs: performance.now() })
    dropOldest(this.#heard, HEARD_MAX)
  }

  heard(): HeardNode[] {
    const nowMs = performance.now()
    return [...this.#heard].map(([nodeKey, { address, atMs }]) => ({
      nodeKey,
      address,
      msAgo: nowMs - atMs,
    }))
  }

  isLinkWithheld(nodeKey: string): boolean {
    return this.#parts.isLinkWithheld(nodeKey)
  }

  view(): NetworkView {
    return this.#parts.view()
  }

  listener(towards?: string): ReturnType<Surroundings['listener']> {
    const { host, port } = this.#parts.listener()
    const all = ownAddresses()
    const hosts = reachableHosts(host, all)
    const served = hosts.flatMap((one) => all.find(({ address }) => address === one) ?? [])
    const own = served.find((one) => towards && inNetworks([subnetOf(one)])(towards)) ?? served[0]
    const localAddress = own?.address ?? hosts[0] ?? null
    return { port, localAddress, ...(own && { lan: this.#lanOf(own) }) }
  }

  async listen(): Promise<void> {
    void this.#inspect()
  }

  tick(): void {
    this.#flapping = this.#flappingText()
    this.#unmeshedTicks = this.#parts.isMeshed() ? 0 : this.#unmeshedTicks + 1
    if (INSPECT_AT_TICKS.includes(this.#unmeshedTicks)) void this.#inspect()
    if (this.#unmeshedTicks === LONELY_TICKS) this.#warnIfShutIn()
  }

  showAlarms(alarms: Pick<Alarms, 'show'>): void {
    alarms.show('link-flapping', this.#flapping)
  }

  async #inspect(): Promise<void> {
    if (this.listener().lan !== undefined) this.#firewall = await findFirewall()
  }

  #lanOf(own: OwnAddress): LanStatus {
    const isContainer = this.#bridged.get(own.address) ?? isBridged(own)
    this.#bridged.set(own.address, isContainer)
    // Whether the subnet counts as a LAN. A rented server shares its subnet with strangers, and a
    // VPN's /32 has no other machine.
    const { address, family, prefixBits = 0 } = own
    const isLan =
      family === 6 ? prefixBits >= 64 : isInternal(address) && prefixBits >= 8 && prefixBits < 32
    const { usesMdns, usesTls } = this.#parts
    return {
      subnet: isLan ? subnetOf(own) : null,
      isContainer,
      usesMdns,
      usesTls,
      firewall: this.#firewall,
    }
  }

  /**
   * Warns if this node has met no other. A firewall or a container's bridge that also blocks mDNS
   * hides the other nodes completely, so no alarm could name them.
   */
  #warnIfShutIn(): void {
    const { name, founding, network } = this.#parts.status()
    if (founding === null || founding.have > 1 || network?.unreached.length !== 0) return
    // A node that was started with an invitation cannot found a cluster, so `have`, the number of
    // founders present, is 0. Its invitation shows that other nodes exist.
    const isInvited = founding.have === 0 && network.lan !== undefined
    if (!isInvited && !network.lan?.isContainer && !network.lan?.firewall?.isActive) return
    const detail = advice`${name} has met no other node yet. If they run nearby: ${lanAdvice({ name, network })}`
    this.#parts.log('warn', 'discovery.warning', plainFields({ code: 'shut-in', detail }))
  }

  #flappingText(): string | null {
    // A member that is marked as often away (members/often-away.ts) raises no alert, and its peers
    // raise none about their links to it.
    const isAway = ({ nodeKey }: FlappingLink): boolean =>
      this.#parts.status().members.some((one) => one.nodeId === nodeKey && one.isOftenAway)
    const links = this.#parts.flapping().filter((link) => !isAway(link))
    const [first] = links
    if (first === undefined) return null
    const plain = (address?: string) => address?.replace(/^::ffff:|%.*$/g, '')
    const all = ownAddresses()
    const local = plain(first.localAddress) ?? this.listener().localAddress ?? ''
    const own =
      all.find(({ address }) => address === local) ??
      all.find((one) => inNetworks([subnetOf(one)])(local))
    const router = this.view().seen.find(({ nodeKey }) => nodeKey === first.nodeKey)?.nat.address
    const names = links.map(({ name }) => name)
    return flappingText(this.#parts.name, names, {
      address: plain(first.remoteAddress) ?? router ?? null,
      interfaceName: own?.interfaceName ?? null,
      mtu: Number(systemText(`/sys/class/net/${own?.interfaceName}/mtu`)) || null,
      isLinux: process.platform === 'linux',
    })
  }
}
