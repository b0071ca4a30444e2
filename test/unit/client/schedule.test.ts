/** `schedule` in simulated time: each tick runs on one process, whatever happens to the others. */
import { Cron } from 'croner'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScheduleOptions, Tick, Ticks } from '../../../client/client.ts'
import { schedule } from '../../../client/coordination/schedule.ts'
import { RaftError } from '../../../protocol/errors.ts'
import { errorBody } from '../../../protocol/protocol.ts'
import { wordOf } from '../../support/kv-model.ts'
import { type SimulatedProcess, SimulatedWorld } from '../../support/simulated-callers.ts'

const KEY = 'schedule/report'
const START_MS = new SimulatedWorld().nowMs
const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const EACH_SECOND = new Cron('* * * * * *', { timezone: 'UTC' })
const EACH_MINUTE = new Cron('* * * * *', { timezone: 'UTC' })

function start(
  process: SimulatedProcess,
  work: (tick: Tick) => unknown,
  { ticks = EACH_SECOND, ...options }: ScheduleOptions & { ticks?: Ticks } = {},
): Promise<void> {
  return schedule(process.db, 'report', ticks, work, options, process)
}

const test = suite('schedule')

test('each tick runs on one process, on time, with a rising token', async () => {
  const world = new SimulatedWorld()
  const startMs = world.nowMs
  const ran: number[] = []
  const tokens: number[] = []
  for (let i = 0; i < 3; i++) {
    void start(world.process(), ({ at, previous, token }) => {
      assert.is(at.getTime(), world.nowMs)
      assert.is(at.getTime() - previous.getTime(), 1000)
      ran.push((at.getTime() - startMs) / 1000)
      tokens.push(token)
    })
  }
  await world.run(10_000)
  assert.equal(ran, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  assert.equal(
    tokens,
    [...new Set(tokens)].sort((a, b) => a - b),
  )
})

test('others go on when a process is frozen, busy or cut off', async () => {
  const world = new SimulatedWorld()
  const processes = [world.process(), world.process(), world.process()]
  const ran: number[] = []
  for (const process of processes) {
    void start(process, async ({ at }) => {
      ran.push(at.getTime())
      await process.wait(500)
    })
  }
  for (let round = 0; round < 30; round++) {
    const process = processes[round % 3] as SimulatedProcess
    if (round % 2 === 0) process.isFrozen = true
    else process.isCutOff = true
    await world.run(1_700)
    process.isCutOff = false
    process.thaw()
    await world.run(300)
  }
  await world.run(1_000)
  assert.is(ran.length, new Set(ran).size, 'no tick ran twice')
  assert.is(ran.length, 61)
})

test('with retry each tick runs once, and again if its process is lost or stops', async () => {
  const world = new SimulatedWorld()
  const processes = [world.process(), world.process(), world.process()]
  const began: number[] = []
  const ended: number[] = []
  let running = 0
  const stops = processes.map((process, index) => {
    const stop = new AbortController()
    const work = async ({ at, previous }: Tick) => {
      assert.is(+at - +previous, 60_000)
      running = index
      began.push(at.getUTCMinutes())
      await process.wait(5000)
      stop.signal.throwIfAborted()
      ended.push(at.getUTCMinutes())
      throw new Error('a throw is no reason for a retry')
    }
    const options = { ticks: EACH_MINUTE, retry: true, onError() {}, signal: stop.signal }
    void start(process, work, options)
    return stop
  })
  await world.run(121_000)
  Object.assign(processes[running] ?? {}, { isFrozen: true })
  await world.run(60_000)
  stops[running]?.abort()
  await world.run(110_000)
  assert.equal(began, [1, 2, 2, 3, 3, 4])
  assert.equal(ended, [1, 2, 3, 4])
  assert.equal((await world.process().db.listBytes(`${KEY}/open/`, {})).items, [])
})

test('after a pause ticks are skipped, and the next one tells since when', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const ran: number[][] = []
  const minute = (date: Date) => date.getUTCMinutes()
  const work = ({ at, previous }: Tick) => ran.push([minute(previous), minute(at)])
  void start(process, work, { ticks: EACH_MINUTE })
  await world.run(60_000)
  process.isFrozen = true
  await world.run(10 * 60_000 + 30_000)
  process.thaw()
  await world.run(60_000)
  assert.equal(ran, [
    [0, 1],
    [1, 11],
    [11, 12],
  ])
})

test('with lateMs Infinity all ticks of the pause run, in order', async () => {
  const world = new SimulatedWorld()
  const process = world.process()
  const ran: number[] = []
  const options = { ticks: EACH_MINUTE, lateMs: Number.POSITIVE_INFINITY }
  void start(process, ({ at }) => ran.push(at.getUTCMinutes()), options)
  await world.run(1)
  process.isFrozen = true
  await world.run(5 * 60_000)
  process.thaw()
  await world.run(0)
  assert.equal(ran, [1, 2, 3, 4, 5])
})

test('an error goes to onError, or ends the schedule in this process', async () => {
  const world = new SimulatedWorld()
  const errors: unknown[] = []
  const fail = () => {
    throw new Error('no report')
  }
  const stop = new AbortController()
  const goesOn = start(world.process(), fail, {
    onError: (error) => errors.push(error),
    signal: stop.signal,
  })
  await world.run(3_000)
  assert.is(errors.length, 3)
  stop.abort()
  await world.run(0)
  await goesOn
  const ends = start(world.process(), fail).then(
    () => assert.unreachable(),
    ({ message }) => message,
  )
  await world.run(1_000)
  assert.is(await ends, 'no report')
})

/** Registers a process, and collects the seconds of its ticks and the messages that it is told. */
function observed(world: SimulatedWorld, options: Parameters<typeof start>[2] = {}) {
  const process = world.process()
  const ran: number[] = []
  const told: string[] = []
  const onError = (error: unknown, { token }: Tick) => told.push(`${token} ${error}`)
  const work = ({ at }: Tick) => ran.push((+at - START_MS) / 1000)
  return { process, ran, told, ended: start(process, work, { onError, ...options }) }
}

function textAt({ model }: SimulatedWorld, key: string): string | undefined {
  const item = model.items.get(key)
  return item && wordOf(item.value)
}

for (const value of ['42', '1', '', 'weekly', '2026-01-01', '{"at":1}']) {
  test(`a user's value "${value}" in the key is reported and kept`, async () => {
    const world = new SimulatedWorld()
    const { process, ran, told } = observed(world)
    await world.run(1_500)
    await process.db.put(KEY, value)
    await world.run(5_000)
    assert.equal([ran, textAt(world, KEY), told.length], [[1], value, 1])
    assert.match(told[0] ?? '', /^0 .*"schedule\/report" holds a value that no schedule wrote/)
    const alone = await start(world.process(), () => {}).catch((error) => error)
    assert.is(alone.code, 'bad-request')
    await process.db.txn({ do: [['delete', KEY]] })
    await world.run(2_500)
    assert.equal([ran, told.length], [[1, 8, 9], 1])
  })
}

test('a deleted key is made again before the tick, or the tick is reported as skipped', async () => {
  const world = new SimulatedWorld()
  const { process, ran, told } = observed(world, { ticks: EACH_MINUTE })
  for (const afterMs of [10_000, 100_000]) {
    await world.run(afterMs)
    await process.db.txn({ do: [['delete', KEY]] })
  }
  await world.run(70_000)
  assert.equal([ran, told.length], [[60, 180], 1])
  assert.match(told[0] ?? '', /was deleted/)
})

test('a full state is reported once, and the tick runs when there is room', async () => {
  const world = new SimulatedWorld()
  const { process, ran, told } = observed(world, { ticks: EACH_MINUTE })
  await world.run(1)
  const { txn } = process.db
  const full = new RaftError(errorBody('quota', 'the state is full'))
  Object.assign(process.db, { txn: () => Promise.reject(full) })
  await world.run(90_000)
  assert.equal([ran, told], [[], [`0 ${full}`]])
  Object.assign(process.db, { txn })
  await world.run(30_000)
  assert.equal(ran, [60, 120])
})

test('a tick whose answer was lost runs once', async () => {
  const world = new SimulatedWorld()
  const { process, ran } = observed(world)
  await world.run(1)
  const { txn } = process.db
  const lost = new RaftError({ code: 'timeout', message: '', retriable: true, maybeApplied: true })
  Object.assign(process.db, { txn: (parts: never) => txn(parts).then(() => Promise.reject(lost)) })
  await world.run(2_500)
  assert.equal(ran, [1, 2])
})

test('others run a schedule that a clock a year ahead registered', async () => {
  const world = new SimulatedWorld()
  const ahead = world.process()
  ahead.now = () => world.nowMs + YEAR_MS
  void start(ahead, () => {}, { ticks: EACH_MINUTE })
  await world.run(1)
  ahead.closing.abort()
  const { ran, told } = observed(world, { lateMs: Number.POSITIVE_INFINITY })
  await world.run(3_000)
  assert.equal([ran, told], [[1, 2, 3], []])
})

test('when that clock has taken a tick, all are told, and go on after the remedy', async () => {
  const world = new SimulatedWorld()
  const { process, ran, told } = observed(world)
  process.now = () => world.nowMs + YEAR_MS
  await world.run(1_500)
  process.now = () => world.nowMs
  const other = observed(world)
  await world.run(5_000)
  for (const messages of [told, other.told]) {
    assert.is(messages.length, 1)
    assert.match(messages[0] ?? '', /taken until 2027-01-01T00:00:01.000Z, ahead of this clock/)
  }
  other.process.closing.abort()
  await process.db.txn({ do: [['delete', KEY]] })
  await world.run(2_500)
  assert.equal(ran.slice(-2), [8, 9])
})

test('a changed expression catches up from the change on, also after a restart', async () => {
  const world = new SimulatedWorld()
  const hours = async (expression: string, runMs: number, downMs: number): Promise<number[]> => {
    const ticks = new Cron(expression, { timezone: 'UTC' })
    const { process, ran, ended } = observed(world, { ticks, lateMs: 48 * HOUR_MS })
    await world.run(runMs)
    process.closing.abort()
    await world.run(downMs)
    await ended
    return ran.map((second) => second / 3600)
  }
  assert.equal(await hours('0 1 * * *', 1.5 * HOUR_MS, 12 * HOUR_MS), [1])
  assert.equal(await hours('0 * * * *', 1, 2 * HOUR_MS), [])
  assert.equal(await hours('0 * * * *', 1, 0), [14, 15])
})

test('a parser that goes back in time repeats no tick', async () => {
  const world = new SimulatedWorld()
  const { ran } = observed(world, { ticks: { nextRun: () => new Date(START_MS + 1000) } })
  await world.run(90_000)
  assert.equal(ran, [1])
})

test('closing the client ends the schedule, and leaves no timer', async () => {
  const world = new SimulatedWorld()
  const { process, ended } = observed(world, { ticks: EACH_MINUTE })
  await world.run(1)
  process.closing.abort()
  await world.run(0)
  assert.is(world.timers.size, 0)
  await ended
})

test.run()
