/** A function's schedules and the changes that it hears of. The host follows them, so that they wake a function whose process is stopped. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/node.ts'
import type { FunctionEvent } from '../messages.ts'
import {
  decodeRecordText,
  FUNCTIONS_PREFIX,
  type FunctionRecord,
  keyOf,
  scheduleNameOf,
} from '../store/record.ts'

export interface TriggerParts {
  readonly client: Client
  readonly record: FunctionRecord
  /** Of the record's key. */
  readonly revision: number
  /** Rejects when no process could be given the event. */
  readonly run: (event: FunctionEvent) => Promise<void>
  readonly failed: (error: unknown) => void
  readonly signal: AbortSignal
}

/** Resolves after the signal has aborted, when another machine may hear of the changes. */
export async function followTriggers(parts: TriggerParts): Promise<void> {
  const { client, record, run, failed, signal } = parts
  for (const cron of record.crons) {
    const tick = ({ at }: { readonly at: Date }): Promise<void> => {
      const about = { cron: cron.text, at: at.toISOString(), scheduledTime: at.getTime() }
      return run({ event: 'scheduled', about })
    }
    client
      .schedule(scheduleNameOf(record, cron), cron.expression, tick, { signal, onError: failed })
      .catch(failed)
  }
  if (record.watch !== null) await followChanges(record.watch, parts)
}

/** On one machine at a time, from where the last one has stopped. */
async function followChanges(prefix: string, parts: TriggerParts): Promise<void> {
  const { client, record, run, failed, signal } = parts
  const { name } = record
  const start = `${parts.revision + 1} 0`
  const place = `${keyOf(name)}/place`
  while (!signal.aborted) {
    try {
      await client.lock(
        `${keyOf(name)}/changes`,
        async (held) => {
          await client.cas(place, null, start)
          const stored = (await client.get(place)) ?? start
          let [revision, done] = stored.split(' ').map(Number) as [number, number]
          let skip = done
          // It aborts with `signal` too.
          const until = held.signal
          for await (const event of client.watch(prefix, { from: revision, signal: until })) {
            const key = decodeRecordText(event.key)
            if (event.revision === revision && skip-- > 0) continue
            done = event.revision === revision ? done + 1 : 1
            revision = event.revision
            if (key.startsWith(FUNCTIONS_PREFIX)) continue
            const value = event.type === 'put' ? decodeRecordText(event.value) : null
            await run({ event: 'changed', about: { type: event.type, key, value, revision } })
            await client.put(place, `${revision} ${done}`)
          }
        },
        { signal },
      )
    } catch (error) {
      failed(error)
      // The history was too short for the time without a host: go on from now.
      if ((error as { code?: string }).code === 'compacted') {
        await client
          .append(place, '')
          .then(({ revision }) => client.put(place, `${revision} 0`))
          .catch(failed)
      }
      if (!signal.aborted) await pause(1000)
    }
  }
}
