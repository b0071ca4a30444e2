/** Calls the callback or the rollback handler of one step, with its timeout and its retries. */
import {
  errorOf,
  isNonRetryable,
  reportedError,
  shownError,
  storedError,
  terminatedAs,
  timedOut,
} from './errors.ts'
import { type History, hasEnded, type StepRecord, stepNameOf } from './history.ts'
import { dispose, msOf, msOrNaN, type StepConfig, shownConfig } from './options.ts'
import { storeStream, UNREADABLE } from './streams.ts'

export interface AttemptsParts {
  readonly history: History
  readonly key: string
  readonly record: StepRecord
  readonly config: StepConfig
  /** The prefix of the types of the log's entries. The result of a rollback is not stored. */
  readonly prefix: '' | 'rollback_'
  readonly call: (context: object) => unknown
  /** Stores the end of the step. `error` is the original of a failure. */
  readonly end: (fields: Partial<StepRecord>, error?: unknown) => void
  /** Is called after each attempt, with an error if that ends the whole Workflow. */
  readonly changed: (fatal?: unknown) => void
}

/**
 * An attempt that dies with its process is repeated, and does not count. A step may itself be what
 * kills the process, so further crashes count as failures.
 */
const FREE_CRASHES = 5
const DELAY_MS_MAX = 5000

export function contextOf({ name, count, attempts }: StepRecord, config: StepConfig): object {
  return { step: { name, count }, attempt: attempts || 1, config: shownConfig(config) }
}

export class Attempts {
  readonly #parts: AttemptsParts
  readonly #record: StepRecord
  /**
   * The time limit of the running call. It is set only while the function's code is being called.
   */
  #limit: { readonly atMs: number; readonly expire: () => void } | null = null
  #isRunning = false
  #isExcused = false
  #isAbandoned = false
  #reading = new AbortController()

  constructor(parts: AttemptsParts) {
    this.#parts = parts
    this.#record = parts.record
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** When `advance` has something to do. */
  get dueMs(): number {
    if (this.#isRunning) return this.#limit?.atMs ?? Number.POSITIVE_INFINITY
    return hasEnded(this.#record) ? Number.POSITIVE_INFINITY : (this.#record.retryAt ?? 0)
  }

  advance(mayBegin: boolean): void {
    if (this.dueMs > this.#parts.history.now()) return
    if (this.#isRunning) return this.#limit?.expire()
    if (!mayBegin || !this.#survivesCrash()) return
    this.#isRunning = true
    const changed = (fatal?: unknown): void => {
      this.#isRunning = false
      if (!this.#isAbandoned) this.#parts.changed(fatal)
    }
    this.#attempt().then(() => changed(), changed)
  }

  /**
   * Stores the running attempt as not begun, because the process is about to stop. It then counts
   * neither as a failure nor as a crash.
   */
  excuse(): void {
    const { history, key, record } = this.#parts
    if (!this.#isRunning || this.#isExcused || hasEnded(record)) return
    this.#isExcused = true
    history.putStep(key, { ...record, attempts: (record.attempts ?? 1) - 1, retryAt: 0 })
  }

  /** Nothing is stored afterwards. */
  abandon(): void {
    this.#isAbandoned = true
    this.#reading.abort()
    this.#limit?.expire()
  }

  #survivesCrash(): boolean {
    const { record, config } = this.#parts
    const { attempts = 0, retryAt, crashes = 0, name } = record
    if (attempts === 0 || retryAt !== undefined) return true
    record.crashes = crashes + 1
    if (crashes < FREE_CRASHES) {
      record.attempts = attempts - 1
      return true
    }
    const message = `Attempt ${attempts} of step "${name}" did not finish`
    const error = errorOf('WorkflowInternalError', message)
    if (attempts > config.retries.limit) this.#fail(error, error)
    else this.#log('attempt_errored', { attempt: attempts, error: shownError(error) })
    return !hasEnded(record)
  }

  async #attempt(): Promise<void> {
    const { history, key, record, config, call, prefix } = this.#parts
    if (record.attempts === undefined)
      this.#log('step_started', { config: shownConfig(config, '[dynamic]') })
    const attempt = (record.attempts ?? 0) + 1
    history.putStep(key, Object.assign(record, { attempts: attempt, retryAt: undefined }))
    this.#log('attempt_started', { attempt })
    this.#isExcused = false
    this.#reading = new AbortController()
    const { signal } = this.#reading
    const work = async (): Promise<Partial<StepRecord> | null> => {
      const value = await call(contextOf(record, config))
      if (prefix === '' && value instanceof ReadableStream)
        return { stream: await storeStream(history.storage, { key, attempt }, value, signal) }
      try {
        return prefix === '' ? { value: structuredClone(value) } : {}
      } catch {
        return null
      } finally {
        dispose(value)
      }
    }
    const timeoutMs = msOf(config.timeout)
    try {
      const result = await this.#within(timeoutMs, timedOut(timeoutMs), work())
      if (this.#isAbandoned) return
      if (result !== null) return this.#succeed(result)
    } catch (error) {
      this.#reading.abort()
      return this.#isAbandoned ? undefined : this.#retryOrFail(error)
    }
    throw terminatedAs(`the step "${record.name}" returned a value which is not serialisable`)
  }

  #succeed(result: Partial<StepRecord>): void {
    const { key, record, config, end } = this.#parts
    try {
      end({ ...result, done: true })
    } catch (error) {
      if (!shownError(error).message.includes('SQLITE_TOOBIG')) throw error
      const message = `Step ${stepNameOf(record)} output is too large. Maximum allowed size is 1MiB.`
      throw errorOf('WorkflowInternalError', message)
    }
    this.#log('attempt_completed', { attempt: record.attempts })
    const { stream, value: output } = result
    if (config.sensitive === 'output') this.#log('step_completed', { output: '[REDACTED]' })
    else if (stream) this.#log('step_completed', { output: stream.preview, stream: key })
    else this.#log('step_completed', output === undefined ? {} : { output })
  }

  async #retryOrFail(error: unknown): Promise<void> {
    const { history, key, record, config } = this.#parts
    const { attempts: attempt = 1, name } = record
    const shown = shownError(error)
    if (shown.name === UNREADABLE) {
      this.#fail(error, error)
      const what = `the step "${name}" returned an invalid ReadableStream output`
      throw terminatedAs(`${what}. ${shown.message}`)
    }
    if (isNonRetryable(error) || attempt > config.retries.limit) return this.#fail(error, error)
    const retryDelayMs = await this.#delayMs(attempt, error)
    if (this.#isAbandoned) return
    if (typeof retryDelayMs === 'string') {
      const message = `The delay function for step "${stepNameOf(record)}" ${retryDelayMs}`
      return this.#fail(error, errorOf('NonRetryableDelayError', message))
    }
    history.putStep(key, Object.assign(record, { retryAt: history.now() + retryDelayMs }))
    this.#log('attempt_errored', { attempt, retryDelayMs, error: shown })
  }

  /** Returns a text if the step's own function has failed to give a delay. */
  async #delayMs(attempt: number, error: unknown): Promise<number | string> {
    const { record, config } = this.#parts
    const { delay, backoff } = config.retries
    if (typeof delay !== 'function') {
      const factor = backoff === 'exponential' ? 2 ** (attempt - 1) : 1
      return msOf(delay) * (backoff === 'linear' ? attempt : factor) || 0
    }
    const late = new Error('did not return within 5 seconds')
    try {
      const given = delay({ ctx: contextOf(record, config), error })
      const delayMs = msOrNaN(await this.#within(DELAY_MS_MAX, late, given))
      if (Number.isFinite(delayMs) && delayMs >= 0) return delayMs
      return 'returned an invalid delay value (expected a number of ms or a duration string like "30 seconds")'
    } catch (thrown) {
      return thrown === late ? late.message : `threw an error: ${shownError(thrown).message}`
    }
  }

  #fail(ofAttempt: unknown, ofStep: unknown): void {
    const { record, prefix, end } = this.#parts
    end({ error: storedError(ofStep) }, ofStep)
    const error = reportedError(ofAttempt, 'attempt')
    this.#log('attempt_errored', { attempt: record.attempts, error })
    this.#log('step_errored', prefix === '' ? {} : { error: shownError(ofStep) })
  }

  #within<T>(limitMs: number, late: Error, work: T | Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      this.#limit = { atMs: this.#parts.history.now() + limitMs, expire: () => reject(late) }
      Promise.resolve(work).then(resolve, reject)
    }).finally(() => {
      this.#limit = null
    })
  }

  #log(type: string, fields: object): void {
    const { history, prefix, record } = this.#parts
    history.log(prefix + type, { stepName: stepNameOf(record), ...fields })
  }
}
