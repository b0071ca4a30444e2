/**
 * Runs beside a Workflow's code, and gives it its `step`. It reports to the engine what the code
 * waits for (link.ts). When the engine ends a run, the open steps never settle, so no `catch` or
 * `finally` of the code runs.
 *
 * An AsyncLocalStorage tells which run and which callback the code is in, so a function with
 * Workflows always gets the compatibility flag `nodejs_als`.
 */
import type { AsyncLocalStorage } from 'node:async_hooks'
import { fullStackOf, keepingCauses } from '../causes.ts'
import { Awaited, replaceCombinators } from './awaited.ts'
import { type Link, STEP_METHODS, STOPPED, type StepMethod } from './link.ts'

type WorkflowClass = new (...args: unknown[]) => { run(event: unknown, step: object): unknown }
type Target = new () => object
/** It tells which run the code belongs to, also after its awaits. */
type Scopes = AsyncLocalStorage<{ readonly steps: Steps; readonly isCallback: boolean }>

const UNTRACED = { lost: [], sidelined: [], isBusy: true }

let shared: Scopes | undefined

/** A library's proxy may wrap `run` and the step, so each instance is wrapped from outside. */
export function withSteps(
  given: WorkflowClass,
  RpcTarget: Target,
  Storage: typeof AsyncLocalStorage,
): WorkflowClass {
  if (typeof given !== 'function') return given
  const scopes = sharedScopes(Storage)
  return new Proxy(given, {
    construct(_, args) {
      const flow = new given(...args)
      if (typeof flow.run !== 'function') return flow
      const run = (event: unknown, link: Link): Promise<unknown> =>
        new Promise((resolve, reject) => {
          const steps = new Steps(link, scopes, () => resolve(STOPPED))
          const step = steps.asTarget(RpcTarget)
          const result = scopes.run({ steps, isCallback: false }, () => flow.run(event, step))
          steps.awaited.addRun(result).then(resolve, (error) => {
            fullStackOf(error)
            reject(error)
          })
          steps.report()
        })
      return new Proxy(flow, { get: (_, key) => (key === 'run' ? run : Reflect.get(flow, key)) })
    },
  })
}

/** All classes share the scopes, because the combinators are global. */
function sharedScopes(Storage: typeof AsyncLocalStorage): Scopes {
  if (shared !== undefined) return shared
  replaceCombinators((isRace) => {
    const { steps, isCallback } = shared?.getStore() ?? {}
    // A step's callback may use many combinators for work of its own, which need no tracing. So in
    // a callback only races are traced, until the Workflow has a wait for an event.
    return steps && (!isCallback || isRace || steps.awaited.hasWaits) ? steps.awaited : null
  })
  shared = new Storage()
  return shared
}

class Steps {
  readonly awaited = new Awaited(() => this.report())
  readonly #link: Link
  readonly #scopes: Scopes
  readonly #stop: () => void
  /** The promises of open steps must stay reachable, or workerd rejects them. */
  readonly #open = new Map<number, unknown>()
  readonly #seen: number[] = []
  #calls = 0
  #isReporting = false

  constructor(link: Link, scopes: Scopes, stop: () => void) {
    this.#link = link
    this.#scopes = scopes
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

  /**
   * Tells the engine what the code waits for. The answer of `state` arrives after the code's
   * pending microtasks have run, so the report comes after the calls that those make.
   */
  report(): void {
    if (this.#isReporting) return
    this.#isReporting = true
    const send = async (): Promise<void> => {
      const calls = this.#calls
      const state = await this.#state()
      if (state === 'closed') return
      // The engine has answered before it got the newest call, and may have that call's outcome
      // ready. So it is asked again.
      if (state === 'open' && calls !== this.#calls) return await send()
      this.#isReporting = false
      const seen = this.#seen.splice(0)
      // If the next outcome is ready, no traces are taken. A replay would otherwise trace each wait
      // that has lost its race again after each of thousands of outcomes.
      await this.#link.report({
        ...(state === 'ready' ? UNTRACED : await this.awaited.look()),
        seen,
      })
    }
    send().catch(this.#stop)
  }

  #call(method: StepMethod, args: unknown[]): Promise<unknown> {
    const call = ++this.#calls
    const scope = this.#scopes.getStore()
    const outcome = new Promise((resolve, reject) => {
      this.#open.set(call, resolve)
      // An error or an empty result may mean that this run was closed. The error itself cannot
      // tell, because a step may also fail when another Workflow was closed. So the engine is
      // asked.
      const settle = (how: (result: unknown) => void) => async (result: unknown) => {
        if ((how === reject || result === undefined) && (await this.#state()) === 'closed') return
        this.#open.delete(call)
        this.#seen.push(call)
        how(result)
      }
      const send = async (): Promise<unknown> =>
        this.#link.step(
          call,
          method,
          args.map((one) => this.#watched(one)),
          scope?.steps === this && scope.isCallback,
        )
      send().then(settle(resolve), settle(reject))
    })
    this.awaited.addStep(outcome, method === 'waitForEvent' ? call : undefined)
    return likeCall(outcome)
  }

  /**
   * Runs a callback in a scope that marks the steps that it calls as nested. A replay skips the
   * callback of a finished step, so it must not wait for those.
   */
  #watched(callback: unknown): unknown {
    if (typeof callback !== 'function') return callback
    const scope = { steps: this, isCallback: true }
    return (...args: unknown[]): unknown =>
      this.#scopes.run(scope, () => keepingCauses(() => callback(...args)))
  }

  async #state(): ReturnType<Link['state']> {
    try {
      const state = await this.#link.state()
      if (state !== 'closed') return state
    } catch {
      // The engine's object is closed, and the code has outlived it, as beside a `waitUntil` task.
    }
    this.#stop()
    return 'closed'
  }
}

/** Keeps `using` and the pipelining of RPC, as in `await step.waitForEvent(...).payload`. */
function likeCall(promise: Promise<unknown>): Promise<unknown> {
  const memberOf = (key: string): Promise<unknown> => {
    const member: Promise<unknown> = promise
      .then((value) => Object(value)[key])
      .catch((error) => {
        // A library may read the member without awaiting it, which must not cause an unhandled
        // rejection. This `catch` is added only now, because a second reaction would end the async
        // stack traces (awaited.ts).
        member.catch(() => {})
        throw error
      })
    return likeCall(member)
  }
  const members = new Proxy(Object.create(Promise.prototype), {
    get: (known, key) =>
      key in known || typeof key === 'symbol' ? Reflect.get(known, key) : memberOf(key),
  })
  return Object.setPrototypeOf(Object.assign(promise, { [Symbol.dispose]() {} }), members)
}
