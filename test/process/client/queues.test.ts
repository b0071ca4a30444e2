// timeout: 240 s
// long
/**
 * The queues of locks in ordinary use, with real nodes: stray writes, outages, many callers,
 * operators, and the library of the last release.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import type { Client, ConnectOptions } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  LIBRARY,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  startCluster,
} from '../../support/process/harness.ts'
import { haveRelease, importRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'

type Library = typeof import('../../../client/node.ts')

const library: Library = await import(pathToFileURL(LIBRARY).href)
const test = suite('queues')
const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip

let nodes: NodeProcess[] = []
let urls: string[] = []
const clients: Client[] = []

test.before(async () => {
  nodes = startCluster(3, { args: QUICK_ELECTIONS })
  await agreed(nodes)
  urls = await Promise.all(nodes.map((node) => node.url()))
})
test.after.each(() => {
  for (const client of clients.splice(0)) client.close()
})
test.after(cleanUp)

async function open(
  options: ConnectOptions = {},
  { connect } = library,
  at = urls,
): Promise<Client> {
  const client = await connect(at, options)
  clients.push(client)
  return client
}

function untilQueued(db: Client, name: string, count: number) {
  return eventually(`${count} claims of ${name}`, async () => {
    const { items } = await db.listBytes(`lock/${name}/`)
    return items.length === count && [...items].sort((a, b) => a.revision - b.revision)
  })
}

function gate() {
  let open = (_?: unknown) => {}
  const opened = new Promise((resolve) => {
    open = resolve
  })
  return { open, opened }
}

/** Work for a lock that notes how many ran at once. */
function counted(until: () => Promise<unknown> = () => sleep(2)) {
  const seen = { now: 0, most: 0, tokens: [] as number[] }
  const work = async ({ token }: { token: number }) => {
    seen.most = Math.max(seen.most, ++seen.now)
    seen.tokens.push(token)
    await until()
    seen.now--
  }
  return { seen, work }
}

test('stray deletes let no second caller in, and stray keys block nothing', async () => {
  const db = await open()
  const { open: release, opened } = gate()
  const { seen, work } = counted(() => opened)
  const calls = Array.from({ length: 5 }, () => db.lock('billing', work))
  const [first] = await untilQueued(db, 'billing', 5)
  await db.put('log/1', '')
  const answer = await http(urls[0] as string, '/v1/kv?prefix=lo', { method: 'DELETE' })
  assert.is(JSON.parse(answer.text).deleted, 1)
  const refusal = await db.delete(first?.key ?? '').catch((error) => error)
  assert.equal([refusal.code, refusal.maybeApplied], ['bad-request', false])
  release()
  await Promise.all(calls)
  assert.equal([seen.most, seen.tokens.length], [1, 5])
})

test("a user's key under the prefix of a lock does not block it", async () => {
  const db = await open()
  await db.put('lock/door/state', 'open')
  assert.is(await db.lock('door', () => 'had', { waitMs: 0 }), 'had')
})

test('ten times the waiters cost at most 15 times the bytes, in both directions', async () => {
  const observer = await open()
  const bytesOf = async (callers: number, places: number): Promise<number> => {
    let bytes = 0
    class Counting extends WebSocket {
      constructor(url: string, protocols?: string[]) {
        super(url, protocols)
        this.on('message', (frame: ArrayBuffer) => {
          // A waiting client asks for the status at intervals. Those answers grow with the time
          // that the test takes, not with the waiters.
          if (!Buffer.from(frame).includes('"clusterId"')) bytes += frame.byteLength
        })
      }

      override send(frame: Uint8Array): void {
        bytes += frame.length
        super.send(frame)
      }
    }
    // A long lease, so that a slow machine adds no renewals.
    const options = { ttlMs: 600_000 }
    const dbs = await Promise.all(
      [1, 2, 3, 4, 5].map(() => open({ WebSocket: Counting, followLeader: false })),
    )
    bytes = 0
    // A caller that finds a free place costs less than a waiter, so no place is released until all
    // are queued.
    const { open: release, opened } = gate()
    const work = () => opened.then(() => sleep(2 * places))
    const calls = Array.from({ length: callers }, async (_, at) => {
      await sleep(at)
      await dbs[at % dbs.length]?.semaphore('pool', places, work, options)
    })
    await untilQueued(observer, 'pool', callers)
    release()
    await Promise.all(calls)
    return bytes
  }
  for (const [callers, places] of [
    [15, 3],
    [40, 1],
  ] as const) {
    const few = await bytesOf(callers, places)
    const many = await bytesOf(10 * callers, places)
    assert.ok(many <= 15 * few, `${few} and ${many} bytes`)
  }
})

test("thousands of calls share one client and the application's signal, which keeps none of them alive", async () => {
  const db = await open({ timeoutMs: 60_000 })
  const { signal } = new AbortController()
  const { seen, work } = counted()
  const signals: WeakRef<AbortSignal>[] = []
  const noted = (held: { token: number; signal: AbortSignal }) => {
    signals.push(new WeakRef(held.signal))
    return work(held)
  }
  const options = { signal, ttlMs: 600_000 }
  await Promise.all(Array.from({ length: 2200 }, () => db.semaphore('many', 50, noted, options)))
  setFlagsFromString('--expose-gc')
  await sleep(0)
  runInNewContext('gc')()
  assert.ok(signals.filter((one) => one.deref() !== undefined).length <= 50)
  assert.is(signal.aborted, false)
  assert.equal([seen.most <= 50, new Set(seen.tokens).size], [true, 2200])
})

test('an operator sees the queue and breaks the lock, and the holder is told', async () => {
  const db = await open({ caller: 'worker' })
  const command = (...args: string[]) => raft(['lock', '--connect', urls[0] as string, ...args])
  const options = { ttlMs: 600_000 }
  const stuck = db
    .lock('stuck', ({ signal }) => sleep(600_000, null, { signal }).catch(() => {}), options)
    .catch((error) => error.code)
  const [holder] = await untilQueued(db, 'stuck', 1)
  const next = db.lock('stuck', () => 'had', options)
  await untilQueued(db, 'stuck', 2)
  const { stdout } = await command('list', 'stuck')
  assert.match(
    stdout,
    new RegExp(
      `^lock +stuck +holds +${holder?.revision} +${holder?.lease} +worker\nlock +stuck +waits `,
      'm',
    ),
  )
  assert.is((await command('break', 'stuck', '1')).code, 3)
  assert.is((await command('break', 'stuck')).code, 0)
  assert.equal([await stuck, await next], ['lock-lost', 'had'])
  assert.is((await command('break', 'stuck')).code, 3)
  assert.is((await command('list', '--', 'echo', 'held')).stdout, 'held\n')
})

test('an HTTP caller keeps its place for longer than its lease, and gives it up when it leaves', async () => {
  const db = await open()
  const office = gate()
  const holding = db.lock('web', () => office.opened)
  await untilQueued(db, 'web', 1)
  const acquire = (signal?: AbortSignal) =>
    http(urls[1] as string, '/v1/locks/acquire', {
      method: 'POST',
      body: '{"name":"web","ttlMs":2000}',
      ...(signal && { signal }),
    })
  const leaving = new AbortController()
  const left = acquire(leaving.signal)
  await untilQueued(db, 'web', 2)
  const staying = acquire()
  const [, , claim] = await untilQueued(db, 'web', 3)
  leaving.abort()
  assert.match((await left).text, 'AbortError')
  await untilQueued(db, 'web', 2)
  await db.put('younger than the claim', '', { ttlMs: 2000 })
  await eventually('the time of a lease', async () => !(await db.getItem('younger than the claim')))
  office.open()
  await holding
  assert.is(JSON.parse((await staying).text).token, claim?.revision)
})

withRelease(
  'the libraries of both versions exclude each other, at nodes of both versions',
  async () => {
    const released = await importRelease<Library>(LAST_RELEASE, 'client/node.js')
    const oldNode = new NodeProcess({
      args: ['--expect', '1', '--no-lan'],
      cli: releaseCli(LAST_RELEASE),
      topic: `old-${process.pid}`,
    })
    await agreed([oldNode])
    for (const at of [urls, [await oldNode.url()]]) {
      const old = await open({}, released, at)
      const present = await open({}, library, at)
      for (const places of [1, 2]) {
        const { seen, work } = counted()
        const contend = async (db: Client) => {
          for (let left = 10; left > 0; left--) await db.semaphore('mixed', places, work)
        }
        await Promise.all([old, present, old, present].map(contend))
        assert.equal([seen.most <= places, new Set(seen.tokens).size], [true, 40])
      }
      for (const [first, second] of [
        [old, present],
        [present, old],
      ] as const) {
        const name = first === old ? 'old' : 'present'
        const office = await first.elect(name, 'me')
        assert.equal((await second.elected(name).next()).value, {
          value: 'me',
          token: office.token,
        })
        assert.is((await present.queues({ name }))[0]?.holders[0]?.lease, office.lease)
        if (at === urls)
          assert.match(await old.delete(office.proof[0]).catch((error) => error.message), 'claim')
        await office.resign()
        let waiting: Promise<string> | undefined
        const work = async () => {
          waiting = second.once(name, () => 'second')
          return sleep(50, 'first')
        }
        assert.equal([await first.once(name, work), await waiting], ['first', 'first'])
      }
    }
    await oldNode.kill()
  },
)

test('waitMs ends a call at a frozen cluster', async () => {
  const db = await open({ timeoutMs: 600_000 })
  for (const { running } of nodes) running.signal('SIGSTOP')
  try {
    const call = db
      .lock('frozen', () => {}, { waitMs: 500, ttlMs: 600_000 })
      .catch((error) => error.code)
    assert.is(await Promise.race([call, sleep(20_000, 'pending', { ref: false })]), 'timeout')
  } finally {
    for (const { running } of nodes) running.signal('SIGCONT')
  }
  assert.is(
    await db.lock('frozen', () => 'no claim was left', { waitMs: 60_000 }),
    'no claim was left',
  )
})

test('without a quorum callers keep waiting, and a job runs afterwards', async () => {
  const db = await open({ timeoutMs: 1000 })
  const { open: release, opened } = gate()
  const holding = db.lock('outage', () => opened, { ttlMs: 600_000 })
  await untilQueued(db, 'outage', 1)
  const calls: Promise<unknown>[] = [db.lock('outage', () => 'first', { ttlMs: 2000 })]
  await untilQueued(db, 'outage', 2)
  let runs = 0
  const lost = nodes.slice(1)
  // The quorum is lost just as the job's key is taken.
  const { txn } = db
  db.txn = (parts, options) => {
    db.txn = txn
    for (const { running } of lost) running.signal('SIGSTOP')
    return db.txn(parts, options)
  }
  calls.push(db.once('outage', () => ++runs))
  await eventually('the start of the job', () => db.txn === txn)
  calls.push(db.lock('outage', () => 'second'))
  const ends = Promise.all(calls.map((call) => call.catch((error) => error.code)))
  // The outage lasts for four timeouts of a request, which is twice the waiter's lease.
  for (let left = 4; left > 0; left--) {
    assert.is(await db.get('outage').catch(() => 'failed'), 'failed')
  }
  for (const { running } of lost) running.signal('SIGCONT')
  release()
  await holding
  assert.equal(await ends, ['first', 1, 'second'])
})

test.run()
