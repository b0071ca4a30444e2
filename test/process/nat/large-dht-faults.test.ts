// long
// timeout: 600 s
/** Faults of lines, firewalls and DHT nodes, in a DHT of a thousand nodes (large-dht.ts). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { type NatHost, type NatKind, natLabAllowed } from '../../support/process/nat-lab.ts'
import { createLargeDht, type LargeDht } from './large-dht.ts'
import { slowLines } from './slow-lines.ts'
import { nft, TESTED_BUILD } from './traffic.ts'

const inLab = natLabAllowed() ? test : test.skip
let dht: LargeDht

test.after.each(async () => {
  await dht?.lab.close()
  await cleanUp()
})

/** Returns the place of a node, and a home for commands. */
async function open(kind: NatKind): Promise<[NatHost, NatHost]> {
  dht = await createLargeDht([kind, 'keep'])
  return dht.lab.hosts as [NatHost, NatHost]
}

async function announced(host: NatHost, deadlineMs?: number): Promise<void> {
  const isHeld = async () => (await dht.holders(host)) >= 10 || sleep(200, false)
  await eventually('the record of the node', isHeld, deadlineMs)
}

async function put(home: NatHost): Promise<void> {
  const command = dht.command(home, ['put', 'a', '1'])
  assert.is((await command.ended()).code, 0, command.tail())
}

inLab('nodes that start before their lines are announced within 20 s of their return', async () => {
  dht = await createLargeDht(['keep', 'keep', 'keep'])
  const [home, ...hosts] = dht.lab.hosts as [NatHost, NatHost, NatHost]
  for (const host of hosts) host.cut()
  const args = ['--bootstrap', dht.bootstrap.join(), '--no-lan', '--expect', '1']
  const inPrivate = hosts[1].start({ ...TESTED_BUILD, topic: 'another phrase', args })
  await Promise.all([dht.start(hosts[0], 1).ready(), inPrivate.ready()])
  // By then the pause between the queries of an idle node has grown to two minutes.
  await sleep(120_000)
  for (const host of hosts) host.heal()
  await Promise.all(hosts.map((host) => announced(host, 20_000)))
  await sleep(5000)
  await put(home)
})

inLab('a command connects from a home that is 550 ms away', async () => {
  const [host, home] = await open('keep')
  const line = { jitterMs: 0, loss: 0, uplinkMbit: 100, downlinkMbit: 100, bufferMs: 1000 }
  const lines = await slowLines(dht.lab, { ...line, rttMs: 0 })
  // Each of two lines adds half of its value to a round trip.
  await lines.set([1], { rttMs: 2 * 550 })
  await dht.start(host, 1).ready()
  await announced(host)
  await put(home)
})

inLab('a server that gets a firewall after its start is still punched to', async () => {
  const [server, home] = await open('open')
  await dht.start(server, 1).ready()
  await announced(server)
  // dht-rpc takes a few queries to find that the server is reachable.
  await sleep(15_000)
  const rules = 'policy drop; iif lo accept; ct state established accept;'
  nft(
    server.prefix,
    `table inet wall { chain in { type filter hook input priority 0; ${rules} }; }`,
  )
  await sleep(25_000)
  await put(home)
})

inLab('one holder that reports a wrong address does not put a server behind a NAT', async () => {
  const [server] = await open('open')
  const node = dht.start(server, 1)
  await node.ready()
  await announced(server)
  await dht.misreport(server, '192.88.99.250')
  await node.kill()
  node.restart()
  await node.ready()
  const judged = async () => {
    const nat = (await node.status()).network?.nat
    return nat === undefined || nat === 'unknown' ? sleep(200, null) : nat
  }
  assert.is(await eventually('the kind of NAT', judged), 'open')
})

test.run()
