/**
 * Reads and writes the committed table of each file's wall time and CPU time, by which the runner
 * orders the files. A stale row costs time, and never changes what runs.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './options.ts'

export const TIMES = join(ROOT, 'test/runner/times.tsv')
const HEADER = 'run\tfile\twall seconds\tCPU seconds'

export type Run = 'short' | 'long'

export interface Time {
  readonly wallMs: number
  readonly cpuMs: number
}

export function readTimes(table: string, run: Run): Map<string, Time> {
  const times = new Map<string, Time>()
  for (const line of readFileSync(table, 'utf8').split('\n')) {
    const [kind, path = '', wall, cpu] = line.split('\t')
    if (kind === run) times.set(path, { wallMs: 1000 * Number(wall), cpuMs: 1000 * Number(cpu) })
  }
  return times
}

/** Replaces the rows of the measured files, and drops those of files that no longer exist. */
export function recordTimes(table: string, run: Run, measured: ReadonlyMap<string, Time>): void {
  const rows = (['long', 'short'] as const).flatMap((kind) =>
    [...new Map([...readTimes(table, kind), ...(kind === run ? measured : [])])]
      .filter(([path]) => existsSync(join(ROOT, path)))
      .map(([path, time]) => [kind, path, seconds(time.wallMs), seconds(time.cpuMs)].join('\t')),
  )
  writeFileSync(table, `${[HEADER, ...rows.sort()].join('\n')}\n`)
}

export function seconds(ms: number): string {
  return (ms / 1000).toFixed(1)
}
