/**
 * Abort signals that follow others. On Node 20 `AbortSignal.any` keeps memory for as long as a source lives, and an application's own signal
 * lives for ever.
 */

/** A shared reason for aborts that only free a signal. Without a reason the runtime creates an error with a stack trace each time. */
export const NOT_NEEDED = new Error(
  'the signal is not needed any more: the work that it belonged to has ended',
)

/** One listener for each signal, however many callers share it: runtimes warn of more than ten. */
const LISTENERS = new WeakMap<AbortSignal, Set<() => void>>()

/** Calls `listener` once when the signal aborts, at once if it has. Returns a function that cancels. */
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

/** A controller that aborts with the first of the sources, and for its reason. Abort it when it is not needed any more: that unlinks it. */
export function linkedSignal(...sources: readonly (AbortSignal | undefined)[]): AbortController {
  const linked = new AbortController()
  const cancels = sources.map((source) => onAbort(source, () => linked.abort(source?.reason)))
  onAbort(linked.signal, () => {
    for (const cancel of cancels) cancel()
  })
  return linked
}
