/**
 * One node of bench/carriers.ts. Each line of stdin names a measurement towards the member `near`,
 * and each line of stdout is its result. Options come from the environment.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Duplex } from 'node:stream'
import { ROOT } from '../test/support/process/harness.ts'
import { median } from './figures.ts'

const { transferLeadership }: typeof import('../client/node.ts') = await import(
  join(ROOT, 'dist/client/node.js')
)
const { createNode }: typeof import('../server/node.ts') = await import(
  join(ROOT, 'dist/server/node.js')
)

const MEASURE_MS = Number(process.argv[2])
const CHUNK = Buffer.alloc(64 * 1024, 1)
const VALUE = Buffer.alloc(256, 1)
const WRITERS = 64

const node = await createNode({ topic: process.env.RAFT_P2P_TOPIC ?? '' })
node.handle('echo', (stream) => void stream.on('error', () => {}).pipe(stream))
node.handle('sink', (stream) => {
  stream.on('error', () => {})
  stream.resume().on('end', () => stream.end('.'))
})
await node.ready()
const db = await node.client()
const near = () => node.members.find(({ name }) => name === 'near')

async function open(protocol: string): Promise<Duplex> {
  return (await node.connect(near()?.memberId ?? -1, protocol)).on('error', () => {})
}

/** How long each call took, in ms. */
async function repeat(work: () => unknown): Promise<number[]> {
  const times: number[] = []
  for (let last = performance.now(), end = last + MEASURE_MS; last < end;) {
    await work()
    const now = performance.now()
    times.push(now - last)
    last = now
  }
  return times
}

const MEASUREMENTS: Record<string, () => Promise<unknown>> = {
  /** Makes `near` the leader, and tells the carrier of the link to it. */
  async carrier() {
    const to = near()
    if (to === undefined || to.isLeader) return to?.carrier ?? null
    await transferLeadership(db, to.memberId).catch(() => {})
    return null
  },
  async 'stream, MB/s'() {
    const stream = await open('sink')
    const startMs = performance.now()
    const { length } = await repeat(() => stream.write(CHUNK) || once(stream, 'drain'))
    await once(stream.end(), 'data')
    return (length * CHUNK.length) / 1000 / (performance.now() - startMs)
  },
  async 'round trip, ms'() {
    const stream = await open('echo')
    const times = await repeat(() => {
      stream.write(VALUE)
      return once(stream, 'data')
    })
    stream.destroy()
    return median(times)
  },
  async 'puts/s'() {
    const writers = Array.from({ length: WRITERS }, (_, i) => repeat(() => db.put(`${i}`, VALUE)))
    return ((await Promise.all(writers)).flat().length * 1000) / MEASURE_MS
  },
  'put, ms': async () => median(await repeat(() => db.put('one', VALUE))),
}

for await (const name of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await MEASUREMENTS[name]?.()))
}
await node.stop()
