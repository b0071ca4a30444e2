/**
 * Logs the errors of a Worker that workerd only announces by an event: unhandled rejections, and
 * exceptions in microtasks and listeners.
 */

/** The adapter of a server sets this global, because it also runs on hosts that lack this file. */
export const LOGS_ITSELF = Symbol.for('raft-p2p.logsUncaught')
/**
 * With an older compatibility date, workerd also announces a promise that gets its handler a few
 * microtasks later. A timer cannot wait for that, because it ends with its request.
 */
const GRACE_MICROTASKS = 100

export function logUncaught(error: unknown, isRejection: boolean): void {
  const label = isRejection ? 'Uncaught (in promise)' : 'Uncaught'
  console.error(label, (error as Error | null)?.stack ?? error)
}

export function logUncaughtErrors(): void {
  const unhandled = new WeakSet<object>()
  addEventListener('error', ({ error }) => {
    if (!(LOGS_ITSELF in globalThis)) logUncaught(error, false)
  })
  addEventListener('rejectionhandled', ({ promise }) => void unhandled.delete(promise))
  addEventListener('unhandledrejection', async ({ promise, reason }) => {
    if (LOGS_ITSELF in globalThis || globalThis.process?.listenerCount?.('unhandledRejection'))
      return
    unhandled.add(promise)
    for (let turn = 0; turn < GRACE_MICROTASKS; turn++) await null
    if (unhandled.has(promise)) logUncaught(reason, true)
  })
}
