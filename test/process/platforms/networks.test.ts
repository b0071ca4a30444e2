// long
/** Hosts that all have a bridge with one address, and a host whose wall clock is set back. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeStatus } from '../../../protocol/status.ts'
import {
  cleanUp,
  eventually,
  type NodeOptions,
  NodeProcess,
  QUICK_ELECTIONS,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createLab, type Lab, namespacesAllowed } from '../../support/process/netns.ts'

/** No list of names knows it. */
const BRIDGE = 'guests0'
const BRIDGE_ADDRESS = '10.146.7.1'

let lab: Lab

/** The system lists the bridge before the interface of the network, which is made anew. */
async function addBridge(host: number): Promise<void> {
  await lab.unplug(host)
  const ip = (line: string) => lab.exec(host, ['ip', ...line.split(' ')])
  ip(`link add ${BRIDGE} type bridge`)
  ip('link add guest type veth peer name guest-end')
  ip(`link set guest master ${BRIDGE} up`)
  ip('link set guest-end up')
  ip(`addr add ${BRIDGE_ADDRESS}/24 dev ${BRIDGE}`)
  ip(`link set ${BRIDGE} up`)
  await lab.replug(host)
}

function start(host: number, port: number, options: NodeOptions): NodeProcess {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory(), ...options.env }
  const args = ['--dht', 'off', ...QUICK_ELECTIONS, ...(options.args ?? [])]
  const place = { prefix: lab.hosts[host]?.prefix ?? [], listen: `0.0.0.0:${port}` }
  return new NodeProcess({ ...place, ...options, data: temporaryDirectory(), env, args })
}

async function statusAt({ options: { prefix = [], data = '' } }: NodeProcess) {
  const asked = ['status', '--json', '--data', data]
  const running = new Running({ command: [...prefix, ...runtimeCommand('node'), ...asked] })
  await running.ended()
  return JSON.parse(running.stdout || '{}') as Partial<NodeStatus>
}

async function allReport(nodes: readonly NodeProcess[], urls: readonly string[]): Promise<void> {
  for (const node of nodes) {
    let seen: unknown[] = []
    await eventually(
      () => `the members ${urls}; seen: ${seen}`,
      async () => {
        const { members = [], leaderUrl } = await statusAt(node)
        seen = members.map(({ url }) => url).sort()
        return seen.join() === urls.join() && urls.includes(leaderUrl ?? '')
      },
    )
  }
}

const isAllowed = namespacesAllowed()
if (!isAllowed) console.log('SKIP network namespaces: not permitted here')
const inLab = isAllowed ? test : test.skip

test.before.each(async () => {
  lab = await createLab(3)
})
test.after.each(async () => {
  await cleanUp()
  await lab.close()
})

inLab('members are named by the address that their links use', async () => {
  for (const host of [0, 1, 2]) await addBridge(host)
  const args = ['--expect', '4', '--no-lan']
  const peer = (url: string) => ({ args: [...args, '--peer', url] })
  // Two nodes of one host meet over the bridge's address, before either knows a better one.
  const first = start(0, 7700, { args })
  const beside = start(0, 7701, peer(`ws://${BRIDGE_ADDRESS}:7700`))
  await beside.running.waitForEvent('link.up')
  const both = 'ws://10.77.0.1:7700,ws://10.77.0.1:7701'
  const second = start(1, 7700, { ...peer(both), runtime: 'deno' })
  // It only dials, and its runtime does not show its sockets.
  const third = start(2, 7700, { ...peer(`${both},ws://10.77.0.2:7700`), runtime: 'bun' })
  const nodes = [first, beside, second, third]
  await allReport(nodes, [...both.split(','), 'ws://10.77.0.2:7700', 'ws://10.77.0.3:7700'])
  const refusals = nodes.flatMap(({ running }) => running.events)
  assert.equal(
    refusals.filter(({ event }) => event === 'link.refused'),
    [],
  )
})

inLab('a node answers on the LAN after its wall clock was set back', async () => {
  const setBack = `const { now } = Date
    process.on('SIGUSR2', () => {
      Date.now = () => now() - 3_600_000
      console.error('{"event":"clock.set"}')
    })`
  const env = { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(setBack)}` }
  const first = start(0, 7700, { env, args: ['--expect', '1'] })
  await eventually('a leader', async () => (await statusAt(first)).role === 'leader')
  first.running.signal('SIGUSR2')
  await first.running.waitForEvent('clock.set')
  // The first node cannot dial the newcomer, so only its answer leads to a link.
  lab.exec(0, 'ip rule add ipproto tcp dport 7701 prohibit'.split(' '))
  await start(1, 7701, {}).running.waitForEvent('link.up')
})

test.run()
