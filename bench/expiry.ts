/**
 * What a million results of `once` cost, which expire over 24 hours: first in the state machine
 * alone, beside keys that do not expire, then in a node. `npx tsx bench/expiry.ts [KEYS]` after
 * `npm run build`. Nothing leaves this machine.
 */
import { randomUUID } from 'node:crypto'
import { connect } from '../client/node.ts'
import { KvMachine } from '../node/state/kv/kv.ts'
import { type PutAttributes, toPut } from '../protocol/kv/transaction.ts'
import { encodeKvOperation } from '../protocol/protocol.ts'
import {
  agreed,
  cleanUp,
  NodeProcess,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const KEYS = Number(process.argv[2] ?? 1_000_000)
const DAY_MS = 86_400_000
const AT_ONCE = 2000

/** With a UUID as its name, and 36 bytes of JSON. */
function result(ttlMs: number | undefined): [key: string, value: string, PutAttributes] {
  const value = '{"ok":true,"invoice":"2026-0000042"}'
  return [`once/${randomUUID()}/run`, value, { ttlMs, mediaType: 'application/json' }]
}

function cpuMs(run: () => void): number {
  const before = process.cpuUsage()
  run()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

function measureMachine(ttlMs: number | undefined): Record<string, string> {
  const machine = new KvMachine()
  const putMs = cpuMs(() => {
    for (let at = 1; at <= KEYS; at++) {
      machine.advance(Math.ceil((at * DAY_MS) / KEYS))
      machine.apply(encodeKvOperation(toPut(...result(ttlMs))))
    }
  })
  const full = {
    'counted for max-state, MB': (machine.bytes / 1e6).toFixed(0),
    'put, µs': ((putMs * 1000) / KEYS).toFixed(1),
    'clone for a snapshot, ms': cpuMs(() => machine.clone().release()).toFixed(1),
  }
  const endMs = cpuMs(() => {
    while (machine.dueMs !== null) machine.advance(machine.dueMs)
  })
  return { ...full, 'expiry, µs': ((endMs * 1000) / KEYS).toFixed(1) }
}

console.table({ permanent: measureMachine(undefined), expiring: measureMachine(DAY_MS) })

try {
  const node = new NodeProcess({ data: temporaryDirectory(), args: ['--expect', '1', '--no-lan'] })
  await agreed([node])
  const show = (when: string) =>
    console.log(`a node, ${when}: ${memoryMb(node.running.child.pid as number).toFixed(0)} MB`)
  const db = await connect((await node.url()).replace('http', 'ws'), { timeoutMs: 60_000 })
  show('empty')
  for (let from = 0; from < KEYS; from += AT_ONCE) {
    const ttlOf = (at: number) => DAY_MS + Math.ceil(((from + at) * DAY_MS) / KEYS)
    await Promise.all(Array.from({ length: AT_ONCE }, (_, at) => db.put(...result(ttlOf(at)))))
  }
  show(`with ${KEYS} such keys`)
  console.log('alarms:', (await db.status()).alarms)
  db.close()
} finally {
  await cleanUp()
}
process.exit()
