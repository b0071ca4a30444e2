// timeout: 600 s
// long
// alone
/**
 * Work that outlasts its request: `waitUntil`, alarms and Workflows. The cases mostly wait, so each
 * has its own function on one cluster, and all run side by side.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Registry } from '../../../../functions/workerd/cluster/registry.ts'
import type { HostPorts } from '../../../../protocol/host-answers.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { indexedAlarmsOf } from '../workerd/alarms.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'
import { lastingProject } from './lasting-app.ts'

const STATELESS = Object.fromEntries(
  ['d1_databases', 'durable_objects', 'migrations', 'workflows', 'queues'].map((key) => [
    key,
    undefined,
  ]),
)
const BUILT_IN = `export default { fetch(request, env, ctx) {
  ctx.waitUntil(new Promise((resolve) => setTimeout(resolve, 27_000)).then(() => console.log('finished task')))
  return Response.json(null)
} }`

let n1: AppNode
let n2: AppNode
let lastDeploy: Promise<unknown> = Promise.resolve()

class App {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  /** The first deploys take turns, to spread the load. */
  static async of(name: string, project = lastingProject(name), ...flags: string[]): Promise<App> {
    const deployed = lastDeploy.then(() => n1.raft('deploy', project, ...flags))
    lastDeploy = deployed.catch(() => {}).then(() => pause(3000))
    await deployed
    return new App(name)
  }

  async ask(...paths: string[]): Promise<unknown[]> {
    const answers = []
    for (const path of paths) answers.push(await n1.ask(path, this.name))
    return answers
  }

  lines(pattern: RegExp): string[] {
    return `${n1.log}\n${n2.log}`
      .split('\n')
      .filter((line) => line.startsWith(`${this.name}: `))
      .map((line) => line.slice(this.name.length + 2))
      .filter((line) => pattern.test(line))
      .sort()
  }

  async until(what: string, check: () => boolean | Promise<boolean>): Promise<void> {
    const describe = () => `${what}:\n${this.lines(/^\S/).join('\n')}`
    await eventually(describe, async () => (await check()) || pause(1000, false), 100_000)
  }

  logs(pattern: RegExp, count = 1): Promise<void> {
    return this.until(`${count} of ${pattern}`, () => this.lines(pattern).length >= count)
  }

  sleeps(): Promise<void> {
    return asAdmin(n1.node, async (admin) => {
      const { sharedKey } = (await admin.admin('functions.ports')) as HostPorts
      const registry = new Registry(() => admin, sharedKey)
      await this.until('its sleep', async () =>
        (await registry.list()).instances.every(({ name }) => name !== this.name),
      )
    })
  }

  set(): Promise<string> {
    return n1.raft('functions', 'set', this.name, 'A', 'b')
  }

  /** It asks the other node, so that the call crosses instances. */
  reaches(id: string, status: string): Promise<void> {
    return this.until(`${id} is ${status}`, async () => {
      const answer = await n2.ask(`flow,${id},status`, this.name)
      assert.type(answer, 'object', answer)
      return answer.status === status
    })
  }
}

const attempts = (name: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `alarm ${name} ${at} ${at > 0}`)

const CASES: Record<string, () => Promise<void>> = {
  async 'a failing alarm ends after six retries, and messages and steps after theirs'() {
    const app = await App.of('retries')
    const names = { fails: 7, old: 7, recovers: 3, reset: 7 }
    // The objects are evicted before their alarms.
    await app.ask(...Object.keys(names).map((name) => `alarm,${name},12`))
    await app.ask('send,broken', 'create,a,retry')
    await app.logs(/^finished retry/)
    await app.logs(/ends after 6 retries: Error/, 3)
    assert.equal(await app.ask('left,fails', 'left,recovers'), [[null], [null]])
    assert.equal(app.lines(/^(alarm|attempt|delivery) /), [
      ...Object.entries(names).flatMap(([name, count]) => attempts(name, count)),
      ...['attempt', 'delivery'].flatMap((word) => [1, 2, 3, 4].map((at) => `${word} ${at}`)),
    ])
  },

  async "an alarm's retries go on in another process"() {
    const app = await App.of('moved')
    await app.ask('alarm,fails,0')
    await app.logs(/^alarm fails 3/)
    await app.set()
    await app.logs(/ends after 6 retries/)
    assert.equal(app.lines(/^alarm /), attempts('fails', 7))
  },

  async 'a Workflow that waits, pauses or is terminated sees and logs no error'() {
    const app = await App.of('waits')
    await app.ask('create,a,sleep', 'create,b,until', 'create,c,event', 'create,g,lent')
    await app.ask('create,h,piped')
    for (const [id, method] of Object.entries({ d: 'pause', e: 'terminate', f: 'restart' })) {
      await app.ask(`create,${id},short`)
      await app.reaches(id, 'waiting')
      await app.ask(`flow,${id},${method}`)
    }
    await app.reaches('f', 'complete')
    const followed = app.ask('follow,c').catch(String)
    await pause(3000)
    await app.ask('flow,c,go', 'flow,d,resume')
    for (const id of 'abcdgh') await app.reaches(id, 'complete')
    assert.equal(await followed, ['event'])
    assert.equal(
      app.lines(/^(?!version|cluster:)/),
      ['event', 'lent', 'piped', 'short', 'short', 'sleep', 'until'].map(
        (kind) => `finished ${kind}`,
      ),
    )
  },

  async 'finished Workflows share an alarm, expire, and let the function sleep'() {
    const app = await App.of('finished')
    await app.ask('create,a,plain', 'create,b,error', 'create,c,short', 'flow,c,terminate')
    await app.ask('create,d,plain,8000', 'create,e,event', 'create,f,short', 'flow,f,pause')
    for (let at = 0; at < 20; at++) await app.ask(`create,n${at},plain`)
    const ends = Object.entries({ a: 'complete', b: 'errored', c: 'terminated', e: 'waiting' })
    for (let round = 0; round < 2; round++) {
      for (const [id, status] of ends) await app.reaches(id, status)
      await app.sleeps()
    }
    // These are the wait of e and a list, or two lists at the turn of a week.
    assert.ok((await indexedAlarmsOf(n1, app.name)).length <= 3)
    assert.match(`${await app.ask('flow,d,status')}`, 'not_found')
    await app.ask('create,d,plain', 'flow,a,restart', 'flow,e,go')
    for (const id of 'ade') await app.reaches(id, 'complete')
    assert.equal(app.lines(/Error(?!.*not_found)/), ['Uncaught (in promise) Error: a real error'])
  },

  async 'a task that an alarm starts through a binding delays the sleep'() {
    const app = await App.of('drowsy')
    await app.ask('alarm,helper,12')
    await app.sleeps()
    assert.equal(app.lines(/ alarm$/), ['began alarm', 'finished alarm'])
  },

  async 'tasks and requests finish with D1 after a setting, a deploy and a rollback'() {
    const app = await App.of('replaced')
    const slow = fetch(`${n1.url}/fn/replaced/slow,request`).then(({ status }) => status, String)
    await app.ask('tables', 'task,ctx', 'imported,module', 'rpc,rpc')
    await app.set()
    assert.equal(await app.ask('tables', 'task,second'), [[], null], 'a request was held')
    await n1.raft('deploy', lastingProject(app.name, { compatibility_date: '2025-01-01' }))
    await app.ask('task,third')
    await n1.raft('functions', 'rollback', app.name)
    await app.logs(/^finished|^Uncaught/, 6)
    assert.equal(await slow, 200)
    assert.equal(await app.ask('tables'), [['ctx', 'module', 'request', 'rpc', 'second', 'third']])
    assert.equal(app.lines(/^(?!version|cluster:|began|finished)/), [])
  },

  async 'a step and a batch that a new version cuts are logged and repeated, and spare a tick'() {
    const app = await App.of('busy', lastingProject('busy'), '--cron', '*/5 * * * * *')
    await app.logs(/^began tick/)
    await app.ask('create,a,busy', 'create,b,short', 'send,slow', 'task,task')
    await app.logs(/^began (step|message)/, 2)
    await app.set()
    for (const name of ['tick', 'task', 'busy', 'short', 'message'])
      await app.logs(new RegExp(`^finished ${name}`))
    assert.is(
      app.lines(/Workflow a is interrupted|still busy are reset/).length,
      2,
      app.lines(/./).join('\n'),
    )
    assert.equal(app.lines(/unfinished|caught/), [])
  },

  async 'a Workflow that a new version finds between a wait and its next step goes on'() {
    const app = await App.of('between')
    await app.ask('create,a,between')
    await app.logs(/^began gap/)
    await app.set()
    await app.logs(/^finished between/)
    await app.ask('create,b,parent')
    await app.logs(/^caught Error: the Workflow child is interrupted/)
  },

  async 'a stateless function finishes a task from RPC, and logs one that takes too long'() {
    const app = await App.of('stateless', lastingProject('stateless', STATELESS))
    const services = [{ binding: 'HELPER', service: app.name, entrypoint: 'Helper' }]
    const caller = await App.of('caller', lastingProject('caller', { ...STATELESS, services }))
    await Promise.all([caller.ask('rpc,rpc'), app.ask('task,endless,999')])
    await app.set()
    await app.logs(/^finished rpc|unfinished work: 1 waitUntil task$/, 2)
  },

  async 'the built-in engine finishes a task'() {
    const app = await App.of('simple', projectOf('simple', BUILT_IN), '--engine', 'built-in')
    await app.ask('')
    await app.set()
    await app.logs(/^finished task/)
  },
}

const outcomes = new Map<string, Promise<void>>()
test.before(async () => {
  const options = { ...BUILD, args: ['--functions-idle', '1s'] }
  ;[n1, n2] = (await startApps([options, options])) as [AppNode, AppNode]
  for (const [name, run] of Object.entries(CASES))
    if (name.includes(process.env.TEST_NAME ?? '')) outcomes.set(name, run())
  await Promise.allSettled(outcomes.values())
})
test.after(cleanUp)
for (const name of Object.keys(CASES)) test(name, () => outcomes.get(name))

test("a node's stop logs the tasks that it cuts", async () => {
  const apps = [
    await App.of('last'),
    await App.of('last-stateless', lastingProject('last-stateless', STATELESS)),
    await App.of('last-simple', projectOf('last-simple', BUILT_IN), '--engine', 'built-in'),
  ]
  for (const app of apps) await app.ask('task,last')
  await n1.node.stop()
  for (const app of apps)
    assert.equal(app.lines(/unfinished/), [
      'the process stops with unfinished work: 1 waitUntil task',
    ])
})

test.run()
