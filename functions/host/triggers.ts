/**
 * Runs a function's cron schedules and its watch of keys. The host (`raft-p2p serve`) runs them, so
 * they can wake a stopped function.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { type Clock, SYSTEM_CLOCK } from '../../client/coordination/clock.ts'
import type { Client } from '../../client/node.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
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
  readonly clock?: Clock
  readonly signal: AbortSignal
}

const RETRY_MS = { first: 1000, most: 60_000 }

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
    if (retries > 0) end.throwIfAborted()
    if (retry === retries) return log(`${event.event} failed: ${error}`)
    const delayMs = Math.min(RETRY_MS.first * 2 ** retry, RETRY_MS.most)
    log(`${event.event} failed, and runs again in ${delayMs / 1000} s: ${error}`)
    await clock.wait(delayMs, end)
    end.throwIfAborted()
  }
}

/**
 * Delivers key changes to the function. A lock keeps this on one host at a time, which resumes from
 * the stored position: a revision, and the number of its events that were handled.
 */
async function followChanges(prefix: string, parts: TriggerParts): Promise<void> {
  const { client, record, failed, signal } = parts
  const { name } = record
  const start = `${parts.revision + 1} 0`
  const positionKey = `${keyOf(name)}/place`
  while (!signal.aborted) {
    try {
      await client.lock(
        `${keyOf(name)}/changes`,
        async (held) => {
          await client.cas(positionKey, null, start)
          const stored = (await client.get(positionKey)) ?? start
          let [revision, done] = stored.split(' ').map(Number) as [number, number]
          let skip = done
          // `held.signal` also aborts when `signal` does.
          const until = held.signal
          for await (const event of client.watch(prefix, { from: revision, signal: until })) {
            const key = decodeRecordText(event.key)
            if (event.revision === revision && skip-- > 0) continue
            // Stop skipping: if a deploy changed the watched prefix, the stored revision may have
            // had fewer events than `skip` counted.
            skip = 0
            done = event.revision === revision ? done + 1 : 1
            revision = event.revision
            if (key.startsWith(FUNCTIONS_PREFIX)) continue
            const value = event.type === 'put' ? decodeRecordText(event.value) : null
            const about = { type: event.type, key, value, revision }
            await runWithRetries({ event: 'changed', about }, parts, until)
            await client.put(positionKey, `${revision} ${done}`)
          }
        },
        { signal },
      )
    } catch (error) {
      failed(error)
      // The history no longer reaches back to the stored position, so resume from the current
      // revision.
      if ((error as { code?: string }).code === 'compacted') {
        await client
          .append(positionKey, '')
          .then(({ revision }) => client.put(positionKey, `${revision} 0`))
          .catch(failed)
      }
      if (!signal.aborted) await pause(1000)
    }
  }
}
