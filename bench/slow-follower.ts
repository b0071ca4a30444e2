/**
 * Whether a follower keeps up when the program around it takes 20 ms of each turn of its event
 * loop. Three processes embed a node each, and a client writes to the leader at a fixed rate.
 * `npx tsx bench/slow-follower.ts` after `npm run build`.
 *
 *   --rate 200     writes a second
 *   --turn 20      ms of other work in each turn of the follower
 *   --seconds 5    of each case
 *   --base DIR     the nodes of another checkout, which is built
 *
 * Nothing leaves this machine.
 */
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Client } from '../client/client.ts'
import { connect } from '../client/node.ts'
import { startEmbedded } from '../test/support/process/embedded.ts'
import { cleanUp, http, ROOT, statusOf } from '../test/support/process/harness.ts'

const CASES: Record<string, (db: Client, key: string, lease: number) => Promise<unknown>> = {
  put: (db, key) => db.put(key, 'v'),
  transaction: (db, key) => db.txn({ do: [['put', key, 'v']] }),
  append: (db, key) => db.append(key, 'v'),
  'keep-alive': (db, _key, lease) => db.keepLease(lease),
  'range delete': (db, key) => db.deleteRange({ prefix: `${key}/` }),
}

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '200' },
    turn: { type: 'string', default: '20' },
    seconds: { type: 'string', default: '5' },
    base: { type: 'string', default: ROOT },
  },
})

/** Returns how many writes failed. */
async function writeAtRate(write: (key: string) => Promise<unknown>): Promise<number> {
  const rate = Number(values.rate)
  const startMs = performance.now()
  const writes: Promise<unknown>[] = []
  let failed = 0
  while (writes.length < rate * Number(values.seconds)) {
    const isDue = writes.length < ((performance.now() - startMs) * rate) / 1000
    if (isDue) writes.push(write(`k${writes.length % 100}`).catch(() => failed++))
    else await sleep(1)
  }
  await Promise.all(writes)
  return failed
}

function print(name: string, ...cells: (string | number)[]): void {
  console.log(name.padEnd(14) + cells.map((cell) => String(cell).padStart(16)).join(''))
}

try {
  print('', 'failed writes', 'entries behind', 'then a read, ms')
  for (const [name, write] of Object.entries(CASES)) {
    const [leader, follower] = await startEmbedded(join(resolve(values.base), 'dist/node/node.js'))
    follower.slowDown(Number(values.turn))
    const db = await connect(leader.url.replace('http', 'ws'))
    const { lease } = await db.grantLease(600_000)
    const failed = await writeAtRate((key) => write(db, key, lease))
    const { commitIndex } = await statusOf(leader.url)
    const { appliedIndex } = await statusOf(follower.url)
    const askedMs = performance.now()
    const { status } = await http(follower.url, '/v1/kv/k0').catch(() => ({ status: 504 }))
    const readMs = status >= 500 ? 'timeout' : Math.round(performance.now() - askedMs)
    print(name, failed, Math.max(0, commitIndex - appliedIndex), readMs)
    db.close()
    await cleanUp()
  }
} finally {
  await cleanUp()
}
process.exit()
