/**
 * The engine of one Workflow. It needs only a storage, a clock and a way to run the code, so tests
 * run it without workerd.
 *
 * Every call, alarm and outcome ends in `wake`, which does what is due and then sets the alarm. So
 * each commit that leaves work to do also holds a wake-up for it (rule 70).
 *
 *   the Workflow                        its alarm
 *   runs code, in a step or outside     within 5 s
 *   waits for a step, and also for      as far ahead as the code has been silent, from 5 s to
 *   something that is not a step        5 minutes
 *   waits for up to a minute            at the first deadline
 *   waits longer                        after LINGER_MS, to leave memory; then at the first deadline
 *   is paused                           none
 *
 * This file has the statuses, the binding's calls and the alarm. run.ts decides which outcome the
 * code gets next, attempts.ts and rollback.ts call its callbacks, and history.ts stores the keys.
 * code.ts and awaited.ts run beside the app's code, and report what it waits for.
 */
import type { Attempts } from './attempts.ts'
import { errorOf, refusal, reportedError, revived, storedError, terminatedAs } from './errors.ts'
import { History, hasEnded, type Meta, type Rest, type Storage, stepNameOf } from './history.ts'
import { type Link, STOPPED } from './link.ts'
import { type Duration, dispose, exactMsOrNaN, msOf } from './options.ts'
import { Rollback } from './rollback.ts'
import { Run } from './run.ts'
import { deleteStream } from './streams.ts'

export interface WorkflowParts {
  readonly id: string
  readonly storage: Storage
  readonly now: () => number
  readonly stepsMax: number | undefined
  readonly runCode: (event: object, link: Link) => Promise<unknown>
  /** Whether the process is about to stop. Nothing new begins then. */
  readonly isLeaving: () => boolean
  /** Whether the process has so many Workflows in memory that none should linger. */
  readonly isCrowded: () => boolean
  readonly warn: (text: string) => void
}

export interface Retention {
  readonly successRetention?: Duration
  readonly errorRetention?: Duration
}

export interface StepAddress {
  readonly name: string
  readonly count?: number
  readonly type?: string
}

/**
 * While the code runs, the alarm is at most this far ahead, so that the Workflow resumes if the
 * process dies.
 */
const WATCH_MS = 5000
const SILENT_WATCH_MS_MAX = 300_000
/**
 * If the code waits for longer than this, its run is dropped from memory, and is replayed after the
 * wait.
 */
const REST_MS = 60_000
/**
 * Before that, the run stays in memory for this long, because the code may have work outside steps
 * that no report shows.
 */
const LINGER_MS = { usual: 15_000, crowded: 1000 }
const LATE_MS = 500
const YEAR_MS = 365 * 86_400_000
const NEVER = Number.POSITIVE_INFINITY

export class Workflow {
  readonly history: History
  readonly #parts: WorkflowParts
  #run: Run | null = null
  #hasCodeEnded = false
  #rollback: Rollback | null = null
  #alarmMs = NEVER

  constructor(parts: WorkflowParts) {
    this.#parts = parts
    this.history = new History(parts.id, parts.storage, parts.now)
  }

  get isInMemory(): boolean {
    return this.#run !== null
  }

  /** Whether a callback or a rollback handler is running. */
  get isWorking(): boolean {
    return this.#attempts.some(({ isRunning }) => isRunning)
  }

  alarm(): void {
    this.#alarmMs = NEVER
    this.wake()
  }

  /** Call it often, so that a Workflow in memory goes on although its alarm is late or lost. */
  tick(): void {
    if (this.#parts.now() >= this.#alarmMs + LATE_MS || this.#parts.isLeaving()) this.wake()
  }

  wake(): void {
    const { storage, now } = this.#parts
    const dueMs = this.#advance()
    if (dueMs === NEVER) {
      this.#alarmMs = NEVER
      return
    }
    // workerd drops an alarm that a handler sets to the time of the running one.
    const atMs = Math.ceil(Math.min(Math.max(dueMs, now() + 1), now() + YEAR_MS))
    // An earlier alarm is kept, because waking early is harmless. An alarm that is overdue is set
    // again, because it may never fire.
    if (atMs >= this.#alarmMs && this.#alarmMs > now()) return
    void storage.setAlarm(atMs)
    this.#alarmMs = atMs
  }

  create(params: unknown, retention?: Retention): void {
    const { id, now } = this.#parts
    this.wake()
    if (this.history.meta !== undefined)
      throw refusal('already_exists', `Workflow instance with id "${id}" already exists`)
    const { successRetention, errorRetention } = retention ?? {}
    const success = msOf(successRetention ?? '30 days', exactMsOrNaN)
    const error = msOf(errorRetention ?? '30 days', exactMsOrNaN)
    this.#begin({ id, params, created: now(), retention: { success, error } })
  }

  status(): object {
    const { status, output = null, error } = this.#meta
    return { status, output, error }
  }

  sendEvent({ type, payload }: { readonly type: string; readonly payload?: unknown }): void {
    if (this.#meta.expires === undefined) this.history.addEvent(type, payload)
    this.wake()
  }

  pause(): void {
    if (['queued', 'running', 'waiting'].includes(this.#meta.status)) {
      if (this.isWorking) this.history.setStatus('waitingForPause')
      else this.#pause()
    }
    this.wake()
  }

  resume(): void {
    const { history } = this
    const { status, pausedAt = 0 } = this.#meta
    if (status !== 'paused' && status !== 'waitingForPause') return
    // Waits go on with the time that they had left.
    const pausedMs = history.now() - pausedAt
    for (const [key, record] of status === 'paused' ? history.steps() : []) {
      if (hasEnded(record)) continue
      if (record.deadline !== undefined) record.deadline += pausedMs
      if (record.retryAt !== undefined) record.retryAt += pausedMs
      history.putStep(key, record)
    }
    history.setStatus('running', { dormant: undefined })
    this.wake()
  }

  /** Resolves when the rollback has ended, or is left to the next process. */
  async terminate(options?: { readonly rollback?: boolean }): Promise<void> {
    const { status, expires } = this.#meta
    if (expires !== undefined)
      throw refusal('cannot_terminate', 'Cannot terminate instance since its on a finite state')
    if (!options?.rollback) this.#finish('terminated')
    else if (status !== 'rollingBack') this.#rollBack('terminated', terminated())
    this.wake()
    while (this.history.meta?.status === 'rollingBack' && !this.#parts.isLeaving())
      await this.history.changed()
  }

  /** With `from`, the steps that began before that one keep their outcomes. */
  restart({ from }: { readonly from?: StepAddress } = {}): void {
    const { history } = this
    const { id, params, created, retention, started } = this.#meta
    const steps = history.steps()
    const first = steps.findIndex(
      ([, { type, name, count }]) =>
        name === from?.name && type === (from.type ?? 'do') && count === (from.count ?? 1),
    )
    if (from && first < 0)
      throw refusal('cannot_restart', `Step "${from.name}" not found in execution history`)
    this.#endRun()
    const kept = new Set(steps.splice(0, first).map(([, record]) => stepNameOf(record)))
    for (const [key] of steps) {
      history.delete(key)
      deleteStream(history.storage, key)
    }
    for (const prefix of ['e:', 'u:', 'rest']) history.deleteUnder(prefix)
    const dropped = Array.from(history.entries(), ([key, { type, stepName = '' }]) =>
      from && (kept.has(stepName) || /^workflow_(queued|started)$/.test(type)) ? [] : [key],
    )
    for (const key of dropped.flat()) history.delete(key)
    this.#begin({ id, params, created, retention, started: from && started })
  }

  destroy(): void {
    this.#endRun()
    this.history.deleteAll()
    this.#alarmMs = NEVER
  }

  /**
   * Deletes the alarm of a finished Workflow, once an expiry list (expiry.ts) is responsible for
   * deleting the Workflow.
   */
  dropAlarm(): Promise<void> {
    this.history.update({ isListed: true })
    this.#alarmMs = NEVER
    return this.#parts.storage.deleteAlarm()
  }

  get #meta(): Meta {
    const { meta } = this.history
    if (meta === undefined) throw refusal('not_found', 'Instance does not exist')
    return meta
  }

  get #attempts(): Attempts[] {
    return [this.#run?.attempts ?? [], this.#rollback?.attempts ?? []].flat()
  }

  #begin(meta: Omit<Meta, 'status' | 'generation'>): void {
    this.history.replaceMeta({ ...meta, status: 'queued', generation: crypto.randomUUID() })
    if (!meta.started) this.history.log('workflow_queued')
    this.wake()
  }

  /** Does what is due, and returns the time for the next alarm. */
  #advance(): number {
    const { history } = this
    const { meta } = history
    const nowMs = history.now()
    if (meta === undefined) return NEVER
    if (meta.expires !== undefined) {
      if (meta.expires > nowMs) return meta.isListed ? NEVER : meta.expires
      this.destroy()
      return NEVER
    }
    if (meta.status === 'waitingForPause' && !this.isWorking) this.#pause()
    if (this.#meta.status === 'paused') return NEVER
    const restsUntilMs = this.#run === null ? history.restsUntilMs() : 0
    if (restsUntilMs > nowMs) return restsUntilMs
    if (this.#parts.isLeaving() || meta.status === 'waitingForPause') return this.#hold()
    const run = this.#run ?? this.#start()
    return meta.status === 'rollingBack' ? this.#advanceRollback(run) : this.#advanceSteps(run)
  }

  #hold(): number {
    this.#run?.advance('hold')
    this.#rollback?.attempts?.advance(false)
    if (this.#parts.isLeaving()) {
      for (const attempts of this.#attempts) attempts.excuse()
      if (!this.isWorking) this.#endRun()
      this.history.notify()
    }
    return this.history.now() + WATCH_MS
  }

  #advanceSteps(run: Run): number {
    run.advance('go')
    const { waiting } = run
    const nowMs = this.history.now()
    // A mere replay leaves the status as it is.
    const status = waiting ? 'waiting' : run.hasAdvanced || this.isWorking ? 'running' : null
    if (status !== null && status !== this.#meta.status) this.history.setStatus(status)
    if (waiting === null) return Math.min(run.dueMs, nowMs + WATCH_MS)
    if (!run.isBusy) return this.#wait(waiting, run.activeMs)
    // The code may await something that never ends, and each alarm is a replicated write. So the
    // interval grows with the time for which the code has been silent.
    const watchMs = Math.min(Math.max(WATCH_MS, nowMs - run.activeMs), SILENT_WATCH_MS_MAX)
    return Math.min(waiting.untilMs, nowMs + watchMs)
  }

  #advanceRollback(run: Run): number {
    const { history } = this
    const { after = 'errored', error, thrown } = this.#meta
    const watchMs = history.now() + WATCH_MS
    const cause = thrown ?? error
    this.#rollback ??= this.#rollbackOf(run, cause === undefined ? terminated() : revived(cause))
    if (!this.#rollback.hasAllHandlers && !this.#hasCodeEnded) {
      run.advance('replay')
      if (history.now() < run.gapEndMs) return Math.min(run.gapEndMs, watchMs)
    }
    const end = this.#rollback.advance(true)
    if (end !== null) {
      history.log(end)
      this.#finish(after, { error })
      return this.#advance()
    }
    const { dueMs, isRunning } = this.#rollback.attempts as Attempts
    return isRunning ? Math.min(dueMs, watchMs) : this.#wait({ untilMs: dueMs, types: [] }, 0)
  }

  #wait(rest: Rest, activeMs: number): number {
    const nowMs = this.history.now()
    if (rest.untilMs - nowMs <= REST_MS) return rest.untilMs
    const restMs = activeMs + LINGER_MS[this.#parts.isCrowded() ? 'crowded' : 'usual']
    if (restMs > nowMs) return restMs
    this.#endRun()
    this.history.rest(rest)
    return rest.untilMs
  }

  #start(): Run {
    const { history } = this
    const { id, params, created, started, status } = this.#meta
    const { runCode, stepsMax = 10_000 } = this.#parts
    history.delete('rest')
    history.update({ started: true, dormant: undefined })
    if (!started) history.log('workflow_started', { params })
    if (status === 'queued') history.setStatus('running')
    const run = new Run({ history, stepsMax, changed: this.#changed })
    this.#run = run
    this.#hasCodeEnded = false
    const ended = (result: { output: unknown } | { error: unknown }): void => {
      if (this.#run !== run) return
      // The code could not reach this engine (link.ts), and the next alarm begins another run.
      if ('output' in result && result.output === STOPPED) return this.#endRun()
      this.#hasCodeEnded = true
      if (this.#meta.status === 'waitingForPause') this.#pause()
      else if (this.#meta.status !== 'rollingBack') this.#conclude(result)
      this.wake()
    }
    runCode({ payload: params, timestamp: new Date(created), instanceId: id }, run).then(
      (output) => ended({ output }),
      (error) => ended({ error }),
    )
    return run
  }

  readonly #changed = (fatal?: unknown): void => {
    if (fatal !== undefined) this.#finish('errored', { error: reportedError(fatal, 'workflow') })
    this.wake()
  }

  #conclude(result: { output: unknown } | { error: unknown }): void {
    if ('error' in result) return this.#rollBack('errored', result.error)
    try {
      this.#finish('complete', { output: structuredClone(result.output) })
    } catch {
      this.#rollBack('errored', terminatedAs('run() returned a value which is not serialisable'))
    }
    dispose(result.output)
  }

  #rollBack(after: 'errored' | 'terminated', thrown: unknown): void {
    const error = after === 'errored' ? reportedError(thrown, 'workflow') : undefined
    if (!this.history.steps().some(([, { hasRollback }]) => hasRollback))
      return this.#finish(after, { error })
    this.history.setStatus('rollingBack', { after, error, thrown: storedError(thrown) })
    if (this.#run === null) return
    this.#run.abandonSteps()
    this.#rollback = this.#rollbackOf(this.#run, thrown)
  }

  #rollbackOf({ handlers }: Run, error: unknown): Rollback {
    const { warn } = this.#parts
    return new Rollback({ history: this.history, handlers, error, warn, changed: this.#changed })
  }

  #pause(): void {
    this.history.setStatus('paused', { pausedAt: this.history.now() })
    this.#endRun()
  }

  #finish(status: 'complete' | 'errored' | 'terminated', fields: Partial<Meta> = {}): void {
    const keepMs = this.#meta.retention[status === 'errored' ? 'error' : 'success']
    this.history.setStatus(status, { ...fields, expires: this.history.now() + keepMs })
    this.#endRun()
  }

  #endRun(): void {
    this.#rollback?.attempts?.abandon()
    this.#run?.end()
    this.#run = null
    this.#rollback = null
  }
}

function terminated(): Error {
  return errorOf('Terminated', 'Instance terminated during rollback')
}
