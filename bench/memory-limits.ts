/**
 * Holds memory, and the CPU time of refusals, against fixed limits, which depend too much on the
 * runtime and the machine for a test. It exits with 1 beyond a limit.
 * `npx tsx bench/memory-limits.ts` after `npm run build`. The DHT is private: nothing leaves this
 * machine.
 */

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { connect } from '../client/node.ts'
import { keepSurvivors } from '../test/process/cli/v8-programs.ts'
import { sendOversizedBodies } from '../test/process/gateway/oversized-bodies.ts'
import { floodWithReads } from '../test/process/gateway/unread-flood.ts'
import {
  agreed,
  cleanUp,
  eventually,
  type NodeProcess,
  raft,
  startCluster,
} from '../test/support/process/harness.ts'
import { cpuMs, memoryMb } from './machine.ts'
import { withClient } from './neighbours/calls.ts'
import { fill } from './neighbours/loads.ts'

const SETTLE_MS = 3000
const CALLS = 2000

function check(what: string, found: number, limit: number): void {
  console.log(`${what}: ${found.toFixed(0)}, limit ${limit}${found < limit ? '' : '  EXCEEDED'}`)
  if (!(found < limit)) process.exitCode = 1
}

function heapBytes(): number {
  runInNewContext('gc')()
  return process.memoryUsage().heapUsed
}

async function heapBytesPerLock(urls: readonly string[]): Promise<number> {
  const db = await connect(urls, { timeoutMs: 60_000 })
  const options = { signal: new AbortController().signal, ttlMs: 600_000 }
  const run = (length: number): Promise<unknown> =>
    Promise.all(Array.from({ length }, () => db.semaphore('many', 50, () => sleep(2), options)))
  await run(CALLS / 10)
  const before = heapBytes()
  await run(CALLS)
  const kept = heapBytes() - before
  db.close()
  return kept / CALLS
}

function startAlone(heapMb: number): NodeProcess {
  const env = { NODE_OPTIONS: `--max-old-space-size=${heapMb}` }
  return startCluster(1, { args: ['--expect', '1', '--no-lan'], env })[0] as NodeProcess
}

/** The node is new, because memory that another read has freed would hide the rise. */
async function mbForUnreadPage(): Promise<number> {
  const node = startAlone(256)
  const url = await node.ready()
  await fill(url, { prefix: 'large', count: 1000, valueBytes: 100_000 })
  await eventually('the end of a snapshot', async () => {
    return ((await node.status()).snapshot?.state ?? 'idle') === 'idle'
  })
  const beforeMb = memoryMb(node.pid)
  return withClient(url, async (client) => {
    const page = { key: Buffer.from('large/'), range_end: Buffer.from('large0'), limit: 1000 }
    const stream = client.open('KV/Range')
    stream.raw.removeAllListeners('data').pause().end(stream.encode(page))
    await once(stream.raw, 'response')
    await node.status()
    return memoryMb(node.pid) - beforeMb
  }).finally(cleanUp)
}

async function cpuMsWithOversizedBodies(): Promise<number> {
  const node = startAlone(48)
  const { port } = new URL(await node.ready())
  const { stdout } = await raft(['token', '--role', 'admin'], { env: node.options.env ?? {} })
  await sendOversizedBodies(Number(port), `Bearer ${stdout.trim()}`)
  const usedMs = cpuMs(node.pid)
  await cleanUp()
  return usedMs
}

process.env.RAFT_P2P_DHT = 'private'
setFlagsFromString('--expose-gc')
try {
  check('MiB of the young generation while objects survive', keepSurvivors().youngMib, 33)
  check('MB that a node takes for an unread page of 100 MB', await mbForUnreadPage(), 50)
  check('CPU ms of a node that refuses oversized bodies', await cpuMsWithOversizedBodies(), 10_000)
  const nodes = startCluster(3)
  const largestMb = (which: 'now' | 'peak'): number =>
    Math.max(...nodes.map(({ pid }) => memoryMb(pid, which)))
  await agreed(nodes)
  await sleep(SETTLE_MS)
  check('MB of an idle node', largestMb('now'), 120)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  check('bytes that a client keeps for each finished lock', await heapBytesPerLock(urls), 1000)
  const ends = await Promise.all(nodes.map(floodWithReads))
  await sleep(SETTLE_MS)
  check('MB at the peak, with 6 GB of unread answers', largestMb('peak'), 500)
  for (const end of ends) end()
} finally {
  await cleanUp()
}
process.exit()
