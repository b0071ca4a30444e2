/**
 * Runs inside workerd before the function's code (config/main-module.ts). It counts the unfinished
 * `waitUntil` tasks, which workerd neither reports nor waits for when it stops.
 */
import workers from 'cloudflare-internal:workers'
import type { WorkReport } from '../open-work.ts'
import { classWithCauses, fullStackOf, handlersWithCauses } from './causes.ts'
import { type Context, extendLease, serverEnds, startServer, untilLeased } from './kept-server.ts'
import { countUncaught, logUncaughtErrors } from './uncaught-log.ts'
import { withSteps } from './workflow/code.ts'

export { withAlarmRetries } from './alarm-retries.ts'
export { classWithCauses } from './causes.ts'
export { withAnnouncedDeletes } from './facet-deletes.ts'
export { asServer } from './kept-server.ts'

type Given = Parameters<typeof withSteps>

export function asWorkflow(given: Given[0], Storage: Given[2]): unknown {
  return withSteps(given, workers.RpcTarget, Storage)
}

/** An export may also be a constant or a helper, which stays as it is. */
export function asEntrypoint(given: unknown): unknown {
  if (typeof given === 'function')
    return given.prototype instanceof workers.WorkerEntrypoint
      ? classWithCauses(given as never)
      : given
  return handlersWithCauses(given)
}

/** A task whose request was cancelled never settles, so it is forgotten after this time. */
const TASK_MS_MAX = 15 * 60_000

const tasks = new Set<{ readonly startMs: number }>()
let lastStartMs = 0
let countsContexts = false

function countTasksOf(owner: typeof workers): void {
  const { waitUntil } = owner
  owner.waitUntil = function (work) {
    // The work may be a query builder, which runs its query at each call of `then`. Converting it
    // to a promise calls `then` only once.
    const promise = Promise.resolve(work)
    // This handler adds the causes to the error's stack. It must be attached before workerd's own
    // handler, which logs the error.
    promise.catch(fullStackOf)
    waitUntil.call(this, promise)
    lastStartMs = Date.now()
    const task = { startMs: lastStartMs }
    const settled = (): boolean => tasks.delete(task)
    tasks.add(task)
    promise.catch(countUncaught).then(settled, settled)
  }
}

logUncaughtErrors()
countTasksOf(workers)

/** The function may replace the global. */
const { Response } = globalThis

/** The entrypoint that answers the host's pings. */
export const report = {
  async fetch({ url }: Request, _env: unknown, ctx: Context): Promise<Response> {
    const [path, untilMs] = url.slice('http://report'.length).split('?')
    if (untilMs) extendLease(Number(untilMs))
    if (path === '/leased') return untilLeased().then(() => new Response())
    const isListening = path === '/start' && (await startServer(ctx))
    // `ctx.waitUntil` must be wrapped too, and its prototype can be reached only from an instance.
    // The first ping comes before any request, so no task is missed.
    if (!countsContexts) countTasksOf(Object.getPrototypeOf(ctx))
    countsContexts = true
    const nowMs = Date.now()
    for (const task of tasks) if (nowMs - task.startMs > TASK_MS_MAX) tasks.delete(task)
    return Response.json({
      tasks: tasks.size,
      serverEnds: serverEnds(),
      isListening,
      newestAgeMs: nowMs - lastStartMs,
    } satisfies WorkReport)
  },
}
