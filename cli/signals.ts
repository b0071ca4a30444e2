/**
 * Handles the signals that stop a command: SIGTERM, SIGINT and SIGHUP. cli.ts imports this file
 * before all others, because a signal without a handler ends the process as a failure. A service
 * manager that stops a node while it starts must see exit code 0.
 */
import { isatty } from 'node:tty'

/**
 * Node resets the SIG_IGN that `nohup` sets for SIGHUP. So that `nohup` still works, SIGHUP is
 * ignored when the process looks as it does under `nohup`: none of stdout, stderr and (on Linux)
 * stdin is a terminal. The exceptions are `lock` and `elect`, which pass SIGHUP on to their child.
 */
const ignoresHangUp =
  !(isatty(1) || isatty(2) || (process.platform === 'linux' && isatty(0))) &&
  !['lock', 'elect'].includes(process.argv[2] ?? '')
const SIGNALS: readonly NodeJS.Signals[] = ignoresHangUp
  ? ['SIGTERM', 'SIGINT']
  : ['SIGTERM', 'SIGINT', 'SIGHUP']
const cleanUps = new Set<() => unknown>()
const CLEAN_UP_MS_MAX = 3000

/**
 * The current signal handler. Until a command sets one, there is nothing to stop and the process
 * just exits.
 */
let end: (signal: NodeJS.Signals) => void = () => process.exit(0)
let isListening = false

/** Makes `ended` the handler of the stop signals, in place of the previous one. */
export function onEndingSignal(ended: (signal: NodeJS.Signals) => void): void {
  end = ended
  listen()
}

/**
 * Runs `cleanUp` once: when the returned function is called, or else before the process exits or
 * dies of a stop signal. The first such signal waits briefly for a promise that it returns. This
 * replaces any handler set with `onEndingSignal`.
 */
export function atAnyEnd(cleanUp: () => unknown): () => void {
  const run = (): unknown => {
    process.off('exit', run)
    return cleanUps.delete(run) && cleanUp()
  }
  cleanUps.add(run)
  process.on('exit', run)
  onEndingSignal((signal) => {
    const pending = Array.from(cleanUps, (one) => one()).filter((one) => one instanceof Promise)
    // Re-raise the signal, because a shell aborts its script only if the command was killed by it.
    process.removeAllListeners(signal)
    const raise = (): void => void process.kill(process.pid, signal)
    if (pending.length === 0) return raise()
    setTimeout(raise, CLEAN_UP_MS_MAX)
    void Promise.allSettled(pending).then(raise)
  })
  return run
}

function listen(): void {
  if (isListening) return
  isListening = true
  for (const signal of SIGNALS) process.on(signal, () => end(signal))
}

if (ignoresHangUp) process.on('SIGHUP', () => {})
// Only a node handles signals from the start. Other commands keep the default action until they
// have something to clean up.
if (['join', 'start'].includes(process.argv[2] ?? '')) listen()
