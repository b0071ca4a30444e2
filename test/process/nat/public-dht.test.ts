// long
// timeout: 400 s
/**
 * The public settings against a large, slow DHT of our own (large-dht.cjs). A preloaded script puts
 * that DHT into HyperDHT's list of bootstrap nodes, and only then sets RAFT_P2P_DHT to public. So
 * no process learns a public address, and the lab has no route out either.
 */
import { execFileSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  type NodeProcess,
  ROOT,
  Running,
  runtimeCommand,
  TOPIC,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'
import { TESTED_BUILD } from './traffic.ts'

const step = story(natLabAllowed() ? test : test.skip)
/** Lets dht-rpc count its 20 minutes of stability within one tick. */
const AGED = `const { prototype } = load('dht-rpc')
  const tick = prototype._ontick
  prototype._ontick = function () {
    this._stableTicks = Math.min(this._stableTicks, 1)
    if (this.bootstrapped) console.error('{"event":"dht.aged"}')
    tick.call(this)
  }`
let lab: NatLab
let dht: Running
let bootstrap: string
let nodes: NodeProcess[]

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

function publicEnv(more = ''): NodeJS.ProcessEnv {
  const script = `import { createRequire } from 'node:module'
    const load = createRequire(process.argv[1])
    load('hyperdht').BOOTSTRAP.splice(0, Infinity, ...${JSON.stringify(bootstrap.split(','))})
    process.env.RAFT_P2P_DHT = 'public'
    ${more}`
  return { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(script)}` }
}

function start(index: number, expect: number, script = ''): NodeProcess {
  const args = ['--dht', 'public', '--no-lan', '--allow-phrase', '--expect', `${expect}`]
  return (lab.hosts[index] as NatHost).start({ ...TESTED_BUILD, args, env: publicEnv(script) })
}

step('two homes form a cluster', async () => {
  lab = await createNatLab(['keep', 'keep', 'keep', 'open'], 1)
  const [ip = '', ...inside] = lab.internetPrefix
  assert.match(String(execFileSync(ip, [...inside, 'ip', 'route'])), /^10\.78\.0\.0\/24 .*\n$/)
  const command = [...lab.internetPrefix, process.execPath, 'test/process/nat/large-dht.cjs']
  dht = new Running({ command, cwd: ROOT, stdin: true })
  bootstrap = await eventually('the DHT', () => /^10\.78\S+(?=\n)/.exec(dht.stdout)?.[0])
  const startMs = performance.now()
  nodes = [start(0, 2), start(1, 2)]
  for (const { running } of nodes) await running.waitForEvent('link.up')
  await agreed(nodes)
  console.log(`formed after ${Math.round(performance.now() - startMs)} ms`)
})

step('a client in a third home finds it', async () => {
  const startMs = performance.now()
  const cli =
    TESTED_BUILD.cli === undefined ? runtimeCommand('node') : [process.execPath, TESTED_BUILD.cli]
  const put = (lab.hosts[2] as NatHost).run(
    [...cli, 'put', 'a', '1', '--topic', TOPIC],
    publicEnv(),
  )
  assert.is((await put.ended()).code, 0, put.tail())
  console.log(`written after ${Math.round(performance.now() - startMs)} ms`)
})

step('a server with --expect 1 joins, although its lookup outlasts the wait of F9', async () => {
  const server = lab.hosts[3] as NatHost
  dht.write(`${server.address} 5500\n`)
  const node = start(3, 1, AGED)
  nodes.push(node)
  // The slow phase is the fault, and ends after two hops of the lookup.
  await node.running.waitForEvent('node.listening')
  await sleep(13_000)
  dht.write(`${server.address} 50\n`)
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
  assert.not.match(dht.stdout, 'stores')
})

step('an offline machine founds its cluster, and says that the DHT does not answer', async () => {
  lab.hosts[2]?.cut()
  const { running } = start(2, 1)
  await running.waitForEvent('cluster.founded')
  const { detail } = await running.waitForEvent('discovery.warning')
  assert.match(String(detail), 'the DHT does not answer')
})

test.run()
