/**
 * Counts how often three real nodes copy each byte of a large value, and where (copy-counter.mjs).
 * `npx tsx bench/copies.ts` after `npm run build`. `TEST_RELEASE=0.7.0` measures that release
 * instead. The DHT is private: nothing leaves this machine.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { basename, join } from 'node:path'
import { connect } from '../client/node.ts'
import { BUILD } from '../test/support/process/disk-cluster.ts'
import { agreed, cleanUp, eventually, temporaryDirectory } from '../test/support/process/harness.ts'
import { leading } from '../test/support/process/leading.ts'
import { endpointOf, raw, startS3Cluster } from '../test/support/process/s3-cluster.ts'

const VALUE = randomBytes(64 * 1024)
const FILE = randomBytes(24_000_000)
const CALLERS = 16
const KEYS_PER_CALLER = 20
const SHOWN_MIN = 0.02

process.env.RAFT_P2P_DHT = 'private'
const folder = temporaryDirectory()
const maps = new Map<string, SourceMap>()

/** Returns the source file and line of one line of a stack trace. */
function placeOf(frame: string): string {
  const [, path = '', line, column] = /([^ (]+):(\d+):(\d+)\)?$/.exec(frame) ?? []
  if (!maps.has(path) && existsSync(`${path}.map`))
    maps.set(path, new SourceMap(JSON.parse(readFileSync(`${path}.map`, 'utf8'))))
  const entry = maps.get(path)?.findEntry(Number(line) - 1, Number(column) - 1)
  if (entry !== undefined && 'originalSource' in entry)
    return `${basename(entry.originalSource)}:${entry.originalLine + 1}`
  return path === '' ? frame.trim() : `${path.replace(/.*node_modules\//, '')}:${line}`
}

/** Returns the bytes that the processes have copied since the last call, by call site. */
async function takeCounts(pids: readonly number[]): Promise<Map<string, number>> {
  const sums = new Map<string, number>()
  for (const pid of pids) {
    const path = join(folder, `${pid}.json`)
    process.kill(pid, 'SIGUSR2')
    await eventually(`the counts in ${path}`, () => existsSync(path))
    for (const [stack, bytes] of Object.entries<number>(JSON.parse(readFileSync(path, 'utf8')))) {
      const site = stack.split('\n').map(placeOf).join(' < ') || 'small copies'
      sums.set(site, (sums.get(site) ?? 0) + bytes)
    }
    rmSync(path)
  }
  return sums
}

try {
  const preload = `--import ${new URL('copy-counter.mjs', import.meta.url)}`
  const env = { NODE_OPTIONS: preload, COPIES_DIR: folder }
  const { nodes, credentials } = await startS3Cluster(3, { ...BUILD, env })
  const pids = nodes.map(({ pid }) => pid)
  const leader = await leading(nodes)

  const measure = async (name: string, bytes: number, work: () => Promise<void>): Promise<void> => {
    await takeCounts(pids)
    await work()
    await agreed(nodes)
    const sites = [...(await takeCounts(pids))].sort(([, a], [, b]) => b - a)
    const total = sites.reduce((sum, [, copied]) => sum + copied, 0)
    console.log(`${name}: ${(total / bytes).toFixed(1)} copies of each byte`)
    for (const [site, copied] of sites)
      if (copied / bytes >= SHOWN_MIN) console.log(`  ${(copied / bytes).toFixed(2)}  ${site}`)
  }

  const client = await connect(await leader.url())
  const putAll = async (): Promise<void> => {
    const callers = Array.from({ length: CALLERS }, async (_, caller) => {
      for (let key = 0; key < KEYS_PER_CALLER; key++) await client.put(`${caller}/${key}`, VALUE)
    })
    await Promise.all(callers)
  }
  for (const name of ['put of 64 KiB, new key', 'put of 64 KiB, existing key'])
    await measure(name, CALLERS * KEYS_PER_CALLER * VALUE.length, putAll)
  await client.close()

  const upload = async (path: string, body = Buffer.alloc(0)): Promise<void> => {
    const answer = await raw(await endpointOf(leader), credentials, { method: 'PUT', path, body })
    if (answer.status !== 200) throw new Error(`PUT ${path}: ${answer.status} ${answer.body}`)
  }
  await upload('/bucket')
  await measure('S3 upload of 24 MB', FILE.length, () => upload('/bucket/file', FILE))
} finally {
  await cleanUp()
}
