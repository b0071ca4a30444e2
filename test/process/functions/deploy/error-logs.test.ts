// long
/** What a function's log says about errors, long lines and missed changes, on both engines. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { TESTED_BUILD } from '../../nat/traffic.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

/** The innermost error leads back to the outermost. */
const MAKE = `function make(way) {
  const inner = new Error('inner-' + way)
  const all = new AggregateError([inner, 'plain-' + way], 'all-' + way)
  return (inner.cause = new Error('outer-' + way, { cause: new TypeError('middle-' + way, { cause: all }) }))
}`
const WORKER = `${MAKE}
export default { async fetch(request, env, ctx) {
  const way = request.url.split('/').pop()
  if (way === 'fetch') throw make(way)
  if (way === 'rejection') Promise.reject(make(way))
  if (way === 'timer') setTimeout(() => { throw make(way) })
  if (way === 'task') ctx.waitUntil(Promise.reject(make(way)))
  if (way === 'object') await env.THING.getByName('a').fetch(request)
  if (way === 'method') await env.THING.getByName('a').fail()
  if (way === 'entry') await ctx.exports.Entry.fail()
  if (way === 'run') await env.FLOW.create()
  if (way === 'long') console.log('x'.repeat(2000))
  await new Promise((resolve) => setTimeout(resolve, 20))
  return new Response(this.word)
}, word: 'own', changed() { throw make('changed') } }`
const CLASSES = `
import { DurableObject, WorkerEntrypoint, WorkflowEntrypoint } from 'cloudflare:workers'
export class Thing extends DurableObject { #way = 'method'; fetch() { throw make('object') } fail() { throw make(this.#way) } }
export class Entry extends WorkerEntrypoint { async fail() { throw make('entry') } }
export class Flow extends WorkflowEntrypoint { async run(_, step) {
  await step.waitForEvent('w', { type: 'x', timeout: '1 second' }).catch(({ name }) => console.log('caught', name))
  await step.do('d', { retries: { limit: 0, delay: 0 } }, async () => { throw make('step') }).catch(() => {})
  throw make('run')
} }
export class Careless extends WorkflowEntrypoint { run(_, step) { return step.waitForEvent('w', { type: 'x', timeout: 1234 }) } }`
const STATEFUL = {
  durable_objects: { bindings: [{ name: 'THING', class_name: 'Thing' }] },
  migrations: [{ tag: 'a', new_sqlite_classes: ['Thing'] }],
  workflows: [
    { name: 'flow', binding: 'FLOW', class_name: 'Flow' },
    { name: 'careless', binding: 'CARELESS', class_name: 'Careless' },
  ],
}
const WAYS = ['fetch', 'rejection', 'timer', 'task', 'changed']
let app: AppNode

async function assertCauses(name: string, ways: readonly string[]): Promise<void> {
  for (const way of ways) await app.send(way, name)
  for (const text of ways.flatMap((way) =>
    ['outer', 'middle', 'all', 'inner', 'plain'].map((one) => `${one}-${way}`),
  ))
    await eventually(
      () => `${text} in ${app.log}`,
      () => new RegExp(`^${name}: .*${text}`, 'm').test(app.log),
      10_000,
    )
}

test.before(async () => {
  app = (await startApps([TESTED_BUILD]))[0] as AppNode
})
test.after(cleanUp)

for (const engine of ['workerd', 'built-in'])
  test(`on ${engine} an uncaught error keeps its causes, and a long line says that it is cut`, async () => {
    await app.raft('deploy', projectOf(engine, WORKER), '--engine', engine, '--watch', `${engine}/`)
    await app.raft('put', `${engine}/a`, '1')
    await assertCauses(engine, WAYS)
    assert.is((await app.send('long', engine)).text, 'own')
    assert.match(
      await app.raft('functions', 'logs', engine),
      /x{900}… \[cut: the line has 2000 characters\]/,
    )
  })

test('so do those of objects, entrypoints and Workflows, and only an uncaught timeout is logged', async () => {
  const code = WORKER.replace(
    'env.FLOW.create()',
    'Promise.all([env.FLOW.create(), env.CARELESS.create()])',
  )
  await app.raft('deploy', projectOf('classes', code + CLASSES, STATEFUL))
  await assertCauses('classes', ['object', 'method', 'entry', 'run', 'step'])
  assert.match(app.log, 'caught WorkflowTimeoutError')
  assert.not.match(app.log, /Uncaught.*after 1000ms|passes this error on/)
  await eventually('the other timeout', () => /Uncaught.*after 1234ms/.test(app.log), 10_000)
})

test('handlers of every shape still work behind the wrapper that keeps the causes', async () => {
  const code = `import { RpcTarget, WorkerEntrypoint } from 'cloudflare:workers'
    export const table = new Map(), list = [1], frozen = Object.freeze({ fetch: () => new Response('frozen') })
    export const plain = { double: (number) => 2 * number }
    export function helper() {}
    class Counter extends RpcTarget { get count() { return 3 } }
    export class Entry extends WorkerEntrypoint {
      get adder() { return (number) => number + 1 }
      async counter() { return new Counter() }
      relayed() { return this.ctx.exports.Entry.counter() }
    }
    export default class extends WorkerEntrypoint { async fetch() {
      const { Entry, frozen, plain } = this.ctx.exports
      return Response.json([await (await frozen.fetch('http://a/')).text(), await plain.double(1),
        await Entry.relayed().count, await (await Entry.adder)(3)])
    } }`
  await app.raft('deploy', projectOf('shapes', code))
  assert.equal(await app.ask('', 'shapes'), ['frozen', 2, 3, 4])
})

test('the errors of a service worker and of a server keep their causes', async () => {
  const script = `${MAKE}\naddEventListener('fetch', (event) => event.respondWith((async () => { throw make('script') })()))`
  await app.raft('deploy', projectOf('script', script), '--engine', 'workerd')
  await assertCauses('script', ['script'])
  const server = writeFiles(temporaryDirectory(), {
    'package.json': { name: 'server', type: 'module', scripts: { start: 'node server.js' } },
    'server.js': `import http from 'node:http'\n${MAKE}\nhttp.createServer(() => { throw make('server') }).listen(3000)`,
  })
  await app.raft('deploy', server)
  await assertCauses('server', ['server'])
})

test('status reports a gap in a watch, and the command in its hint ends that', async () => {
  await app.raft('deploy', projectOf('gap', 'export default { changed() {} }'), '--watch', 'gap/')
  await app.raft('put', 'functions/gap/missed', 'revisions 1 to 2')
  const hint = await eventually(
    'the finding',
    async () => /gap may have missed.*raft-p2p (del \S+)/s.exec(await app.raft('status'))?.[1],
  )
  await app.raft('config', 'set', 'access=strict', '--yes')
  await app.raft(...hint.split(' '))
  await eventually('its end', async () => !/may have missed/.test(await app.raft('status')))
})

test.run()
