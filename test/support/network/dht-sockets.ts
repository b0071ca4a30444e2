/**
 * Uses the sockets that this project hands to dht-rpc and HyperDHT as those libraries do, on any
 * runtime, and prints what it has found as JSON. Everything stays on loopback.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Endpoint, LOOPBACK } from '../../../discovery/addresses.ts'
import { openDhtNodes } from '../../../discovery/dht-nodes.ts'
import { FirewallMonitor } from '../../../discovery/firewall-monitor.ts'

const PING_NAT = 1
/** Requests of dht-rpc: the type, flags, an id, the receiver's address, a command and its data. */
const REQUESTS = [
  // A ping, and one with an invalid token.
  [3, 4, 1, 0, 127, 0, 0, 1, 1, 0, 0],
  [3, 6, 2, 0, 127, 0, 0, 1, 1, 0, ...Array(32).fill(0), 0],
  // A search for nodes, and HyperDHT's lookup.
  [3, 12, 3, 0, 127, 0, 0, 1, 1, 0, 2, ...Array(32).fill(0)],
  [3, 8, 4, 0, 127, 0, 0, 1, 1, 0, 3, ...Array(32).fill(0)],
]

const nodes = await openDhtNodes({
  mode: 'private',
  bootstrap: [],
  host: LOOPBACK,
  port: null,
  warning: () => {},
})
const node = nodes.client as typeof nodes.client & {
  fullyBootstrapped(): Promise<void>
  validateLocalAddresses(addresses: Endpoint[]): Promise<Endpoint[]>
}
await node.fullyBootstrapped()

/** Sends requests to the port of a firewall probe, while that probe waits for its answer. */
async function disturbProbe(): Promise<{ hasPassed: boolean; answers: number }> {
  const stranger = createSocket('udp4')
  let answers = 0
  await once(stranger.on('message', () => answers++).bind(0, LOOPBACK), 'listening')
  const ended = Promise.withResolvers<boolean>()
  const request = node._request.bind(node)
  node._request = (to, force, isInternal, command, target, value, session, answered, failed) => {
    const send = (...ends: [() => void, () => void]) =>
      request(to, force, isInternal, command, target, value, session, ...ends)
    if (!isInternal || command !== PING_NAT) return send(answered, failed)
    for (const bytes of REQUESTS)
      stranger.send(Uint8Array.from(bytes), Buffer.from(value).readUInt16LE(), LOOPBACK)
    const end = (hasPassed: boolean, tell: () => void) => () => {
      tell()
      ended.resolve(hasPassed)
    }
    return sleep(200).then(() => send(end(true, answered), end(false, failed)))
  }
  const monitor = new FirewallMonitor({ node, hasChosenPort: false, appeared() {}, probeMs: 300 })
  const hasPassed = await ended.promise
  monitor.close()
  node._request = request
  stranger.close()
  return { hasPassed, answers }
}

const own = [{ host: LOOPBACK, port: 1 }]
console.log(
  JSON.stringify({ offered: await node.validateLocalAddresses(own), probe: await disturbProbe() }),
)
await nodes.destroy()
