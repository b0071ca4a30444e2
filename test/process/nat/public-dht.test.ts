// long
// timeout: 400 s
/** The public settings against a DHT of our own that is in a bad state (large-dht.ts). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  type NodeProcess,
} from '../../support/process/harness.ts'
import { type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'
import { createLargeDht, type LargeDht } from './large-dht.ts'

const step = story(natLabAllowed() ? test : test.skip)
/** Lets dht-rpc count its 20 minutes of stability within one tick. */
const AGED = `const { prototype } = load('dht-rpc')
  const tick = prototype._ontick
  prototype._ontick = function () {
    this._stableTicks = Math.min(this._stableTicks, 1)
    if (this.bootstrapped) console.error('{"event":"dht.aged"}')
    tick.call(this)
  }`
let dht: LargeDht
let nodes: NodeProcess[]

test.after(async () => {
  await dht?.lab.close()
  await cleanUp()
})

function start(index: number, expect: number, script = ''): NodeProcess {
  return dht.start(dht.lab.hosts[index] as NatHost, expect, script)
}

step('two homes form a cluster', async () => {
  const state = { size: 200, deadEach: 4, deadBootstrap: 2, loss: 0.05, rttMs: [100, 500] } as const
  dht = await createLargeDht(['keep', 'keep', 'keep', 'open'], state)
  const startMs = performance.now()
  nodes = [start(0, 2), start(1, 2)]
  for (const { running } of nodes) await running.waitForEvent('link.up')
  await agreed(nodes)
  console.log(`formed after ${Math.round(performance.now() - startMs)} ms`)
})

step('a client in a third home finds it', async () => {
  const startMs = performance.now()
  const put = dht.command(dht.lab.hosts[2] as NatHost, ['put', 'a', '1'])
  assert.is((await put.ended()).code, 0, put.tail())
  console.log(`written after ${Math.round(performance.now() - startMs)} ms`)
})

step('a server with --expect 1 joins, although its lookup outlasts the wait of F9', async () => {
  const server = dht.lab.hosts[3] as NatHost
  await dht.delay(server, 5500)
  const node = start(3, 1, AGED)
  nodes.push(node)
  // The slow phase is the fault, and ends after two hops of the lookup.
  await node.running.waitForEvent('node.listening')
  await sleep(13_000)
  await dht.delay(server, 50)
  const { event } = await eventually(
    'a cluster',
    () => node.running.events.find(({ event }) => /^cluster\.(joined|founded)/.test(`${event}`)),
    3 * DEADLINE_MS,
  )
  assert.is(event, 'cluster.joined')
})

step('a reachable server does not become a storage node', async () => {
  const node = nodes[2] as NodeProcess
  await node.kill()
  node.restart()
  await eventually(
    'four ticks',
    () => node.running.events.filter(({ event }) => event === 'dht.aged').length >= 4,
  )
  assert.not.ok((await dht.traffic(dht.lab.hosts[3] as NatHost)).isStoring)
})

step('an offline machine founds its cluster, and says that the DHT does not answer', async () => {
  dht.lab.hosts[2]?.cut()
  const { running } = start(2, 1)
  await running.waitForEvent('cluster.founded')
  const { detail } = await running.waitForEvent('discovery.warning')
  assert.match(String(detail), 'the DHT does not answer')
})

test.run()
