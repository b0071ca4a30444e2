// long
/**
 * Host firewalls and container bridges on one LAN get advice that works, and none about routers.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { agreed, TOPIC } from '../../support/process/harness.ts'
import { type NatMachine, natLabAllowed } from '../../support/process/nat-lab.ts'
import { closeLan, launch, openLan, paste, start, untilFindings } from './lan.ts'

const inLab = natLabAllowed() ? test : test.skip
const ROUTER_ADVICE = /forward\s/i

test.after.each(closeLan)

function shut(machine: NatMachine, open = ''): Promise<string> {
  const rules = `policy drop; iif lo accept; ct state established accept; ${open}`
  return paste(
    machine,
    `nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; ${rules} }'`,
  )
}

inLab('a firewall that passes mDNS: every output has the command, and it is enough', async () => {
  const [one, two, client] = await openLan()
  for (const machine of [one, two]) await shut(machine, 'udp dport 5353 accept;')
  const n1 = start(one, '--name n1 --expect 2 --no-punch', { listen: '7711' })
  const n2 = start(two, '--name n2 --expect 2 --no-punch')
  await untilFindings(n1, (all) => all.some(({ kind }) => kind === 'unreachable'))
  const command = printed(await paste(one, 'raft-p2p status', null), 'sudo nft')
  assert.match(command, 'inet wall in ip saddr 192.168.1.0/24 tcp dport 7711 accept')
  const texts = [n1.running.stderr]
  for (const words of ['status', 'doctor', 'put a 1 --timeout 2s'])
    texts.push(await paste(one, `raft-p2p ${words}`, null))
  for (const text of texts) {
    assert.match(text, command, text)
    assert.not.match(text, '! multicast', text)
    assert.not.match(text, ROUTER_ADVICE, text)
  }
  assert.match(
    await paste(client, `raft-p2p get a --topic ${TOPIC} --timeout 2s`, null),
    'firewalls',
  )
  await paste(one, command)
  await agreed([n1, n2])
})

inLab('a firewall that also hides the nodes from each other', async () => {
  const machines = (await openLan()).slice(0, 2)
  for (const machine of machines) await shut(machine)
  const nodes = machines.map((machine) => launch(machine, `raft-p2p join ${TOPIC} --expect 2`))
  for (const [at, machine] of machines.entries()) {
    await nodes[at]?.waitForEvent('discovery.warning', ({ detail }) => /sudo nft/.test(`${detail}`))
    await paste(machine, printed(await paste(machine, 'raft-p2p status', null), 'sudo nft'))
  }
  for (const node of nodes) await node.waitForEvent('leader.changed')
})

inLab('bridged containers on two hosts are told --peer and --advertise', async () => {
  const [one, two, client] = await openLan()
  const containers: NatMachine[] = []
  for (const host of [one, two]) {
    const inner = one.addNeighbour()
    await paste(inner, 'ip link del eth0')
    await paste(
      host,
      `ip link add docker0 type veth peer name eth0 netns ${inner.prefix.at(-1)}
      ip addr add 172.17.0.1/16 dev docker0; ip link set docker0 up
      echo 1 >/proc/sys/net/ipv4/ip_forward
      nft 'add table ip d; add chain ip d out { type nat hook postrouting priority 100; oif eth0 masquerade fully-random; }'`,
    )
    containers.push(inner)
  }
  // The nodes start before their network, and must still announce its address.
  const nodes = containers.map((inner) => start(inner, '--expect 2'))
  for (const node of nodes) await node.url()
  for (const inner of containers)
    await paste(
      inner,
      'ip addr add 172.17.0.2/16 dev eth0; ip link set eth0 up; ip route add default via 172.17.0.1',
    )
  for (const node of nodes)
    await untilFindings(node, (all) => all.some(({ kind }) => kind === 'unreachable'))
  const inner = containers[0] as NatMachine
  const status = await paste(inner, 'raft-p2p status', null)
  assert.not.match(status + nodes[0]?.running.stderr, ROUTER_ADVICE, status)
  const write = `raft-p2p put a 1 --topic ${TOPIC}`
  const dht = nodes[0]?.options.args?.slice(0, 2).join(' ')
  const error = await paste(client, `${write} ${dht} --timeout 3s`, null)
  assert.match(error, '--connect ws://<its host>:<port>', error)
  await Promise.all(nodes.map((node) => node.kill()))
  const started = [one, two].map(async (host, at) => {
    await paste(
      host,
      `nft 'add chain ip d published { type nat hook prerouting priority -100; iif eth0 tcp dport 7700 dnat to 172.17.0.2; }'`,
    )
    const command = `raft-p2p join ${TOPIC} --expect 2 ${printed(status, '--advertise')}`
      .replace('<this host>', host.address)
      .replace('<other host>', (host === one ? two : one).address)
    await launch(containers[at] as NatMachine, command).waitForEvent('leader.changed')
  })
  await Promise.all(started)
  await paste(client, `${write} --connect ws://${one.address}:7700`)
})

test.run()
