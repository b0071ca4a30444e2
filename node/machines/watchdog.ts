/**
 * Ends the process when a function of `--machine` does not return. An endless loop blocks timers
 * and signal handlers too, so a second thread monitors the calls (watchdog-thread.ts).
 */
import { Worker } from 'node:worker_threads'
import type { NodeOptions } from '../../options/config.ts'
import type { StateMachine } from '../state/machine.ts'

export interface WatchdogParts extends Pick<NodeOptions, 'machineTimeoutMs' | 'logFormat'> {
  readonly name: string
  /** Counts each start and each end of a function, so it is odd while one runs. */
  readonly steps: Int32Array
  /**
   * The first bytes of the last command or query, from which the error message takes the name of
   * the function.
   */
  readonly call: Uint8Array
}

const CALL_BYTES = 64

/**
 * Starts the watchdog, and wraps `apply` and `query` of `machine` and of each machine that is
 * restored from it.
 */
export function watchMachine(
  machine: StateMachine,
  { machineTimeoutMs, logFormat }: Pick<NodeOptions, 'machineTimeoutMs' | 'logFormat'>,
): void {
  const parts: WatchdogParts = {
    machineTimeoutMs,
    logFormat,
    name: machine.name ?? 'unnamed',
    steps: new Int32Array(new SharedArrayBuffer(4)),
    call: new Uint8Array(new SharedArrayBuffer(CALL_BYTES)),
  }
  const thread = new URL('./watchdog-thread.js', import.meta.url)
  new Worker(thread, { workerData: parts, execArgv: [] }).unref()
  countSteps(machine, parts)
}

function countSteps(machine: StateMachine, parts: WatchdogParts): StateMachine {
  for (const method of ['apply', 'query'] as const) {
    const run: StateMachine['query'] = machine[method].bind(machine)
    machine[method] = (bytes: Uint8Array, logTimeMs?: number) => {
      for (let at = 0; at < CALL_BYTES; at++) parts.call[at] = bytes[at] ?? 0
      Atomics.add(parts.steps, 0, 1)
      try {
        return run(bytes, logTimeMs)
      } finally {
        Atomics.add(parts.steps, 0, 1)
      }
    }
  }
  const makeRestorer = machine.restorer.bind(machine)
  machine.restorer = () => {
    const restorer = makeRestorer()
    return {
      write: (piece) => restorer.write(piece),
      finish: () => countSteps(restorer.finish(), parts),
    }
  }
  return machine
}
