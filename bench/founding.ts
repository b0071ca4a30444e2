/**
 * How long blank nodes take from their start until they listen, and until the first write is
 * acknowledged. `npx tsx bench/founding.ts [nodes] [rounds]` after `npm run build`. The DHT is
 * private: nothing leaves this machine.
 */
import { cleanUp, eventually, put, startCluster } from '../test/support/process/harness.ts'
import { cpuMs } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const [count = 4, rounds = 3] = process.argv.slice(2).map(Number)

for (let round = 0; round < rounds; round++) {
  const startedMs = performance.now()
  const seconds = () => ((performance.now() - startedMs) / 1000).toFixed(1)
  const nodes = startCluster(count, { args: ['--no-lan'] })
  const [url = ''] = await Promise.all(nodes.map((node) => node.url()))
  const usedMs = Math.max(...nodes.map((node) => cpuMs(node.pid)))
  const listening = `${count} nodes listen after ${seconds()} s (${usedMs} ms of processor time each)`
  await eventually('the first write', async () => (await put(url, 'key', 'value')).status < 300)
  console.log(`${listening}; the first write is done after ${seconds()} s`)
  await Promise.all(nodes.map((node) => node.stop()))
}
await cleanUp()
