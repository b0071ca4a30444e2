/**
 * Runs files on lanes, two for each core. One lane of a pair takes the file with the most CPU time
 * next, and the other the file that waits longest, as for elections or leases. Each core has a
 * spare lane too, which takes a file only while the cores have time left. The cores so stay busy,
 * and the run ends with short files.
 */
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Plan } from './plan.ts'
import type { Time } from './times.ts'

/** A file without a row counts as slow, so that it does not start last. */
const UNKNOWN: Time = { wallMs: 20_000, cpuMs: 10_000 }
const SAMPLE_MS = 3000
const IDLE_SHARE_MIN = 1 / 5

export interface Machine {
  readonly cores: number
  readonly times: ReadonlyMap<string, Time>
  /** Watches the cores for a while, and resolves to whether they had time left. */
  readonly isIdle: () => Promise<boolean>
}

export async function areCoresIdle(): Promise<boolean> {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const beforeMs = idleMs()
  const startMs = performance.now()
  await sleep(SAMPLE_MS, undefined, { ref: false })
  return idleMs() - beforeMs > IDLE_SHARE_MIN * cpus().length * (performance.now() - startMs)
}

export async function runOnLanes<File extends Pick<Plan, 'path' | 'alone'>>(
  files: readonly File[],
  { cores, times, isIdle }: Machine,
  run: (file: File, lane: number) => Promise<void>,
): Promise<void> {
  const queue = files.filter((file) => !file.alone)
  const take = (lane: number): File | undefined => {
    const cost = ({ path }: File): number => {
      const { wallMs, cpuMs } = times.get(path) ?? UNKNOWN
      return lane < cores ? cpuMs : wallMs - cpuMs
    }
    return queue.sort((a, b) => cost(b) - cost(a)).shift()
  }
  const runLane = async (lane: number): Promise<void> => {
    for (let next = take(lane); next !== undefined; next = take(lane)) await run(next, lane)
  }
  const fixed = Promise.all(Array.from({ length: 2 * cores }, (_, lane) => runLane(lane)))
  // The spare lanes look in turn, or else all of them would fill the same gap.
  let looked: Promise<unknown> = Promise.resolve()
  const runSpareLane = async (lane: number): Promise<void> => {
    while (queue.length > 0) {
      const look = looked.then(isIdle)
      looked = look
      const next = (await Promise.race([look, fixed])) === true ? take(lane) : undefined
      if (next !== undefined) await run(next, lane)
    }
  }
  await Promise.all([
    fixed,
    ...Array.from({ length: cores }, (_, i) => runSpareLane(2 * cores + i)),
  ])
  for (const file of files) if (file.alone) await run(file, 0)
}
