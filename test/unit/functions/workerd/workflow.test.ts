/** The engine of Workflows, in the cases that generated ones do not reach (rule 70). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Code, WorkflowWorld } from './workflow-world.ts'

const ONCE = { retries: { limit: 0, delay: 1 } }
const MINUTE_MS = 60_000

async function begun(code: Code, durationMs = 1000): Promise<WorkflowWorld> {
  const world = new WorkflowWorld(code)
  world.workflow.create({})
  await world.run(durationMs)
  return world
}

async function outputAfter(world: WorkflowWorld, ...types: string[]): Promise<unknown> {
  for (const type of types) world.workflow.sendEvent({ type, payload: type })
  await world.run(10 * MINUTE_MS)
  assert.is(Object(world.status).status, 'complete', JSON.stringify(world.status))
  return Object(world.status).output
}

test('parallel waits and a long retry leave memory, and write nothing while they wait', async () => {
  const world = await begun(async (step) => {
    const wait = async (type: string) => (await step.waitForEvent(type, { type })).payload
    const retries = { limit: 1, delay: '2 hours' }
    step.do('later', { retries }, () => Promise.reject(new Error('broken'))).catch(() => {})
    return Promise.all([wait('a'), Promise.race([step.sleep('deadline', '1 day'), wait('b')])])
  }, MINUTE_MS)
  const { commits } = world
  await world.run(60 * MINUTE_MS)
  assert.equal([world.isInMemory, world.commits], [false, commits])
  world.workflow.sendEvent({ type: 'other' })
  assert.is(world.runs, 1)
  assert.equal(await outputAfter(world, 'b', 'a'), ['a', 'b'])
})

test('a step runs although it begins minutes after a long wait', async () => {
  const world = await begun(async (step, { pause, did }) => {
    const event = step.waitForEvent('wait', { type: 'go' })
    await pause(5 * MINUTE_MS)
    await step.do('late', () => did('late'))
    return (await event).payload
  }, 6 * MINUTE_MS)
  assert.equal(world.did, ['late'])
  assert.is(await outputAfter(world, 'go'), 'go')
})

test('a loser with another listener takes its event, and waits of one type take turns', async () => {
  const world = await begun(async (step) => {
    const wait = (type: string) => step.waitForEvent(type, { type })
    let heard: unknown
    const cancel = wait('cancel')
    cancel.then(({ payload }: { payload: unknown }) => {
      heard = payload
    })
    await Promise.race([cancel, step.sleep('short', 10)])
    const [first, second] = await Promise.all([wait('go'), wait('go')])
    return [heard, first.payload, second.payload]
  })
  world.workflow.sendEvent({ type: 'cancel', payload: 0 })
  for (const payload of [1, 2]) world.workflow.sendEvent({ type: 'go', payload })
  assert.equal(await outputAfter(world), [0, 1, 2])
})

test('a wait that only seems to have lost a race gets its event', async () => {
  const world = await begun(async (step) => {
    const event = (async () => (await step.waitForEvent('wait', { type: 'go' })).payload)()
    await Promise.race([new Promise(() => {}), step.sleep('short', 10)])
    return event
  })
  assert.is(await outputAfter(world, 'go'), 'go')
})

test('a replay keeps the winner whose branch works outside steps', async () => {
  const world = await begun(async (step, { pause }) => {
    const slow = pause(10_000).then(() => step.do('a', async () => 'a'))
    const winner = await Promise.race([step.sleep('timer', 11_000), slow])
    await step.waitForEvent('wait', { type: 'go' })
    return winner
  }, MINUTE_MS)
  assert.is(await outputAfter(world, 'go'), 'a')
  assert.is(world.runs, 2)
})

test('a new version may drop, add and nest steps, and the other handlers still run', async () => {
  const version =
    (...names: string[]): Code =>
    async (step, { did }) => {
      for (const name of names) {
        const rollback = () => did(`undo ${name}`)
        await step.do(name, () => step.do(`${name} inner`, () => did(name)), { rollback })
      }
      await step.waitForEvent('wait', { type: 'go' })
      throw new Error('the end')
    }
  const world = await begun(version('a', 'b', 'c'), MINUTE_MS)
  world.code = version('a', 'new', 'c')
  world.workflow.sendEvent({ type: 'go' })
  await world.run(MINUTE_MS)
  assert.equal(world.did, ['a', 'b', 'c', 'new', 'undo new', 'undo c', 'undo a'])
  assert.match(`${world.warnings}`, 'cannot roll back the step "b"')
})

test('no number of deploys costs an attempt, but a step that kills its process ends', async () => {
  for (const [fault, attempts] of [
    ['deploy', 21],
    ['kill', 6],
  ] as const) {
    const world = await begun((step, { pause, did }) =>
      step.do('long', ONCE, ({ attempt }: { attempt: number }) =>
        did(`${attempt}`).then(() => pause(MINUTE_MS)),
      ),
    )
    for (let count = 0; count < 20; count++) {
      world[fault]()
      await world.run(10_000)
    }
    await world.run(2 * MINUTE_MS)
    assert.equal(world.did, Array(attempts).fill('1'))
    assert.is(Object(world.status).status, fault === 'kill' ? 'errored' : 'complete')
  }
})

test('a terminate with a rollback outlasts a kill, and reaches no catch', async () => {
  const world = await begun(async (step, { pause, did }) => {
    const rollback = ({ output, error }: { output: string; error: Error }) =>
      did(`undo ${output} ${error.name}`).then(() => pause(2000))
    for (const name of ['a', 'b']) await step.do(name, async () => name, { rollback })
    await step.waitForEvent('wait', { type: 'go' }).catch(() => did('caught'))
  }, MINUTE_MS)
  void world.workflow.terminate({ rollback: true })
  await world.run(3000)
  world.kill()
  await world.run(MINUTE_MS)
  assert.equal(world.did, ['undo b Terminated', 'undo a Terminated', 'undo a Terminated'])
  assert.is(Object(world.status).status, 'terminated')
})

test('a thousand parallel steps run once, and their replay changes no status', async () => {
  const world = await begun(async (step, { did }) => {
    const work = async (_: unknown, at: number) => await step.do('work', () => did(`${at}`))
    const { length } = await Promise.all(Array.from({ length: 1000 }, work))
    await step.waitForEvent('wait', { type: 'go', timeout: 50_000 })
    return length
  }, 10_000)
  const entries = world.stored.get('logs')
  world.kill()
  world.workflow.wake()
  await world.run(10_000)
  assert.equal([world.runs, world.stored.get('logs')], [2, entries])
  assert.equal([await outputAfter(world, 'go'), world.did.length], [1000, 1000])
})

test('a Workflow in memory outlasts a lost alarm, and sets the next one', async () => {
  const world = await begun((step) => step.sleep('a', 5000).then(() => step.sleep('b', 5000)))
  world.loseAlarm()
  await world.run(5000)
  world.workflow.tick()
  await outputAfter(world)
})

test('a failed call between the code and its engine does not end the Workflow', async () => {
  const world = await begun((step) => step.sleep('a', 5000).then(() => 'slept'))
  world.failures = 1
  assert.equal([await outputAfter(world), world.runs], ['slept', 2])
})

test('a pause does not count towards a sleep', async () => {
  const world = await begun((step) => step.sleep('sleep', 30_000))
  world.workflow.pause()
  await world.run(MINUTE_MS)
  world.workflow.resume()
  await world.run(28_000)
  assert.is(Object(world.status).status, 'waiting')
  await outputAfter(world)
})

test('resume changes nothing unless the Workflow is paused', async () => {
  const world = await begun(async (step, { pause }) => {
    await step.do('work', () => pause(2000))
    await step.sleep('sleep', 2000)
  })
  for (const status of ['running', 'waiting', 'complete']) {
    world.workflow.resume()
    assert.is(Object(world.status).status, status)
    await world.run(2000)
  }
  assert.is(world.runs, 1)
})

test('a sleep reads its duration as on Cloudflare', async () => {
  const cases = [
    [-5, 0],
    ['-5 seconds', 0],
    ['', 0],
    ['700', 700],
    ['700 ms', 700],
    ['700 mins', 700],
    ['.5 seconds', 500],
    ['1e-3 hours', 3600],
  ] as const
  for (const [duration, ms] of cases) {
    const world = await begun(async (step, { now }) => {
      const startMs = now()
      await step.sleep('sleep', duration)
      return Math.round((now() - startMs) / 100) * 100
    })
    assert.is(await outputAfter(world), ms, `${duration}`)
  }
})

test('a retention needs a known unit, because a wrong one would delete the Workflow', () => {
  const { workflow } = new WorkflowWorld(async () => {})
  assert.throws(() => workflow.create({}, { successRetention: '5 mins' }), /Invalid duration/)
})

test('a wait with an empty timeout lasts for a day, and one with 0 ends at once', async () => {
  for (const timeout of [null, '', Number.NaN, 0]) {
    const world = await begun((step) => step.waitForEvent('wait', { type: 'go', timeout }))
    await world.run()
    const { message } = Object(world.status).error
    assert.is(message, `Execution timed out after ${timeout === 0 ? 0 : 86_400_000}ms`)
  }
})

test('steps take the names and configurations that Cloudflare takes', async () => {
  const world = await begun(async (step, { now }) => {
    await step.sleep('long\n'.repeat(100), 1)
    await step.sleepUntil(undefined, `${now() + 100}`)
    const config = { timeout: '500', retries: { limit: 1.5, delay: '10 ms' } }
    const flaky = async ({ attempt }: { attempt: number }) =>
      attempt === 1 ? Promise.reject(new Error('early')) : attempt
    const { payload } = await step.waitForEvent(5, { type: 'go' })
    return [await step.do(5, null, async () => 1), await step.do('again', config, flaky), payload]
  })
  assert.equal(await outputAfter(world, 'go'), [1, 2, 'go'])
})

test.run()
