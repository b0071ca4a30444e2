/** `schedule` in simulated time: each tick runs on one process, whatever happens to the others. */
import { Cron } from 'croner'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScheduleOptions, Tick } from '../../../client/client.ts'
import { schedule } from '../../../client/coordination/schedule.ts'
import { type SimulatedProcess, SimulatedWorld } from '../../support/simulated-callers.ts'

const EACH_SECOND = new Cron('* * * * * *', { timezone: 'UTC' })
const EACH_MINUTE = new Cron('* * * * *', { timezone: 'UTC' })

function start(
  process: SimulatedProcess,
  work: (tick: Tick) => unknown,
  { ticks = EACH_SECOND, ...options }: ScheduleOptions & { ticks?: Cron } = {},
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

test.run()
