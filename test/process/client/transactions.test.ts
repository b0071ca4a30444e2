// long
// packed
/**
 * Transactions of real clients while their leader is killed again and again: each runs once, and
 * whole.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  eventually,
  LIBRARY,
  leaderOf,
  QUICK_ELECTIONS,
  startCluster,
} from '../../support/process/harness.ts'
import { rounds } from '../../support/short-run.ts'

const { connect }: typeof import('../../../client/node.ts') = await import(LIBRARY)

const KILLS = rounds('kills of the leader during transactions', { short: 2, long: 6 })
const WRITERS = 4
const MOVES_A_KILL = 50

const transactions = suite('transactions')
const clients: Client[] = []
transactions.after(async () => {
  for (const client of clients) client.close()
  await cleanUp()
})

transactions('run once, and never in part, while leaders are killed', async () => {
  const nodes = startCluster(3, { args: QUICK_ELECTIONS })
  await agreed(nodes)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  const open = async (): Promise<Client> => {
    const client = await connect(urls, { timeoutMs: 60_000 })
    clients.push(client)
    return client
  }
  let isDone = false
  /** What `to` was after each transaction. */
  const seen: number[] = []
  /** Moves one thing after the other. Several are on their way when a leader dies. */
  const move = async (client: Client): Promise<void> => {
    while (!isDone) {
      const { results } = await client.txn({
        do: [
          ['increment', 'from', -1],
          ['increment', 'to'],
        ],
      })
      seen.push(results[1]?.value ?? 0)
      const { items } = await client.listBytes('', { consistency: 'stale' })
      const [from = 0, to = 0] = items.map(({ value }) => Number(new TextDecoder().decode(value)))
      assert.is(from, -to, 'both keys change together, on every node')
    }
  }
  const failOver = async (): Promise<void> => {
    for (let kill = 0; kill < KILLS; kill++) {
      const wanted = seen.length + MOVES_A_KILL
      await eventually('transactions', () => seen.length >= wanted)
      const leader = await leaderOf(nodes)
      await leader.kill()
      await agreed(nodes.filter((node) => node !== leader))
      leader.restart()
    }
    isDone = true
  }
  const working = Array.from({ length: WRITERS }, async () => move(await open()))
  await Promise.all([failOver(), ...working])
  // None ran twice: then a number would be missing.
  assert.equal(
    seen.sort((a, b) => a - b),
    seen.map((_, at) => at + 1),
  )
})

transactions.run()
