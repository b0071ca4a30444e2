/** Plain Hyperswarm in the lab's large DHT, as the measure for the product's times and traffic. */
import { eventually, ROOT, type Running } from '../../support/process/harness.ts'
import type { NatHost } from '../../support/process/nat-lab.ts'
import type { LargeDht } from './large-dht.ts'

/** A server echoes. A client ends when its first message has come back. */
const SCRIPT = `
  const [root, role, ...bootstrap] = process.argv.slice(1)
  const Hyperswarm = require(root + '/node_modules/hyperswarm')
  const isServer = role === 'server'
  const swarm = new Hyperswarm({ bootstrap })
  swarm.on('connection', (stream) => {
    stream.on('error', () => {})
    if (isServer) stream.pipe(stream)
    else stream.once('data', () => process.exit()).write('hello')
  })
  const session = swarm.join(Buffer.alloc(32, 1), { server: isServer, client: !isServer })
  session.flushed().then(() => console.log('ready'))`

export function plainSwarm(
  dht: LargeDht,
  host: NatHost,
  role: 'server' | 'client',
): { readonly running: Running; ready(): Promise<unknown> } {
  if (dht.bootstrap.length === 0) throw new Error("Hyperswarm needs the lab's bootstrap nodes")
  const running = host.run([process.execPath, '-e', SCRIPT, ROOT, role, ...dht.bootstrap])
  const what = () => `the announcement of Hyperswarm\n${running.tail()}`
  return { running, ready: () => eventually(what, () => running.stdout.includes('ready')) }
}
