/**
 * The commands that let a node's LAN through its host firewall. They open only the node's TCP port
 * and mDNS, and only to that LAN.
 */
import type { Firewall, NetworkStatus } from '../protocol/status.ts'
import { type Step, step } from './finding.ts'

const MDNS_PORT = 5353
/**
 * These patterns validate values that go into shell commands, because the status may come from
 * another machine.
 */
const SUBNET = /^[\da-f.:]+\/\d+$/
const CHAIN = /^(ip|ip6|inet) [\w.-]+ [\w.-]+$/

interface Opening {
  readonly from: string
  readonly protocol: 'tcp' | 'udp'
  readonly port: number
}

export function firewallStep(name: string, { port, lan }: NetworkStatus): Step {
  const { subnet, firewall, usesMdns } = lan ?? {}
  if (subnet == null || !SUBNET.test(subnet) || !Number.isInteger(port))
    return step(`Let TCP port ${port} through the firewall of ${name}, from the other nodes`)
  const isSix = subnet.includes(':')
  const openings: Opening[] = [{ from: subnet, protocol: 'tcp', port }]
  // Over IPv6, mDNS comes from link-local addresses, which no router passes on.
  if (usesMdns)
    openings.push({ from: isSix ? 'fe80::/64' : subnet, protocol: 'udp', port: MDNS_PORT })
  const ports = `TCP port ${port}${usesMdns ? ` and mDNS (UDP ${MDNS_PORT})` : ''}`
  const text = firewall?.isActive
    ? `On ${name}, let ${ports} from ${subnet} through the firewall`
    : `If ${name} has a firewall, let ${ports} from ${subnet} through it`
  const command = firewall ? commandOf(firewall, openings, isSix) : null
  if (!command) return step(text)
  const guess = firewall?.isActive ? '' : ` (this is for ${firewall?.tool})`
  const isSaved = firewall?.tool === 'ufw' || firewall?.tool === 'firewalld'
  return step(isSaved ? text : `${text}, and add that to its saved rules${guess}`, command)
}

function commandOf({ tool, chains }: Firewall, openings: Opening[], isSix: boolean): string | null {
  const each = (write: (one: Opening) => string, between = ' && '): string =>
    openings.map(write).join(between)
  switch (tool) {
    case 'ufw':
      return each(
        ({ from, protocol, port }) =>
          `sudo ufw allow from ${from} to any port ${port} proto ${protocol}`,
      )
    case 'firewalld': {
      const rules = each(
        ({ from, protocol, port }) =>
          `--add-rich-rule='rule family=ipv${isSix ? 6 : 4} source address=${from} port port=${port} protocol=${protocol} accept'`,
        ' ',
      )
      // Add the rules both at run time and permanently. A reload instead would drop the operator's
      // other runtime rules.
      return `sudo firewall-cmd ${rules} && sudo firewall-cmd --permanent ${rules}`
    }
    case 'nftables': {
      // Insert the rule into each existing input chain. A packet must pass all of them, so a table
      // of our own could not let it in.
      const family = isSix ? 'ip6' : 'ip'
      return chains
        .filter((chain) => ['inet', family].includes(CHAIN.exec(chain)?.[1] ?? ''))
        .map((chain) =>
          each(
            ({ from, protocol, port }) =>
              `sudo nft insert rule ${chain} ${family} saddr ${from} ${protocol} dport ${port} accept`,
          ),
        )
        .join(' && ')
    }
    case 'iptables':
      return each(
        ({ from, protocol, port }) =>
          `sudo ${isSix ? 'ip6tables' : 'iptables'} -I INPUT -s ${from} -p ${protocol} --dport ${port} -j ACCEPT`,
      )
    default:
      return null
  }
}
