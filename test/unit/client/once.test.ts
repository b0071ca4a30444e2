/** `once` in simulated time: one run for all callers, and what happens when it does not finish. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { OnceOptions } from '../../../client/client.ts'
import type { Held } from '../../../client/coordination/locks.ts'
import { once } from '../../../client/coordination/once.ts'
import { OPERATIONS } from '../../../protocol/protocol.ts'
import { type SimulatedProcess, SimulatedWorld } from '../../support/simulated-callers.ts'

const DAY_MS = 24 * 60 * 60 * 1000

function run<T>(
  process: SimulatedProcess,
  work: (held: Held) => T | Promise<T>,
  options: OnceOptions = {},
): Promise<T> {
  return once(process.db, 'mail/7', work, options, process)
}

function codeOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => 'ok',
    (error) => error.code ?? error.message,
  )
}

const test = suite('once')

test('it runs on one caller, and all get the result', async () => {
  const world = new SimulatedWorld()
  let runs = 0
  const call = () => {
    const process = world.process()
    return run(process, async () => {
      runs++
      await process.wait(30_000)
      return { sent: 1, at: new Date(0) }
    })
  }
  const calls = Array.from({ length: 10 }, call)
  await world.run(30_000)
  const late = call()
  await world.run(0)
  const result = { sent: 1, at: '1970-01-01T00:00:00.000Z' }
  assert.equal(
    await Promise.all([...calls, late]),
    Array.from({ length: 11 }, () => result),
  )
  assert.is(runs, 1)
})

test('a result is JSON, bytes or nothing, and is kept for its time', async () => {
  for (const value of [null, 'text', [1], Uint8Array.of(0, 255), undefined]) {
    const world = new SimulatedWorld()
    const first = run(world.process(), () => value, { keepMs: 60_000 })
    await world.run(0)
    const second = run(world.process(), () => value, { keepMs: 60_000 })
    await world.run(0)
    assert.equal([await first, await second], [value, value])
    assert.is(world.model.items.size, 1)
    await world.run(61_000)
    assert.is(world.model.items.size, 0)
  }
  const world = new SimulatedWorld()
  const kept = run(world.process(), () => 1)
  await world.run(2 * DAY_MS)
  assert.equal([await kept, world.model.items.size, world.model.leases.size], [1, 1, 0])
  for (const keepMs of [0, 40_000 * DAY_MS, Number.NaN]) {
    const wrong = run(world.process(), () => assert.unreachable(), { keepMs })
    await wrong.then(
      () => assert.unreachable(),
      (error) => assert.instance(error, TypeError),
    )
  }
})

test('a function that throws does not run again, unless the caller wants it', async () => {
  const world = new SimulatedWorld()
  const fail = () => {
    throw new Error('no mail')
  }
  const first = codeOf(run(world.process(), fail))
  const second = codeOf(run(world.process(), fail))
  await world.run(0)
  assert.equal([await first, await second], ['no mail', 'unfinished'])
  const again = run(world.process(), () => 'sent', { retry: true })
  await world.run(0)
  assert.is(await again, 'sent')
})

test('when the runner dies, the others fail or run it again, after its lease', async () => {
  for (const retry of [false, true]) {
    const world = new SimulatedWorld()
    const runner = world.process()
    const other = world.process()
    void run(runner, () => runner.wait(60_000))
    await world.run(0)
    runner.isFrozen = true
    const call = codeOf(run(other, () => 'again', { retry }))
    let end: unknown
    void call.then((code) => {
      end = code
    })
    await world.run(9_000)
    assert.is(end, undefined)
    await world.run(2_000)
    assert.is(end, retry ? 'ok' : 'unfinished')
  }
})

test('a frozen runner that another caller replaced fails, and its result is dropped', async () => {
  const world = new SimulatedWorld()
  const runner = world.process()
  const other = world.process()
  const tokens: number[] = []
  const work = (process: SimulatedProcess, result: string) => async (held: Held) => {
    tokens.push(held.token)
    await process.wait(5_000)
    return result
  }
  const first = codeOf(run(runner, work(runner, 'old'), { retry: true }))
  await world.run(0)
  runner.isFrozen = true
  const second = run(other, work(other, 'new'), { retry: true })
  await world.run(20_000)
  runner.thaw()
  await world.run(0)
  assert.equal([await first, await second], ['lock-lost', 'new'])
  assert.ok((tokens[1] ?? 0) > (tokens[0] ?? 0))
  assert.is(world.model.leases.size, 0, 'a result takes no lease')
  const late = run(world.process(), () => 'newer')
  await world.run(0)
  assert.is(await late, 'new')
})

test('a run that is deleted while it goes on is followed by the next one, and overlaps with none', async () => {
  const world = new SimulatedWorld()
  const first = world.process()
  const second = world.process()
  let running = 0
  const work = (process: SimulatedProcess, result: string) => async () => {
    assert.is(++running, 1)
    await process.wait(5_000)
    running--
    return result
  }
  const old = codeOf(run(first, work(first, 'old')))
  await world.run(1_000)
  await first.db.txn({ do: [['delete', 'once/mail%2F7/run']] })
  const next = run(second, work(second, 'new'))
  await world.run(20_000)
  assert.equal([await old, await next], ['lock-lost', 'new'])
})

test('a result that is too large counts as a run that did not finish', async () => {
  const world = new SimulatedWorld()
  const first = codeOf(run(world.process(), () => 'x'.repeat(70_000)))
  await world.run(0)
  const second = codeOf(run(world.process(), () => 'small'))
  await world.run(0)
  assert.equal([await first, await second], ['too-large', 'unfinished'])
})

/**
 * The next transaction of the process is applied, and then `fault` happens instead of its answer.
 */
function loseAnswer(process: SimulatedProcess, fault = () => {}): void {
  process.losesAnswer = (operation) => {
    if (operation[0] !== OPERATIONS.transaction.code) return false
    process.losesAnswer = () => false
    fault()
    return true
  }
}

test('an outage just as the key is taken delays the run', async () => {
  for (const [fault, ms] of [
    ['isDown', 5_000],
    ['isDown', 60_000],
    ['isCutOff', 60_000],
  ] as const) {
    const world = new SimulatedWorld()
    const process = world.process()
    const set = (isOn: boolean) =>
      Object.assign(fault === 'isDown' ? world : process, { [fault]: isOn })
    loseAnswer(process, () => set(true))
    let runs = 0
    const call = run(process, () => ++runs)
    await world.run(ms)
    assert.is(runs, 0)
    set(false)
    await world.run(2_000)
    assert.equal([await call, await run(world.process(), () => ++runs)], [1, 1])
  }
})

test('other callers do not take a long outage at the start for an unfinished run', async () => {
  const world = new SimulatedWorld()
  const first = world.process()
  const second = world.process()
  loseAnswer(first, () => Object.assign(first, { isCutOff: true }))
  const calls = [run(first, () => 'first')]
  await world.run(0)
  calls.push(run(second, () => 'second'))
  await world.run(0)
  world.isDown = true
  await world.run(60_000)
  world.isDown = false
  await world.run(1_000)
  first.isCutOff = false
  await world.run(2_000)
  assert.equal(await Promise.all(calls), ['first', 'first'])
})

test('a caller that gives up before its function began leaves the job to the others', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  loseAnswer(process, () => Object.assign(world, { isDown: true }))
  const first = codeOf(run(process, () => assert.unreachable(), { waitMs: 1_000 }))
  await world.run(1_150)
  assert.is(await first, 'timeout')
  const second = run(world.process(), () => 'ran')
  await world.run(5_000)
  world.isDown = false
  await world.run(3_000)
  assert.is(await second, 'ran')
})

test('giving up does not reopen a job that another caller left unfinished', async () => {
  const world = new SimulatedWorld()
  await codeOf(run(world.process(), () => Promise.reject(new Error('no mail'))))
  const process = world.process()
  loseAnswer(process, () => Object.assign(world, { isDown: true }))
  void codeOf(run(process, () => assert.unreachable(), { waitMs: 1_000, retry: true }))
  await world.run(2_000)
  world.isDown = false
  await world.run(3_000)
  assert.is(await codeOf(run(world.process(), () => assert.unreachable())), 'unfinished')
})

test('a result is stored although its answer is lost, or the state is full for ten minutes', async () => {
  for (const isFull of [false, true]) {
    const world = new SimulatedWorld()
    const process = world.process()
    const first = run(process, () => {
      if (!isFull) loseAnswer(process)
      world.isFull = isFull
      return 'sent'
    })
    await world.run(0)
    const second = run(world.process(), () => 'again')
    await world.run(isFull ? 600_000 : 0)
    world.isFull = false
    await world.run(2_000)
    assert.equal(await Promise.all([first, second]), ['sent', 'sent'])
  }
})

test('an error behind the run says that the function has run', async () => {
  const world = new SimulatedWorld()
  const stop = new AbortController()
  const work = () => {
    world.isFull = true
    stop.abort()
  }
  const call = run(world.process(), work, { signal: stop.signal }).catch((error) => error)
  await world.run(11_000)
  const { message, maybeApplied, retriable } = await call
  assert.match(message, 'has run')
  assert.equal([maybeApplied, retriable], [true, false])
})

test('a killed run with retry leaves nothing for ever, and a long one keeps its result', async () => {
  for (const isKilled of [true, false]) {
    const world = new SimulatedWorld()
    const process = world.process()
    const call = codeOf(run(process, () => process.wait(60_000), { retry: true, keepMs: 5_000 }))
    await world.run(0)
    process.isFrozen = isKilled
    await world.run(61_000)
    if (!isKilled) assert.is(await call, 'ok')
    assert.is(world.model.items.size, isKilled ? 0 : 1)
  }
})

test('a caller that waits for a run older than the history does not poll', async () => {
  const world = new SimulatedWorld()
  const runner = world.process()
  const other = world.process()
  void run(runner, () => runner.wait(120_000).then(() => 'sent'))
  await world.run(0)
  await runner.db.put('other', '')
  world.firstRevision = world.model.revision + 1
  const call = run(other, () => 'again')
  await world.run(120_000)
  assert.is(await call, 'sent')
  assert.is(other.reads, 4)
})

test('a result may be kept for longer than a day', async () => {
  const world = new SimulatedWorld()
  await run(world.process(), () => 1, { keepMs: 7 * DAY_MS })
  await world.run(7 * DAY_MS)
  assert.is(world.model.items.size, 1)
  await world.run(1_000)
  assert.is(world.model.items.size, 0)
})

test.run()
