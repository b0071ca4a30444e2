/** Waits until some keys reach a state, by reading them again after each change. */
import { RaftError } from '../../protocol/errors.ts'
import { linkedSignal, NOT_NEEDED } from '../signals.ts'
import type { WatchEvent, WatchTarget } from '../watch.ts'
import type { Clock } from './clock.ts'
import type { LeaseClient } from './lease-client.ts'

/** The polling interval when the client has reached its limit of watches. */
const UNWATCHED_MS = 1_000

interface Looking {
  readonly target: WatchTarget
  /** The type of event that triggers another read. */
  readonly type: WatchEvent['type']
  readonly signal: AbortSignal
  readonly clock: Clock
}

/**
 * Calls `look` until it returns a value other than null. The watch starts before the first call, so
 * no change is missed, and no history is needed.
 */
export async function lookUntil<T>(
  db: LeaseClient,
  { target, type, signal, clock }: Looking,
  look: () => Promise<T | null>,
): Promise<T> {
  const stop = linkedSignal(signal)
  const { promise: started, resolve: onStart } = Promise.withResolvers<void>()
  const events = db.watch(target, { signal: stop.signal, onStart })
  let isWatched = true
  const nextChange = async (): Promise<void> => {
    try {
      while (isWatched) if ((await events.next()).value.type === type) return
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== 'too-large') throw error
      isWatched = false
    }
    await clock.wait(UNWATCHED_MS, stop.signal)
  }
  try {
    for (;;) {
      const changed = nextChange()
      // The race also handles the rejection of `changed` when the watch is aborted after the last
      // read.
      await Promise.race([started, changed])
      const found = await look()
      if (found !== null) return found
      await changed
    }
  } finally {
    stop.abort(NOT_NEEDED)
  }
}
