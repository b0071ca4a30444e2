/** Divides the signals that `run` gets into those that stop it, and those for the program. */
import { closeSync, openSync } from 'node:fs'
import { onEndingSignal } from '../signals.ts'

const PASSED = ['SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const
/** The kernel and the shell each send a SIGHUP when a terminal closes. */
const HANG_UP_MS = 2000

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

export class RunSignals {
  stop: () => void = () => process.exit(0)
  pass: (signal: NodeJS.Signals) => void = () => {}
  #hadTerminal = hasTerminal()

  constructor() {
    // Under `nohup`, this gets no SIGHUP.
    onEndingSignal((signal) => {
      if (signal !== 'SIGHUP' || this.#hasHungUp()) this.stop()
    })
    for (const signal of PASSED)
      process.on(signal, () => {
        if (signal !== 'SIGHUP' || !this.#hasHungUp()) this.pass(signal)
      })
  }

  #hasHungUp(): boolean {
    if (!this.#hadTerminal || hasTerminal()) return false
    setTimeout(() => {
      this.#hadTerminal = false
    }, HANG_UP_MS).unref()
    return true
  }
}
