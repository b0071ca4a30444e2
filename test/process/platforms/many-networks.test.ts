// long
/** A host with more container networks than Linux allows one socket multicast memberships. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  type NodeOptions,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createLab, type Lab, namespacesAllowed } from '../../support/process/netns.ts'
import { haveRelease, LAST_RELEASE, type Release, releaseCli } from '../../support/release.ts'

const NETWORKS = 25
const RELEASE = process.env.TEST_RELEASE as Release | undefined

let lab: Lab

function start(host: number, options: NodeOptions): NodeProcess {
  return new NodeProcess({
    prefix: lab.hosts[host]?.prefix ?? [],
    listen: `0.0.0.0:${7700 + host}`,
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
    args: ['--dht', 'off', '--expect', '5'],
    ...options,
  })
}

function datagrams(): { read: number; sent: number } {
  const [, read, sent] =
    /^Udp: (\d+) \d+ \d+ (\d+)/m.exec(lab.exec(0, ['cat', '/proc/net/snmp'])) ?? []
  return { read: Number(read), sent: Number(sent) }
}

const isAllowed = namespacesAllowed()
if (!isAllowed) console.log('SKIP network namespaces: not permitted here')
const inLab = isAllowed && haveRelease(LAST_RELEASE) ? test : test.skip

test.before.each(async () => {
  lab = await createLab(3)
  // The interface of the LAN is made anew, so that the system lists it last.
  await lab.unplug(0)
  const add = `for i in $(seq ${NETWORKS}); do
    echo link add net$i up type veth peer name end$i
    echo link set end$i up
    echo addr add 10.146.$i.1/24 dev net$i
  done | ip -batch -`
  lab.exec(0, ['sh', '-c', add])
  await lab.replug(0)
})
test.after.each(async () => {
  await cleanUp()
  await lab.close()
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  inLab(
    `${runtime} reads each own packet once, and meets the last release on its last interface`,
    async () => {
      const node = start(0, RELEASE === undefined ? { runtime } : { cli: releaseCli(RELEASE) })
      await eventually('some rounds of questions', () => datagrams().sent > 6 * NETWORKS)
      const { read, sent } = datagrams()
      assert.ok(read <= sent + NETWORKS && read > sent / 2, `${sent} sent, ${read} read`)
      // Only one end of each pair can dial, so this node must both hear and be heard.
      lab.exec(1, 'ip rule add ipproto tcp dport 7700-7702 prohibit'.split(' '))
      for (const [host, port] of [
        [0, 7702],
        [2, 7701],
      ] as const) {
        lab.exec(host, `ip rule add ipproto tcp dport ${port} prohibit`.split(' '))
      }
      const others = [1, 2].map((host) => start(host, { cli: releaseCli(LAST_RELEASE) }))
      for (const other of others) await other.running.waitForEvent('link.up')
      assert.equal(
        node.running.events.filter(({ event }) => event === 'discovery.warning'),
        [],
      )
    },
  )
}

test.run()
