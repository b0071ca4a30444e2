/**
 * Runs inside workerd, and deletes finished Workflows after their retention. Each start of a
 * workerd process stores the index of all alarms again, so the Workflows that expire within the
 * same week share a list and its alarm. The list is a Durable Object beside them, with a name that
 * no Workflow can have.
 */
import type { Storage } from './history.ts'

const PREFIX = ':expiry '
const HOUR_MS = 3_600_000
const WEEK_MS = 7 * 24 * HOUR_MS
const BATCH = 20
/** The pause between batches bounds the Workflows that are open at once. */
const PAUSE_MS = 500
const RETRY_MS = 60_000
const TIME_DIGITS = 16

export function expiryListOf(atMs: number): string {
  return PREFIX + Math.floor(atMs / WEEK_MS)
}

export function isExpiryList(name: string | undefined): boolean {
  return name?.startsWith(PREFIX) === true
}

export class ExpiryList {
  readonly #storage: Storage

  constructor(storage: Storage) {
    this.#storage = storage
  }

  /**
   * A distant time is rounded up to the hour, so that the function can sleep in between. No caller
   * notices that, because each call first deletes a Workflow that has expired.
   */
  async add(id: string, atMs: number): Promise<void> {
    const grainMs = atMs - Date.now() > HOUR_MS ? HOUR_MS : 1000
    const dueMs = Math.ceil(atMs / grainMs) * grainMs
    this.#storage.kv.put(`${timeKey(dueMs)}${id}`, true)
    const alarmMs = await this.#storage.getAlarm()
    if (alarmMs === null || alarmMs > dueMs) await this.#arm(0)
  }

  /**
   * Calls `remove` for the entries that are due. `remove` must check that the Workflow has expired,
   * because the Workflow may have been restarted since it was listed.
   */
  async expire(remove: (id: string) => Promise<void>): Promise<void> {
    const { kv } = this.#storage
    const due = [...kv.list({ end: timeKey(Date.now() + 1), limit: BATCH })]
    const outcomes = await Promise.allSettled(
      due.map(([key]) => remove(key.slice(TIME_DIGITS)).then(() => kv.delete(key))),
    )
    await this.#arm(outcomes.every(({ status }) => status === 'fulfilled') ? PAUSE_MS : RETRY_MS)
  }

  #arm(pauseMs: number): Promise<void> {
    const [first] = [...this.#storage.kv.list({ limit: 1 })]
    if (first === undefined) return this.#storage.deleteAll()
    const dueMs = Number(first[0].slice(0, TIME_DIGITS))
    return this.#storage.setAlarm(Math.max(dueMs, Date.now() + pauseMs))
  }
}

function timeKey(atMs: number): string {
  return `${atMs}`.padStart(TIME_DIGITS, '0')
}
