// timeout: 600 s
// long
/** Workflows that the last release has begun finish after the upgrade. */
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, NodeProcess } from '../../../support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../../support/release.ts'
import { AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const CODE = `import { WorkflowEntrypoint } from 'cloudflare:workers'
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
export class Flow extends WorkflowEntrypoint {
  async run({ instanceId: id }, step) {
    const say = (text) => (console.log(id + ' says ' + text), text)
    const upgraded = async () => { if (!(await this.env.kv.get('apps/old/upgraded'))) await pause(500_000) }
    const event = () => step.waitForEvent('wait', { type: 'go' })
    const undoable = (name, before) => step.do(name, async () => name, { rollback: async ({ output, error }) => { say('undo ' + output + ' ' + error.message); await before?.() } })
    const stream = await step.do('first', async () => new Response(say('first')).body)
    const first = await new Response(stream).text()
    await {
      waits: event,
      paused: event,
      early: () => step.do('busy', upgraded).then(event),
      sleeps: () => step.sleep('sleep', 25_000),
      busy: () => step.do('busy', { retries: { limit: 0, delay: 1 } }, () => (say('busy'), upgraded())),
      retries: () => step.do('again', { retries: { limit: 1, delay: 25_000 } }, async ({ attempt }) => { if (attempt < 2) throw new Error('early') }),
      async loops() { while (!(await Promise.race([event(), step.sleep('tick', 2000)]))); },
      async listens() {
        let heard
        const job = (async () => await step.sleep('job', '1 day'))()
        await step.do('begin', async () => 1)
        void (async () => { heard = await event() })()
        await Promise.race([job, step.sleep('short', 500)])
        while (!heard) await step.sleep('poll', 2000)
      },
      undoes: () => undoable('a').then(() => undoable('b', upgraded)).then(() => undoable('c')).then(() => { throw new Error('broken') }),
      ended() {},
    }[id]()
    return step.do('last', async () => say('last') && first)
  }
}
export default {
  async fetch(request, env) {
    const [method, id] = request.url.split('/').at(-1).split(',')
    if (method === 'create') return Response.json((await env.FLOW.create({ id })).id)
    return Response.json((await (await env.FLOW.get(id))[method]({ type: 'go' })) ?? null)
  },
}`

const COMPLETING = [
  'waits',
  'paused',
  'early',
  'sleeps',
  'busy',
  'retries',
  'loops',
  'listens',
  'ended',
]

test.after.each(cleanUp)

const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip
withRelease(`Workflows that ${LAST_RELEASE} has begun finish`, async () => {
  const [old] = (await startApps([{ cli: releaseCli(LAST_RELEASE) }])) as [AppNode]
  let app = old
  const said = (id: string): unknown[] =>
    [...new Set([old, app])]
      .flatMap(({ log }) => [...log.matchAll(new RegExp(`old: ${id} says (.*)`, 'g'))])
      .map(([, text]) => text)
  const says = (id: string, text: string) =>
    eventually(
      () => `${id} says ${text}:\n${app.log}`,
      () => said(id).includes(text) || pause(200, false),
      90_000,
    )
  const statusOf = (id: string, wanted: string) =>
    app.until(`status,${id}`, ({ status }) => status === wanted, 'old')
  const workflows = [{ name: 'flow', binding: 'FLOW', class_name: 'Flow' }]
  await old.raft('deploy', projectOf('old', CODE, { workflows }), '--public')
  for (const id of [...COMPLETING, 'undoes']) await old.ask(`create,${id}`, 'old')
  for (const id of ['waits', 'paused', 'sleeps', 'retries']) await statusOf(id, 'waiting')
  for (const path of ['pause,paused', 'sendEvent,early']) await old.ask(path, 'old')
  await says('busy', 'busy')
  await says('undoes', 'undo b broken')
  await statusOf('ended', 'complete')
  // The loop leaves a wait behind that has lost its race.
  await pause(3000)
  await old.raft('put', 'apps/old/upgraded', 'yes')
  await old.killAll()

  const { cli: _, ...options } = old.node.options
  app = new AppNode(new NodeProcess(options), old.url)
  await app.node.running.waitForEvent('functions', undefined, 90_000)
  await app.until('resume,paused', undefined, 'old')
  for (const id of ['waits', 'paused', 'loops', 'listens']) await app.ask(`sendEvent,${id}`, 'old')
  for (const id of COMPLETING) await says(id, 'last')
  await says('undoes', 'undo a broken')
  for (const id of COMPLETING) {
    assert.is((await statusOf(id, 'complete')).output, 'first', id)
    assert.is(said(id).lastIndexOf('first'), 0, id)
  }
  assert.is((await statusOf('undoes', 'errored')).error.message, 'broken')
  assert.equal(said('undoes'), ['first', ...[...'cbba'].map((name) => `undo ${name} broken`)])
})

test.run()
