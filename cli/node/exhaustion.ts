/**
 * Keeps the node running when the system is out of file descriptors or buffers. The discovery
 * libraries then throw from their own timers, where nothing can catch it. Storage failures are
 * StorageErrors, which the node handles. Any other uncaught exception is a bug and ends the
 * process.
 */
import type { Log } from '../../options/log.ts'

const EXHAUSTED: ReadonlySet<string> = new Set(['EMFILE', 'ENFILE', 'ENOBUFS'])
const QUIET_MS = 10_000

/**
 * Wraps the existing `uncaughtException` listeners. Resource exhaustion is only logged, at most
 * every 10 s; other exceptions reach those listeners.
 */
export function surviveExhaustion(log: Log): void {
  const others = process.listeners('uncaughtException')
  let toldMs = Number.NEGATIVE_INFINITY
  process.removeAllListeners('uncaughtException')
  process.on('uncaughtException', (error, origin) => {
    if (!isExhaustion(error)) {
      for (const listener of others) listener(error, origin)
      return
    }
    if (performance.now() - toldMs < QUIET_MS) return
    toldMs = performance.now()
    const advice = 'raise the limit of open files: ulimit -n, or LimitNOFILE= in a unit file'
    log('warn', 'system.exhausted', { reason: error.message, advice })
  })
}

/** Whether a system call failed for lack of file descriptors or buffers. */
export function isExhaustion(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, syscall, info } = error as NodeJS.ErrnoException & {
    readonly info?: { readonly code?: string }
  }
  // The SystemErrors of `node:os` have their error code in `info`.
  const reason = info?.code ?? code
  return (syscall !== undefined || info !== undefined) && EXHAUSTED.has(reason ?? '')
}
