/**
 * The signals that stop a node. cli.ts imports this file before all others, because a signal without a handler ends the process as a
 * failure. A service manager that stops a node while it starts must see exit code 0.
 */
import { isatty } from 'node:tty'

/**
 * Node undoes the SIG_IGN that `nohup` sets. But `nohup` leaves no terminal on stdout and stderr, nor on Linux on stdin, so a process without
 * one ignores SIGHUP. `lock` and `elect` pass it on to their command.
 */
const ignoresHangUp =
  !(isatty(1) || isatty(2) || (process.platform === 'linux' && isatty(0))) &&
  !['lock', 'elect'].includes(process.argv[2] ?? '')
const SIGNALS: readonly NodeJS.Signals[] = ignoresHangUp
  ? ['SIGTERM', 'SIGINT']
  : ['SIGTERM', 'SIGINT', 'SIGHUP']
const cleanUps = new Set<() => void>()

/** Until `join` sets another function, the process has nothing to stop. */
let end: (signal: NodeJS.Signals) => void = () => process.exit(0)
let isListening = false

/** From now on these signals call `ended`. */
export function onEndingSignal(ended: (signal: NodeJS.Signals) => void): void {
  end = ended
  listen()
}

/** `cleanUp` runs once: when the returned function is called, or else before the process exits or dies of one of these signals. */
export function atAnyEnd(cleanUp: () => void): () => void {
  const run = (): void => {
    process.off('exit', run)
    if (cleanUps.delete(run)) cleanUp()
  }
  cleanUps.add(run)
  process.on('exit', run)
  onEndingSignal((signal) => {
    for (const one of cleanUps) one()
    // A shell stops its script only if the command has died of the signal.
    process.removeAllListeners(signal)
    process.kill(process.pid, signal)
  })
  return run
}

function listen(): void {
  if (isListening) return
  isListening = true
  for (const signal of SIGNALS) process.on(signal, () => end(signal))
}

if (ignoresHangUp) process.on('SIGHUP', () => {})
// The signal may end any other command directly, until it has something to clean up.
if (process.argv[2] === 'join') listen()
