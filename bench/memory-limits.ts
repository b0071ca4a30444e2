/**
 * Holds memory against fixed limits, which depend too much on the runtime and the machine for a test. It exits with 1 beyond a limit.
 * `npx tsx bench/memory-limits.ts` after `npm run build`. The DHT is private: nothing leaves this machine.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { connect } from '../client/node.ts'
import { floodWithReads } from '../test/process/gateway/unread-flood.ts'
import { agreed, cleanUp, startCluster } from '../test/support/process/harness.ts'
import { memoryMb } from './machine.ts'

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

process.env.RAFT_P2P_DHT = 'private'
setFlagsFromString('--expose-gc')
try {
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
