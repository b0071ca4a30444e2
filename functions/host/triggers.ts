/**
 * Runs a function's cron schedules and its watch of keys. The host (`raft-p2p serve`) runs them, so
 * they can wake a stopped function.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { type Clock, SYSTEM_CLOCK } from '../../client/coordination/clock.ts'
import type { Client, Held } from '../../client/node.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import {
  firstRevisionLeft,
  formatPosition,
  parsePosition,
  type WatchPosition,
} from '../../protocol/protocol.ts'
import type { FunctionEvent } from '../messages.ts'
import { decodeRecordText, type FunctionRecord, keyOf, scheduleNameOf } from '../store/record.ts'

export interface TriggerParts {
  readonly client: Client
  readonly record: FunctionRecord
  /** The revision at which the function's record was stored. The first watch starts after it. */
  readonly revision: number
  /**
   * Resolves with the handler's error, or null. Rejects when no process could be given the event.
   */
  readonly run: (event: FunctionEvent) => Promise<string | null>
  readonly log: (line: string) => void
  readonly failed: (error: unknown) => void
  /**
   * Tells whether the watch has had a *gap* that nobody has acknowledged: changes that the history
   * dropped before they were delivered.
   */
  readonly missed: (hasMissed: boolean) => void
  readonly clock?: Clock
  readonly signal: AbortSignal
}

const RETRY_MS = { first: 1000, most: 60_000 }
const PLACE = '/place'
/**
 * The cursor is saved after this many revisions even without a change. Otherwise the history might
 * count a dropped delete of a neighbouring key as a change that this watch has missed.
 */
const IDLE_REVISIONS_MAX = 100

/**
 * Runs schedules and watch until the signal aborts. Resolves once the watch's lock is free for
 * another host, or at once if there is no watch.
 */
export async function followTriggers(parts: TriggerParts): Promise<void> {
  const { client, record, failed, signal } = parts
  const options = { signal, onError: failed, retry: record.retries !== undefined }
  for (const cron of record.crons) {
    const tick = ({ at }: { readonly at: Date }): Promise<void> => {
      const about = { cron: cron.text, at: at.toISOString(), scheduledTime: at.getTime() }
      return runWithRetries({ event: 'scheduled', about }, parts, signal)
    }
    client.schedule(scheduleNameOf(record, cron), cron.expression, tick, options).catch(failed)
  }
  if (record.watch !== null) await followChanges(record.watch, parts)
}

/** Rejects if the event is to be left to the next host or version, as when `end` aborts. */
async function runWithRetries(
  event: FunctionEvent,
  { record: { retries = 0 }, run, log, clock = SYSTEM_CLOCK }: TriggerParts,
  end: AbortSignal,
): Promise<void> {
  for (let retry = 0; ; retry++) {
    const error = await run(event).catch((thrown) =>
      retry < retries ? `${thrown}` : Promise.reject(thrown),
    )
    if (error === null) return
    // The error may come from a stop that killed the process, so leave the event to the next host.
    // The exception is a scheduled run without retries, which must not run twice.
    if (retries > 0 || event.event === 'changed') end.throwIfAborted()
    if (retry === retries) return log(`${event.event} failed: ${error}`)
    const delayMs = Math.min(RETRY_MS.first * 2 ** retry, RETRY_MS.most)
    log(`${event.event} failed, and runs again in ${delayMs / 1000} s: ${error}`)
    await clock.wait(delayMs, end)
    end.throwIfAborted()
  }
}

/** Delivers key changes to the function. A lock keeps this on one host at a time. */
async function followChanges(prefix: string, parts: TriggerParts): Promise<void> {
  const { client, record, failed, signal } = parts
  const key = missedKeyOf(record.name)
  const followGaps = async (): Promise<void> => {
    for await (const { type } of client.watch({ key }, { initial: true, signal }))
      parts.missed(type === 'put')
  }
  followGaps().catch(failed)
  while (!signal.aborted) {
    try {
      // `held.signal` also aborts when `signal` does.
      const deliver = (held: Held): Promise<void> => deliverChanges(prefix, parts, held.signal)
      await client.lock(`${keyOf(record.name)}/changes`, deliver, { signal })
    } catch (error) {
      failed(error)
      if (!signal.aborted) await pause(1000)
    }
  }
}

/**
 * Resumes from the stored cursor, which points just past the finished work. It has the form
 * `FROM SKIP PREFIX`: a revision, the number of its changes to skip, and the watched prefix. If the
 * history has dropped changes from there on, it moves the cursor and returns. A stored cursor may
 * lack the prefix, and then points at the last handled event even if its revision is finished.
 */
async function deliverChanges(
  prefix: string,
  parts: TriggerParts,
  until: AbortSignal,
): Promise<void> {
  const { client, record, failed } = parts
  const placeKey = `${keyOf(record.name)}${PLACE}`
  const textOf = ({ from, skip }: WatchPosition): string => `${from} ${skip} ${prefix}`
  const first = { from: parts.revision + 1, skip: 0 }
  await client.cas(placeKey, null, textOf(first))
  const item = await client.getItem(placeKey)
  const [, from = first.from, skip = 0, watched] =
    /^([1-9]\d*) (\d+)(?: (.*))?$/s.exec(item ? decodeRecordText(item.value) : '') ?? []
  let stored = { from: Number(from), skip: Number(skip) }
  const store = async (position: WatchPosition): Promise<void> => {
    stored = position
    await client.put(placeKey, textOf(position))
  }
  const onIdle = (cursor: string): void => {
    const position = parsePosition(cursor) as WatchPosition
    if (position.from > stored.from + IDLE_REVISIONS_MAX) store(position).catch(failed)
  }
  try {
    const options = { from: formatPosition(stored), onIdle, signal: until }
    for await (const { type, revision, cursor, ...event } of client.watch(prefix, options)) {
      until.throwIfAborted()
      const key = decodeRecordText(event.key)
      if (!key.startsWith(FUNCTIONS_PREFIX)) {
        const value = type === 'put' ? decodeRecordText(event.value) : null
        await runWithRetries(
          { event: 'changed', about: { type, key, value, revision } },
          parts,
          until,
        )
      } else if (key.endsWith(PLACE)) continue // Each write of a cursor would cause the next.
      await store(parsePosition(`${cursor}`) as WatchPosition)
    }
  } catch (error) {
    const left = firstRevisionLeft(error)
    if (left === null) throw error
    // Find the first revision whose changes the function still has to get. The write of the cursor
    // itself does not count, nor do changes from before the watched prefix was deployed.
    const isFinished =
      stored.from === item?.revision ||
      (watched === undefined && Number(skip) > 0 && stored.from === Number(from))
    const owed = (watched ?? prefix) === prefix ? stored.from + Number(isFinished) : first.from
    if (owed > stored.from) return store({ from: owed, skip: 0 })
    const gap = `revisions ${stored.from} to ${left - 1}`
    parts.log(`changed may have missed changes of ${gap}, which have left the history`)
    await client.put(missedKeyOf(record.name), gap)
    await store({ from: left, skip: 0 })
  }
}

/** This key says that there was a gap, until an administrator deletes it. */
function missedKeyOf(name: string): string {
  return `${keyOf(name)}/missed`
}
