/**
 * Runs files on a fixed number of lanes, two for each core. One lane of a pair takes the file with
 * the most CPU time next, and the other the file that waits longest, as for elections or leases.
 * The cores so stay busy, and the run ends with short files.
 */
import type { Plan } from './plan.ts'
import type { Time } from './times.ts'

/** A file without a row counts as slow, so that it does not start last. */
const UNKNOWN: Time = { wallMs: 20_000, cpuMs: 10_000 }

export async function runOnLanes<File extends Pick<Plan, 'path' | 'alone'>>(
  files: readonly File[],
  { cores, times }: { readonly cores: number; readonly times: ReadonlyMap<string, Time> },
  run: (file: File, lane: number) => Promise<void>,
): Promise<void> {
  const queue = files.filter((file) => !file.alone)
  const runLane = async (lane: number): Promise<void> => {
    const cost = ({ path }: File): number => {
      const { wallMs, cpuMs } = times.get(path) ?? UNKNOWN
      return lane < cores ? cpuMs : wallMs - cpuMs
    }
    for (;;) {
      const next = queue.sort((a, b) => cost(b) - cost(a)).shift()
      if (next === undefined) return
      await run(next, lane)
    }
  }
  await Promise.all(Array.from({ length: 2 * cores }, (_, lane) => runLane(lane)))
  for (const file of files) if (file.alone) await run(file, 0)
}
