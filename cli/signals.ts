/**
 * The signals that stop a node. cli.ts imports this file before all others, because a signal without a handler ends the process as a
 * failure. A service manager that stops a node while it starts must see exit code 0.
 */
const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const

/** Until `join` sets another function, the process has nothing to stop. */
let end: (signal: NodeJS.Signals) => void = () => process.exit(0)
let isListening = false

/** From now on these signals call `ended`. */
export function onEndingSignal(ended: (signal: NodeJS.Signals) => void): void {
  end = ended
  listen()
}

function listen(): void {
  if (isListening) return
  isListening = true
  for (const signal of SIGNALS) process.on(signal, () => end(signal))
}

// The signal may end any other command directly: there is nothing to clean up.
if (process.argv[2] === 'join') listen()
