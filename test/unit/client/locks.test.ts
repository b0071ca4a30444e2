/** Locks, semaphores and elections in simulated time, with holders that are frozen or cut off. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { LockOptions } from '../../../client/client.ts'
import type { Clock } from '../../../client/coordination/clock.ts'
import type { LeaseClient } from '../../../client/coordination/lease-client.ts'
import { elect, elected, type Held, withPermit } from '../../../client/coordination/locks.ts'
import { type SimulatedProcess, SimulatedWorld } from '../../support/simulated-callers.ts'

const TTL_MS = 10_000

function lock<T>(
  process: SimulatedProcess,
  work: (held: Held) => T | Promise<T>,
  options: LockOptions & { name?: string; places?: number } = {},
): Promise<T> {
  const { name = 'job', places = 1 } = options
  return withPermit(process.db, { name, places }, work, options, process)
}

function codeOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => 'ok',
    (error) => error.code ?? error,
  )
}

const test = suite('locks')

test('one caller at a time, in the order in which they came, with rising tokens', async () => {
  const world = new SimulatedWorld()
  const seen: string[] = []
  const tokens: number[] = []
  const calls = [1, 2, 3].map((number) => {
    const process = world.process()
    return lock(process, async ({ token }) => {
      seen.push(`${number} in`)
      tokens.push(token)
      await process.wait(60_000)
      seen.push(`${number} out`)
      return number
    })
  })
  await world.run(59_000)
  assert.equal(seen, ['1 in'])
  await world.run(1_000)
  assert.equal(seen, ['1 in', '1 out', '2 in'])
  await world.run(120_000)
  assert.equal(seen.slice(2), ['2 in', '2 out', '3 in', '3 out'])
  assert.equal(await Promise.all(calls), [1, 2, 3])
  assert.equal(
    tokens,
    [...tokens].sort((a, b) => a - b),
  )
  assert.is(world.model.items.size, 0)
  assert.is(world.model.leases.size, 0)
})

test('it is free at once when the work throws, and the caller gets the error', async () => {
  const world = new SimulatedWorld()
  const failed = codeOf(
    lock(world.process(), () => {
      throw new Error('the work failed')
    }),
  )
  const next = lock(world.process(), () => world.nowMs)
  const startMs = world.nowMs
  await world.run(0)
  assert.match(String(await failed), 'the work failed')
  assert.is(await next, startMs)
})

test('a holder that is cut off stops before its lease ends, and fails with lock-lost', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const other = world.process()
  let leases = 0
  const call = codeOf(
    lock(holder, async ({ signal }) => {
      signal.addEventListener('abort', () => {
        leases = world.model.leases.size
      })
      await holder.wait(120_000, signal)
    }),
  )
  let isTaken = false
  void lock(other, () => {
    isTaken = true
  })
  await world.run(50_000)
  holder.isCutOff = true
  await world.run(TTL_MS * 0.5)
  assert.equal([leases, isTaken], [0, false])
  await world.run(TTL_MS)
  assert.equal([leases, isTaken], [2, true])
  assert.is(await Promise.race([call, world.run(TTL_MS)]), 'lock-lost')
})

test('a short outage costs nothing', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const call = lock(holder, async ({ signal }) => {
    await holder.wait(60_000, signal)
    return signal.aborted
  })
  await world.run(0)
  for (let outage = 0; outage < 6; outage++) {
    holder.isCutOff = true
    await world.run(TTL_MS * 0.5)
    holder.isCutOff = false
    await world.run(TTL_MS * 0.5)
  }
  assert.is(await call, false)
})

test('a holder that was frozen finds its signal aborted, and another has a higher token', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const other = world.process()
  const held: Held[] = []
  const work = (process: SimulatedProcess) => async (one: Held) => {
    held.push(one)
    await process.wait(40_000, one.signal)
  }
  const first = codeOf(lock(holder, work(holder)))
  await world.run(0)
  const second = codeOf(lock(other, work(other)))
  holder.isFrozen = true
  await world.run(TTL_MS * 2)
  assert.is(held.length, 2)
  holder.thaw()
  await world.run(0)
  assert.equal(
    held.map(({ signal }) => signal.aborted),
    [true, false],
  )
  assert.ok((held[1]?.token ?? 0) > (held[0]?.token ?? 0))
  assert.is(await first, 'lock-lost')
  await world.run(40_000)
  assert.is(await second, 'ok')
})

test('a holder of a long lease hears soon that its machine has slept', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  let sleptMs = 0
  // Timers stop while a machine is suspended, and the wall clock goes on.
  const clock: Clock = {
    now: () => process.now() + sleptMs,
    measure() {
      const elapsedMs = process.measure()
      const beforeMs = sleptMs
      return () => elapsedMs() + sleptMs - beforeMs
    },
    wait: (ms, signal) => process.wait(ms, signal),
  }
  const queue = { name: 'job', places: 1 }
  const work = ({ signal }: Held) => {
    return new Promise((resolve) => signal.addEventListener('abort', resolve))
  }
  const call = codeOf(withPermit(process.db, queue, work, { ttlMs: 3_600_000 }, clock))
  await world.run(60_000)
  sleptMs = 7_200_000
  assert.is(await Promise.race([call, world.run(1_000)]), 'lock-lost')
})

test('a transaction with the proof of an old holder changes nothing', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const other = world.process()
  const write = async (process: SimulatedProcess, { proof }: Held, value: string) => {
    const { succeeded } = await process.db.txn({ if: [proof], do: [['put', 'stock', value]] })
    return succeeded
  }
  const results: boolean[] = []
  const first = codeOf(
    lock(holder, async (held) => {
      results.push(await write(holder, held, 'first'))
      await holder.wait(1_000)
      results.push(await write(holder, held, 'late'))
    }),
  )
  await world.run(0)
  void lock(other, async (held) => results.push(await write(other, held, 'second')))
  holder.isFrozen = true
  await world.run(20_000)
  holder.thaw()
  await world.run(0)
  assert.is(await first, 'lock-lost')
  assert.equal(results, [true, true, false])
})

test('work that ends in the moment after the thaw has lost the lock too', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  let end = () => {}
  const call = codeOf(
    lock(holder, () => {
      return new Promise<void>((resolve) => {
        end = resolve
      })
    }),
  )
  await world.run(0)
  holder.isFrozen = true
  await world.run(TTL_MS * 2)
  end()
  holder.thaw()
  await world.run(0)
  assert.is(await call, 'lock-lost')
})

test('a wait ends after its time or with the signal, and leaves nothing behind', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  void lock(holder, () => holder.wait(60_000))
  await world.run(0)
  const stop = new AbortController()
  const calls = [{ waitMs: 0 }, { waitMs: 5_000 }, { signal: stop.signal }].map((options) => {
    return codeOf(lock(world.process(), () => {}, options))
  })
  await world.run(1)
  assert.is(await calls[0], 'timeout')
  assert.is(world.model.items.size, 3)
  await world.run(5_000)
  assert.is(await calls[1], 'timeout')
  stop.abort()
  await world.run(0)
  assert.is(await calls[2], 'aborted')
  assert.is(world.model.items.size, 1)
  assert.is(world.model.leases.size, 1)
})

test('a wait ends after its time, although each lease is too old when its claim is written', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const { db } = process
  const slowly = <Given extends unknown[], T>(call: (...given: Given) => Promise<T>) => {
    return async (...given: Given) => {
      await process.wait(2_000)
      return call(...given)
    }
  }
  const slow: LeaseClient = {
    ...db,
    claim: slowly(db.claim),
    txn: slowly(db.txn) as LeaseClient['txn'],
    keepLease: slowly(db.keepLease),
  }
  const queue = { name: 'job', places: 1 }
  const options = { ttlMs: 1_000, waitMs: 5_000 }
  const call = codeOf(withPermit(slow, queue, () => {}, options, process))
  assert.is(await Promise.race([call, world.run(10_000)]), 'timeout')
})

test('a free lock is had with waitMs 0', async () => {
  const world = new SimulatedWorld()
  const call = lock(world.process(), () => 'had', { waitMs: 0 })
  await world.run(1)
  assert.is(await call, 'had')
})

test("the caller's signal aborts that of the work, and the result still counts", async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const stop = new AbortController()
  const call = lock(
    process,
    async ({ signal }) => {
      await process.wait(60_000, signal)
      return signal.aborted
    },
    { signal: stop.signal },
  )
  await world.run(1_000)
  stop.abort()
  await world.run(0)
  assert.is(await call, true)
})

test('a caller that lost its position while it waited queues again', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const frozen = world.process()
  const other = world.process()
  const order: string[] = []
  void lock(holder, () => holder.wait(30_000))
  await world.run(0)
  const late = lock(frozen, () => void order.push('frozen'))
  await world.run(0)
  void lock(other, () => void order.push('other'))
  await world.run(0)
  frozen.isFrozen = true
  await world.run(20_000)
  frozen.thaw()
  await world.run(20_000)
  await late
  assert.equal(order, ['other', 'frozen'])
})

test('a wait outlasts the history', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const other = world.process()
  void lock(holder, () => holder.wait(30_000))
  await world.run(0)
  world.firstRevision = 1000
  const next = lock(other, () => 'had')
  await world.run(31_000)
  assert.is(await next, 'had')
})

test('names with a slash are locks of their own', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  void lock(process, () => process.wait(60_000), { name: 'a/b' })
  const call = lock(world.process(), () => 'free', { name: 'a', waitMs: 0 })
  await world.run(1)
  assert.is(await call, 'free')
})

test('a semaphore lets so many in, and the next one as soon as any of them leaves', async () => {
  const world = new SimulatedWorld()
  const startMs = world.nowMs
  const entered: number[] = []
  for (const [at, seconds] of [50, 10, 10, 10].entries()) {
    const process = world.process()
    const work = async () => {
      entered[at] = (world.nowMs - startMs) / 1000
      await process.wait(seconds * 1000)
    }
    void lock(process, work, { places: 2 })
    await world.run(0)
  }
  await world.run(60_000)
  assert.equal(entered, [0, 0, 10, 20])
  await lock(world.process(), () => {}, { places: 0 }).then(
    () => assert.unreachable(),
    (error) => assert.instance(error, TypeError),
  )
})

test('observers see who is elected, and when no one is', async () => {
  const world = new SimulatedWorld()
  const a = world.process()
  const b = world.process()
  const observer = world.process()
  const seen: (string | null)[] = []
  const stop = new AbortController()
  const watch = async () => {
    for await (const leader of elected(observer.db, 'boss', stop.signal, observer)) {
      seen.push(leader?.value ?? null)
    }
  }
  const watched = codeOf(watch())
  await world.run(100)
  const leadership = await elect(a.db, 'boss', 'a', {}, a)
  const next = elect(b.db, 'boss', 'b', {}, b)
  await world.run(30_000)
  observer.isCutOff = true
  await world.run(30_000)
  assert.equal(seen, [null, 'a'])
  observer.isCutOff = false
  await world.run(1_000)
  await leadership.resign()
  assert.is(leadership.signal.aborted, true)
  await world.run(0)
  assert.ok((await next).token > leadership.token)
  b.isFrozen = true
  await world.run(20_000)
  assert.equal(seen, [null, 'a', 'b', null])
  observer.isCutOff = true
  await world.run(1_000)
  world.firstRevision = 1000
  observer.isCutOff = false
  await world.run(2_000)
  b.thaw()
  const last = await elect(a.db, 'boss', 'a', {}, a)
  await world.run(2_000)
  assert.is(seen.at(-1), 'a')
  await last.resign()
  stop.abort()
  await world.run(0)
  assert.is(await watched, 'aborted')
})

test("leadership ends with the caller's signal", async () => {
  const world = new SimulatedWorld()
  const a = world.process()
  const b = world.process()
  const stop = new AbortController()
  const leadership = await elect(a.db, 'boss', 'a', { signal: stop.signal }, a)
  let next = 0
  void elect(b.db, 'boss', 'b', {}, b).then(({ token }) => {
    next = token
  })
  await world.run(30_000)
  assert.is(leadership.signal.aborted, false)
  stop.abort()
  assert.is(leadership.signal.aborted, true)
  await world.run(0)
  assert.ok(next > leadership.token)
})

for (const places of [1, 2]) {
  test(`callers of ${places} places keep waiting through an outage`, async () => {
    const world = new SimulatedWorld()
    const holder = world.process()
    const order: number[] = []
    for (let left = places; left > 0; left--)
      void codeOf(lock(holder, () => holder.wait(20_000), { places }))
    await world.run(0)
    const calls: Promise<unknown>[] = []
    for (const number of [1, 2, 3, 4]) {
      world.isDown = number === 4
      calls.push(lock(world.process(), () => order.push(number), { places }))
      await world.run(500)
    }
    await world.run(60_000)
    assert.equal(order, [])
    world.isDown = false
    await world.run(2_000)
    assert.equal(order.sort(), [1, 2, 3, 4])
    await Promise.all(calls)
    assert.is(world.model.leases.size, 0)
  })
}

test('a caller waits for room when the state is full, and its timeout names the cause', async () => {
  const world = new SimulatedWorld()
  world.isFull = true
  const patient = lock(world.process(), () => 'had')
  const brief = lock(world.process(), () => 'had', { waitMs: 5_000 }).catch((error) => error)
  await world.run(60_000)
  assert.equal([(await brief).code, (await brief).cause.code], ['timeout', 'quota'])
  world.isFull = false
  await world.run(1_000)
  assert.is(await patient, 'had')
})

test('waitMs ends a call that gets no answer', async () => {
  for (const [waitMs, isQueued, endsMs] of [
    [1_000, false, 1_000],
    [1_000, true, 1_150],
    [1, false, 500],
    [0, false, 3_000],
  ] as const) {
    const world = new SimulatedWorld()
    const holder = world.process()
    const other = world.process()
    void lock(holder, () => holder.wait(60_000))
    await world.run(0)
    other.isCutOff = !isQueued
    const elapsedMs = other.measure()
    const call = codeOf(lock(other, () => {}, { waitMs })).then((code) => [code, elapsedMs()])
    await world.run(0)
    other.isCutOff = true
    await world.run(4_000)
    assert.equal(await call, ['timeout', endsMs])
    other.isCutOff = false
    await world.run(1_000)
    assert.is(world.model.leases.size, 1)
  }
})

test('a wait may be longer than a timer', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const waits: number[] = []
  const clock: Clock = {
    now: () => process.now(),
    measure: () => process.measure(),
    wait: (ms, signal) => process.wait(waits[waits.push(ms) - 1] ?? 0, signal),
  }
  const options = { waitMs: Number.POSITIVE_INFINITY }
  await withPermit(process.db, { name: 'job', places: 1 }, () => {}, options, clock)
  assert.ok(Math.max(...waits) < 2 ** 31)
})

test('close() ends a wait, also in an outage', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  const other = world.process()
  void codeOf(lock(holder, () => holder.wait(60_000)))
  await world.run(0)
  const call = codeOf(lock(other, () => {}))
  await world.run(0)
  world.isDown = true
  await world.run(5_000)
  other.closing.abort()
  await world.run(0)
  assert.is(await call, 'aborted')
  assert.not([...world.timers].some(({ process }) => process === other))
})

test("a user's keys under the prefix block nothing, and are not overwritten", async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const { lease } = await process.db.grantLease(60_000)
  await process.db.put('lock/job/state', 'open', { lease })
  for (const key of ['lock/job/', 'lock/job/2', 'lock/job/3', 'election/job/01'])
    await process.db.put(key, 'mine')
  const call = lock(process, () => 'had', { waitMs: 0 })
  await world.run(0)
  assert.is(await call, 'had')
  assert.is(world.model.items.size, 5)
  assert.is((await elected(process.db, 'job', undefined, process).next()).value, null)
})

test('a range delete lets no second caller in', async () => {
  const world = new SimulatedWorld()
  const holders = new Set<AbortSignal>()
  const calls = [1, 2, 3, 4, 5].map(() => {
    const process = world.process()
    return codeOf(
      lock(process, async ({ signal }) => {
        holders.add(signal)
        await process.wait(5_000, signal)
      }),
    )
  })
  await world.run(1_000)
  await world.process().db.txn({ do: [['deleteRange', { prefix: 'lo' }]] })
  for (let second = 0; second < 30; second++) {
    await world.run(1_000)
    assert.ok([...holders].filter(({ aborted }) => !aborted).length <= 1)
  }
  assert.equal(await Promise.all(calls), ['ok', 'ok', 'ok', 'ok', 'ok'])
})

test('a holder hears at once that its lock is broken', async () => {
  const world = new SimulatedWorld()
  const holder = world.process()
  let lease = 0
  const call = codeOf(
    lock(
      holder,
      (held) => {
        lease = held.lease
        return holder.wait(3_600_000, held.signal)
      },
      { ttlMs: 3_600_000 },
    ),
  )
  await world.run(1_000)
  await world.process().db.revokeLease(lease)
  assert.is(await Promise.race([call, world.run(0)]), 'lock-lost')
})

test('the reads of a semaphore grow with its callers, not with their square', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const calls = Array.from({ length: 200 }, () =>
    lock(process, () => process.wait(10), { places: 3 }),
  )
  await world.run(0)
  assert.is(process.reads, 4, 'only the oldest waiters of a client ask')
  await world.run(1_000)
  await Promise.all(calls)
  assert.is(process.reads, 197)
})

test.run()
