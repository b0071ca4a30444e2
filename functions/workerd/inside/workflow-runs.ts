/**
 * Runs inside workerd, and hides the closing of a Workflow (workflows.ts) from the function's code.
 * workerd mostly cancels the run then. One that lives on, as beside a `waitUntil` task, would see
 * its step fail, and would run its `catch`.
 */
import workers from 'cloudflare-internal:workers'
import type { Step } from 'workerd-workflows'

type Call = Promise<unknown> & Disposable
type Stub = Record<keyof Step | 'ping', (...args: unknown[]) => Call>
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
  let pings = 0
  const untilKnownOpen = async (): Promise<void> => {
    pings++
    await step.ping().catch(() => new Promise((resolve) => endedSteps.push(resolve)))
    pings--
  }
  const outcomeOf = async (call: Promise<unknown>): Promise<unknown> => {
    const [outcome] = await Promise.allSettled([call])
    // The error cannot tell whose it is: a step may fail because another Workflow was closed.
    // A later result waits too, or it would win a race that it has lost.
    if (outcome.status === 'rejected' || pings > 0) await untilKnownOpen()
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  }
  const target = new workers.RpcTarget()
  // RPC reaches only the methods of a prototype.
  const own: Step = Object.create(workers.RpcTarget.prototype)
  Object.assign(own, { dup: () => target, [Symbol.dispose]() {} })
  for (const name of ['do', 'sleep', 'sleepUntil', 'waitForEvent'] as const)
    own[name] = (...args) => {
      const call = step[name](...args)
      return withMembersOf(call, outcomeOf(call))
    }
  return Object.setPrototypeOf(target, own)
}

/** Keeps `using` and the pipelining of RPC, as in `await step.waitForEvent(...).payload`. */
function withMembersOf(call: Call, outcome: Promise<unknown>): Promise<unknown> {
  // The promise of a call is never reported as an unhandled rejection.
  outcome.catch(() => {})
  Object.assign(outcome, { [Symbol.dispose]: () => call[Symbol.dispose]() })
  const members = new Proxy(Object.create(Promise.prototype), {
    get: (promise, key) => Reflect.get(key in promise ? promise : call, key),
  })
  return Object.setPrototypeOf(outcome, members)
}
