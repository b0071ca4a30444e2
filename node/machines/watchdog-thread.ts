/**
 * The thread that kills the process when a function of the state machine runs too long
 * (watchdog.ts). It counts its periodic checks instead of reading a clock, so that a suspended
 * process is not mistaken for a hung one.
 */
import { writeSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { createLog } from '../../options/log.ts'
import { MachineError } from '../state/machine.ts'
import type { WatchdogParts } from './watchdog.ts'

const CHECKS_PER_TIMEOUT = 5
const STDERR = 2

const { name, steps, call, machineTimeoutMs, logFormat } = workerData as WatchdogParts
let lastStep = 0
let checks = 0

setInterval(() => {
  const step = Atomics.load(steps, 0)
  checks = step % 2 !== 0 && step === lastStep ? checks + 1 : 0
  lastStep = step
  if (checks < CHECKS_PER_TIMEOUT) return
  try {
    report()
  } finally {
    // Use SIGKILL, because the blocked main thread cannot run a signal handler.
    process.kill(process.pid, 'SIGKILL')
  }
}, machineTimeoutMs / CHECKS_PER_TIMEOUT)

function report(): void {
  const called = /^\[("[\w$.-]+")/.exec(String.fromCharCode(...call))?.[1]
  const { message } = new MachineError({
    name,
    what: called === undefined ? 'an operation' : `the function ${called}`,
    reason: `it did not return within ${machineTimeoutMs} ms (--machine-timeout)`,
  })
  const write = (line: string): void => void writeSync(STDERR, line)
  const log = createLog({ format: logFormat, level: 'error', write })
  log('error', 'node.failed', { code: 'machine', reason: message })
}
