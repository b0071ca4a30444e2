// timeout: 300 s
// long
/** Nothing stays of expired Workflows and of empty objects, and failed triggers run again. */

import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { story } from '../../../support/story.ts'
import { filesOf } from '../upkeep/lasting-app.ts'
import { indexedAlarmsOf } from '../workerd/alarms.ts'
import { type AppNode, projectOf, signalAll, startApps } from '../workerd/app-cluster.ts'

const CODE = `import { DurableObject, WorkflowEntrypoint } from 'cloudflare:workers'
export class Flow extends WorkflowEntrypoint {
  run(_, step) { return step.do('a', async () => 1) }
}
export class Cell extends DurableObject {
  async add() { await this.ctx.storage.put('n', (await this.get()) + 1) }
  async get() { return (await this.ctx.storage.get('n')) ?? 0 }
  async clear() { await this.ctx.storage.deleteAll() }
  async both() { this.ctx.storage.put('n', 1); await this.clear() }
}
export default {
  async fetch(request, env) {
    const [method, id] = request.url.split('/').at(-1).split(',')
    if (method === 'create') return Response.json((await env.FLOW.create({ id, retention: { successRetention: 2000 } })).id)
    return Response.json((await env.CELL.getByName(id)[method]()) ?? null)
  },
}`
const TRIGGERS = `export default {
  async changed({ key }, env) {
    const { value } = await env.kv.increment('apps/triggers/changes')
    if (value < 3) throw new Error('broken')
    console.log('handled ' + key)
  },
  async scheduled({ scheduledTime }, env) {
    const { value } = await env.kv.increment('apps/triggers/' + scheduledTime)
    const runs = await env.kv.increment('apps/triggers/runs')
    console.log('tick ' + scheduledTime + ' run ' + value)
    if (runs.value === 1) await new Promise((resolve) => setTimeout(resolve, 500_000))
  },
}`

let app: AppNode

const folders = async (): Promise<number> =>
  new Set(
    (await filesOf(app, 'cells', 'v1/do/')).flatMap(({ key }) => /[\da-f]{64}/.exec(key) ?? []),
  ).size
const step = story(test)

test.before(async () => {
  ;[app] = (await startApps([BUILD])) as [AppNode]
})
test.after(cleanUp)

step('empty objects go after a deploy and after a kill, and can be used again', async () => {
  const config = {
    workflows: [{ name: 'flow', binding: 'FLOW', class_name: 'Flow' }],
    durable_objects: { bindings: [{ name: 'CELL', class_name: 'Cell' }] },
    migrations: [{ tag: 'v1', new_sqlite_classes: ['Cell'] }],
  }
  await app.raft('deploy', projectOf('cells', CODE, config))
  const replacements = [
    () => app.raft('functions', 'set', 'cells', 'A', 'b'),
    () => signalAll(app.instancePids, 'SIGKILL'),
  ]
  for (const [round, replace] of replacements.entries()) {
    for (const path of ['add,kept', 'add,a', 'get,read', 'both,b', 'create,w', 'clear,a'])
      await app.ask(path, 'cells')
    const isExpired = async () => (await indexedAlarmsOf(app, 'cells')).length === 0
    await eventually('the expiry', async () => (await isExpired()) || pause(500, false))
    assert.ok((await folders()) >= 6)
    await replace()
    // This one is empty too, but its owner runs.
    await app.until('get,in-use', undefined, 'cells')
    await eventually('two folders', async () => (await folders()) <= 2 || pause(500, false))
    await pause(1000)
    assert.is(await folders(), 2)
    assert.is(await app.until('get,kept', undefined, 'cells'), round + 1)
  }
  await app.ask('add,a', 'cells')
  signalAll(app.instancePids, 'SIGKILL')
  assert.is(await app.until('get,a', undefined, 'cells'), 1)
})

step(
  'a busy app restarts for its empty objects, but only in a state that is half full',
  async () => {
    const use = async (prefix: string, count: number) => {
      for (let at = 0; at < count; at++) await app.ask(`both,${prefix}${at}`, 'cells')
    }
    await app.raft('config', 'set', 'max-state=1MiB')
    await use('early', 100)
    await pause(8000)
    assert.ok((await folders()) > 100)
    await asAdmin(app.node, (admin) => admin.put('filler', 'f'.repeat(500_000)))
    await use('late', 30)
    await eventually('few folders', async () => {
      assert.is(await app.ask('get,kept', 'cells'), 2)
      return (await folders()) < 40 || pause(500, false)
    })
    assert.is(app.log.match(/it restarts as version \d+, so that 1\d\d empty/g)?.length, 1)
  },
)

test('with --retries a change that throws runs again, and so does the tick of a killed node', async () => {
  const project = projectOf('triggers', TRIGGERS)
  const refused = await app.attempt(['deploy', project, '--retries', 'many'])
  assert.match(refused.stderr, '--retries must be a whole number')
  const flags = ['--watch', 'apps/triggers/in/', '--cron', '*/5 * * * * *', '--retries', '5']
  await app.raft('deploy', project, ...flags)
  await app.raft('put', 'apps/triggers/in/a', '1')
  await eventually('the third run', () => app.log.includes('handled apps/triggers/in/a'))
  const [, at] = await eventually('a tick', () => /tick (\d+) run 1/.exec(app.log))
  await app.killAll()
  app = app.with({})
  await eventually('its second run', () => app.log.includes(`tick ${at} run 2`), 90_000)
})

test.run()
