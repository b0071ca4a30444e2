// long
// timeout: 500 s
/**
 * While a member is absent the others spare the DHT, and it still links soon when it returns. Each
 * absence lasts until the back-off is longer than the test then waits. Times are only printed.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  type NodeProcess,
  putUntilAcknowledged,
  runtimeCommand,
  TOPIC,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { formCluster } from './homes.ts'
import { rateOf, TESTED_BUILD } from './traffic.ts'

const inLab = natLabAllowed() ? test : test.skip
const TO_DHT = 'udp dport 49737'
const labs: NatLab[] = []

test.after.each(async () => {
  for (const lab of labs) await lab.close()
  await cleanUp()
})

type Act = (node: NodeProcess, host: NatHost) => unknown
const kill: Act = (node) => node.kill()
const restartElsewhere: Act = (node, host) => {
  host.move()
  node.restart()
}
const ABSENCES: Record<string, { leave: Act; back: Act }> = {
  'a restart at a new address': { leave: kill, back: restartElsewhere },
  sleep: {
    leave: (node) => node.running.signal('SIGSTOP'),
    back: (node) => node.running.signal('SIGCONT'),
  },
  'a cut line': { leave: (_, host) => host.cut(), back: (_, host) => host.heal() },
}

async function linksAfter(name: string, node: NodeProcess, act: () => unknown): Promise<void> {
  const ups = (): number => node.running.events.filter(({ event }) => event === 'link.up').length
  const before = ups()
  const startMs = performance.now()
  act()
  await eventually(`a link after ${name}`, () => ups() > before)
  console.log(`${name}: linked after ${Math.round(performance.now() - startMs)} ms`)
}

async function pairOf(second: 'keep' | 'open'): Promise<[NatHost, NatHost]> {
  const lab = await createNatLab(['keep', second], 9)
  labs.push(lab)
  return [...lab.hosts] as [NatHost, NatHost]
}

inLab('DHT requests fall to about the idle rate, and every kind of return links', async () => {
  const args = ['--expect', '2']
  // This node neither punches nor can be dialled, so like a client it must find a newcomer itself.
  const [home, server] = await pairOf('open')
  const blank = home.start({ ...TESTED_BUILD, args: [...args, '--no-punch'] })
  const pairs = []
  for (const [name, absence] of Object.entries(ABSENCES)) {
    const hosts = await pairOf('keep')
    const { nodes } = await formCluster(hosts, [], () => ({ args, ...TESTED_BUILD }))
    pairs.push({ name, hosts, nodes: nodes as [NodeProcess, NodeProcess], ...absence })
  }
  const measure = async (hosts: readonly NatHost[]): Promise<number[]> => {
    const rates = hosts.map(({ prefix }) => rateOf(prefix, TO_DHT))
    await sleep(40_000)
    return rates.map((rate) => rate())
  }
  const stayers = pairs.map(({ hosts }) => hosts[0])
  const idle = await measure(stayers)
  for (const { leave, nodes, hosts } of pairs) await leave(nodes[1], hosts[1])
  await sleep(70_000)
  const absent = await measure([...stayers, home])
  const rates = `requests a second: ${idle.join(', ')} idle; ${absent.join(', ')} in absence`
  console.log(rates)
  for (const { name, back, nodes, hosts } of pairs) {
    await linksAfter(name, nodes[0], () => back(nodes[1], hosts[1]))
  }
  await linksAfter('a newcomer', blank, () => server.start({ ...TESTED_BUILD, args }))
  // An idle node sends 1 to 5, by the queries that fall into the period. Without back-off it is 30.
  assert.ok(Math.max(...absent) < 10, rates)
})

inLab('a client backs off from a stale record, and finds its node again', async () => {
  const [home, elsewhere] = await pairOf('keep')
  const node = home.start({ args: ['--expect', '1'] })
  const cli =
    TESTED_BUILD.cli === undefined ? runtimeCommand('node') : [process.execPath, TESTED_BUILD.cli]
  await node.ready()
  const bootstrap = labs.at(-1)?.bootstrap ?? ''
  const watch = elsewhere.run([...cli, 'watch', 'k', '--topic', TOPIC, '--bootstrap', bootstrap])
  const sees = (value: string) =>
    eventually(
      () => `${value} in the watch\n${watch.tail()}`,
      async () => {
        await putUntilAcknowledged(await node.url(), 'k', value)
        return watch.stdout.includes(value) || sleep(250, false)
      },
    )
  await sees('before')
  await node.kill()
  await sleep(40_000)
  const rate = rateOf(elsewhere.prefix, TO_DHT)
  await sleep(30_000)
  const requests = rate()
  const startMs = performance.now()
  node.restart()
  await sees('after')
  console.log(
    `${requests} requests a second; back after ${Math.round(performance.now() - startMs)} ms`,
  )
  assert.ok(requests < 5, `${requests} requests a second`)
})

test.run()
