/** A race of a Workflow keeps its winner, and keeps no event from another wait (rule 70). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Code, WorkflowWorld } from './workflow-world.ts'

type Step = Parameters<Code>[0]
type World = Parameters<Code>[1]
type Part = (step: Step, world: World) => unknown

const HOUR_MS = 3_600_000

async function begun(code: Code): Promise<WorkflowWorld> {
  const world = new WorkflowWorld(code)
  world.workflow.create({})
  await world.run(1000)
  return world
}

async function outputAfter(world: WorkflowWorld, ...payloads: number[]): Promise<unknown> {
  for (const payload of payloads) {
    world.workflow.sendEvent({ type: 'go', payload })
    await world.run(1000)
  }
  await world.run(2 * HOUR_MS)
  return Object(world.status).output
}

const wait = (step: Step) => step.waitForEvent('wait', { type: 'go' })
const waiting = async (step: Step) => (await wait(step)).payload
const work = (step: Step, name = 'work') => step.do(name, async () => name)

const LISTENERS: Record<string, (step: Step, hear: () => void) => unknown> = {
  '`then`': (step, hear) => wait(step).then(hear),
  '`finally`': (step, hear) => wait(step).finally(hear),
  'a chain': (step, hear) => wait(step).payload.catch(String).then(hear),
  'a later wait': (step, hear) => work(step, 'before').then(() => wait(step).then(hear)),
  'a race': (step, hear) => Promise.race([wait(step), wait(step)]).then(hear),
  'an async function': (step, hear) => waiting(step).then(hear),
}
const LIMITS: Record<string, (step: Step) => unknown> = {
  'a plain promise': () => new Promise(() => {}),
  'a sleep with `then`': (step) => step.sleep('limit', '1 day').then(() => 'late'),
  'a sleep in an async function': async (step) => await step.sleep('limit', '1 day'),
}

for (const [listener, listen] of Object.entries(LISTENERS))
  for (const [kind, limitOf] of Object.entries(LIMITS))
    test(`a listener with ${listener} hears its event after a race with ${kind}`, async () => {
      const world = await begun(async (step) => {
        let hasHeard = false
        const limit = limitOf(step)
        listen(step, () => {
          hasHeard = true
        })
        const members = [work(step), limit]
        await Promise.race(listener === 'an async function' ? members : members.toReversed())
        await step.sleep('grace', HOUR_MS)
        return hasHeard
      })
      assert.is(await outputAfter(world, 1), true)
    })

async function polling(step: Step, job: unknown): Promise<unknown> {
  let payload: unknown
  const listen = async (): Promise<void> => {
    payload = await waiting(step)
  }
  void listen()
  await Promise.race([job, step.sleep('short', 100)])
  while (payload === undefined) await step.sleep('poll', 500)
  return payload
}

/** Each begins a wait beside a race that it has no part in, or uses a loser again. */
const AWAITED: Record<string, readonly [code: Code, output: unknown]> = {
  'that is awaited after a race with a timer': [
    async (step, { pause }) => {
      const timer = pause(HOUR_MS)
      const payload = waiting(step)
      await Promise.race([timer, step.sleep('short', 100)])
      return payload
    },
    1,
  ],
  'that enters the next race': [
    async (step, { pause }) => {
      const timer = pause(HOUR_MS)
      const payload = waiting(step)
      await Promise.race([timer, step.sleep('short', 100)])
      return Promise.race([payload, step.sleep('long', HOUR_MS)])
    },
    1,
  ],
  'that sets a variable, after a race with a timer': [
    (step, { pause }) => polling(step, pause(HOUR_MS)),
    1,
  ],
  'that sets a variable, after a race with an older job': [
    async (step) => {
      const job = (async () => await step.sleep('job', HOUR_MS))()
      await work(step)
      return polling(step, job)
    },
    1,
  ],
  'that has lost in a wrapper, and is awaited beside a newer one': [
    async (step) => {
      const older = waiting(step)
      await Promise.race([(async () => await older)(), step.sleep('short', 100)])
      return Promise.all([older, waiting(step)])
    },
    [1, 2],
  ],
  'that has lost in a helper, and is given to it again': [
    async (step) => {
      const limited = async (one: unknown, ms: number) =>
        await Promise.race([one, step.sleep('limit', ms)])
      const older = waiting(step)
      await limited(older, 100)
      const newer = waiting(step)
      return [await limited(older, HOUR_MS), await newer]
    },
    [1, 2],
  ],
  'that has lost, and is awaited again after a timer': [
    async (step, { pause }) => {
      const payload = waiting(step)
      await Promise.race([payload, step.sleep('short', 100)])
      await pause(100)
      return await payload
    },
    1,
  ],
}

for (const [kind, [code, output]] of Object.entries(AWAITED))
  test(`an event goes at once to a wait ${kind}`, async () => {
    const world = await begun(code)
    for (const payload of [1, 2]) world.workflow.sendEvent({ type: 'go', payload })
    await world.run(1000)
    assert.equal(Object(world.status).output, output)
  })

test('a loser gets its event late if the code depends on it outside steps', async () => {
  const world = await begun(
    (step) =>
      new Promise((resolve) => {
        const listen = async () => resolve(await waiting(step))
        void Promise.race([listen(), step.sleep('short', 100)])
      }),
  )
  assert.is(await outputAfter(world, 1), 1)
})

test('a loser that is awaited again after a newer wait takes the next event', async () => {
  const world = await begun(async (step) => {
    const older = wait(step)
    await Promise.race([older, step.sleep('short', 100)])
    const newer = await waiting(step)
    return [newer, (await older).payload]
  })
  assert.equal(await outputAfter(world, 1, 2), [1, 2])
})

test("a wait that begins late in a race of a step's callback leaves its event too", async () => {
  const world = await begun(async (step) => {
    const late = async () => {
      await work(step)
      return await wait(step)
    }
    await step.do('outer', () => Promise.race([late(), step.sleep('short', 100)]))
    await step.sleep('between', HOUR_MS)
    return waiting(step)
  })
  assert.is(await outputAfter(world, 1), 1)
})

const LOSERS: Record<string, Part> = {
  'an await of no step': async (step) => {
    await Promise.resolve()
    return wait(step)
  },
  'a timer': async (step, { pause }) => {
    await pause(5)
    return await wait(step)
  },
  'two uses in two races': (step) => {
    const shared = wait(step)
    void Promise.race([shared.then(String), step.sleep('shorter', 10)])
    return (async () => await shared)()
  },
  'another combinator': async (step) => await Promise.all([work(step), waiting(step)]),
  'a chain': (step) => wait(step).then(String).catch(String).finally(String),
  'a returned chain': async (step) => wait(step).then(String),
  'an async callback': (step) => work(step).then(async () => await wait(step)),
  'a new promise': (step) => new Promise((resolve, reject) => wait(step).then(resolve, reject)),
}

for (const [kind, loserOf] of Object.entries(LOSERS))
  test(`a wait that has lost behind ${kind} leaves its event to a later one`, async () => {
    const world = await begun(async (step, given) => {
      await Promise.race([loserOf(step, given), step.sleep('short', 100)])
      await step.sleep('between', HOUR_MS)
      return waiting(step)
    })
    assert.is(await outputAfter(world, 1), 1)
  })

test('a wait that has lost inside a callback leaves its event to a later one', async () => {
  const world = await begun((step) =>
    step.do('outer', async () => {
      await Promise.race([waiting(step), step.sleep('short', 100)])
      return waiting(step)
    }),
  )
  assert.is(await outputAfter(world, 1), 1)
})

test('a wait that several branches share leaves memory, also after it has lost', async () => {
  const world = await begun(async (step) => {
    const shared = wait(step)
    await Promise.race([shared, step.sleep('short', 100)])
    return Promise.all([1, 2, 3].map(async (add) => (await shared).payload + add))
  })
  await world.run(60_000)
  assert.is(world.isInMemory, false)
  assert.equal(await outputAfter(world, 1), [2, 3, 4])
})

test("the app's settings for stack traces neither matter nor change", async () => {
  const { stackTraceLimit, prepareStackTrace } = Error
  const own = { stackTraceLimit: 0, prepareStackTrace: () => 'own' }
  Object.assign(Error, own)
  try {
    const world = await begun(async (step) => {
      await Promise.race([waiting(step), step.sleep('short', 100)])
      return waiting(step)
    })
    assert.is(await outputAfter(world, 1), 1)
    assert.equal([Error.stackTraceLimit, Error.prepareStackTrace], Object.values(own))
  } finally {
    Object.assign(Error, { stackTraceLimit, prepareStackTrace })
  }
})

test('a race takes a step that has ended before a member that is ready too', async () => {
  const world = await begun(async (step) => {
    const ended = work(step)
    await ended
    return Promise.race([ended, Promise.resolve('pending')])
  })
  assert.is(await outputAfter(world), 'work')
})

test('an event reaches the second of three waits', async () => {
  const world = await begun(async (step) => {
    const waits = [1, 2, 3].map(() => waiting(step))
    await Promise.race(waits)
    return waits[1]
  })
  assert.is(await outputAfter(world, 1, 2), 2)
})

/** The code leaves memory after the race, so it ends in a replay. */
function racing(race: Part): Promise<WorkflowWorld> {
  return begun(async (step, world) => {
    const winner = (await race(step, world)) ?? 'limit'
    await step.do(`after ${winner}`, () => world.did(winner))
    await step.sleep('later', HOUR_MS)
    return winner
  })
}

async function assertWinner(world: WorkflowWorld, winner: string): Promise<void> {
  assert.equal([await outputAfter(world), world.did], [winner, [winner]])
  assert.ok(world.runs > 1)
}

test('a loser that the bundled engine has ended does not win the replay', async () => {
  const world = await racing((step) => Promise.race([work(step), step.sleep('limit', 5000)]))
  world.kill()
  const { stored } = world
  const eventId = Number(stored.get('logs')) + 1
  const entry = { type: 'sleep_completed', eventId, stepName: 'limit-1' }
  stored.set('s:sleep:1:limit', { ...Object(stored.get('s:sleep:1:limit')), done: true })
  stored.set(`l:${`${eventId}`.padStart(12, '0')}`, entry).set('logs', eventId)
  await assertWinner(world, 'work')
})

test('a race keeps its winner, whichever of its steps the bundled engine has ended', async () => {
  const keys = ['s:do:1:first', 's:do:1:work', 's:sleep:1:limit']
  for (let chosen = 1; chosen < 2 ** keys.length; chosen++) {
    const world = await racing((step) =>
      Promise.race([step.sleep('limit', 500), work(step, 'first').then(() => work(step))]),
    )
    world.kill()
    for (const key of keys.filter((_, at) => chosen & (1 << at))) {
      const { order, endedMs, after, ...record } = Object(world.stored.get(key))
      world.stored.set(key, record)
    }
    await assertWinner(world, 'work')
  }
})

const againstTimer = (member: unknown, { pause }: World) => Promise.race([member, pause(10_000)])
const RACES: Record<string, Part> = {
  'a nested step': (step) =>
    Promise.race([step.sleep('limit', 500), step.do('outer', () => work(step))]),
  'a nested step and a timer': (step, world) =>
    againstTimer(
      step.do('outer', () => work(step)),
      world,
    ),
  'several nested steps and a timer': (step, world) =>
    againstTimer(
      step.do('outer', () => step.sleep('inner', 5).then(() => work(step))),
      world,
    ),
  'a step that was nested late': async (step, { pause }) => {
    await step.do('outer', () => pause(5).then(() => work(step, 'inner')))
    return Promise.race([step.sleep('limit', 500), pause(5).then(() => work(step))])
  },
  'a step that was nested late, and a timer': (step, world) =>
    againstTimer(
      step.do('outer', () => world.pause(5).then(() => work(step))),
      world,
    ),
  'a late step beside a callback': (step, { pause }) =>
    Promise.race([step.do('slow', () => pause(500)), pause(5).then(() => work(step))]),
  'a step that a replay skips, and a timer': async (step, world) => {
    const startMs = await step.do('start', async () => world.now())
    if (world.now() < startMs + 100) await step.sleep('until opening', 100)
    return againstTimer(work(step), world)
  },
}

for (const [kind, race] of Object.entries(RACES))
  test(`a race keeps its winner after ${kind}`, async () =>
    assertWinner(await racing(race), 'work'))

test('a replay waits only once for steps that it does not reach', async () => {
  const world = await begun(async (step, { now, pause }) => {
    const startMs = await step.do('start', async () => now())
    for (let count = 0; count < 20; count++) {
      if (now() < startMs + HOUR_MS) await work(step, 'skipped')
      await pause(1).then(() => work(step))
    }
    return waiting(step)
  })
  await world.run(HOUR_MS)
  world.workflow.sendEvent({ type: 'go', payload: 1 })
  await world.run(3000)
  assert.equal([Object(world.status).output, world.runs], [1, 2])
})

test.run()
