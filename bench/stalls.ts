/**
 * The longest event-loop stall of a node under 100 large requests at once, and how long a small get
 * takes meanwhile. `npx tsx bench/stalls.ts [--cli dist/node/raft-p2p.cjs of another build] [part
 * of a case's name]` after `npm run build`.
 */
import { Agent, request } from 'node:http'
import { parseArgs } from 'node:util'
import { type Client, connect } from '../client/node.ts'
import { cleanUp, NodeProcess, raft, temporaryDirectory } from '../test/support/process/harness.ts'
import { cpuMs, memoryMb } from './machine.ts'

const CALLERS = 100
const KEYS = 10_000
const MIB = 1024 * 1024

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  options: { cli: { type: 'string' } },
  allowPositionals: true,
})
const data = temporaryDirectory()
const node = new NodeProcess({
  ...values,
  data,
  args: ['--expect', '1', '--max-value', String(4 * MIB)],
  env: { NODE_OPTIONS: `--import ${new URL('stall-probe.mjs', import.meta.url)}` },
})
const url = await node.ready()
const token = (await raft(['token', '--role', 'admin', '--data', data])).stdout.trim()
const open = (): Promise<Client> =>
  connect(url.replace('http', 'ws'), { token, timeoutMs: 120_000 })
const db = await open()
// An idle connection is closed here before the node closes it.
const agent = new Agent({ keepAlive: true, timeout: 10_000 })
/** Answers `overloaded` in the present case. */
let refused = 0

/** Throws the answer away. A stream is left after `bytesMax`. */
function ask(path: string, body?: string, bytesMax = Number.POSITIVE_INFINITY): Promise<void> {
  const headers = { authorization: `Bearer ${token}` }
  const method = body === undefined ? 'GET' : 'POST'
  return new Promise((resolve, reject) => {
    const asked = request(url + path, { agent, headers, method }, (response) => {
      if (response.statusCode === 429) refused++
      else if (response.statusCode !== 200) reject(new Error(`${path}: ${response.statusCode}`))
      let bytes = 0
      response.on('close', resolve).on('data', (chunk: Buffer) => {
        bytes += chunk.length
        if (bytes >= bytesMax) response.destroy()
      })
    })
    asked.on('error', reject).end(body)
  })
}

/** Returns the first revision. */
async function fill(prefix: string, count: number, value: Uint8Array): Promise<number> {
  const items = Array.from({ length: count }, (_, at) => ({ key: `${prefix}/${at}`, value }))
  return (await db.putMany(items))[0]?.revision ?? 0
}

const text = (length: number): Uint8Array => Buffer.alloc(length, 'v')
await fill('escaped', 1, Buffer.alloc(MIB, 1))
await fill('huge', 1, Buffer.alloc(4 * MIB, 1))
await fill('small', KEYS, text(16))
await fill('large', KEYS, text(1024))
await fill('empty', KEYS, text(0))
const binaryFrom = await fill('binary', KEYS, Buffer.alloc(16, 0xff))
for (let made = 0; made < KEYS; made += 1000) {
  await Promise.all(
    Array.from({ length: 1000 }, () => ask('/v1/leases/grant', '{"ttlMs":3600000}')),
  )
}
const sockets = await Promise.all(Array.from({ length: CALLERS }, open))

const list = (query: string) => () => ask(`/v1/kv?limit=${KEYS}&prefix=${query}`)
const listing = '{"then":[{"op":"list","prefix":"binary/"}]}'
const comparing = JSON.stringify({
  compare: [{ key: 'a', target: 'value', value: '\u00e9'.repeat(MIB / 2) }],
})
const CASES: Readonly<Record<string, (caller: number) => Promise<unknown>>> = {
  'list, values of 16 B': list('small/'),
  'list, stale': list('small/&consistency=stale'),
  'list, values of 1 KiB': list('large/'),
  'list, empty values': list('empty/'),
  'list, binary values': list('binary/'),
  'list, 1 MiB of control characters': list('escaped/'),
  'list, 4 MiB of control characters': list('huge/'),
  'list over WebSocket': (caller) =>
    (sockets[caller] as Client).list('small/', { limit: KEYS, keysOnly: true }),
  'list of leases': () => ask(`/v1/leases?limit=${KEYS}`),
  'watch replay': () => ask(`/v1/watch?prefix=binary/&from=${binaryFrom}`, undefined, 800_000),
  'get of 4 MiB': () => ask('/v1/kv/huge/0'),
  'transaction with a list': () => ask('/v1/txn', listing),
  'transaction of 1 MiB': () => ask('/v1/txn', comparing),
  backup: async (caller) => caller === 0 && ask('/v1/snapshot'),
}

/** The longest stall since the last call. */
async function stall(): Promise<{ readonly cpuMs: number; readonly wallMs: number }> {
  node.running.events.length = 0
  process.kill(node.pid, 'SIGUSR2')
  const event = await node.running.waitForEvent('stall')
  return { cpuMs: Math.round(Number(event.cpuMs)), wallMs: Math.round(Number(event.wallMs)) }
}

/** The longest of small gets, one after the other, until `load` has ended. */
async function longestGetMs(load: Promise<unknown>): Promise<number> {
  let isOver = false
  let longestMs = 0
  const ended = load.finally(() => {
    isOver = true
  })
  while (!isOver) {
    const startedMs = performance.now()
    await ask('/v1/kv/small/0')
    longestMs = Math.max(longestMs, performance.now() - startedMs)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await ended
  return Math.round(longestMs)
}

const rows: Record<string, object> = {}
for (const [name, run] of Object.entries(CASES)) {
  if (!name.includes(positionals[0] ?? '')) continue
  await stall()
  refused = 0
  const beforeMs = cpuMs(node.pid)
  const getMs = await longestGetMs(Promise.all(sockets.map((_, caller) => run(caller))))
  const totalCpuMs = Math.round(cpuMs(node.pid) - beforeMs)
  rows[name] = {
    ...(await stall()),
    getMs,
    totalCpuMs,
    refused,
    peakMb: Math.round(memoryMb(node.pid, 'peak')),
  }
}
console.table(rows)
for (const client of [db, ...sockets]) client.close()
agent.destroy()
await cleanUp()
