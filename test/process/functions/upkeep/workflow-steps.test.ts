// timeout: 300 s
// long
/** Steps of a Workflow that run in parallel, or have rollback handlers. */
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const CODE = `import { WorkflowEntrypoint } from 'cloudflare:workers'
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
      cut: () => undoable('a', 500_000).then(fail),
    }[id.split('-')[0]]()
  }
}
export default {
  async fetch(request, env) {
    const [method, id, type] = request.url.split('/').at(-1).split(',')
    if (method === 'create') return Response.json((await env.FLOW.create({ id })).id)
    const flow = await env.FLOW.get(id)
    if (method !== 'steps') return Response.json((await flow[method](type ? { type } : { rollback: true })) ?? null)
    using events = await flow.subscribe()
    const names = new Set()
    for (let next; !(next = await events.next()).done; ) names.add(next.value.stepName)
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
  const workflows = [{ name: 'flow', binding: 'FLOW', class_name: 'Flow' }]
  await node.raft('deploy', projectOf('steps', CODE, { workflows }))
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
    // An idle Workflow closes within this time.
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

test('a second group of parallel steps runs, and a later single wait ends its run', async () => {
  for (const [id, text] of Object.entries({ rounds: 'b', lone: 'before' })) {
    await ask('create', id)
    await says(id, 'a')
    await pause(2500)
    await ask('sendEvent', id, 'go')
    await says(id, text)
    await pause(2500)
    await ask('sendEvent', id, 'on')
    await reaches(id, 'complete')
  }
  assert.equal(said('rounds'), ['a', 'b'])
  assert.equal(said('lone'), ['a', 'before', 'before'])
})

test('a failure that has won a race wins it again in a replay', async () => {
  await ask('create', 'order')
  await says('order', 'failure')
  await reaches('order', 'waiting')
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

test('rollback handlers run newest first, and an interrupted rollback is logged', async () => {
  for (const id of ['undo', 'cut']) await ask('create', id)
  await reaches('undo', 'errored')
  for (const id of ['undo', 'cut']) await says(id, 'undo a')
  assert.equal(said('undo'), ['undo b', 'undo a'])
  await replaceProcess()
  await reaches('cut', 'errored')
  await eventually('the warning', () => node.log.includes('the rollback of the Workflow cut'))
  assert.not.match(node.log, 'the rollback of the Workflow undo')
})

test.run()
