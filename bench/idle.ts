/**
 * What three idle nodes cost: memory as a ratio to an idle `node`, processor time as a share of one
 * core. `npx tsx bench/idle.ts [seconds]` after `npm run build`. The DHT is private: nothing leaves
 * this machine.
 */
import { spawn } from 'node:child_process'
import { agreed, cleanUp, startCluster } from '../test/support/process/harness.ts'
import { cpuMs, memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const seconds = Number(process.argv[2] ?? 20)

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

const bare = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'ignore' })
const nodes = startCluster(3)
await agreed(nodes)
// The first seconds still load modules, compile and collect garbage.
await sleep(40_000)
const before = nodes.map((node) => cpuMs(node.pid))
await sleep(seconds * 1000)
const base = memoryMb(bare.pid ?? 0)
console.log(`bare node: ${base.toFixed(0)} MB`)
for (const [i, node] of nodes.entries()) {
  const share = ((cpuMs(node.pid) - (before[i] ?? 0)) / (seconds * 1000)) * 100
  const rss = memoryMb(node.pid)
  const ratio = (rss / base).toFixed(1)
  const status = await node.status()
  console.log(
    `${status.role}: ${rss.toFixed(0)} MB, ${ratio} x bare node; ${share.toFixed(2)} % of one core`,
  )
}
bare.kill()
for (const node of nodes) await node.stop()
await cleanUp()
