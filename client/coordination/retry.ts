/**
 * The retry loop of locks, elections, `once` and schedules. It keeps retrying through outages and
 * `quota` errors, without a time limit.
 */
import { RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import type { Clock } from './clock.ts'

/**
 * The back-off between attempts. It doubles, so that a thousand waiters do not flood a cluster that
 * is at its quota.
 */
const PAUSE_MS_MIN = 125
const PAUSE_MS_MAX = 1_000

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
export async function retried<T>(
  attempt: () => Promise<T>,
  { clock, signal, onFailure }: Retry,
): Promise<T> {
  for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
    if (signal?.aborted) throw aborted(signal)
    try {
      return await attempt()
    } catch (error) {
      if (!mayPass(error)) throw error
      onFailure?.(error)
    }
    await clock.wait(pauseMs, signal)
  }
}

function mayPass(error: unknown): error is RaftError {
  if (!(error instanceof RaftError) || FINAL.has(error.code)) return false
  return error.retriable || error.maybeApplied || PASSING.has(error.code)
}

/**
 * Whether the call was refused without effect, because the cluster has a member that runs 0.1.0.
 */
export function isUnsupported(error: unknown): boolean {
  return error instanceof RaftError && error.code === 'unsupported'
}

export function aborted({ reason: cause }: AbortSignal): RaftError {
  const message = 'the call was aborted by its signal, or by closing the client'
  return new RaftError({ code: 'aborted', message, retriable: false, maybeApplied: false, cause })
}
