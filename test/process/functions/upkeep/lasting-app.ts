/** An app with work that outlasts its requests. It reports to the log, which wakes nothing. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { listFiles } from '../../../../functions/workerd/files.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, projectOf } from '../workerd/app-cluster.ts'

const CODE = `import { DurableObject, WorkerEntrypoint, WorkflowEntrypoint, env, waitUntil } from 'cloudflare:workers'
const pause = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000))
async function task(name, seconds = 27) {
  console.log('began ' + name)
  await pause(seconds)
  await env.DB?.exec('CREATE TABLE IF NOT EXISTS "' + name + '" (a)')
  await env.kv.put('apps/' + env.NAME + '/' + name, '')
  console.log('finished ' + name)
}
let [alarms, messages, runs] = [0, 0, 0]
export class Helper extends WorkerEntrypoint {
  start(name) { this.ctx.waitUntil(task(name)) }
  async borrow(step) { await step.sleep('lent', await step.do('lent', async () => 70_000)) }
}
export class Clock extends DurableObject {
  async set(seconds) { await this.ctx.storage.setAlarm(Date.now() + seconds * 1000) }
  async left() { return [await this.ctx.storage.getAlarm(), ...this.ctx.storage.sql.exec("SELECT name FROM sqlite_master WHERE name LIKE '%retry%'")] }
  async alarm({ retryCount, isRetry }) {
    const { name } = this.ctx.id
    if (name === 'helper') return env.HELPER.start('alarm')
    if (name.startsWith('n')) return void alarms++
    console.log('alarm ' + name + ' ' + retryCount + ' ' + isRetry)
    if (name === 'reset') this.ctx.abort('broken')
    if (name !== 'recovers' || retryCount < 2) throw new Error('broken')
  }
}
export class Old extends Clock {
  alarm = (info) => super.alarm(info)
}
class Plain extends WorkflowEntrypoint {
  async run({ payload: { kind } }, step) {
    await step.do('first', async () => ++runs)
    if (kind === 'error') throw new Error('a real error')
    // A task keeps the run alive after its Workflow is closed.
    if (['until', 'busy', 'lent'].includes(kind)) this.ctx.waitUntil(pause(20))
    try {
      if (kind === 'piped') kind = await step.do('wait', async () => ({ kind })).kind
      if (kind === 'parent') await step.do('wait', { retries: { limit: 0, delay: 1 } }, async () => {
        throw new Error('the Workflow child is interrupted, because its process stops')
      })
      if (kind === 'lent') await env.HELPER.borrow(step.dup()).then(() => step.sleep('wait', 1))
      if (kind === 'sleep') await step.sleep('wait', 70_000)
      if (kind === 'until') await step.sleepUntil('wait', Date.now() + 70_000)
      if (kind === 'short') await step.sleep('wait', 20_000)
      if (kind === 'event') await step.waitForEvent('wait', { type: 'go' })
      if (kind === 'between') await step.sleep('wait', 500).then(() => task('gap', env.A ? 0 : 500))
      if (kind === 'busy') await step.do('wait', () => task('step', env.A ? 0 : 500))
      if (kind === 'retry') await step.do('wait', { retries: { limit: 3, delay: 15_000, backoff: 'constant' } }, async ({ attempt }) => {
        console.log('attempt ' + attempt)
        throw new Error('broken')
      })
    } catch (error) {
      console.log('caught ' + error)
    }
    if (kind !== 'plain') console.log('finished ' + kind)
    return kind
  }
}
// Tracing libraries wrap the class and its step in this way.
const traced = (step) => ({ do: (...args) => step.do(...args), sleepUntil: (...args) => step.sleepUntil(...args) })
export const Flow = new Proxy(Plain, {
  construct: (_, args) => new Proxy(new Plain(...args), {
    get: (flow, key) => key === 'run' ? (event, step) => flow.run(event, event.payload.kind === 'until' ? traced(step) : step) : flow[key],
  }),
})
const ACTIONS = {
  task: (ctx, name, seconds) => ctx.waitUntil(task(name, seconds)),
  imported: (_, name) => waitUntil(task(name)),
  rpc: (_, name) => env.HELPER.start(name),
  slow: (_, name) => task(name),
  tables: async () => (await env.DB.prepare("SELECT name FROM sqlite_master WHERE name NOT LIKE '_cf%' ORDER BY 1").raw()).flat(),
  alarm: (_, name, seconds) => env[name === 'old' ? 'OLD' : 'CLOCK'].getByName(name).set(seconds),
  left: (_, name) => env.CLOCK.getByName(name).left(),
  send: async (_, body) => void (await env.QUEUE.send(body)),
  create: async (_, id, kind, keepMs) => void (await env.FLOW.create({ id, params: { kind }, retention: keepMs && { successRetention: +keepMs } })),
  flow: (_, id, method) => env.FLOW.get(id).then((one) => method === 'go' ? one.sendEvent({ type: 'go' }) : one[method]()).catch(String),
  instance: () => (globalThis.id ??= crypto.randomUUID()),
  follow: async (_, id) => {
    using events = await (await env.FLOW.get(id)).subscribe({ filter: ['workflow_completed'] })
    return (await events.next()).value.output
  },
  counts: () => [runs, alarms, messages],
}
export default {
  async fetch(request, _, ctx) {
    const [action, ...args] = request.url.split('/').at(-1).split(',')
    return Response.json((await ACTIONS[action](ctx, ...args)) ?? null)
  },
  async queue(batch) {
    for (const message of batch.messages) {
      messages++
      if (message.body === 'slow') await task('message', env.A ? 0 : 500)
      if (message.body !== 'broken') continue
      console.log('delivery ' + message.attempts)
      message.retry({ delaySeconds: 15 })
    }
  },
  scheduled: (_, __, ctx) => env.A || runs++ || ctx.waitUntil(task('tick')),
}`

/** `changes` replace keys of its wrangler file. */
export function lastingProject(name: string, changes: object = {}): string {
  return projectOf(name, CODE, {
    vars: { NAME: name },
    services: [{ binding: 'HELPER', service: name, entrypoint: 'Helper' }],
    d1_databases: [{ binding: 'DB', database_name: name }],
    durable_objects: {
      bindings: [
        { name: 'CLOCK', class_name: 'Clock' },
        { name: 'OLD', class_name: 'Old' },
      ],
    },
    migrations: [{ tag: 'v1', new_sqlite_classes: ['Clock'], new_classes: ['Old'] }],
    workflows: [{ name: 'flow', binding: 'FLOW', class_name: 'Flow' }],
    queues: {
      producers: [{ binding: 'QUEUE', queue: name }],
      consumers: [{ queue: name, max_batch_timeout: 0 }],
    },
    ...changes,
  })
}

export function filesOf({ node }: AppNode, name: string, key: string) {
  return asAdmin(node, (admin) => listFiles(admin, { bucket: `fn-${name}`, key }))
}

export function usageOf(pid: number): Record<'mb' | 'files' | 'sockets', number> {
  const kilobytes = /RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
  const open = readdirSync(`/proc/${pid}/fd`).flatMap(
    (fd) => statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false }) ?? [],
  )
  const sockets = open.filter((one) => one.isSocket()).length
  return {
    mb: Math.round(Number(kilobytes) / 1024),
    files: open.length - sockets,
    sockets,
  }
}
