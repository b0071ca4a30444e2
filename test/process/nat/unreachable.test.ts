// long
// packed
// timeout: 240 s
/** Three homes that cannot link say so, and their advice works. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeStatus } from '../../../protocol/status.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  type NodeProcess,
  putUntilAcknowledged,
  runtimeCommand,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  LAB_PORT,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'

const inLab = natLabAllowed() ? test : test.skip
const step = story(inLab)
const REMEDY = new RegExp(
  `Forward TCP port ${LAB_PORT} on the router of n\\d to 192\\.168\\.1\\.2\\..* add one reachable node`,
)
const WRONG_ADVICE = /Start the missing|Start them|start the node|wrong-key|raft-p2p recover/
let lab: NatLab
let hosts: [NatHost, NatHost, NatHost]
let nodes: [NodeProcess, NodeProcess, NodeProcess]

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

/** What a command prints on this host, in one line. */
async function printed(host: NatHost, ...args: string[]): Promise<string> {
  const running = host.run([...runtimeCommand('node'), ...args])
  await running.ended()
  return (running.stdout + running.stderr).replace(/\s+/g, ' ')
}

function untilRunning(node: NodeProcess, count: number): Promise<NodeStatus> {
  return eventually(
    () => `${count} running nodes are unreached\n${node.running.tail()}`,
    async () => {
      const status = await node.status()
      return (
        status.network?.unreached.filter(({ isRunning }) => isRunning).length === count && status
      )
    },
  )
}

async function assertDiagnosed(host: NatHost, problem: RegExp): Promise<void> {
  for (const args of [['status'], ['doctor'], ['put', 'a', '1', '--timeout', '2s']]) {
    const text = await printed(host, ...args)
    assert.match(text, problem, text)
    assert.match(text, REMEDY, text)
    assert.not.match(text, WRONG_ADVICE, text)
    if (args[0] === 'doctor')
      assert.match(text, `router at ${host.outside()} that picks random ports`)
  }
}

step('before the cluster forms: who cannot reach whom, why, and what helps', async () => {
  lab = await createNatLab(['random', 'random', 'random'])
  hosts = [...lab.hosts] as typeof hosts
  nodes = hosts.map((host, at) => host.start({ args: ['--name', `n${at + 1}`] })) as typeof nodes
  const others = await Promise.all(nodes.slice(1).map((node) => node.status()))
  const { founding } = await untilRunning(nodes[0], 2)
  assert.is(founding?.have, 1)
  const labels = others.map(
    ({ nodeId }, at) => `node ${nodeId.slice(0, 8)} \\(behind ${hosts[at + 1]?.outside()}\\)`,
  )
  const problem = new RegExp(
    `n1 cannot reach ${labels.sort().join(' and ')}, although they run: .* random ports`,
  )
  await nodes[0].running.waitForEvent(
    'alarm.raised',
    ({ detail }) =>
      /n1 cannot reach node .* and node /.test(`${detail}`) && REMEDY.test(`${detail}`),
  )
  await assertDiagnosed(hosts[0], problem)
  for (const { running } of nodes) assert.not.match(running.stderr, WRONG_ADVICE)
})

step('one forwarded port is enough, and each link shows its carrier', async () => {
  hosts[0].forward(LAB_PORT)
  await agreed(nodes, 60_000)
  await putUntilAcknowledged(await nodes[2].url(), 'a', '1')
  await eventually('no alarm stands', async () => {
    const all = await Promise.all(nodes.map((node) => node.status()))
    return all.every(({ alarms, reports = [] }) => alarms.length === 0 && reports.length === 3)
  })
  const { members } = await nodes[1].status()
  const links = members.map(
    ({ name, link, carrier, relay }) => `${name} ${link} ${carrier} ${relay}`,
  )
  assert.equal(links.sort(), ['n1 direct direct null', 'n2 self null null', 'n3 direct relayed n1'])
  assert.match(await printed(hosts[1], 'status'), / n3 \w+ relayed via n1 /)
  const { text } = await http(await nodes[1].url(), '/metrics')
  assert.match(text, 'raft_p2p_network_links{carrier="relayed"} 1')
  assert.match(
    text,
    /raft_p2p_network_peer_link_info\{.*peer="n3",carrier="relayed",relay="n1"\} 1/,
  )
})

step(
  'in a cluster whose relay has died: the other node runs, and only the relay is missing',
  async () => {
    await nodes[0].kill()
    await untilRunning(nodes[1], 1)
    await assertDiagnosed(hosts[1], /n2 cannot reach n3 \(behind [\d.]+\), although it runs/)
    assert.match(await printed(hosts[1], 'status'), '1. Bring n1 back')
    assert.not.match(nodes[1].running.stderr, WRONG_ADVICE)
    hosts[2].forward(LAB_PORT)
    await agreed(nodes.slice(1), 60_000)
    await putUntilAcknowledged(await nodes[1].url(), 'a', '2')
  },
)

step('a home without internet says so, and needs no new port', async () => {
  hosts[1].cut()
  await eventually(
    'n2 is offline',
    async () => (await nodes[1].status()).network?.isOffline,
    60_000,
  )
  for (const args of [['status'], ['put', 'a', '3', '--timeout', '5s']]) {
    const text = await printed(hosts[1], ...args)
    assert.match(text, 'The internet connection of n2 seems to be down', text)
    assert.not.match(text, /Forward|recover|WARNING| 2\. /, text)
  }
  const text = await printed(hosts[2], 'status')
  assert.match(text, /Bring n\d and n\d back/, text)
  assert.not.match(text, /Forward|internet connection of/, text)
  hosts[1].heal()
  await agreed(nodes.slice(1), 90_000)
  await eventually('n2 is online', async () => !(await nodes[1].status()).network?.isOffline)
})

test.run()
