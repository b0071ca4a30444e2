/** Reads the log of a Workflow for `subscribe`, and waits for further entries. */
import type { History } from './history.ts'
import { storedStream } from './streams.ts'

export interface SubscriptionOptions {
  readonly cursor?: number
  readonly filter?: readonly string[]
}

export async function* entriesOf(
  history: History,
  { cursor = 0, filter }: SubscriptionOptions,
): AsyncGenerator<object, undefined> {
  for (let last = cursor; history.meta !== undefined;) {
    const entry = history.entryAfter(last)
    if (entry === undefined) {
      if (history.meta.expires !== undefined) return
      await history.changed()
      continue
    }
    last = entry.eventId
    const { stream: key = '', ...shown } = entry
    const stream = key === '' ? undefined : history.step(key)?.stream
    if (filter?.includes(entry.type) ?? true)
      yield stream ? { ...shown, output: storedStream(history.storage, key, stream) } : shown
    if (/^workflow_(completed|errored|terminated)$/.test(entry.type)) return
  }
}
