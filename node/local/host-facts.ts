/**
 * Finds out which firewall this host has, and whether it is a bridged container. It only reads,
 * needs no root, and never throws. The results serve advice alone.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { isOfContainerBridge, type OwnAddress, systemText } from '../../discovery/addresses.ts'
import type { Firewall } from '../../protocol/status.ts'

export interface Host {
  /** Returns '' for a file that cannot be read. */
  readonly read: (path: string) => string
  readonly has: (path: string) => boolean
  /** Resolves with the rules that nftables has loaded, or with null: only root may list them. */
  readonly loadedRules: () => Promise<string | null>
}

const NFT = '/usr/sbin/nft'
const CHAINS_MAX = 4

const THIS_HOST: Host = {
  read: systemText,
  has: existsSync,
  loadedRules: () =>
    new Promise<string | null>((resolve) => {
      if (process.getuid?.() !== 0 || !existsSync(NFT)) return resolve(null)
      execFile(NFT, ['--terse', 'list', 'ruleset'], { timeout: 2000 }, (error, rules) =>
        resolve(error === null ? rules : null),
      )
    }).catch(() => null),
}

/**
 * Finds the host's firewall. Front ends such as ufw are checked first, because they overwrite rules
 * that were added directly to nftables or iptables.
 */
export async function findFirewall({
  read,
  has,
  loadedRules,
} = THIS_HOST): Promise<Firewall | null> {
  const active = (tool: Firewall['tool']): Firewall => ({ tool, isActive: true, chains: [] })
  if (/^ENABLED=yes/m.test(read('/etc/ufw/ufw.conf'))) return active('ufw')
  if (has('/run/firewalld')) return active('firewalld')
  const loaded = await loadedRules()
  const chains = closedChains(
    loaded ?? `${read('/etc/nftables.conf')}\n${read('/etc/sysconfig/nftables.conf')}`,
  )
  const hasIptables = has('/usr/sbin/iptables') || has('/sbin/iptables')
  if (chains.length > 0) {
    const isOfIptables = hasIptables && chains.every((one) => /^ip6? filter INPUT$/.test(one))
    return { tool: isOfIptables ? 'iptables' : 'nftables', isActive: loaded !== null, chains }
  }
  return hasIptables ? { tool: 'iptables', isActive: false, chains } : null
}

/** Returns the input chains that may drop a packet, such as `inet filter input`. */
function closedChains(rules: string): string[] {
  const tables = rules.replace(/#.*/g, '').split(/\btable\s+/)
  const chains = tables.flatMap((table) => {
    const [, family = 'ip', name] = /^(?:(ip6?|inet)\s+)?([\w.-]+)\s*\{/.exec(table) ?? []
    if (name === undefined) return []
    return table
      .split(/\bchain\s+/)
      .filter((chain) => /\bhook\s+input\b.*\b(drop|reject|jump|goto)\b/is.test(chain))
      .map((chain) => `${family} ${name} ${/^[\w.-]*/.exec(chain)?.[0]}`)
  })
  return chains.slice(0, CHAINS_MAX)
}

/**
 * Whether the address belongs to a container's own network. Its interface is one end of a veth
 * pair, unlike that of a container on the host's network. Docker and Podman also write the address
 * into /etc/hosts, which reveals a network with a range of the operator's choice.
 */
export function isBridged(
  { interfaceName, address }: OwnAddress,
  { read, has } = THIS_HOST,
): boolean {
  const folder = `/sys/class/net/${interfaceName}`
  // A veth is an Ethernet interface that has no hardware, and is not a bridge, bond or VLAN.
  const isVeth =
    read(`${folder}/type`).trim() === '1' &&
    !has(`${folder}/device`) &&
    !read(`${folder}/uevent`).includes('DEVTYPE=')
  if (!isVeth) return false
  const isContainer = has('/.dockerenv') || has('/run/.containerenv')
  return (
    isOfContainerBridge(address) ||
    (isContainer && read('/etc/hosts').split(/\s+/).includes(address))
  )
}
