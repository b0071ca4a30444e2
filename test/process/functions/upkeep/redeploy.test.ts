// timeout: 300 s
// long
/** What a deploy finds after `functions remove`, and a Workflow's step that is interrupted. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import {
  type AppNode,
  projectOf,
  STATEFUL_APP,
  signalAll,
  startApps,
} from '../workerd/app-cluster.ts'

let app: AppNode

test.before(async () => {
  ;[app] = (await startApps([{}])) as [AppNode]
  await app.raft('deploy', STATEFUL_APP)
})
test.after(cleanUp)

/** The app has one class, or none. It stores the query, and answers with what it has stored. */
function deploy(name: string, className: string | null, config: object) {
  const code = `import { DurableObject } from 'cloudflare:workers'
    export class ${className ?? 'Unused'} extends DurableObject {
      use(value) {
        if (value) this.ctx.storage.kv.put('value', value)
        return this.ctx.storage.kv.get('value') ?? null
      }
    }
    export default { fetch: async ({ url }, env) => Response.json(await env.ONE.getByName('').use(url.split('?')[1])) }`
  const bindings = className === null ? [] : [{ name: 'ONE', class_name: className }]
  return app.raft('deploy', projectOf(name, code, { ...config, durable_objects: { bindings } }))
}

const LIVE = { type: 'durable-object', storage: 'sqlite' }
const DELETED = { type: 'durable-object', state: 'deleted' }

test('a class that was created again keeps its live data through a removal', async () => {
  const ask = (query = '') => app.until(query, undefined, 'again')
  const remove = () => app.raft('functions', 'remove', 'again')
  await deploy('again', 'A', { exports: { A: LIVE } })
  await ask('?deleted')
  await deploy('again', null, { exports: { A: DELETED } })
  await deploy('again', 'A', { exports: { A: LIVE } })
  assert.equal([await ask(), await ask('?live')], [null, 'live'])
  await remove()
  await deploy('again', 'A', { exports: { A: LIVE } })
  assert.is(await ask(), 'live')

  // Another project takes the name for a while.
  await remove()
  await deploy('again', 'B', { migrations: [{ tag: 'v1', new_sqlite_classes: ['B'] }] })
  assert.is(await ask(), null)
  await remove()
  await deploy('again', 'A', { exports: { A: LIVE } })
  assert.is(await ask(), 'live')
})

test('a renamed class keeps its data through a removal, after the rename has left the file', async () => {
  await deploy('renamed', 'A', { exports: { A: LIVE } })
  await app.until('?kept', undefined, 'renamed')
  const A = { type: 'durable-object', state: 'renamed', renamed_to: 'B' }
  await deploy('renamed', 'B', { exports: { A, B: LIVE } })
  await app.raft('functions', 'remove', 'renamed')
  await deploy('renamed', 'B', { exports: { B: LIVE } })
  assert.is(await app.until('', undefined, 'renamed'), 'kept')
})

const INTERRUPTIONS = {
  kill: () => signalAll(app.instancePids, 'SIGKILL'),
  deploy: () => app.raft('deploy', STATEFUL_APP),
}
for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  test(`a step runs again after a ${name}, although nobody polls its Workflow`, async () => {
    await app.until(`order/${name}`)
    await app.until(`order-status/${name}`, ({ status }) => status === 'waiting')
    await app.ask(`pay/${name}?slowly`)
    await app.until(`object-read/${name}-attempts`, (count) => count === 1)
    await interrupt()
    await app.until(`object-read/${name}-attempts`, (count) => count === 2)
    const { output } = await app.until(
      `order-status/${name}`,
      ({ status }) => status === 'complete',
    )
    assert.equal(output, [1, 'slowly'])
  })
}

test.run()
