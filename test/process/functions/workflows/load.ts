/**
 * Runs generated Workflows on real nodes, through kills and deploys. Their progress is read from
 * keys, because asking for a status would wake one that has stalled.
 */
import { setTimeout as pause } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/client.ts'
import { seeded } from '../../../support/founding/founding-world.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { SEED } from '../../../support/seed.ts'
import { type Program, programOf, undoneIn } from '../../../support/workflow-programs.ts'
import { type AppNode, projectOf, signalAll, startApps } from '../workerd/app-cluster.ts'

export interface Load {
  readonly nodes: number
  readonly count: number
  /** The Workflows begin one after another over this time. */
  readonly startsMs: number
  /** The faults end sooner if all Workflows have ended. */
  readonly faultsMs: number
  readonly longMs: number
}

/** After the faults, the Workflows have stalled if none makes progress for this long. */
const SILENT_MS_MAX = 60_000

const codeOf = (programs: readonly Program[]): string => `
import { WorkflowEntrypoint } from 'cloudflare:workers'
const PROGRAMS = [${programs.map(({ source }) => source)}]
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
export class Flow extends WorkflowEntrypoint {
  run({ instanceId }, step) {
    const did = (text) => this.env.kv.append('apps/flows/' + instanceId, text + '\\n').then(() => {}, () => pause(300).then(() => did(text)))
    return PROGRAMS[instanceId](step, { did, pause, now: () => Date.now() })
  }
}
export default {
  async fetch(request, env) {
    const [method, id, type, n] = request.url.split('/').at(-1).split(',')
    if (method === 'create') return Response.json((await env.FLOW.createBatch([{ id }])).length)
    const flow = await env.FLOW.get(id)
    if (method === 'log') {
      using entries = await flow.subscribe()
      const lines = []
      for (let one; (one = await Promise.race([entries.next(), pause(300)]))?.value; )
        lines.push([one.value.timestamp - Date.now(), one.value.type, one.value.stepName].join(' '))
      return Response.json(lines)
    }
    return Response.json((await flow[method]({ type, payload: { id: crypto.randomUUID(), n: +n } })) ?? null)
  },
}`

export async function runLoad({ nodes, count, startsMs, faultsMs, longMs }: Load): Promise<void> {
  const draw = seeded(SEED)
  const programs = Array.from({ length: count }, (_, at) =>
    programOf(SEED * 10_000 + at, { shortMs: 1000, longMs, lateMs: 2500 }),
  )
  const apps = await startApps(Array.from({ length: nodes }, () => BUILD))
  const workflows = [{ name: 'flow', binding: 'FLOW', class_name: 'Flow' }]
  await apps[0]?.raft('deploy', projectOf('flows', codeOf(programs), { workflows }))
  const any = (): AppNode => apps[draw(nodes)] as AppNode
  let isOver = false
  const send = async (path: string): Promise<void> => {
    const attempt = () => any().send(path, 'flows')
    while (!isOver && (await attempt().catch(() => null))?.status !== 200) await pause(500)
  }

  const faults: Record<string, (at: number) => Promise<unknown>> = {
    'a kill of workerd': async (at) => signalAll(apps[at]?.instancePids ?? [], 'SIGKILL'),
    'a deploy': async (at) =>
      apps[at]?.attempt(['functions', 'set', 'flows', 'VERSION', `${draw(1e9)}`]),
    async 'a kill of a node'(at) {
      await apps[at]?.killAll()
      const again = (apps[at] as AppNode).with({})
      apps[at] = again
      await again.node.running.waitForEvent('functions', undefined, 90_000)
    },
  }
  const done: string[] = []
  const endMs = performance.now() + faultsMs
  let progressMs = Number.POSITIVE_INFINITY
  const disturb = async (): Promise<void> => {
    const all = Object.entries(faults)
    while (!isOver && (performance.now() < endMs || done.length < all.length)) {
      await pause(3000 + draw(4000))
      const [name, fault] = all[done.length % all.length] as (typeof all)[number]
      await fault(draw(nodes))
      done.push(name)
      // The next fault must meet Workflows that run again.
      await send('create,0')
    }
    progressMs = performance.now()
  }

  const did = programs.map((): string[] => [])
  const drive = async ({ events }: Program, id: number): Promise<void> => {
    await pause((id * startsMs) / count)
    await send(`create,${id}`)
    await Promise.all(
      [...new Set(events.map(({ type }) => type))].map(async (type) => {
        for (const { n, after } of events.filter((one) => one.type === type)) {
          while (!isOver && !did[id]?.includes(after)) await pause(200)
          await pause(draw(3000))
          await send(`sendEvent,${id},${type},${n}`)
        }
      }),
    )
  }
  const unfinished = (): number[] =>
    programs.flatMap(({ last }, id) => (did[id]?.includes(last) ? [] : id))
  const follow = async (admin: Client): Promise<void> => {
    while (unfinished().length > 0 && performance.now() < progressMs + SILENT_MS_MAX + 3 * longMs) {
      for (const { key, value } of (await admin.list('apps/flows/', { limit: count })).items) {
        const id = Number(key.split('/').at(-1))
        const lines = value.trimEnd().split('\n')
        const isNew = new Set(lines).size > new Set(did[id]).size
        if (isNew) progressMs = Math.max(progressMs, performance.now())
        did[id] = lines
      }
      await pause(500)
    }
  }

  const background = Promise.all([disturb(), ...programs.map(drive)])
  background.catch(() => {})
  // The node that is read from may be killed too.
  while (
    await asAdmin(any().node, follow).then(
      () => false,
      () => true,
    )
  )
    await pause(500)
  isOver = true
  await background
  console.log(`${count} Workflows on ${nodes} nodes, through ${done.length} faults`)
  const statusOf = (id: number, isWanted?: (one: { status: string }) => boolean) =>
    any().until(`status,${id}`, isWanted, 'flows')
  for (const id of unfinished()) {
    const lines: string[] = await any().until(`log,${id}`, undefined, 'flows')
    const events = lines.filter((line) => line.includes('wait_completed'))
    console.log([`Workflow ${id}:`, ...events, '...', ...lines.slice(-20)].join('\n'))
    console.log(JSON.stringify(await statusOf(id)), any().log.slice(-1500))
  }
  assert.equal(unfinished(), [])
  for (const [id, { end, undone }] of programs.entries()) {
    const status = await statusOf(id, ({ status }) => /complete|errored/.test(status))
    assert.equal({ error: undefined, ...status }, end, `Workflow ${id}`)
    assert.equal(undoneIn(did[id] ?? []), undone, `Workflow ${id}`)
  }
}
