/**
 * Runs inside workerd, and hides the closing of a Workflow (workflows.ts) from the function's code.
 * workerd mostly cancels the run then. One that lives on, as beside a `waitUntil` task, would see
 * its step fail, and would run its `catch`.
 */
import workers from 'cloudflare-internal:workers'
import type { Step } from 'workerd-workflows'

type Stub = Record<keyof Step | 'ping', (...args: unknown[]) => Promise<unknown>>
type WorkflowClass = new (...args: unknown[]) => { run(event: unknown, step: object): unknown }

/** A library's proxy may wrap `run` and the step, so each instance is wrapped from outside. */
export function withHiddenClosing(given: WorkflowClass): WorkflowClass {
  if (typeof given !== 'function') return given
  return new Proxy(given, {
    construct(_, args) {
      const flow = new given(...args)
      if (typeof flow.run !== 'function') return flow
      const run = (event: unknown, step: Stub): unknown => flow.run(event, withoutClosing(step))
      return new Proxy(flow, { get: (_, key) => (key === 'run' ? run : Reflect.get(flow, key)) })
    },
  })
}

/** Like the stub, the result can be duplicated, disposed, and passed to another Worker. */
function withoutClosing(step: Stub): object {
  /** Their promises must stay reachable, or workerd rejects them. */
  const endedSteps: unknown[] = []
  // The error cannot tell whose it is: a step may fail because another Workflow was closed.
  const failed = (error: unknown): Promise<unknown> =>
    step.ping().then(
      () => Promise.reject(error),
      () => new Promise((resolve) => endedSteps.push(resolve)),
    )
  const target = new workers.RpcTarget()
  // RPC reaches only the methods of a prototype.
  const own: Step = Object.create(workers.RpcTarget.prototype)
  Object.assign(own, { dup: () => target, [Symbol.dispose]() {} })
  for (const name of ['do', 'sleep', 'sleepUntil', 'waitForEvent'] as const)
    own[name] = (...args) => catching(step[name](...args), failed)
  return Object.setPrototypeOf(target, own)
}

/** Like `catch`, but keeps the pipelining of RPC, as in `await step.waitForEvent(...).payload`. */
function catching(call: Promise<unknown>, failed: (error: unknown) => unknown): Promise<unknown> {
  const caught = call.catch(failed)
  // The promise of a call is never reported as an unhandled rejection.
  caught.catch(() => {})
  const members = new Proxy(Object.create(Promise.prototype), {
    get: (promise, key) => Reflect.get(key in promise ? promise : call, key),
  })
  return Object.setPrototypeOf(caught, members)
}
