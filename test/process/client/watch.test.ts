// long
/** Watches of real clients while nodes are killed: each sees exactly the committed history. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect, type WatchEvent } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  leaderOf,
  QUICK_ELECTIONS,
  startCluster,
} from '../../support/process/harness.ts'

const LAST = 'w/last'

const watches = suite('watches')
const clients: Client[] = []
watches.after(async () => {
  for (const client of clients) client.close()
  await cleanUp()
})

function shown({ type, key, value, revision, previous }: WatchEvent): string {
  const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes)
  const before = previous === null ? '' : ` after ${text(previous.value)}`
  return `${revision} ${type} ${text(key)}=${text(value)}${before}`
}

/** All changes from the first one on, up to that of the key LAST. */
async function follow(client: Client, from: number): Promise<string[]> {
  const seen: string[] = []
  for await (const event of client.watch('w/', { from, previous: true })) {
    seen.push(shown(event))
    if (new TextDecoder().decode(event.key) === LAST) break
  }
  return seen
}

watches(
  'see each change once, while the leader and the node that serves them are killed',
  async () => {
    const nodes = startCluster(3, { args: ['--expect', '3', ...QUICK_ELECTIONS] })
    await agreed(nodes)
    const leader = await leaderOf(nodes)
    const followers = nodes.filter((node) => node !== leader)
    const urlsFrom = async (first: number): Promise<string[]> => {
      const urls = await Promise.all([...followers, leader].map((node) => node.url()))
      return [...urls.slice(first), ...urls.slice(0, first)].map((url) => url.replace('http', 'ws'))
    }
    const open = async (first: number, followLeader: boolean): Promise<Client> => {
      const client = await connect(await urlsFrom(first), { followLeader, timeoutMs: 60_000 })
      clients.push(client)
      return client
    }
    const writer = await open(0, true)
    const { revision: start } = await writer.put('w/first', '0')
    // The first one stays with a follower for as long as it lives; the second one is with the
    // leader.
    const seen = [follow(await open(0, false), start), follow(await open(0, true), start)]

    let isDone = false
    const acknowledged: string[] = []
    const writing = (async () => {
      for (let i = 1; !isDone; i++) {
        const { revision } = await writer.put(`w/${i % 7}`, String(i))
        acknowledged.push(`${revision} put w/${i % 7}=${i}`)
        await writer.txn({
          do: [
            ['put', 'w/a', String(i)],
            ['put', 'w/b', String(i)],
            ['delete', `w/${i % 5}`],
          ],
        })
      }
    })()
    const writeMore = async (): Promise<void> => {
      const target = acknowledged.length + 30
      while (acknowledged.length < target) await new Promise((resolve) => setTimeout(resolve, 20))
    }

    await writeMore()
    await leader.kill()
    await writeMore()
    leader.restart()
    await agreed(nodes)
    await followers[0]?.kill()
    await writeMore()
    isDone = true
    await writing
    await writer.put(LAST, 'x')

    const [first = [], second = []] = await Promise.all(seen)
    const history = await follow(writer, start)
    assert.equal(first, history)
    assert.equal(second, history)
    const revisions = [...new Set(history.map((line) => Number.parseInt(line, 10)))]
    assert.equal(
      revisions,
      revisions.map((_, at) => start + at),
      'no revision is missing',
    )
    for (const line of acknowledged) {
      assert.ok(
        history.some((one) => one === line || one.startsWith(`${line} after`)),
        line,
      )
    }
  },
)

watches.run()
