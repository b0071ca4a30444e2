/**
 * Applications that run functions with `once` and `schedule`, and what docs/guide/locks.md promises
 * them.
 */
import { RaftError, type Tick } from '../../../client/client.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import { type KvModel, wordOf } from '../../support/kv-model.ts'
import { SimFailure, wrong } from '../failure.ts'
import { type AppContext, failOnlyWith, pause } from './app-context.ts'
import { ended } from './app-schedules.ts'

interface Run {
  number: number
  /** From when on the function may run again. */
  againUs: number
  /** What a caller was given. */
  result: string | null
  /** Calls that have not ended. That of a killed process never does. */
  open: number
}

/** Callers of this time name the same keys. */
const EPOCH_US = 10_000_000
const MEET_MS = 2000
const KEEP_MS = 2000
/**
 * Of true time, what passes at least while the fastest clock of a world counts a whole (options.ts:
 * clockPpmSpread).
 */
const FASTEST_CLOCK = 0.8
const PERIODS_MS = [5_000, 10_000, 20_000]
const STAMP_CHARS = 24

/** The functions throw it now and then. */
export class WorkError extends Error {}

export class RunJudge {
  readonly #timeline: Timeline
  readonly #model: KvModel
  readonly #runs = new Map<string, Run>()
  readonly #ticks = new Map<string, Map<number, number>>()

  constructor(timeline: Timeline, model: KvModel) {
    this.#timeline = timeline
    this.#model = model
  }

  async once({ app, db, dice, count, givenUp }: AppContext): Promise<void> {
    // Callers come at the same moment, as jobs do.
    await pause(MEET_MS - (this.#timeline.nowMs % MEET_MS))
    const epoch = Math.floor(this.#timeline.nowUs / EPOCH_US)
    const key = `run ${epoch}`
    const retry = epoch % 3 === 0
    const isKept = epoch % 4 !== 0
    const run = this.#runs.get(key) ?? { number: 0, againUs: 0, result: null, open: 0 }
    this.#runs.set(key, run)
    const work = async (): Promise<string> => {
      if (!retry && this.#timeline.nowUs < run.againUs) {
        wrong('once', `${app.name} runs "${key}", which ran before`)
      }
      count('app: functions run once')
      run.againUs = Number.POSITIVE_INFINITY
      const number = ++run.number
      await pause(dice.magnitude(1, 4000))
      if (dice.below(8) === 0) throw new WorkError('the work has failed')
      if (!isKept) run.againUs = this.#timeline.nowUs + KEEP_MS * 1000 * FASTEST_CLOCK
      return `${app.name} ${number}`
    }
    const keepMs = isKept ? undefined : KEEP_MS
    const options = { retry, keepMs, ttlMs: 1000 * dice.between(1, 4), signal: givenUp }
    run.open++
    const result = await db
      .once(key, work, options)
      .catch(failOnlyWith(['unfinished', 'lock-lost', 'aborted'], app))
      .finally(() => {
        if (--run.open > 0 || run.number > 0 || givenUp?.aborted) return
        throw new SimFailure(
          'liveness',
          'jobs',
          `all callers of "${key}" live, and none has run it`,
        )
      })
    if (isKept) run.result ??= result
    if (isKept && run.result !== result) {
      wrong('once', `"${key}" gave ${run.result} to one caller and ${result} to ${app.name}`)
    }
  }

  async schedule({ app, db, dice, stopped, count }: AppContext): Promise<void> {
    const periodMs = dice.pick(PERIODS_MS)
    const name = `every ${periodMs}`
    const nextRun = (after: Date) => new Date((Math.floor(+after / periodMs) + 1) * periodMs)
    const work = async (tick: Tick): Promise<void> => {
      count('app: ticks run')
      this.#ticked(name, tick, app.name)
      await pause(dice.magnitude(1, 4000))
    }
    const lateMs = dice.pick([1000, 60_000, Number.POSITIVE_INFINITY])
    const onError = (error: unknown): void => {
      if (!(error instanceof RaftError)) throw error
      count(`app: a schedule reports ${error.code}`)
    }
    await db.schedule(name, { nextRun }, work, { lateMs, onError, signal: stopped }).catch(ended)
  }

  #ticked(name: string, { at, previous, token }: Tick, by: string): void {
    const ticks = this.#ticks.get(name) ?? new Map<number, number>()
    this.#ticks.set(name, ticks)
    const stamp = at.toISOString()
    if (ticks.has(+at)) wrong('schedule', `${by} runs the tick ${stamp} of "${name}" again`)
    for (const [otherMs, other] of ticks) {
      if (otherMs < +at === other < token) continue
      wrong('schedule', `the tokens of "${name}" do not rise with its ticks`)
    }
    ticks.set(+at, token)
    const taken = this.#model.events.findLast(({ item }) => item.revision === token)
    const before = taken?.previous ?? null
    const [now, then] = [taken?.item ?? null, before].map((item) => {
      return item === null ? '' : wordOf(item.value).slice(0, STAMP_CHARS)
    })
    // A registration by a clock that is far ahead counts for nothing.
    const isVoid = before?.value.length === STAMP_CHARS && previous < new Date(then ?? '')
    if (now !== stamp || (then !== previous.toISOString() && !isVoid)) {
      const told = `${stamp} after ${previous.toISOString()}`
      wrong('schedule', `${by} runs ${told} of "${name}", and the log says ${now} after ${then}`)
    }
  }
}
