/**
 * The retry loop for work that takes longer than one call, such as a lock, a transfer or a backup.
 * A single call is retried by the dispatcher, until its timeout.
 */
import { RaftError, type RaftErrorCode } from '../protocol/errors.ts'
import { type Clock, SYSTEM_CLOCK } from './coordination/clock.ts'

/** After these failures the same node or another one may succeed. */
const TRANSIENT: readonly RaftErrorCode[] = [
  'unreachable',
  'timeout',
  'no-leader',
  'not-founded',
  'overloaded',
  'closing',
  'session-expired',
]

export interface RetryOptions {
  /** The pause between attempts doubles from `first` to `max`. By default there is none. */
  readonly pauseMs?: { readonly first: number; readonly max: number }
  readonly attemptsMax?: number
  /** The deadline, counted from the first failure. */
  readonly failingMsMax?: number
  /** Decides whether a failure is retried. The default is `isTransient`. */
  readonly mayPass?: (error: unknown, failingMs: number) => boolean
  /** Called for each failure that will be retried. An error that it throws ends the loop. */
  readonly onFailure?: (error: unknown, failingMs: number) => void
  /** Ends a pause and the loop. A running attempt must obey the signal by itself. */
  readonly signal?: AbortSignal | undefined
  /** Makes the error for an aborted signal. The default is `aborted`. */
  readonly abortError?: (signal: AbortSignal) => unknown
  readonly clock?: Pick<Clock, 'wait'>
}

/**
 * Repeats `attempt` until it succeeds, and throws its last error at a limit. An attempt that failed
 * may have been applied, so it must be safe to repeat, or `mayPass` must check `maybeApplied`.
 */
export async function retry<T>(attempt: () => Promise<T>, options: RetryOptions): Promise<T> {
  const { pauseMs, signal, attemptsMax = Infinity, failingMsMax = Infinity } = options
  const { mayPass = isTransient, abortError = aborted, clock = SYSTEM_CLOCK } = options
  let firstFailureMs: number | undefined
  for (let count = 1; ; count++) {
    if (signal?.aborted) throw abortError(signal)
    try {
      return await attempt()
    } catch (error) {
      firstFailureMs ??= performance.now()
      const failingMs = performance.now() - firstFailureMs
      if (count >= attemptsMax || failingMs > failingMsMax) throw error
      if (!mayPass(error, failingMs)) throw error
      options.onFailure?.(error, failingMs)
    }
    if (pauseMs) await clock.wait(Math.min(pauseMs.first * 2 ** (count - 1), pauseMs.max), signal)
  }
}

/**
 * Whether a retry may succeed. It checks only the code, because the targets of backups throw errors
 * of another class.
 */
export function isTransient(error: unknown): boolean {
  return TRANSIENT.includes((error as RaftError)?.code)
}

export function aborted({ reason: cause }: AbortSignal): RaftError {
  const message = 'the call was aborted by its signal, or by closing the client'
  return new RaftError({ code: 'aborted', message, retriable: false, maybeApplied: false, cause })
}
