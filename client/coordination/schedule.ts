/**
 * Runs a function at the ticks of a cron expression, on one of the processes that have registered it. One key holds the newest tick that a
 * process has taken, and a tick is taken by moving this key forward. So no tick is taken twice, without a lock or a lease.
 */
import { RaftError } from '../../protocol/errors.ts'
import type { KvItem } from '../../protocol/protocol.ts'
import { type Clock, type LeaseClient, nullIfPassing, SYSTEM_CLOCK } from './kept-lease.ts'

/** The first tick after a moment; null: there is none. `new Cron('0 3 * * *', { timezone: 'UTC' })` of the package croner is one. */
export interface Ticks {
  /** The first tick later than `after`; null when there is none. */
  nextRun(after: Date): Date | null
}

export interface Tick {
  /** When it was due. */
  readonly at: Date
  /** The last tick before it that a process took. Ticks between the two were skipped. */
  readonly previous: Date
  /** Higher than that of every tick before. What the function changes should refuse lower ones. */
  readonly token: number
}

export interface ScheduleOptions {
  /**
   * How late a tick may begin, 1 minute by default. Later ones are skipped. `Infinity` catches up with all that were missed, in order.
   */
  readonly lateMs?: number | undefined
  /** Told what the function threw. Without it the schedule ends in this process, and its promise fails with the error. */
  readonly onError?: ((error: unknown, tick: Tick) => void) | undefined
  /** Ends the schedule in this process. A run that has begun goes on. */
  readonly signal?: AbortSignal | undefined
}

const LATE_MS_DEFAULT = 60_000
/** The time of day may be set anew, so a long wait looks at it now and then. */
const LOOK_MS = 30_000
/** `2026-12-17T03:00:00.000Z`: such texts compare as the times do. The name of the process that took the tick stands behind it. */
const STAMP_CHARS = 24

export async function schedule(
  db: LeaseClient,
  name: string,
  ticks: Ticks,
  work: (tick: Tick) => unknown,
  { lateMs = LATE_MS_DEFAULT, onError, signal }: ScheduleOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<void> {
  if (!(lateMs > 0)) throw new TypeError(`lateMs is more than 0, not ${lateMs}`)
  const key = `schedule/${encodeURIComponent(name)}`
  const own = ` ${crypto.getRandomValues(new Uint32Array(2)).join('-')}`
  let lastMs: number | null = null
  // No call has the signal: a tick that was taken must run.
  while (!signal?.aborted) {
    lastMs ??= await nullIfPassing(newestTick(db, key, clock.now()), clock)
    if (lastMs === null) continue
    const at = ticks.nextRun(new Date(Math.max(lastMs, clock.now() - lateMs)))
    if (at === null) return
    const leftMs = at.getTime() - clock.now()
    if (leftMs > 0) {
      await clock.wait(Math.min(leftMs, LOOK_MS), signal)
      continue
    }
    const taken: Taken | null = await nullIfPassing(take(db, key, { at, own, lastMs }), clock)
    // After a failure the same tick is tried again, until it is too late for it.
    if (taken === null) continue
    lastMs = taken.lastMs
    if (taken.tick === null) continue
    try {
      await work(taken.tick)
    } catch (error) {
      if (onError === undefined) throw error
      onError(error, taken.tick)
    }
  }
}

/** The first process that registers a schedule begins it with the present. */
async function newestTick(db: LeaseClient, key: string, nowMs: number): Promise<number> {
  const start = new Date(nowMs).toISOString()
  const { succeeded, results } = await db.txn({
    if: [[key, 'absent']],
    do: [['put', key, start]],
    else: [['get', key]],
  })
  return succeeded ? nowMs : timeOf(textOf(results[0]))
}

interface Taken {
  /** The newest tick that a process has taken; null: the key was deleted. */
  readonly lastMs: number | null
  /** Null when another process took it. */
  readonly tick: Tick | null
}

async function take(
  db: LeaseClient,
  key: string,
  { at, own, lastMs }: { at: Date; own: string; lastMs: number },
): Promise<Taken> {
  const stamp = at.toISOString()
  const { succeeded, revision, results } = await db.txn({
    if: [[key, 'value', '<', stamp]],
    do: [
      ['get', key],
      ['put', key, stamp + own],
    ],
    else: [['get', key]],
  })
  const [item] = results
  const value = textOf(item)
  if (succeeded) {
    const previous = new Date(timeOf(value))
    return { lastMs: at.getTime(), tick: { at, previous, token: revision } }
  }
  // This process took it before, and the answer was lost.
  if (item !== null && value === stamp + own) {
    const tick = { at, previous: new Date(lastMs), token: item.revision }
    return { lastMs: at.getTime(), tick }
  }
  return { lastMs: item === null ? null : timeOf(value), tick: null }
}

function textOf(item: KvItem | null): string {
  return item === null ? '' : new TextDecoder().decode(item.value)
}

function timeOf(value: string): number {
  const timeMs = Date.parse(value.slice(0, STAMP_CHARS))
  if (!Number.isNaN(timeMs)) return timeMs
  const message = `a key of a schedule holds no time but "${value}"`
  throw new RaftError({ code: 'internal', message, retriable: false, maybeApplied: false })
}
