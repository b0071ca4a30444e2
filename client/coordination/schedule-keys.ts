/**
 * The keys of a schedule. Each holds a *stamp*: a time such as `2026-12-17T03:00:00.000Z`, and
 * maybe a space and a note.
 *
 *     schedule/NAME         the newest tick that was taken, with the id of the taking process as the note. Before the first tick it holds
 *                           the time of the first registration, without a note
 *     schedule/NAME/since   when the current cron pattern, which is the note, took effect
 *     schedule/NAME/open/   the ticks that are to be retried unless their runs end (open-ticks.ts)
 */
import type { Step, TransactionParts } from '../../protocol/kv/transaction.ts'
import type { KvItem } from '../../protocol/protocol.ts'
import type { CleanUpOptions } from '../connection/call.ts'

/** What a schedule needs of the client. */
export interface ScheduleClient {
  readonly closed: AbortSignal
  txn(
    transaction: TransactionParts<readonly Step[], readonly []>,
    options?: CleanUpOptions,
  ): Promise<{ readonly succeeded: boolean; readonly revision: number }>
  listBytes(
    prefix: string,
    options: { readonly limit: number; readonly signal: AbortSignal },
  ): Promise<{ readonly items: readonly KvItem[] }>
}

export interface Stamp {
  /** The revision of the key, or 0 when it is absent. */
  readonly revision: number
  /** The time in the key, or null when the key is absent or holds something else. */
  readonly timeMs: number | null
  readonly note: string
}

const STAMP = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)(?: (.+))?$/s

export function keysOfSchedule(name: string): Record<'newest' | 'since' | 'open', string> {
  const newest = `schedule/${encodeURIComponent(name)}`
  return { newest, since: `${newest}/since`, open: `${newest}/open/` }
}

export async function stampAt(
  db: ScheduleClient,
  key: string,
  signal: AbortSignal,
): Promise<Stamp> {
  const [item] = (await db.listBytes(key, { limit: 1, signal })).items
  // The list is by prefix, so the item may be a longer key. If `key` exists it comes first, and as
  // it is ASCII, its length identifies it.
  if (item?.key.length !== key.length) return { revision: 0, timeMs: null, note: '' }
  const [, time = '', note = ''] = STAMP.exec(new TextDecoder().decode(item.value)) ?? []
  const timeMs = Date.parse(time)
  return { revision: item.revision, timeMs: Number.isNaN(timeMs) ? null : timeMs, note }
}

/**
 * Writes the stamp, and runs the further steps, only if the key is unchanged since `seen`. Returns
 * the new revision, or null when the key has changed.
 */
export async function replaceStamp(
  db: ScheduleClient,
  key: string,
  seen: Stamp,
  { timeMs, note }: { readonly timeMs: number; readonly note: string },
  ...more: Step[]
): Promise<number | null> {
  const { succeeded, revision } = await db.txn({
    if: [seen.revision === 0 ? [key, 'absent'] : [key, 'revision', '=', seen.revision]],
    do: [['put', key, `${new Date(timeMs).toISOString()} ${note}`.trimEnd()], ...more],
  })
  return succeeded ? revision : null
}
