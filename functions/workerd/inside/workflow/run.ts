/**
 * One run of a Workflow's code, from its start (rule 70).
 *
 * The code gets one *outcome*, the result or error of a step, at a time, and reports when it has
 * reacted to it. Each outcome is stored with its position first, and a replay hands them out in
 * that order, so each race has the same winner again. A sleep or a wait ends only when the code has
 * all earlier outcomes, because only then is it known which waits have lost.
 *
 * After a deploy, the code may no longer reach a stored step. A replay waits for that step only for
 * a while (GAP_MS), and then hands out the earliest stored outcome that the code has asked for. It
 * does not wait at all for:
 *
 * - a step that another step's callback has called, because a replay skips that callback;
 * - an outcome that the code has evidently passed, because it has called a step that first followed
 *   that outcome;
 * - an outcome that workerd's bundled engine has stored, because that has no stored position.
 *
 * A rollback in a new process first replays the stored outcomes, to get the rollback handlers
 * again. In that replay, steps without an outcome never settle.
 */
import { Attempts } from './attempts.ts'
import { fatal, markPassedOn, revived, storedError, timedOut } from './errors.ts'
import {
  type History,
  hasEnded,
  type Rest,
  type StepRecord,
  type StepType,
  stepNameOf,
} from './history.ts'
import type { Link, StepMethod, Turn } from './link.ts'
import {
  type Callback,
  dispose,
  hasValidForm,
  msOf,
  type StepConfig,
  withDefaults,
} from './options.ts'
import { storedStream } from './streams.ts'

/** `replay` hands out only stored outcomes, and `hold` only lets running attempts end. */
export type Mode = 'go' | 'replay' | 'hold'

export interface Handler {
  readonly rollback: Callback
  readonly rollbackConfig: Partial<StepConfig> | undefined
  /** The configuration of the step itself. */
  readonly config: StepConfig
}

export interface RunParts {
  readonly history: History
  readonly stepsMax: number
  /** Called when the run's state has changed. An error, if given, ends the whole Workflow. */
  readonly changed: (fatal?: unknown) => void
}

interface Call {
  readonly id: number
  readonly key: string
  readonly record: StepRecord
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
  attempts?: Attempts
  wait?: { readonly type: string; readonly timeoutMs: number }
  /** The original of a failure in this run, which has a stack. */
  error?: unknown
}

/**
 * A replay waits this long for the code to reach the next stored step. After that the code counts
 * as changed.
 */
const GAP_MS = 1000
/**
 * Replaces GAP_MS while the code is known to await something that is not a step. `#waits` uses it
 * too.
 */
const BUSY_MS = 30_000
const NEVER = Number.POSITIVE_INFINITY

export class Run implements Link {
  /** The rollback handlers, by the keys of their steps. */
  readonly handlers = new Map<string, Handler>()
  /** When the code last did something. */
  activeMs: number
  /** Whether a step has ended in this run, which is then more than a replay. */
  hasAdvanced = false
  readonly #parts: RunParts
  readonly #history: History
  readonly #calls = new Map<number, Call>()
  readonly #counts = new Map<string, number>()
  /** The positions of the stored outcomes that the code has not got yet. The next one is last. */
  #expected: number[]
  readonly #missingOrders: ReadonlyMap<string, number>
  #lastOrder: number
  #steps = 0
  /** When the last outcome that the code has got was stored. A replay sees the same times. */
  #reachedMs: number
  /** It is null until the code has reported on its last call and its last outcome. */
  #turn: Turn | null = null
  /** The outcome to which the code is reacting. */
  #unseen: Call | null = null
  #busySinceMs = NEVER
  #hasSkipped = false
  #isOpen = true

  constructor(parts: RunParts) {
    const { history } = parts
    this.#parts = parts
    this.#history = history
    this.activeMs = history.now()
    this.#reachedMs = history.meta?.created ?? 0
    const steps = history.steps()
    this.#missingOrders = history.missingOrders(steps)
    this.#expected = steps.flatMap(([, { order, isNested }]) => (isNested ? [] : (order ?? [])))
    this.#expected.sort((a, b) => b - a)
    this.#lastOrder = steps.reduce((last, [, { order = 0 }]) => Math.max(last, order), 0)
  }

  async state(): ReturnType<Link['state']> {
    if (!this.#isOpen) return 'closed'
    return this.#ready === undefined ? 'open' : 'ready'
  }

  async report(turn: Turn): Promise<void> {
    if (!this.#isOpen || (this.#unseen !== null && !turn.seen.includes(this.#unseen.id))) return
    this.activeMs = this.#history.now()
    this.#busySinceMs = turn.isBusy ? Math.min(this.#busySinceMs, this.activeMs) : NEVER
    this.#unseen = null
    this.#turn = turn
    this.#parts.changed()
  }

  step(id: number, method: StepMethod, args: unknown[], isInCallback: boolean): Promise<unknown> {
    if (!this.#isOpen) return Promise.resolve()
    this.#turn = null
    const outcome = new Promise((resolve, reject) => {
      const open = (type: StepType, first: () => Partial<StepRecord>): Call => {
        const fields = (): Partial<StepRecord> => ({ ...first(), ...this.#origin(isInCallback) })
        const call = { id, resolve, reject, ...this.#recordOf(type, `${args[0]}`, fields) }
        this.#calls.set(id, call)
        return call
      }
      if (method === 'do') this.#do(open, args)
      else if (method === 'waitForEvent') this.#waitForEvent(open, args[1])
      else open('sleep', () => this.#sleep(method, args[1]))
    })
    outcome.catch(markPassedOn)
    // A step begins at once, because the code may end without awaiting it.
    if (this.#calls.get(id)?.attempts?.dueMs === 0) this.#parts.changed()
    return outcome
  }

  get attempts(): Attempts[] {
    return [...this.#calls.values()].flatMap(({ attempts }) => attempts ?? [])
  }

  /** Whether the code has all stored outcomes that it will ask for. */
  get #hasCaughtUp(): boolean {
    return this.#turn !== null && this.#expected.length === 0
  }

  /** When a replay stops waiting for the code to reach another step. */
  get gapEndMs(): number {
    if (this.#turn === null) return NEVER
    // Code that has skipped one stored step may skip thousands, so the replay waits less for
    // further ones.
    const [busyMs, idleMs] = this.#hasSkipped && this.#next ? [GAP_MS, 0] : [BUSY_MS, GAP_MS]
    return this.activeMs + (this.#turn.isBusy ? busyMs : idleMs)
  }

  get isBusy(): boolean {
    return this.#turn?.isBusy !== false
  }

  /** Returns what the steps wait for, or null if they have work or there are none. */
  get waiting(): Rest | null {
    if (!this.#hasCaughtUp || this.#calls.size === 0) return null
    if (this.attempts.some(({ isRunning }) => isRunning)) return null
    return { untilMs: this.dueMs, types: this.#waits.map(({ wait }) => wait?.type as string) }
  }

  /** When `advance` has something to do, unless the code or an event comes first. */
  get dueMs(): number {
    if (this.#expected.length > 0) return this.gapEndMs
    let dueMs = NEVER
    for (const { attempts, record } of this.#calls.values())
      dueMs = Math.min(dueMs, attempts?.dueMs ?? (this.#turn ? (record.deadline ?? NEVER) : NEVER))
    return dueMs
  }

  advance(mode: Mode): void {
    if (mode !== 'hold' && this.#turn !== null && !this.#handOutStored()) {
      this.#skipUnreached()
      if (!this.#handOutStored() && mode === 'go' && this.#hasCaughtUp) this.#endEarliest()
    }
    for (const attempts of this.attempts)
      attempts.advance(mode === 'go' && this.#expected.length === 0)
    // A step that has crashed too often ends without an attempt.
    if (mode !== 'hold' && this.#turn !== null) this.#handOutStored()
  }

  abandonSteps(): void {
    for (const call of this.#calls.values()) {
      call.attempts?.abandon()
      delete call.attempts
    }
  }

  end(): void {
    this.#isOpen = false
    this.abandonSteps()
    for (const { resolve } of this.#calls.values()) resolve(undefined)
    for (const { rollback, rollbackConfig } of this.handlers.values())
      for (const stub of [rollback, rollbackConfig?.retries?.delay]) dispose(stub)
  }

  get #isReplayOnly(): boolean {
    return this.#history.meta?.status === 'rollingBack'
  }

  /**
   * The waits that may take an event, in order of priority. A wait that has lost its race normally
   * takes none. But if the code has long been awaiting something that is not a step, it may depend
   * on such a wait, as when it polls a variable that the wait sets.
   */
  get #waits(): Call[] {
    const { lost = [], sidelined = [] } = this.#turn ?? {}
    const isStuck =
      this.#history.now() >= this.#busySinceMs + BUSY_MS &&
      !this.attempts.some(({ isRunning }) => isRunning)
    const losers = new Set([...lost, ...sidelined])
    return [
      ...[...this.#calls.values()].filter(({ id, wait }) => wait !== undefined && !losers.has(id)),
      ...(isStuck ? sidelined.flatMap((id) => this.#calls.get(id) ?? []) : []),
    ]
  }

  #origin(isInCallback: boolean): Partial<StepRecord> {
    if (isInCallback) return { isNested: true }
    const order = this.#unseen?.record.order
    return order === undefined ? {} : { after: order }
  }

  #recordOf(
    type: StepType,
    name: string,
    first: () => Partial<StepRecord>,
  ): Pick<Call, 'key' | 'record'> {
    const count = (this.#counts.get(`${type}:${name}`) ?? 0) + 1
    this.#counts.set(`${type}:${name}`, count)
    const history = this.#history
    const key = `s:${type}:${count}:${name}`
    const stored = history.step(key)
    if (stored !== undefined) return { key, record: stored }
    if (this.#isReplayOnly) return { key, record: { ord: 0, type, name, count } }
    const { eventType, ...fields } = first() as Partial<StepRecord> & { eventType?: string }
    const record = { ...history.newStep(type, name, count), ...fields }
    history.putStep(key, record)
    const stepName = stepNameOf(record)
    const durationMs = (record.deadline ?? 0) - history.now()
    if (type === 'waitForEvent') history.log('wait_started', { stepName, eventType })
    if (type === 'sleep' && !hasEnded(record))
      history.log('sleep_started', { stepName, durationMs: Math.max(durationMs, 0) })
    return { key, record }
  }

  #do(open: (type: StepType, first: () => object) => Call, [name, ...args]: unknown[]): void {
    const [given, callback, undo] = typeof args[0] === 'function' ? [{}, ...args] : args
    if (typeof callback !== 'function') throw fatal(`Step "${name}" requires a callback function`)
    if (typeof name === 'string' ? name.length > 256 || /[^ -\uffff]/.test(name) : name == null)
      throw fatal(`Step name "${name}" exceeds max length (256 chars) or invalid characters found`)
    if (!hasValidForm(given))
      throw fatal(
        `Step config for "${name}" is in a invalid format. See https://developers.cloudflare.com/workflows/build/sleeping-and-retrying/`,
      )
    const { history, stepsMax, changed } = this.#parts
    if (++this.#steps > stepsMax)
      throw fatal(
        `The limit of ${stepsMax} steps has been reached. This limit can be changed in your worker configuration.`,
      )
    const config = withDefaults(given as Partial<StepConfig> | undefined)
    const handler = handlerOf(undo, config)
    const call = open('do', () => ({}))
    const { key, record } = call
    if (handler !== null) this.handlers.set(key, handler)
    if (hasEnded(record) || this.#isReplayOnly) return
    // The first attempt stores this, so a step that never began is not rolled back.
    if (handler !== null) record.hasRollback = true
    call.attempts = new Attempts({
      history,
      key,
      record,
      config,
      changed,
      prefix: '',
      call: (context) => callback(context),
      end: (fields, error) => this.#store(Object.assign(call, { error }), fields),
    })
  }

  /**
   * Returns the record of a new sleep. `sleepUntil` refuses a time in the past, unless that has
   * passed only since the code's last outcome, as during an outage.
   */
  #sleep(method: StepMethod, given: unknown): Partial<StepRecord> {
    const nowMs = this.#history.now()
    if (method === 'sleep') return { deadline: nowMs + Math.max(msOf(given), 0) }
    const deadline = +new Date(given as number) || Number(given)
    if (Number.isNaN(deadline)) throw new TypeError(`sleepUntil needs a time, but got "${given}"`)
    if (deadline >= Math.min(nowMs, this.#reachedMs)) return { deadline }
    const message = "You can't sleep until a time in the past, time-traveler"
    return { error: { name: 'Error', message }, order: ++this.#lastOrder, endedMs: nowMs }
  }

  #waitForEvent(open: (type: StepType, first: () => object) => Call, options: unknown): void {
    const { type, timeout } = Object(options)
    // Cloudflare treats a timeout of 0 as the default. Here it times out at once, so programs may
    // use 0 to poll.
    const timeoutMs = timeout === 0 ? 0 : msOf(timeout || '24 hours')
    const first = (): object => ({ deadline: this.#history.now() + timeoutMs, eventType: type })
    open('waitForEvent', first).wait = { type, timeoutMs }
  }

  #store({ key, record }: Call, fields: Partial<StepRecord>): void {
    const end = { endedMs: this.#history.now(), ...fields, order: ++this.#lastOrder }
    this.#history.putStep(key, { ...record, ...end })
    Object.assign(record, end)
    this.hasAdvanced = true
  }

  /**
   * Ends the sleep or wait that is due first. After an outage several may be due, and they end in
   * the order that they would have had without it.
   */
  #endEarliest(): void {
    const history = this.#history
    const waits = this.#waits
    let due: Call | undefined
    let dueMs = NEVER
    for (const call of this.#calls.values()) {
      const { deadline = NEVER } = call.record
      if (deadline <= history.now() && deadline < dueMs) [due, dueMs] = [call, deadline]
    }
    const [key, event] = history.oldestEvent(waits.map(({ wait }) => wait?.type as string)) ?? []
    const taker = waits.find(({ wait }) => wait?.type === event?.type)
    const log = (type: string, { record }: Call): void =>
      history.log(type, { stepName: stepNameOf(record) })
    if (key !== undefined && taker !== undefined && Number(event?.timestamp) <= dueMs) {
      this.#store(taker, { done: true, value: event })
      history.delete(key)
      log('wait_completed', taker)
    } else if (due?.wait !== undefined) {
      this.#store(due, { error: storedError(timedOut(due.wait.timeoutMs)), endedMs: dueMs })
      log('wait_timed_out', due)
    } else if (due !== undefined) {
      this.#store(due, { done: true, endedMs: dueMs })
      log('sleep_completed', due)
    }
  }

  #orderOf({ key, record }: Call): number {
    return record.order ?? this.#missingOrders.get(key) ?? 0
  }

  /** The earliest stored outcome that the code has asked for. */
  get #next(): Call | undefined {
    let next: Call | undefined
    for (const call of this.#calls.values())
      if (
        hasEnded(call.record) &&
        (next === undefined || this.#orderOf(call) < this.#orderOf(next))
      )
        next = call
    return next
  }

  /**
   * Stops expecting the stored outcomes that changed code has skipped, and keeps the later ones so
   * that later races have the same winners. It normally waits until `gapEndMs` first. That is not
   * needed if the code has already called a step that once followed such an outcome.
   */
  #skipUnreached(): void {
    if (this.#expected.length === 0) return
    const next = this.#next
    const asked = next === undefined ? NEVER : this.#orderOf(next)
    const isGapOver = this.#history.now() >= this.gapEndMs
    const passed = isGapOver ? NEVER : (next?.record.after ?? 0)
    this.#hasSkipped ||= isGapOver
    this.#expected = this.#expected.filter((order) => order >= asked || order > passed)
  }

  /** The stored outcome that the code gets next, unless an earlier one is still expected. */
  get #ready(): Call | undefined {
    const next = this.#next
    return next && this.#orderOf(next) <= (this.#expected.at(-1) ?? NEVER) ? next : undefined
  }

  #handOutStored(): boolean {
    const next = this.#ready
    if (next === undefined) return false
    if (this.#orderOf(next) === this.#expected.at(-1)) this.#expected.pop()
    const { id, key, record, resolve, reject } = next
    this.#calls.delete(id)
    this.#turn = null
    this.#unseen = next
    this.#reachedMs = record.endedMs ?? NEVER
    if (record.error !== undefined) reject(next.error ?? revived(record.error))
    else if (record.stream) resolve(storedStream(this.#history.storage, key, record.stream))
    else resolve(record.value)
    return true
  }
}

/** RPC disposes the functions of a call when that returns, so they are duplicated. */
function handlerOf(given: unknown, config: StepConfig): Handler | null {
  if (!given) return null
  const { rollback, rollbackConfig } = given as Handler
  if (typeof rollback !== 'function')
    throw new TypeError(`"rollback" must be a function, but is ${typeof rollback}`)
  const { retries } = rollbackConfig ?? {}
  if (typeof retries?.delay === 'function')
    Object.assign(retries, { delay: retries.delay.dup?.() ?? retries.delay })
  return { rollback: rollback.dup?.() ?? rollback, rollbackConfig, config }
}
