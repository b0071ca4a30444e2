/**
 * One Workflow in virtual time: the real engine and the real wrapper of the code, with RPC between
 * them, a storage that outlasts the process, and an alarm. Nothing else ever wakes the Workflow.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as microtasksDone } from 'node:timers/promises'
import { withSteps } from '../../../../functions/workerd/inside/workflow/code.ts'
import type { Storage } from '../../../../functions/workerd/inside/workflow/history.ts'
import type { Link } from '../../../../functions/workerd/inside/workflow/link.ts'
import { Workflow } from '../../../../functions/workerd/inside/workflow/workflow.ts'
import { seeded } from '../../../support/founding/founding-world.ts'

type Process = { isAlive: boolean; isLeaving: boolean; workflow: Workflow | null }
type Side = 'code' | 'engine'
// biome-ignore lint/suspicious/noExplicitAny: the code under test is plain JavaScript
export type Code = (step: any, world: any) => Promise<unknown>

const TASKS_MAX = 200_000

export class WorkflowWorld {
  nowMs = Date.UTC(2030, 0)
  code: Code
  /** How often the code has begun, and how many tasks have written to the storage. */
  runs = 0
  commits = 0
  readonly did: string[] = []
  readonly warnings: string[] = []
  readonly stored = new Map<string, unknown>()
  /** A message of RPC takes up to this long. */
  latencyMs = 1
  /** This many of the next calls of `state` fail. */
  failures = 0
  onCommit = (_count: number): void => {}
  onDid = (_text: string): void => {}
  #alarmMs: number | null = null
  #hasWritten = false
  #process: Process = { isAlive: true, isLeaving: false, workflow: null }
  #tasks: { atMs: number; run: () => void }[] = []
  readonly #arrivalMs = { code: 0, engine: 0 }
  readonly #draw: (bound: number) => number

  constructor(code: Code, seed = 1) {
    this.code = code
    this.#draw = seeded(seed)
  }

  /** Opens the object, as a call of the binding does. */
  get workflow(): Workflow {
    const process = this.#process
    process.workflow ??= new Workflow({
      id: 'id',
      storage: this.#storageOf(process),
      now: () => this.nowMs,
      stepsMax: undefined,
      runCode: (event, link) => this.#runCode(process, event, link),
      isLeaving: () => process.isLeaving,
      isCrowded: () => false,
      warn: (text) => this.warnings.push(text),
    })
    return process.workflow
  }

  get isInMemory(): boolean {
    return this.#process.workflow !== null
  }

  /** Reads the storage, and wakes nothing. */
  get status(): object {
    const { status, output = null, error } = Object(this.stored.get('meta'))
    return { status, output, error }
  }

  after(delayMs: number, run: () => void): void {
    const atMs = this.nowMs + delayMs
    this.#tasks.splice(this.#tasks.findLastIndex((one) => one.atMs <= atMs) + 1, 0, { atMs, run })
  }

  /** No alarm fires for `downMs`. */
  kill(downMs = 0): void {
    this.#process.isAlive = false
    this.#process = { isAlive: true, isLeaving: false, workflow: null }
    if (this.#alarmMs !== null) this.#alarmMs = Math.max(this.#alarmMs, this.nowMs + downMs)
  }

  loseAlarm(): void {
    this.#alarmMs = null
  }

  deploy(graceMs = 3000): void {
    const process = this.#process
    process.isLeaving = true
    process.workflow?.wake()
    this.after(graceMs, () => process.isAlive && this.kill())
  }

  /** Runs until the Workflow has finished, for `durationMs`, or until nothing is left to happen. */
  async run(durationMs = Number.POSITIVE_INFINITY): Promise<void> {
    const endMs = this.nowMs + durationMs
    for (let tasks = 0; tasks < TASKS_MAX; tasks++) {
      await microtasksDone()
      if (this.#process.workflow?.isInMemory === false) this.#process.workflow = null
      if (this.#hasWritten) this.onCommit(++this.commits)
      this.#hasWritten = false
      if (Object(this.stored.get('meta')).expires !== undefined) return
      const taskMs = this.#tasks[0]?.atMs ?? Number.POSITIVE_INFINITY
      const nextMs = Math.min(taskMs, this.#alarmMs ?? taskMs)
      if (nextMs === Number.POSITIVE_INFINITY && endMs === nextMs) return
      this.nowMs = Math.max(this.nowMs, Math.min(nextMs, endMs))
      if (nextMs > endMs) return
      if (nextMs === taskMs) this.#tasks.shift()?.run()
      else {
        this.#alarmMs = null
        this.workflow.alarm()
      }
    }
    throw new Error(`the Workflow is still busy after ${TASKS_MAX} tasks`)
  }

  #runCode(process: Process, event: object, link: Link): Promise<unknown> {
    const pause = (ms: number): Promise<void> =>
      new Promise((resolve) => this.after(ms, () => process.isAlive && resolve()))
    const did = (text: string): Promise<void> => {
      this.did.push(text)
      this.onDid(text)
      return pause(this.#draw(4))
    }
    const world = { pause, did, now: () => this.nowMs }
    const { code } = this
    class Flow {
      run(_: unknown, step: object): unknown {
        return code(step, world)
      }
    }
    const { step, state, report } = link
    const methods = {
      step: step.bind(link),
      report: report.bind(link),
      state: () => (this.failures-- > 0 ? Promise.reject(new Error('busy')) : state.call(link)),
    }
    const run = (given: object): unknown =>
      new (withSteps(Flow, class {}, AsyncLocalStorage))().run(event, given)
    this.runs++
    return this.#stub(process, 'code', run)(methods)
  }

  /** Returns what the other side gets for a value of `side`: its functions become stubs. */
  #sent(process: Process, side: Side, value: unknown): unknown {
    if (typeof value === 'function') return this.#stub(process, side, value as () => unknown)
    if (Array.isArray(value)) return value.map((one) => this.#sent(process, side, one))
    if (value?.constructor !== Object) return value
    const entries = Object.entries(value).map(([key, one]) => [key, this.#sent(process, side, one)])
    return Object.fromEntries(entries)
  }

  #stub(process: Process, side: Side, target: (...args: never[]) => unknown) {
    const caller = side === 'code' ? 'engine' : 'code'
    const send = (to: Side, run: () => void): void => {
      this.#arrivalMs[to] = Math.max(
        this.#arrivalMs[to],
        this.nowMs + this.#draw(this.latencyMs + 1),
      )
      this.after(this.#arrivalMs[to] - this.nowMs, () => process.isAlive && run())
    }
    return (...args: unknown[]): Promise<unknown> =>
      new Promise((resolve, reject) =>
        send(side, () => {
          const call = async () => target(...(this.#sent(process, caller, args) as never[]))
          call().then(
            (value) => send(caller, () => resolve(value)),
            (error) => send(caller, () => reject(error)),
          )
        }),
      )
  }

  #storageOf(process: Process): Storage {
    const { stored } = this
    const write = async (change: () => unknown): Promise<void> => {
      if (!process.isAlive) return
      this.#hasWritten = true
      change()
    }
    const setAlarm = (atMs: number | null): Promise<void> =>
      write(() => {
        this.#alarmMs = atMs
      })
    return {
      getAlarm: async () => this.#alarmMs,
      setAlarm,
      deleteAlarm: () => setAlarm(null),
      deleteAll: () => write(() => stored.clear()),
      sync: async () => {},
      sql: { exec: () => ({ toArray: () => [] }) },
      kv: {
        get: <T>(key: string) => structuredClone(stored.get(key)) as T,
        put(key, value) {
          const copy = key.startsWith('l:') ? value : structuredClone(value)
          void write(() => stored.set(key, copy))
        },
        delete: (key) => void write(() => stored.delete(key)),
        list: <T>({ prefix = '', start = '', limit = Number.POSITIVE_INFINITY }) =>
          [...stored.keys()]
            .filter((key) => key.startsWith(prefix) && key >= start)
            .sort()
            .slice(0, limit)
            .map((key): [string, T] => [key, { ...(stored.get(key) as T) }]),
      },
    }
  }
}
