// timeout: 300 s
// long
/** The steps of a Workflow on workerd: races, rollbacks, errors, and work that a deploy cuts. */
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const CODE = `import { WorkflowEntrypoint, env } from 'cloudflare:workers'
import { NonRetryableError } from 'cloudflare:workflows'
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
export class Flow extends WorkflowEntrypoint {
  async run({ instanceId: id }, step) {
    const say = (text) => (console.log(id + ' says ' + text), text)
    const work = (name, ms = 0) => step.do(name, () => pause(ms).then(() => say(name)))
    const event = async (type) => (await step.waitForEvent(type, { type })).type
    const sleep = (time) => step.sleep('sleep', time).then(() => 'slept')
    const fail = async () => await step.do('fail', { retries: { limit: 0, delay: 1 } }, () => Promise.reject(new Error('broken')))
    const undoable = (name, ms) => step.do(name, async () => name, { rollback: ({ output }) => (say('undo ' + output), pause(ms)) })
    return {
      work: () => Promise.race([sleep('1 hour'), work('a')]),
      timer: () => Promise.race([event('go'), sleep('2 seconds')]),
      deadline: () => Promise.race([sleep('1 hour'), event('go')]),
      choice: () => Promise.race([event('no'), event('later'), event('go')]),
      mail: () => Promise.all([event('go'), work('a').then(() => work('b'))]),
      rounds: async () => [await Promise.all([event('go'), work('a')]), await Promise.all([event('on'), work('b')])],
      async lone() {
        await Promise.all([event('go'), work('a')])
        say('before')
        return event('on')
      },
      async order() {
        const steps = [fail(), step.do('slow', () => pause(3000).then(() => 'slow'))]
        const winner = await Promise.race(steps).catch(() => 'failure')
        await steps[1]
        say(winner)
        await event('go')
        return winner
      },
      async dispose() {
        using call = step.do('a', async () => ({ a: 1 }))
        return (await call).a
      },
      early: () => event('on').then(() => Promise.race([event('go'), sleep('1 hour')])),
      ended: () => Promise.race([sleep('50 seconds'), work('a')]).then(() => undoable('b', 0)).then(() => work('c')).then(() => event('go')),
      undo: () => undoable('a', 0).then(() => undoable('b', 0)).then(fail),
      cut: () => undoable('a', 0).then(() => undoable('b', env.LATER ? 0 : 500_000)).then(() => undoable('c', 0)).then(fail),
      once: () => step.do('once', { retries: { limit: 0, delay: 1 } }, ({ attempt }) => pause(env.LATER ? 0 : (say('began'), 500_000)).then(() => attempt)),
      async loop() {
        for (let round = 0; ; round++) {
          const got = await Promise.race([step.waitForEvent('wait', { type: 'go' }), step.sleep('tick', 700)])
          await work('round ' + round, got ? 0 : 700)
          if (got) return step.do('kept', async () => got.type)
        }
      },
      async hidden() {
        const ask = async () => (await pause(10), await event('go'))
        await Promise.race([ask(), sleep(300)])
        await work('lost')
        await sleep(3000)
        return ask()
      },
      async listener() {
        let heard
        const timer = pause(500_000)
        void (async () => { heard = await event('go') })()
        await Promise.race([timer, sleep(300)])
        await work('lost')
        while (!heard) await sleep(300)
        return heard
      },
      late: () => Promise.all([event('go'), pause(3000).then(() => work('a'))]),
      async caught() {
        try {
          await undoable('a', 0)
          await event('go')
        } catch (error) {
          say('caught ' + error.name)
        }
      },
      async api() {
        const stream = await step.do('stream', async () => new Response('x'.repeat(300_000)).body)
        const retries = { limit: 2, delay: ({ ctx, error }) => (error.message === 'early' ? ctx.attempt : -1) }
        const context = await step.do('again', { retries, sensitive: 'output' }, async (ctx) => (ctx.attempt < 2 ? Promise.reject(new Error('early')) : ctx))
        const errors = []
        for (const call of [
          () => step.do('never', async () => { throw new NonRetryableError('no') }),
          () => step.do('slow', { timeout: 50, retries: { limit: 0, delay: 1 } }, () => pause(300)),
          () => step.do('bad', { retries: 1 }, async () => 1),
          () => step.do('x'.repeat(257), async () => 1),
          () => step.sleep('odd', 'soon'),
          () => step.sleepUntil('past', 1000),
          () => step.waitForEvent('short', { type: 'no', timeout: 50 }),
        ]) await call().catch((error) => errors.push(error.name + ': ' + error.message.slice(0, 24)))
        return [(await new Response(stream).text()).length, context, errors, await work('end')]
      },
      stub: () => step.do('stub', async () => () => 1),
    }[id.split('-')[0]]()
  }
}
export class Other extends Flow {}
export default {
  queue: ({ messages: [{ attempts }] }) => (console.log('message says ' + attempts), pause(env.LATER ? 0 : 500_000)),
  async fetch(request, env) {
    const [method, id, type] = request.url.split('/').at(-1).split(',')
    if (method === 'send') return Response.json(await env.QUEUE.send(id).then(() => null))
    if (method === 'create') return Response.json((await env.FLOW.create({ id })).id)
    const flow = await env.FLOW.get(id)
    if (method === 'from') return Response.json((await flow.restart({ from: { name: type } })) ?? null)
    if (method === 'gone') return Response.json(await flow.delete().then(() => env.FLOW.get(id)).catch(String))
    if (method !== 'steps') return Response.json((await flow[method](type ? { type } : { rollback: true })) ?? null)
    using events = await flow.subscribe()
    const names = new Set()
    for (let next; !(next = await events.next()).done; ) names.add(type ? next.value.type : next.value.stepName)
    return Response.json([...names].filter(Boolean).sort())
  },
}`

let node: AppNode
let versions = 0

const ask = (...words: string[]) => node.ask(words.join(), 'steps')
const replaceProcess = () => node.raft('functions', 'set', 'steps', 'VERSION', `${++versions}`)
const said = (id: string) =>
  [...node.log.matchAll(new RegExp(`steps: ${id} says (.*)`, 'g'))].map(([, text]) => text)
const says = (id: string, text: string) =>
  eventually(`${id} says ${text}`, () => said(id).includes(text), 30_000)

/** Returns the Workflow's output. */
async function reaches(id: string, status: string): Promise<unknown> {
  let last: { status?: string; output?: unknown } = {}
  await eventually(
    () => `${id} is ${status}; found ${JSON.stringify(last)}`,
    async () => {
      last = await ask('status', id)
      return last.status === status || pause(200, false)
    },
    30_000,
  )
  return last.output
}

test.before(async () => {
  ;[node] = (await startApps([BUILD])) as [AppNode]
  // The first class sets up what all share, so the tests use a later one.
  const workflows = [
    { name: 'other', binding: 'OTHER', class_name: 'Other' },
    { name: 'flow', binding: 'FLOW', class_name: 'Flow' },
  ]
  const queues = {
    producers: [{ binding: 'QUEUE', queue: 'queue' }],
    consumers: [{ queue: 'queue', max_batch_timeout: 0, max_retries: 0 }],
  }
  await node.raft('deploy', projectOf('steps', CODE, { workflows, queues }))
})
test.after(cleanUp)

test('a step or a short sleep wins against a long wait that is listed first', async () => {
  for (const [id, output] of Object.entries({ work: 'a', timer: 'slept' })) {
    await ask('create', id)
    assert.is(await reaches(id, 'complete'), output)
  }
  assert.equal(await ask('steps', 'work'), ['a-1', 'sleep-1'])
})

test('parallel waits take their events, also after a pause and in a new process', async () => {
  const outputs = Object.entries({ deadline: 'go', choice: 'go', mail: ['go', 'b'] })
  for (const change of ['none', 'pause', 'process']) {
    for (const [kind] of outputs) await ask('create', `${kind}-${change}`)
    await says(`mail-${change}`, 'b')
    for (const [kind] of outputs) {
      await reaches(`${kind}-${change}`, 'waiting')
      if (change === 'pause') await ask('pause', `${kind}-${change}`)
    }
    // A paused Workflow closes within this time.
    await pause(2500)
    if (change === 'process') await replaceProcess()
    for (const [kind, output] of outputs) {
      const id = `${kind}-${change}`
      if (change === 'pause') await ask('resume', id)
      await ask('sendEvent', id, 'go')
      assert.equal(await reaches(id, 'complete'), output)
    }
    assert.equal(said(`mail-${change}`), ['a', 'b'])
  }
})

test('a second group of parallel steps runs, and so does a later single wait', async () => {
  for (const [id, text] of Object.entries({ rounds: 'b', lone: 'before' })) {
    await ask('create', id)
    await says(id, 'a')
    await ask('sendEvent', id, 'go')
    await says(id, text)
    await ask('sendEvent', id, 'on')
    await reaches(id, 'complete')
  }
  assert.equal(said('rounds'), ['a', 'b'])
})

test('a failure that has won a race wins it again in a replay', async () => {
  await ask('create', 'order')
  await says('order', 'failure')
  await reaches('order', 'waiting')
  await replaceProcess()
  await ask('sendEvent', 'order', 'go')
  assert.is(await reaches('order', 'complete'), 'failure')
})

test('a race that an earlier event wins at once can end the Workflow', async () => {
  await ask('create', 'early')
  for (const type of ['go', 'on']) await ask('sendEvent', 'early', type)
  assert.is(await reaches('early', 'complete'), 'go')
})

test('terminate rolls back the steps after a race whose loser still waits', async () => {
  await ask('create', 'ended')
  await says('ended', 'c')
  await ask('terminate', 'ended')
  await says('ended', 'undo b')
})

test("a step's promise can be disposed", async () => {
  await ask('create', 'dispose')
  assert.is(await reaches('dispose', 'complete'), 1)
})

test('the event goes to the present round of a loop over a race, also between two rounds', async () => {
  await ask('create', 'loop')
  await pause(4000)
  await ask('sendEvent', 'loop', 'go')
  assert.is(await reaches('loop', 'complete'), 'go')
})

test('a wait in an async function is passed over only if that function has lost', async () => {
  for (const id of ['listener', 'hidden']) {
    await ask('create', id)
    await says(id, 'lost')
    await ask('sendEvent', id, 'go')
    assert.is(await reaches(id, 'complete'), 'go')
  }
})

test('a step that begins long after a wait runs', async () => {
  await ask('create', 'late')
  await says('late', 'a')
})

test('terminate with a rollback throws nothing into the code', async () => {
  await ask('create', 'caught')
  await reaches('caught', 'waiting')
  await replaceProcess()
  await ask('terminate', 'caught')
  await says('caught', 'undo a')
  await reaches('caught', 'terminated')
  assert.equal(said('caught'), ['undo a'])
})

test("results, errors, the log, restart and delete are those of workerd's own engine", async () => {
  for (const id of ['api', 'stub']) await ask('create', id)
  const config = { retries: { limit: 2, backoff: 'exponential' }, sensitive: 'output' }
  const output = [
    300_000,
    { step: { name: 'again', count: 1 }, attempt: 2, config: { ...config, timeout: '10 minutes' } },
    [
      'NonRetryableError: no',
      'WorkflowTimeoutError: Execution timed out afte',
      'WorkflowFatalError: Step config for "bad" is',
      'WorkflowFatalError: Step name "xxxxxxxxxxxxx',
      'TypeError: Invalid duration "soon"',
      "Error: You can't sleep until a ",
      'WorkflowTimeoutError: Execution timed out afte',
    ],
    'end',
  ]
  assert.equal(await reaches('api', 'complete'), output)
  assert.equal(
    (await ask('steps', 'api', 'types')).filter((type: string) => type !== 'workflow_waiting'),
    [
      ...['attempt', 'step'].flatMap((of) =>
        ['completed', 'errored', 'started'].map((what) => `${of}_${what}`),
      ),
      ...['wait_started', 'wait_timed_out'],
      ...['completed', 'queued', 'running', 'started'].map((what) => `workflow_${what}`),
    ],
  )
  await ask('from', 'api', 'end')
  await eventually('the second end', () => said('api').length === 2)
  assert.equal(await reaches('api', 'complete'), output)
  assert.match(await ask('gone', 'api'), 'not_found')
  await reaches('stub', 'errored')
  assert.match((await ask('status', 'stub')).error.message, 'which is not serialisable')
})

test('a new version continues a rollback, and costs a step or a batch no attempt', async () => {
  for (const id of ['undo', 'cut', 'once']) await ask('create', id)
  await reaches('undo', 'errored')
  await says('undo', 'undo a')
  assert.equal(said('undo'), ['undo b', 'undo a'])
  await says('cut', 'undo b')
  await says('once', 'began')
  await ask('send', 'a')
  await says('message', '1')
  await node.raft('functions', 'set', 'steps', 'LATER', 'yes')
  await eventually('the second delivery', () => `${said('message')}` === '1,1')
  assert.is(await reaches('once', 'complete'), 1)
  await says('cut', 'undo a')
  assert.equal(said('cut'), ['undo c', 'undo b', 'undo b', 'undo a'])
  await reaches('cut', 'errored')
})

test.run()
