/**
 * Runs inside workerd as its Workflows service. The binding is workerd's own. Each Workflow is a
 * Durable Object around our engine (workflow/workflow.ts). workerd never evicts such an object, so
 * it closes itself when it has nothing to run.
 */
import { DurableObject, RpcTarget } from 'cloudflare:workers'
import { WorkflowBinding as BundledBinding } from 'workerd-workflows'
import { ExpiryList, expiryListOf, isExpiryList } from './workflow/expiry.ts'
import type { Storage } from './workflow/history.ts'
import type { Link } from './workflow/link.ts'
import { entriesOf, type SubscriptionOptions } from './workflow/subscription.ts'
import { type Retention, Workflow } from './workflow/workflow.ts'

export { default } from 'workerd-workflows'

interface State {
  readonly id: { readonly name?: string }
  readonly storage: Storage
  readonly props: {
    readonly workflowName: string
    readonly workflowClass: { run(event: object, link: object): Promise<unknown> }
  }
  abort(reason: string): void
}

interface Namespace {
  getByName(name: string): Record<string, (...args: unknown[]) => unknown>
}

interface Env {
  readonly WORKFLOWS: Readonly<Record<string, { readonly steps?: number }>>
  readonly [namespace: `workflow:${string}`]: Namespace
}

const CHECK_MS = 250
/** A Workflow is closed after this many checks without a call or a run. */
const IDLE_CHECKS = 4
/** When the instance leaves, running steps get this many checks to end. */
const LEAVE_CHECKS = 12
const CLOSED = 'raft-p2p has closed this Workflow'

/**
 * A Workflow whose object fails or is deleted cannot remove itself from `checkedMs`. It counts as
 * closed after this time without a check.
 */
const SILENT_MS_MAX = 5000

/** With more open Workflows than this, one that has a long wait leaves memory sooner. */
const CROWD = 100

/** When each open Workflow was last checked. */
const checkedMs = new Map<symbol, number>()
let isLeaving = false

function countOpen(): number {
  for (const [key, atMs] of checkedMs) if (Date.now() - atMs > SILENT_MS_MAX) checkedMs.delete(key)
  return checkedMs.size
}

function nextCheck(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, CHECK_MS))
}

/**
 * Closes all Workflows, and lets none run here again. The host asks for that before it hands its
 * objects over to another instance. That hand-over would wait for each run, and would not notice a
 * Workflow that closes during it.
 */
export const Leave = {
  async fetch(): Promise<Response> {
    isLeaving = true
    for (let checks = 0; checks < LEAVE_CHECKS + IDLE_CHECKS && countOpen() > 0; checks++)
      await nextCheck()
    return new Response()
  },
}

/** A call that meets a Workflow as it closes has not run, so it is sent again. */
function reopening(namespace: Namespace | undefined, name: string): Engine {
  const call = async (method: string, args: unknown[]): Promise<unknown> =>
    namespace?.getByName(name)[method]?.(...args)
  return new Proxy({} as Engine, {
    get: (_, method: string) =>
      method === 'then'
        ? undefined
        : (...args: unknown[]) =>
            call(method, args).catch((error) =>
              `${error?.message}`.includes(CLOSED) ? call(method, args) : Promise.reject(error),
            ),
  })
}

export class WorkflowBinding extends BundledBinding {
  constructor(ctx: { readonly props: { readonly workflow: string } }, env: Env) {
    const key = `workflow:${ctx.props.workflow}` as const
    super(ctx, { ...env, [key]: { getByName: (name: string) => reopening(env[key], name) } })
  }
}

/** RPC reaches only the methods of a prototype. */
function targetOf(methods: object): object {
  const own = Object.assign(Object.create(RpcTarget.prototype), methods)
  return Object.setPrototypeOf(new RpcTarget(), own)
}

/** Its methods are those that workerd's binding calls. */
export class Engine extends DurableObject {
  readonly #ctx: State
  readonly #env: Env
  readonly #workflow: Workflow
  #idleChecks = 0
  /** The subscriptions and calls that keep the Workflow open. */
  #users = 0

  constructor(ctx: State, env: Env) {
    super(ctx, env)
    this.#ctx = ctx
    this.#env = env
    const id = ctx.id.name ?? ''
    const { workflowName, workflowClass } = ctx.props
    const linkTo = (run: Link): object =>
      targetOf({
        step: (...args) => run.step(...args),
        state: () => run.state(),
        report: (turn) => run.report(turn),
      } satisfies Link)
    this.#workflow = new Workflow({
      id,
      storage: ctx.storage,
      now: () => Date.now(),
      stepsMax: env.WORKFLOWS[workflowName]?.steps,
      runCode: async (event, run) => workflowClass.run({ ...event, workflowName }, linkTo(run)),
      isLeaving: () => isLeaving,
      isCrowded: () => checkedMs.size > CROWD,
      warn: (text) => console.warn(`the Workflow ${id} ${text}`),
    })
    // The timer of `#closeWhenIdle` would keep the object from moving to another instance.
    if (!isLeaving) void this.#closeWhenIdle()
  }

  /** Each call of the binding begins with this one, except `create` and `destroy`. */
  exists(): boolean {
    this.#used.wake()
    return this.#workflow.history.meta !== undefined
  }

  create(params: unknown, retention?: Retention): void {
    this.#used.create(params, retention)
  }

  status(): object {
    return this.#used.status()
  }

  sendEvent(event: { readonly type: string; readonly payload?: unknown }): void {
    this.#used.sendEvent(event)
  }

  pause(): void {
    this.#used.pause()
  }

  resume(): void {
    this.#used.resume()
  }

  restart(options?: object): void {
    this.#used.restart(options)
  }

  terminate(options?: object): Promise<void> {
    return this.#using(() => this.#workflow.terminate(options))
  }

  destroy(): void {
    // This throws if there is no such Workflow.
    this.#used.status()
    this.#workflow.destroy()
  }

  subscribe(options: SubscriptionOptions = {}): object {
    const entries = entriesOf(this.#used.history, options)
    this.#users++
    return targetOf({ next: () => entries.next(), [Symbol.dispose]: () => this.#users-- })
  }

  alarm(): Promise<void> {
    return this.#using(async () =>
      isExpiryList(this.#ctx.id.name)
        ? new ExpiryList(this.#ctx.storage).expire((id) => this.#named(id).expire())
        : this.#workflow.alarm(),
    )
  }

  /**
   * A finished Workflow calls this on the object that holds its expiry list (workflow/expiry.ts).
   */
  expireAt(id: string, atMs: number): Promise<void> {
    return this.#using(() => new ExpiryList(this.#ctx.storage).add(id, atMs))
  }

  /**
   * The object that holds the Workflow's expiry list calls this. If this machine's clock is behind,
   * the Workflow is listed again.
   */
  async expire(): Promise<void> {
    const { history } = this.#used
    if (history.meta?.isListed) history.update({ isListed: false })
    this.#workflow.wake()
  }

  get #used(): Workflow {
    this.#idleChecks = 0
    return this.#workflow
  }

  #named(name: string): Engine {
    return reopening(this.#env[`workflow:${this.#ctx.props.workflowName}`], name)
  }

  async #using(work: () => Promise<void>): Promise<void> {
    this.#users++
    try {
      await work()
    } finally {
      this.#users--
      this.#idleChecks = 0
    }
  }

  get #mayClose(): boolean {
    if (this.#workflow.isInMemory) this.#idleChecks = 0
    return this.#users === 0 && this.#idleChecks >= (isLeaving ? 1 : IDLE_CHECKS)
  }

  async #closeWhenIdle(): Promise<void> {
    const ctx = this.#ctx
    const key = Symbol()
    const close = (reason: string): void => {
      checkedMs.delete(key)
      // Counting also removes the stale entries of `checkedMs`, so that the map cannot grow without
      // limit.
      countOpen()
      ctx.abort(reason)
    }
    for (let late = 0; late < LEAVE_CHECKS; late += isLeaving ? 1 : 0) {
      checkedMs.set(key, Date.now())
      await nextCheck()
      this.#idleChecks++
      this.#workflow.tick()
      // If this fails, the Workflow keeps its own alarm.
      if (!isLeaving && this.#users === 0) await this.#shareAlarm().catch(() => {})
      if (!this.#mayClose) continue
      await ctx.storage.sync()
      if (this.#mayClose) return close(CLOSED)
    }
    const cut = `the Workflow ${ctx.id.name} is interrupted, because its process stops`
    if (this.#workflow.isWorking) console.warn(`${cut}. Its step runs again`)
    await ctx.storage.sync()
    close(cut)
  }

  async #shareAlarm(): Promise<void> {
    const { history } = this.#workflow
    const { id, expires, isListed } = history.meta ?? {}
    if (id === undefined || expires === undefined || isListed) return
    await this.#named(expiryListOf(expires)).expireAt(id, expires)
    if (history.meta?.expires !== expires) return
    await this.#workflow.dropAlarm()
    // workerd now takes the alarm out of its index, and closing would keep that out of the bucket.
    // The host would then see an alarm that is due, and keep the function awake.
    this.#idleChecks = 0
  }
}
