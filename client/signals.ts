/**
 * Helpers that combine abort signals. They replace `AbortSignal.any`, which on Node retains
 * memory for as long as a source signal lives. That is a leak, because an application's own signal
 * may live as long as the process.
 */

/**
 * A shared reason for aborts that only free a signal. Without a reason the runtime creates an error
 * with a stack trace each time.
 */
export const NOT_NEEDED = new Error(
  'the signal is not needed any more: the work that it belonged to has ended',
)

/** One listener for each signal, however many callers share it: runtimes warn of more than ten. */
const LISTENERS = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `listener` once when the signal aborts, at once if it has. Returns a function that cancels.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener()
  if (signal === undefined || signal.aborted) return () => {}
  const listeners = LISTENERS.get(signal) ?? listen(signal)
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

function listen(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>()
  LISTENERS.set(signal, listeners)
  const tell = (): void => {
    for (const listener of listeners) listener()
    listeners.clear()
  }
  signal.addEventListener('abort', tell, { once: true })
  return listeners
}

/**
 * Returns a controller that aborts as soon as any source does, with that source's reason. Abort it
 * when it is no longer needed, to remove its listeners from the sources.
 */
export function linkedSignal(...sources: readonly (AbortSignal | undefined)[]): AbortController {
  const linked = new AbortController()
  const cancels = sources.map((source) => onAbort(source, () => linked.abort(source?.reason)))
  onAbort(linked.signal, () => {
    for (const cancel of cancels) cancel()
  })
  return linked
}
