// long
// timeout: 300 s
/** Machines that have only IPv6, and what IPv6 must not open. No packet leaves the lab. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { eventually, http, TOPIC } from '../../support/process/harness.ts'
import { type NatMachine, natLabAllowed } from '../../support/process/nat-lab.ts'
import { fileWith } from '../etcd/programs.ts'
import { STATEFUL_APP } from '../functions/workerd/app-cluster.ts'
import { closeLan, launch, openLan, paste, start } from './lan.ts'

const inLab = natLabAllowed() ? test : test.skip
/** This range is reserved for benchmarks, and a node takes it for a public one. */
const PUBLIC = '2001:2'

test.after.each(closeLan)

async function openLan6(prefix = 'fd77'): ReturnType<typeof openLan> {
  const machines = await openLan()
  for (const [at, machine] of machines.entries())
    await paste(
      machine,
      `ip -4 addr flush dev eth0; ip addr add ${prefix}::${at + 1}/64 dev eth0 nodad`,
    )
  return machines
}

/** Returns the status and the body of the answer, or `closed`. */
async function ask(from: NatMachine, address: string): Promise<string> {
  const script = `fetch("http://${address}").then(async (r) => r.status + " " + await r.text(), () => "closed").then(console.log)`
  return (await paste(from, `${process.execPath} -e '${script}'`)).trim()
}

inLab('Node, Bun and Deno form a cluster by mDNS, at addresses that last', async () => {
  const [one, two, three] = await openLan6()
  await paste(
    one,
    `ip addr add fd77::dead/64 dev eth0 nodad preferred_lft 0
    echo 2 >/proc/sys/net/ipv6/conf/eth0/use_tempaddr; ip addr change fd77::1/64 dev eth0 nodad mngtmpaddr
    ip link add docker0 up type veth peer name veth0; ip link set veth0 up; ip addr add 172.17.0.1/16 dev docker0`,
  )
  const n1 = launch(one, `raft-p2p join ${TOPIC}`)
  const n2 = start(two, '--name n2', { runtime: 'bun' })
  const n3 = start(three, '--name n3', { runtime: 'deno' })
  await Promise.all([n2.ready(), n3.ready()])
  const urls = (await n2.status()).members.map(({ url }) => url)
  assert.equal(
    urls.sort(),
    [1, 2, 3].map((last) => `ws://[fd77::${last}]:7700`),
  )
  assert.equal((await n1.waitForEvent('node.listening')).urls, [urls[0], 'ws://172.17.0.1:7700'])
  const client = one.addNeighbour()
  await paste(client, 'ip -4 addr flush dev eth0; ip addr add fd77::9/64 dev eth0 nodad')
  await paste(client, `raft-p2p put a 1 --topic ${TOPIC}`)
  const link = await paste(client, `raft-p2p dashboard --topic ${TOPIC} --connect '${urls[0]}'`)
  assert.match(await ask(client, /http:\/\/(\[\S+)/.exec(link)?.[1] ?? ''), /^200 /)
  assert.match(await paste(one, 'raft-p2p doctor', null), '✓ multicast')
  assert.is(await ask(one, '[::1]:7700/v1/kv/a'), '200 1')
  for (const last of [1, 2, 3])
    assert.match(await ask(client, `[fd77::${last}]:7700/v1/kv/a`), /^401 /)
})

inLab('--peer by address and by name; S3 and apps are on IPv6 only where asked', async () => {
  const [one, two, three] = await openLan6(PUBLIC)
  const topic = /^\S+/.exec(await paste(one, 'raft-p2p topic'))?.[0] ?? ''
  const n1 = start(one, '--no-lan --s3 --functions', { topic })
  const flags = []
  for (const flag of ['--s3', '--functions']) {
    const hint = await n1.running.waitForEvent('discovery.warning', ({ detail }) =>
      `${detail}`.includes(flag),
    )
    flags.push(`${hint.detail}`.split(': ').at(-1))
  }
  assert.not.match(await ask(two, `[${PUBLIC}::1]:7700/readyz`), '1 of 3')
  launch(
    two,
    `raft-p2p join ${topic} --no-lan --peer 'ws://[${PUBLIC}::1]:7700' ${flags.join(' ')}`,
  )
  // `ip netns exec` gives each command its own mounts.
  const hosts = `mount --bind ${fileWith(`${PUBLIC}::1 first.test\n`)} /etc/hosts && exec "$@"`
  const prefix = [...three.prefix, 'sh', '-c', hosts, 'sh']
  const n3 = start(three, '--no-lan --peer ws://first.test:7700', { topic, prefix })
  await Promise.all([n1.ready(), n3.ready()])
  await paste(two, 'raft-p2p bucket create pics')
  assert.match(await paste(two, 'raft-p2p bucket access pics'), `http://[${PUBLIC}::2]:7780`)
  const deployed = await paste(two, `raft-p2p deploy ${STATEFUL_APP} --public`)
  assert.match(deployed, 'http://127.0.0.1:7790/fn/')
  const near = await one.door(7790)
  await eventually(
    'the app',
    async () => (await http(near, '/fn/stateful/object-write/a?six')).status === 200,
  )
  await eventually('the same object', async () =>
    /^200 "six"/.test(await ask(three, `[${PUBLIC}::2]:7790/fn/stateful/object-read/a`)),
  )
  for (const port of [7780, 7790]) assert.is(await ask(three, `[${PUBLIC}::1]:${port}`), 'closed')
})

inLab('a phrase, --network-user and 0.0.0.0 stay off IPv6, and a machine may lack it', async () => {
  const [one, two, three] = await openLan6()
  await paste(three, 'echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6')
  // Another program has the port, for IPv6 alone.
  three.run([process.execPath, '-e', 'net.createServer().listen({ port: 7701, ipv6Only: true })'])
  const alone = '--expect 1 --no-lan --no-local'
  const nodes = [
    start(one, alone),
    start(one, `${alone} --network-user ::/0=all`, { listen: '7701' }),
    start(one, alone, { listen: '0.0.0.0:7702' }),
    start(three, alone),
    start(three, alone, { runtime: 'deno', listen: '7701' }),
  ]
  await Promise.all(nodes.map((node) => node.ready()))
  for (const port of [7701, 7702]) assert.is(await ask(two, `[fd77::1]:${port}/healthz`), 'closed')
  for (const [at, machine] of [one, two].entries())
    await paste(machine, `ip addr add ${PUBLIC}::${at + 1}/64 dev eth0 nodad`)
  const late = start(one, alone, { listen: '7703' })
  await late.ready()
  assert.match(late.running.stderr, 'because its topic is a phrase')
  for (const port of [7700, 7703])
    assert.is(await ask(two, `[${PUBLIC}::1]:${port}/healthz`), 'closed')
  assert.is(await ask(two, '[fd77::1]:7700/healthz'), '200 ok')
})

test.run()
