/**
 * Finds the times in which a hypervisor has stopped a core. An idle process with real-time priority
 * is pinned to each core, so no other process can delay its timer. It needs root, `taskset` and
 * `chrt`; without them no pause is found.
 */
import { spawnSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { Running } from '../../test/support/process/harness.ts'

/** A span of the monotonic clock, which all processes share. */
export type Span = readonly [fromMs: number, toMs: number]

const TICK_MS = 5
const PAUSE_MS_MIN = 20
const SENTINEL = `
  const now = () => Number(process.hrtime.bigint()) / 1e6
  let dueMs = now()
  setInterval(() => {
    if (now() - dueMs > ${PAUSE_MS_MIN}) console.error(JSON.stringify({ event: 'pause', span: [dueMs, now()] }))
    dueMs = now() + ${TICK_MS}
  }, ${TICK_MS})`

export class MachinePauses {
  readonly #sentinels: Running[] = []

  constructor() {
    for (let core = 0; core < availableParallelism(); core++) {
      const pinned = ['-c', `${core}`, 'chrt', '--fifo', '1']
      if (spawnSync('taskset', [...pinned, 'true']).status !== 0) continue
      this.#sentinels.push(
        new Running({ command: ['taskset', ...pinned, process.execPath, '-e', SENTINEL] }),
      )
    }
  }

  /** Returns the length of a span, less the longest time that any one core was stopped in it. */
  netMs([fromMs, toMs]: Span): number {
    const pausedMs = this.#sentinels.map(({ events }) =>
      events
        .map(({ span }) => span as Span)
        .reduce(
          (sum, [from, to]) => sum + Math.max(0, Math.min(to, toMs) - Math.max(from, fromMs)),
          0,
        ),
    )
    return toMs - fromMs - Math.max(0, ...pausedMs)
  }
}
