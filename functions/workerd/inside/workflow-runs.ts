/**
 * Runs inside workerd, and hides the closing of a Workflow (workflows.ts) from the function's code.
 * workerd mostly cancels the run then. One that lives on, as beside a `waitUntil` task, would see
 * its step fail, and would run its `catch`.
 */
import workers from 'cloudflare-internal:workers'
import type { Step } from 'workerd-workflows'
import { CLOSED, INTERRUPTED, STEP_METHODS } from './workflow-names.ts'

type Run = (event: unknown, step: Step) => unknown
type WorkflowClass = new (...args: unknown[]) => { readonly run: Run }

/** A library's proxy may wrap `run` and the step, so each instance is wrapped from outside. */
export function withHiddenClosing(given: WorkflowClass): WorkflowClass {
  if (typeof given !== 'function') return given
  return new Proxy(given, {
    construct(_, args) {
      const flow = new given(...args)
      if (typeof flow.run !== 'function') return flow
      const run: Run = (event, step) => flow.run(event, withoutClosing(step))
      return new Proxy(flow, { get: (_, key) => (key === 'run' ? run : Reflect.get(flow, key)) })
    },
  })
}

/** Like the stub, the result can be duplicated, disposed, and passed to another Worker. */
function withoutClosing(step: Step): Step {
  const target = new workers.RpcTarget()
  // RPC reaches only the methods of a prototype.
  const own: Step = Object.create(workers.RpcTarget.prototype)
  Object.assign(own, { dup: () => target, [Symbol.dispose]() {} })
  for (const name of STEP_METHODS) {
    own[name] = async (...args) => {
      try {
        return await step[name](...args)
      } catch (error) {
        const message = `${(error as Error | null)?.message}`
        if (message !== CLOSED && !message.endsWith(INTERRUPTED)) throw error
        return new Promise(() => {})
      }
    }
  }
  return Object.setPrototypeOf(target, own)
}
