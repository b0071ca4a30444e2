/**
 * What checking grants costs. Three nodes have 1,000 users, and take the same requests in turn with
 * the write token and with the tokens of users. `npx tsx bench/users.ts` after `npm run build`. The
 * DHT is private: nothing leaves this machine.
 */
import { parseArgs } from 'node:util'
import type { Client } from '../client/node.ts'
import { agreed, cleanUp, ROOT, startCluster, TOPIC } from '../test/support/process/harness.ts'
import { percentile } from './figures.ts'

const [USERS, CONNECTIONS, CLIENTS, KEYS_PER_USER] = [1000, 32, 256, 1000]
const ROUND_MS = 200
const WARM_UP_MS = 2000
const VALUE = new Uint8Array(256)

type Operation = 'put' | 'get'

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({ options: { rounds: { type: 'string', default: '60' } } })
const { connect } = (await import(
  `${ROOT}/dist/client/node.js`
)) as typeof import('../client/node.ts')

/** Returns the operations per millisecond. Connection N uses the keys of user N. */
async function rateOf(
  connections: readonly Client[],
  operation: Operation,
  ms: number,
): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const loop = async (user: number): Promise<void> => {
    const db = connections[user] as Client
    for (; performance.now() - startMs < ms; count++) {
      const key = `team-${user}/orders/${Math.floor(Math.random() * KEYS_PER_USER)}`
      await (operation === 'put' ? db.put(key, VALUE) : db.getBytes(key))
    }
  }
  await Promise.all(Array.from({ length: CLIENTS }, (_, at) => loop(at % CONNECTIONS)))
  return count / (performance.now() - startMs)
}

try {
  const nodes = startCluster(3, { args: ['--no-lan'] })
  await agreed(nodes)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  const admin = await connect(urls, { topic: TOPIC, role: 'admin' })
  const [writers, users]: [Client[], Client[]] = [[], []]
  const connectWith = (answer: unknown): Promise<Client> =>
    connect(urls, { token: (answer as { token: string }).token })
  for (let at = 0; at < USERS; at++) {
    const added = await admin.admin('users.add', {
      name: `team-${at}`,
      write: [`team-${at}/`],
      read: ['config/'],
    })
    if (at >= CONNECTIONS) continue
    users.push(await connectWith(added))
    writers.push(await connectWith(await admin.admin('token', { role: 'write' })))
  }
  for (const operation of ['put', 'get'] as const) {
    for (const side of [writers, users]) await rateOf(side, operation, WARM_UP_MS)
    const ratios = new Float64Array(Number(values.rounds))
    for (const round of ratios.keys()) {
      const [first, second] = round % 2 === 0 ? [users, writers] : [writers, users]
      const ratio =
        (await rateOf(first, operation, ROUND_MS)) / (await rateOf(second, operation, ROUND_MS))
      ratios[round] = first === users ? ratio : 1 / ratio
    }
    const [low, median, high] = [0.25, 0.5, 0.75].map((share) =>
      percentile(ratios.sort(), share).toFixed(3),
    )
    console.log(
      `${operation}: users have ${median} of the write token's throughput (quartiles ${low} and ${high})`,
    )
  }
  for (const db of [admin, ...writers, ...users]) db.close()
} finally {
  await cleanUp()
}
