/**
 * Runs a function at the ticks of a cron expression, on one of the processes that have registered
 * it. One key holds the newest tick that a process has taken, and a tick is taken by moving this
 * key forward. So no tick is taken twice, without a lock or a lease.
 */

import { warn } from '../../base/options/warn.ts'
import { RaftError } from '../../protocol/errors.ts'
import { linkedSignal } from '../signals.ts'
import { type Clock, SYSTEM_CLOCK } from './clock.ts'
import { OpenTicks, type OpenTicksClient } from './open-ticks.ts'
import { retried } from './retry.ts'
import {
  keysOfSchedule,
  replaceStamp,
  type ScheduleClient,
  type Stamp,
  stampAt,
} from './schedule-keys.ts'
import type { Ticks } from './ticks.ts'

export type { Ticks } from './ticks.ts'

export interface Tick {
  /** When the tick was due. */
  readonly at: Date
  /**
   * The due time of the last tick that any process started before this one, or else the time when
   * the schedule was first recorded. Ticks between that time and `at` were skipped.
   */
  readonly previous: Date
  /**
   * A fencing token, higher than that of every earlier tick. A resource that the function changes
   * should refuse lower ones.
   */
  readonly token: number
}

export interface ScheduleOptions {
  /** The time zone of the cron expression, such as `Europe/Berlin`. Default `UTC`. */
  readonly timezone?: string | undefined
  /**
   * How late a tick may begin, 1 minute by default. Later ones are skipped. `Infinity` catches up
   * with all that were missed, in order.
   */
  readonly lateMs?: number | undefined
  /**
   * Whether a tick runs again if its process dies or is cut off before the function has ended. The
   * runs can then overlap, and have the same `token`. A function that throws is not run again.
   */
  readonly retry?: boolean | undefined
  /**
   * Receives the errors that the function throws. Without it the schedule ends in this process, and
   * its promise rejects with the error. It also receives the reason when a tick cannot run, such as
   * `quota`; the tick's `token` is then 0.
   */
  readonly onError?: ((error: unknown, tick: Tick) => void) | undefined
  /**
   * Ends the schedule in this process, as closing the client does. A run that has begun goes on.
   */
  readonly signal?: AbortSignal | undefined
}

const LATE_MS_DEFAULT = 60_000
/**
 * A long wait is interrupted at this interval, because the wall clock may be set or the key deleted
 * meanwhile.
 */
const LOOK_MS = 30_000
/**
 * The tolerated clock skew. A stored time that is further in the future comes from a wrong clock.
 */
const AHEAD_MS_MAX = 60_000
/**
 * A schedule's key holds a *stamp*: a time and a note, which is the id of the process that took
 * that tick, or empty before the first tick. A key that is recreated after a deletion gets this
 * note, because ticks may have run.
 */
const RESTORED = 'restored'

export async function schedule(
  db: OpenTicksClient,
  name: string,
  ticks: Ticks,
  work: (tick: Tick) => unknown,
  { lateMs = LATE_MS_DEFAULT, retry, onError, signal: given }: ScheduleOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<void> {
  if (!(lateMs > 0)) throw new TypeError(`"lateMs" must be more than 0, but is ${lateMs}`)
  const end = linkedSignal(given, db.closed)
  const { signal } = end
  const open = retry ? new OpenTicks(db, name, clock, signal) : null
  const registrant = new Registrant({ db, name, ticks, lateMs, onError, clock, signal, open })
  try {
    for (let tick = await registrant.take(); tick !== null; tick = await registrant.take()) {
      try {
        const run = work.bind(undefined, tick)
        await (open === null ? run() : open.run(tick, run))
      } catch (error) {
        if (onError === undefined) throw error
        onError(error, tick)
      }
    }
  } finally {
    end.abort()
  }
}

interface RegistrantParts extends Pick<ScheduleOptions, 'onError'> {
  readonly db: ScheduleClient
  readonly name: string
  readonly ticks: Ticks
  readonly lateMs: number
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly open: OpenTicks | null
}

type Obstacle = 'full' | 'foreign' | 'ahead' | 'deleted'

/** One process's part in a schedule. */
class Registrant {
  readonly #parts: RegistrantParts
  readonly #keys: ReturnType<typeof keysOfSchedule>
  readonly #own = crypto.getRandomValues(new Uint32Array(2)).join('-')
  /** The *floor*: this process takes no tick at or before this time, whatever the key says. */
  #floorMs = 0
  #isRegistered = false
  /** The revision of the key when it last held a usable time. */
  #revision = 0
  /** The tick that this process tried to take without getting an answer. */
  #unanswered: Omit<Tick, 'token'> | null = null
  /**
   * The *obstacles*, reasons why a tick cannot run, that were reported since the key last changed.
   */
  readonly #told = new Set<Obstacle>()

  constructor(parts: RegistrantParts) {
    this.#parts = parts
    this.#keys = keysOfSchedule(parts.name)
  }

  /** Waits until this process has taken a tick. Returns null when the schedule has ended. */
  async take(): Promise<Tick | null> {
    const { clock, signal } = this.#parts
    const onFailure = (error: RaftError): void => {
      if (error.code === 'quota') this.#tell('full', error)
    }
    try {
      for (;;) {
        const outcome = await retried(() => this.#step(), { clock, signal, onFailure })
        if (outcome !== 'again') return outcome
      }
    } catch (error) {
      if (signal.aborted && error instanceof RaftError && error.code === 'aborted') return null
      throw error
    }
  }

  /**
   * Reads the key, and then takes a tick, creates a missing key, or waits. Writes are not
   * abortable, because a tick that was taken must run.
   */
  async #step(): Promise<Tick | null | 'again'> {
    const { db, clock, signal, lateMs, open } = this.#parts
    if (!this.#isRegistered) this.#floorMs = await this.#register()
    this.#isRegistered = true
    const unfinished = await open?.next()
    if (unfinished) return unfinished
    const seen = await stampAt(db, this.#keys.newest, signal)
    const tried = this.#unanswered
    this.#unanswered = null
    if (tried !== null && seen.note === this.#own && seen.timeMs === +tried.at) {
      if (clock.now() - seen.timeMs < lateMs) return { ...tried, token: seen.revision }
    }
    // The clock of this process was ahead, and has been corrected.
    if (this.#isAhead(this.#floorMs)) this.#floorMs = clock.now()
    if (seen.revision === 0) return this.#create(seen)
    const previousMs = this.#newestTick(seen)
    const at = this.#next(previousMs === null ? clock.now() : this.#floorMs)
    if (at === null) return null
    const leftMs = at.getTime() - clock.now()
    // A tick at or before the floor is not taken. A faulty parser may return one, as in the hour
    // that daylight saving repeats.
    if (leftMs > 0 || previousMs === null || at.getTime() <= this.#floorMs) {
      await clock.wait(leftMs > 0 ? Math.min(leftMs, LOOK_MS) : LOOK_MS, signal)
      open?.forget()
      return 'again'
    }
    const tick = { at, previous: new Date(previousMs) }
    this.#unanswered = tick
    const stamp = { timeMs: +at, note: this.#own }
    const more = open ? [open.stepFor(tick)] : []
    const token = await replaceStamp(db, this.#keys.newest, seen, stamp, ...more)
    if (token === null) return 'again'
    this.#unanswered = null
    this.#floorMs = at.getTime()
    return { ...tick, token }
  }

  /**
   * Stores the cron pattern in the `since` key if it has changed. Returns when it took effect, so
   * that no tick before then is run late.
   */
  async #register(): Promise<number> {
    const { db, ticks, clock, signal } = this.#parts
    const note = ticks.getPattern?.()?.trim()
    if (note === undefined) return 0
    for (;;) {
      const seen = await stampAt(db, this.#keys.since, signal)
      if (seen.revision > 0 && seen.timeMs === null) return 0
      if (seen.timeMs !== null && seen.note === note && !this.#isAhead(seen.timeMs))
        return seen.timeMs
      // If the `since` key is absent, the pattern is assumed to have always been in effect, so its
      // time is 0.
      const timeMs = seen.revision === 0 ? 0 : clock.now()
      await replaceStamp(db, this.#keys.since, seen, { timeMs, note })
    }
  }

  /**
   * Creates the key with the current time, or the floor if that is later. Earlier ticks are
   * skipped: after a deletion they may have run.
   */
  async #create(absent: Stamp): Promise<'again'> {
    const { db, clock } = this.#parts
    const wasThere = this.#revision > 0
    const timeMs = Math.max(clock.now(), this.#floorMs)
    const due = wasThere && this.#told.size === 0 ? this.#next(this.#floorMs) : null
    if (due !== null && +due <= timeMs) {
      this.#refuse(
        'deleted',
        'was deleted, so it is unknown whether this tick ran, and it is skipped',
      )
    }
    await replaceStamp(db, this.#keys.newest, absent, { timeMs, note: wasThere ? RESTORED : '' })
    return 'again'
  }

  /**
   * Updates the floor from the key, and returns the time of the newest taken tick. Reports an
   * obstacle and returns null when the key blocks all ticks.
   */
  #newestTick({ timeMs, note, revision }: Stamp): number | null {
    const { clock, onError } = this.#parts
    if (timeMs === null) {
      const what = 'holds a value that no schedule wrote: delete it, or rename the schedule'
      if (onError === undefined) throw this.#errorOf(what)
      return this.#refuse('foreign', what)
    }
    const isAhead = this.#isAhead(timeMs)
    if (isAhead && note !== '') {
      const what = `has all ticks taken until ${new Date(timeMs).toISOString()}, ahead of this clock`
      return this.#refuse('ahead', `${what}: correct the wrong clock, then delete the key`)
    }
    if (!isAhead) this.#floorMs = Math.max(this.#floorMs, timeMs)
    // A process whose clock was ahead registered the schedule. No tick is taken yet, so ignore the
    // key's time and start from the current one.
    else if (revision !== this.#revision) this.#floorMs = Math.max(this.#floorMs, clock.now())
    if (revision !== this.#revision) this.#told.clear()
    this.#revision = revision
    return isAhead ? this.#floorMs : timeMs
  }

  #next(afterMs: number): Date | null {
    const { ticks, clock, lateMs } = this.#parts
    return ticks.nextRun(new Date(Math.max(afterMs, clock.now() - lateMs)))
  }

  #isAhead(timeMs: number): boolean {
    return timeMs > this.#parts.clock.now() + AHEAD_MS_MAX
  }

  #refuse(kind: Obstacle, what: string): null {
    this.#tell(kind, this.#errorOf(what))
    return null
  }

  #errorOf(what: string): RaftError {
    const message = `the key "${this.#keys.newest}" ${what}`
    return new RaftError({ code: 'bad-request', message, retriable: false, maybeApplied: false })
  }

  /** Reports an obstacle, once for each kind until the key changes. */
  #tell(kind: Obstacle, error: RaftError): void {
    if (this.#told.has(kind)) return
    this.#told.add(kind)
    const { name, clock, onError } = this.#parts
    if (onError === undefined) return warn(`the schedule "${name}" cannot run: ${error.message}`)
    const previous = new Date(this.#floorMs || clock.now())
    onError(error, { at: this.#next(+previous) ?? previous, previous, token: 0 })
  }
}
