/** The firewall command for each kind of host, as a node without root finds it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { firewallStep } from '../../../diagnosis/firewall.ts'
import { subnetOf } from '../../../discovery/addresses.ts'
import { findFirewall, type Host, isBridged } from '../../../node/local/host-facts.ts'
import type { NetworkStatus } from '../../../protocol/status.ts'

function hostWith(files: Record<string, string>): Host {
  return {
    read: (path) => files[path] ?? '',
    has: (path) => path in files,
    loadedRules: async () => null,
  }
}

async function commandOn(
  files: Record<string, string>,
  subnet: string | null = '10.1.0.0/22',
  usesMdns = false,
) {
  const lan = { subnet, usesMdns, firewall: await findFirewall(hostWith(files)) }
  return firewallStep('n1', { port: 7711, lan } as NetworkStatus).command
}

const IPTABLES = { '/usr/sbin/iptables': '', '/etc/ufw/ufw.conf': 'ENABLED=no' }

test('each firewall gets its own command, for the port and the subnet alone', async () => {
  assert.is(
    await commandOn({ ...IPTABLES, '/etc/ufw/ufw.conf': '# on\nENABLED=yes' }),
    'sudo ufw allow from 10.1.0.0/22 to any port 7711 proto tcp',
  )
  assert.match(
    `${await commandOn({ '/run/firewalld': '' })}`,
    "--permanent --add-rich-rule='rule family=ipv4 source address=10.1.0.0/22 port port=7711 protocol=tcp accept'",
  )
  const rules = `table inet mine {
    chain open { type filter hook input priority 0; } # drop
    chain shut {\n type filter hook input priority 1\n tcp dport 7711 drop\n }
    chain forward { type filter hook forward priority 0; policy drop; } }`
  assert.is(
    await commandOn({ '/etc/nftables.conf': rules }),
    'sudo nft insert rule inet mine shut ip saddr 10.1.0.0/22 tcp dport 7711 accept',
  )
  assert.is(
    await commandOn(IPTABLES, 'fd77::/64', true),
    'sudo ip6tables -I INPUT -s fd77::/64 -p tcp --dport 7711 -j ACCEPT && sudo ip6tables -I INPUT -s fe80::/64 -p udp --dport 5353 -j ACCEPT',
  )
})

test('there is no command without a firewall, or without a valid subnet', async () => {
  assert.is(await commandOn({}), null)
  for (const subnet of [null, '10.0.0.0/8; id']) assert.is(await commandOn(IPTABLES, subnet), null)
})

test('subnets', () => {
  const own = { interfaceName: 'eth0' }
  assert.is(subnetOf({ ...own, family: 4, address: '10.1.7.9', prefixBits: 22 }), '10.1.4.0/22')
  assert.is(
    subnetOf({ ...own, family: 6, address: 'fd::3:4:5:6:7', prefixBits: 128 }),
    'fd:0:0:3::/64',
  )
})

test("a LAN with Docker's addresses is no container, and a network of Compose is one", () => {
  const at = (address: string) => ({ interfaceName: 'eth0', address, family: 4 }) as const
  const veth = {
    '/sys/class/net/eth0/type': '1\n',
    '/.dockerenv': '',
    '/etc/hosts': '10.5.0.2\tc1',
  }
  assert.not(isBridged(at('172.17.0.2'), hostWith({ ...veth, '/sys/class/net/eth0/device': '' })))
  assert.ok(isBridged(at('10.5.0.2'), hostWith(veth)))
  assert.not(isBridged(at('192.168.1.2'), hostWith(veth)))
})

test.run()
