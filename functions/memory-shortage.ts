/** Makes sure that an app is stopped before its node is, when the machine runs out of memory. */
import { writeFileSync } from 'node:fs'
import { availableMemory } from '../base/machine-memory.ts'

/**
 * With less free memory than this, the kernel evicts the node's code from the page cache and so
 * stalls the node, long before it kills any process.
 */
const RESERVE_MIB = 32
/** One app is stopped at a time, because its memory may be enough for the others. */
const PAUSE_MS = 900

let dueMs = 0

/** Asks Linux to kill this process first. That covers allocations too fast for `memoryShortage`. */
export function killFirstWhenShort(pid: number | undefined): void {
  try {
    writeFileSync(`/proc/${pid}/oom_score_adj`, '1000', { flag: 'r+' })
  } catch {
    // The system is not Linux, or the process has ended already.
  }
}

/** Returns why the caller must stop its app, or null. */
export function memoryShortage(): string | null {
  if (performance.now() < dueMs) return null
  dueMs = performance.now() + PAUSE_MS
  if (availableMemory() >= RESERVE_MIB * 2 ** 20) return null
  return `the machine had less than ${RESERVE_MIB} MiB of memory left, which the node needs`
}
