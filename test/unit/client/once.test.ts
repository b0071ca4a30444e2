/** `once` in simulated time: one run for all callers, and what happens when it does not finish. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { OnceOptions } from '../../../client/client.ts'
import type { Held } from '../../../client/coordination/locks.ts'
import { once } from '../../../client/coordination/once.ts'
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
  const kept = run(world.process(), () => 1, { keepMs: Number.POSITIVE_INFINITY })
  await world.run(2 * DAY_MS)
  assert.equal([await kept, world.model.items.size, world.model.leases.size], [1, 1, 0])
  for (const keepMs of [0, DAY_MS + 1, Number.NaN]) {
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
    const [runner, other] = [world.process(), world.process()]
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
  const [runner, other] = [world.process(), world.process()]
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
  assert.is(world.model.leases.size, 1, 'only the result that is kept has a lease')
  const late = run(world.process(), () => 'newer')
  await world.run(0)
  assert.is(await late, 'new')
})

test('a run that is deleted while it goes on is followed by the next one, and overlaps with none', async () => {
  const world = new SimulatedWorld()
  const [first, second] = [world.process(), world.process()]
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

test.run()
