/**
 * The retry policy of locks, elections, `once` and schedules. It keeps retrying through outages and
 * `quota` errors, without a time limit.
 */

import { RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import { retry } from '../retry.ts'
import type { Clock } from './clock.ts'

/**
 * The back-off between attempts. It doubles, so that a thousand waiters do not flood a cluster that
 * is at its quota.
 */
const PAUSE_MS = { first: 125, max: 1_000 }

/**
 * These codes are retried although they are not `retriable`: the call can succeed once someone
 * frees space, or the caller reads again.
 */
const PASSING: ReadonlySet<RaftErrorCode> = new Set(['quota', 'compacted'])
/**
 * These codes are never retried, although other errors with `maybeApplied` are. An aborted write,
 * for example, may have that flag.
 */
const FINAL: ReadonlySet<RaftErrorCode> = new Set(['aborted', 'not-found', 'unauthorised'])

export interface Retry {
  readonly clock: Clock
  /**
   * Ends the loop. It should also abort when the client closes, so that `close()` interrupts the
   * pause between attempts.
   */
  readonly signal: AbortSignal | undefined
  /** Called for each failure that will be retried. An error that it throws ends the loop. */
  readonly onFailure?: ((error: RaftError) => void) | undefined
}

/**
 * Repeats `attempt` until it succeeds. An attempt that failed may have been applied, so it must be
 * safe to repeat. Fails with `aborted` when the signal aborts, and with an error that time cannot
 * cure, such as `unauthorised` or `too-large`.
 */
export function retried<T>(
  attempt: () => Promise<T>,
  { clock, signal, onFailure }: Retry,
): Promise<T> {
  return retry(attempt, {
    clock,
    signal,
    mayPass,
    pauseMs: PAUSE_MS,
    onFailure: (error) => onFailure?.(error as RaftError),
  })
}

function mayPass(error: unknown): error is RaftError {
  if (!(error instanceof RaftError) || FINAL.has(error.code)) return false
  return error.retriable || error.maybeApplied || PASSING.has(error.code)
}
