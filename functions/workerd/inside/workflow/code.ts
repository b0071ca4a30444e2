/**
 * Runs beside a Workflow's code, and gives it its `step`. It reports to the engine what the code
 * waits for (link.ts). When the engine ends a run, the open steps never settle, so no `catch` or
 * `finally` of the code runs.
 */
import type { AsyncLocalStorage } from 'node:async_hooks'
import { Awaited, replaceCombinators, unobserved } from './awaited.ts'
import { type Link, STEP_METHODS, STOPPED, type StepMethod } from './link.ts'

type WorkflowClass = new (...args: unknown[]) => { run(event: unknown, step: object): unknown }
type Target = new () => object
/** Inside a step's callback, also after its awaits, it holds the steps of that run. */
export type Callbacks = AsyncLocalStorage<object>

/** A library's proxy may wrap `run` and the step, so each instance is wrapped from outside. */
export function withSteps(
  given: WorkflowClass,
  RpcTarget: Target,
  callbacks: Callbacks,
): WorkflowClass {
  if (typeof given !== 'function') return given
  replaceCombinators()
  return new Proxy(given, {
    construct(_, args) {
      const flow = new given(...args)
      if (typeof flow.run !== 'function') return flow
      const run = (event: unknown, link: Link): Promise<unknown> =>
        new Promise((resolve, reject) => {
          const steps = new Steps(link, callbacks, () => resolve(STOPPED))
          Promise.resolve(flow.run(event, steps.asTarget(RpcTarget))).then(resolve, reject)
          steps.report()
        })
      return new Proxy(flow, { get: (_, key) => (key === 'run' ? run : Reflect.get(flow, key)) })
    },
  })
}

class Steps {
  readonly #link: Link
  readonly #callbacks: Callbacks
  readonly #stop: () => void
  readonly #awaited = new Awaited(() => this.report())
  /** The promises of open steps must stay reachable, or workerd rejects them. */
  readonly #open = new Map<number, unknown>()
  readonly #seen: number[] = []
  #calls = 0
  #isReporting = false

  constructor(link: Link, callbacks: Callbacks, stop: () => void) {
    this.#link = link
    this.#callbacks = callbacks
    this.#stop = stop
  }

  /** Like a stub, the result can be duplicated, disposed, and passed to another Worker. */
  asTarget(RpcTarget: Target): object {
    const target = new RpcTarget()
    // RPC reaches only the methods of a prototype.
    const own = Object.create(RpcTarget.prototype)
    Object.assign(own, { dup: () => target, [Symbol.dispose]() {} })
    for (const method of STEP_METHODS)
      own[method] = (...args: unknown[]) => this.#call(method, args)
    return Object.setPrototypeOf(target, own)
  }

  /** The answer of `isOpen` comes after the code's microtasks, so the report follows its calls. */
  report(): void {
    if (this.#isReporting) return
    this.#isReporting = true
    const send = async (): Promise<void> => {
      if (!(await this.#isOpen())) return
      this.#isReporting = false
      await this.#link.report({ ...this.#awaited.endTurn(), seen: this.#seen.splice(0) })
    }
    send().catch(this.#stop)
  }

  #call(method: StepMethod, args: unknown[]): Promise<unknown> {
    const call = ++this.#calls
    const outcome = new Promise((resolve, reject) => {
      this.#open.set(call, resolve)
      // An error cannot tell whose it is: a step may fail because another Workflow was closed.
      const settle = (how: (result: unknown) => void) => async (result: unknown) => {
        if ((how === reject || result === undefined) && !(await this.#isOpen())) return
        this.#open.delete(call)
        this.#seen.push(call)
        how(result)
      }
      const send = async (): Promise<unknown> =>
        this.#link.step(
          call,
          method,
          args.map((one) => this.#watched(one)),
          this.#callbacks.getStore() === this,
        )
      send().then(settle(resolve), settle(reject))
    })
    const wait = method === 'waitForEvent' ? { call, type: Object(args[1]).type } : undefined
    this.#awaited.addStep(outcome, wait)
    this.report()
    return likeCall(outcome)
  }

  /**
   * A replay skips the callback of a finished step, so it must know which steps that has called.
   */
  #watched(callback: unknown): unknown {
    if (typeof callback !== 'function') return callback
    return (...args: unknown[]): unknown => this.#callbacks.run(this, () => callback(...args))
  }

  async #isOpen(): Promise<boolean> {
    try {
      if (await this.#link.isOpen()) return true
    } catch {
      // The engine's object is closed, and the code has outlived it, as beside a `waitUntil` task.
    }
    this.#stop()
    return false
  }
}

/** Keeps `using` and the pipelining of RPC, as in `await step.waitForEvent(...).payload`. */
function likeCall(promise: Promise<unknown>): Promise<unknown> {
  const memberOf = (key: string): Promise<unknown> => {
    const member = promise.then((value) => Object(value)[key])
    // A library may only probe for the member.
    unobserved(() => member.catch(() => {}))
    return likeCall(member)
  }
  const members = new Proxy(Object.create(Promise.prototype), {
    get: (known, key) =>
      key in known || typeof key === 'symbol' ? Reflect.get(known, key) : memberOf(key),
  })
  return Object.setPrototypeOf(Object.assign(promise, { [Symbol.dispose]() {} }), members)
}
