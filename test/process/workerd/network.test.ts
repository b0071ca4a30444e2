// timeout: 300 s
// long
/** Functions on workerd on two machines: what they may connect to, and a loopback port that one machine lacks. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, list } from '../harness.ts'
import { createNatLab, LAB_PORT, type NatHost, type NatLab, natLabAllowed } from '../nat-lab.ts'
import { type AppNode, projectOf, STATEFUL_APP, startApps } from './app-cluster.ts'

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab
let n1: AppNode
let n2: AppNode

async function serveOn(machine: Pick<NatHost, 'run'>, port: number): Promise<void> {
  const script = `require('http').createServer((_, out) => out.end()).listen(${port}, () => console.log('up'))`
  const server = machine.run([process.execPath, '-e', script])
  await eventually('the server', () => server.stdout.includes('up'))
}

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

inLab(
  "a function reaches the internet and its LAN, but not its own machine's address",
  async () => {
    lab = await createNatLab(['open', 'keep'])
    const [server, home] = lab.hosts as [NatHost, NatHost]
    const neighbour = home.addNeighbour()
    await serveOn(neighbour, LAB_PORT)
    ;[n1, n2] = (await startApps(lab.hosts.map((machine) => ({ machine })))) as [AppNode, AppNode]
    const code = `export default {
    fetch: ({ url }) => fetch('http://' + url.split('?')[1] + ':${LAB_PORT}/readyz').then(() => new Response('true'), () => new Response('false')),
  }`
    await n1.raft('deploy', projectOf('dial', code))
    const tries = [
      [n2, server],
      [n2, neighbour],
      [n2, home],
      [n1, server],
    ] as const
    assert.equal(
      await Promise.all(tries.map(([app, { address }]) => app.ask(`?${address}`, 'dial'))),
      [true, true, false, false],
    )
  },
)

inLab(
  'an instance moves to another port if a program has its port on another machine',
  async () => {
    // The host of n2 is frozen, so that the program gets the port before it does.
    const { hostPid } = n2
    process.kill(hostPid, 'SIGSTOP')
    const deployed = n1.attempt(['deploy', STATEFUL_APP])
    try {
      await n1.until('object-write/a?kept')
      const [key = ''] = (await list(await n1.node.url(), 'functions/.instances/')).keys()
      await serveOn(lab.hosts[1] as NatHost, Number(key.split(':')[1]))
    } finally {
      process.kill(hostPid, 'SIGCONT')
    }
    await deployed
    await eventually(
      () => n1.log,
      () => n1.log.includes('in use on another machine'),
      60_000,
    )
    assert.is(await n2.until('object-read/a'), 'kept')
  },
)

test.run()
