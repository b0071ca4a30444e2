/**
 * Runs inside workerd. It is workerd's Workflows service, with these corrections:
 *
 * - Only its alarm wakes a Workflow whose instance was lost, and during a step the engine sets that
 *   ten minutes ahead. Here it is a few seconds.
 * - workerd never evicts a Workflow. Here one closes itself when it has nothing to run.
 * - The engine ends a run by throwing from its step, into the function's `catch` and log. Here that
 *   step never returns.
 * - Each finished Workflow keeps an alarm until it expires. Here they share one
 *   (workflow-expiry.ts).
 * - A long wait blocks the steps that are listed after it. Here they run (workflow-waits.ts).
 */
import {
  Engine as Bundled,
  WorkflowBinding as BundledBinding,
  type Env,
  type State,
  type Step,
} from 'workerd-workflows'
import { ExpiryList, expiryListOf, isExpiryList } from './workflow-expiry.ts'
import { isAbort, isOfShortSleep, ParallelWaits, type Send } from './workflow-waits.ts'

export { default } from 'workerd-workflows'

const WATCH_MS = 5000
/** In these states user code may be running. */
const BUSY = ['queued', 'running', 'waitingForPause', 'rollingBack']
const CHECK_MS = 250
/** A Workflow is closed after this many checks without a call or a write. */
const IDLE_CHECKS = 4
/** When the instance leaves, running steps get this many checks to end. */
const LEAVE_CHECKS = 12
const CLOSED = 'raft-p2p has closed this Workflow'

/** A Workflow that fails or is deleted cannot say so. It counts as closed after this time. */
const SILENT_MS_MAX = 5000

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
 * Closes all Workflows, and lets none run here again. The host asks for that before a hand-over,
 * which would wait for each run, and would not notice a Workflow that closes during it.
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
function reopening(namespace: Env[string] | undefined, name: string): Engine {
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
    const key = `workflow:${ctx.props.workflow}`
    super(ctx, { ...env, [key]: { getByName: (name: string) => reopening(env[key], name) } })
  }
}

export class Engine extends Bundled {
  #idleChecks = 0
  #alarmMs = Number.POSITIVE_INFINITY
  /** The subscriptions and calls that keep the Workflow open. */
  #users = 0
  #steps = 0
  /** Their promises must stay reachable, or workerd rejects them. */
  readonly #endedSteps: unknown[] = []
  readonly #parallelWaits = new Set<string>()

  constructor(ctx: State, env: Env) {
    super(ctx, env)
    this.#interceptWrites()
    if (ctx.storage.kv.get('meta')?.status === 'rollingBack')
      console.warn(
        `the rollback of the Workflow ${ctx.id.name} was interrupted, and is not resumed`,
      )
    const { workflowClass } = ctx.props
    const run: typeof workflowClass.run = (event, step) => {
      if (isLeaving) return this.#postpone()
      const waits = new ParallelWaits(this.#parallelWaits, ctx.storage.kv, () => this.exists())
      return workflowClass
        .run(event, this.#withoutAborts(step, waits))
        .finally(() => waits.noteProgress())
    }
    Object.defineProperty(ctx, 'props', { value: { ...ctx.props, workflowClass: { run } } })
    // The engine's promise of a postponed run would keep the object from moving.
    if (isLeaving) ctx.waitUntil = () => {}
    else void this.#closeWhenIdle()
  }

  /** Each call of the binding begins with this one, except `create` and `destroy`. */
  override exists(): boolean {
    this.#idleChecks = 0
    return super.exists()
  }

  override create(...args: unknown[]): void {
    // This deletes an expired Workflow of the same id.
    this.exists()
    super.create(...args)
  }

  override destroy(): Promise<void> {
    return this.#using(() => super.destroy())
  }

  override terminate(options: unknown): Promise<void> {
    return this.#using(() => super.terminate(options))
  }

  override subscribe(options: unknown): Disposable {
    const subscription = super.subscribe(options)
    const dispose = subscription[Symbol.dispose].bind(subscription)
    this.#users++
    subscription[Symbol.dispose] = () => {
      this.#users--
      dispose()
    }
    return subscription
  }

  override alarm(): Promise<void> {
    return this.#using(() =>
      isExpiryList(this.ctx.id.name)
        ? new ExpiryList(this.ctx.storage).expire((id) => this.#named(id).expire())
        : super.alarm(),
    )
  }

  /** A finished Workflow calls this on the object that holds its list. */
  expireAt(id: string, atMs: number): Promise<void> {
    return this.#using(() => new ExpiryList(this.ctx.storage).add(id, atMs))
  }

  /** The list calls this. If this machine's clock is behind, the Workflow is listed again. */
  async expire(): Promise<void> {
    const { kv } = this.ctx.storage
    const meta = this.exists() ? kv.get('meta') : undefined
    if (meta?.isListed) kv.put('meta', { ...meta, isListed: false })
  }

  #named(name: string): Engine {
    return reopening(this.env[`workflow:${this.ctx.props.workflowName}`], name)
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

  /**
   * The engine's own methods are private, so this intercepts its writes. An early alarm is
   * harmless.
   */
  #interceptWrites(): void {
    const { storage } = this.ctx
    const { kv } = storage
    const [setAlarm, put] = [storage.setAlarm.bind(storage), kv.put.bind(kv)]
    const isBusy = (): boolean => BUSY.includes(kv.get('meta')?.status ?? '')
    storage.setAlarm = async (atMs) => {
      this.#alarmMs = isBusy() ? Math.min(atMs, Date.now() + WATCH_MS) : atMs
      if (!kv.get('meta')?.isListed) await setAlarm(this.#alarmMs)
    }
    kv.put = (key, value) => {
      if (isOfShortSleep(value)) return
      put(key, value)
      this.#idleChecks = 0
      // When an event ends a wait, the engine keeps the alarm of that wait.
      if (key === 'meta' && isBusy() && this.#alarmMs > Date.now() + WATCH_MS)
        void storage.setAlarm(this.#alarmMs)
    }
  }

  #never(): Promise<never> {
    return new Promise((resolve) => this.#endedSteps.push(resolve))
  }

  /** Leaves the rest of the run to the next instance. */
  #postpone(): Promise<never> {
    void this.ctx.storage.setAlarm(Date.now() + WATCH_MS)
    return this.#never()
  }

  #withoutAborts(step: Step, waits: ParallelWaits): Step {
    // RPC reaches only the methods of a prototype.
    const bundled: Step = Object.getPrototypeOf(step)
    const own: Step = Object.create(bundled)
    // workflow-runs.ts calls this to learn whether the Workflow is still open.
    Object.assign(own, { ping() {} })
    const send: Send = async (name, args) => bundled[name].apply(step, args)
    for (const name of ['do', 'sleep', 'sleepUntil', 'waitForEvent'] as const) {
      own[name] = async (...args) => {
        if (isLeaving) {
          waits.noteProgress()
          return this.#postpone()
        }
        this.#steps++
        try {
          return await waits.call(send, name, args)
        } catch (error) {
          if (isAbort(error)) return this.#never()
          // In the replay before a rollback, a step that never ended must not win a race.
          if ((error as Error | null)?.name === 'WorkflowReplayEnd') await nextCheck()
          throw error
        } finally {
          this.#steps--
        }
      }
    }
    return Object.setPrototypeOf(step, own)
  }

  /** The status stays so from the end of the wait until the next step, with no alarm for that. */
  get #waitsInMemory(): boolean {
    const meta = this.ctx.storage.kv.get('meta')
    return meta?.status === 'waiting' && meta.dormant === undefined
  }

  get #mayClose(): boolean {
    if (this.#users > 0 || this.#idleChecks < (isLeaving ? 1 : IDLE_CHECKS)) return false
    const meta = this.ctx.storage.kv.get('meta')
    if (meta === undefined || meta.status === 'paused') return true
    if (meta.status === 'rollingBack') return false
    if ((meta.expires ?? meta.dormant) !== undefined) return true
    return isLeaving && (meta.status === 'waiting' || this.#steps === 0)
  }

  async #closeWhenIdle(): Promise<void> {
    const [{ ctx }, key] = [this, Symbol()]
    const close = (reason: string): void => {
      checkedMs.delete(key)
      // This also forgets the silent ones, so that the map cannot grow.
      countOpen()
      ctx.abort(reason)
    }
    for (let late = 0; late < LEAVE_CHECKS; late += isLeaving ? 1 : 0) {
      checkedMs.set(key, Date.now())
      await nextCheck()
      this.#idleChecks++
      if (!this.#mayClose) continue
      // If this fails, as at an instance of 0.4.0, the Workflow keeps its own alarm.
      if (!isLeaving) await this.#shareAlarm().catch(() => {})
      else if (this.#waitsInMemory) await ctx.storage.setAlarm(Date.now() + WATCH_MS)
      await ctx.storage.sync()
      if (this.#mayClose) return close(CLOSED)
    }
    const cut = `the Workflow ${ctx.id.name} is interrupted, because its process stops`
    console.warn(cut)
    close(cut)
  }

  async #shareAlarm(): Promise<void> {
    const { storage } = this.ctx
    const meta = storage.kv.get('meta')
    if (meta?.expires === undefined || meta.isListed) return
    await this.#named(expiryListOf(meta.expires)).expireAt(meta.id, meta.expires)
    if (storage.kv.get('meta')?.expires !== meta.expires) return
    storage.kv.put('meta', { ...meta, isListed: true })
    this.#alarmMs = Number.POSITIVE_INFINITY
    await storage.deleteAlarm()
  }
}
