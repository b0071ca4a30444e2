/**
 * Keeps the node running when the system has no free file descriptor or buffer. Discovery libraries throw then, inside timers of their own.
 * Storage does not: its failures are StorageErrors, which the node handles. Any other uncaught exception is a bug and ends the process.
 */
import type { Log } from '../../options/log.ts'

const EXHAUSTED: ReadonlySet<string> = new Set(['EMFILE', 'ENFILE', 'ENOBUFS'])
const QUIET_MS = 10_000

/** Takes the place of the present listeners for uncaught exceptions, and passes every other exception on to them. */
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

/** An error of a system call: `syscall` names the call. */
export function isExhaustion(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, syscall, info } = error as NodeJS.ErrnoException & {
    readonly info?: { readonly code?: string }
  }
  // The system's own errors of `node:os` keep the reason in `info`.
  const reason = info?.code ?? code
  return (syscall !== undefined || info !== undefined) && EXHAUSTED.has(reason ?? '')
}
