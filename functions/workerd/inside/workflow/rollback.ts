/**
 * Calls the rollback handlers of a Workflow's steps, the newest first. Its progress is stored, so
 * another process continues it, after a replay has given it the handlers again.
 */
import { Attempts, contextOf } from './attempts.ts'
import { type History, type StepRecord, stepNameOf } from './history.ts'
import { withDefaults } from './options.ts'
import type { Handler, RunParts } from './run.ts'
import { storedStream } from './streams.ts'

export interface RollbackParts extends Pick<RunParts, 'history' | 'changed'> {
  readonly handlers: ReadonlyMap<string, Handler>
  /** Why the Workflow rolls back. */
  readonly error: unknown
  readonly warn: (text: string) => void
}

export class Rollback {
  /** The attempts of the handler that is being run. */
  attempts: Attempts | null = null
  readonly #parts: RollbackParts
  /** The steps that are left. The next one is last. */
  readonly #left: [string, StepRecord][]
  #isComplete = true

  constructor(parts: RollbackParts) {
    this.#parts = parts
    const undone = undoneSteps(parts.history)
    this.#left = parts.history
      .steps()
      .filter(([, record]) => record.hasRollback && !undone.has(stepNameOf(record)))
  }

  get hasAllHandlers(): boolean {
    return this.#left.every(([key]) => this.#parts.handlers.has(key))
  }

  /** Returns the entry of the log that ends the rollback, or null while it goes on. */
  advance(mayBegin: boolean): 'rollback_completed' | 'rollback_errored' | null {
    const { history, handlers, warn } = this.#parts
    for (let last = this.#left.at(-1); last !== undefined; last = this.#left.at(-1)) {
      const [key, step] = last
      const handler = handlers.get(key)
      const progress = (): StepRecord | undefined => history.step(`u:${key}`)
      if (handler === undefined) {
        const message = 'Rollback function not available in registry'
        const error = { name: 'RollbackMissing', message }
        history.log('rollback_step_errored', { stepName: stepNameOf(step), error })
        warn(`cannot roll back the step "${step.name}", because its code no longer reaches it`)
        this.#isComplete = false
      } else {
        this.attempts ??= this.#attemptsOf(key, handler)
        this.attempts.advance(mayBegin)
        if (progress()?.error !== undefined) return 'rollback_errored'
        if (!progress()?.done) return null
      }
      this.#left.pop()
      this.attempts = null
    }
    return this.#isComplete ? 'rollback_completed' : 'rollback_errored'
  }

  #attemptsOf(stepKey: string, { rollback, rollbackConfig, config }: Handler): Attempts {
    const { history, error, changed } = this.#parts
    const key = `u:${stepKey}`
    const step = history.step(stepKey) as StepRecord
    const { ord, type, name, count, stream, value } = step
    const record = history.step(key) ?? { ord, type, name, count }
    const ctx = contextOf(step, config)
    const stepName = stepNameOf(step)
    const output = (): unknown => (stream ? storedStream(history.storage, stepKey, stream) : value)
    // A rollback handler has no timeout unless the code has set one.
    const timeout = rollbackConfig?.timeout ?? '100 years'
    return new Attempts({
      history,
      key,
      record,
      changed,
      prefix: 'rollback_',
      config: withDefaults({ ...rollbackConfig, timeout }),
      call: () => rollback({ ctx, error, output: output(), stepName }),
      end: (fields) => history.putStep(key, Object.assign(record, fields)),
    })
  }
}

/**
 * Returns the steps that have been rolled back. It reads the log, because workerd's bundled
 * Workflows engine, which has written some stored histories, keeps no other record of them.
 */
function undoneSteps(history: History): Set<string | undefined> {
  const undone = new Set<string | undefined>()
  for (const [, { type, stepName }] of history.entries()) {
    if (type === 'rollback_started') undone.clear()
    if (type === 'rollback_step_completed') undone.add(stepName)
  }
  return undone
}
