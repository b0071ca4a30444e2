/** Measures a job over its commands and its server, by what Linux says in /proc. */
import { readFileSync } from 'node:fs'
import { cpuMs, quiet } from '../machine.ts'
import { QUIET_MS_MAX } from '../objects/turns.ts'
import type { Side } from './sides.ts'

/** Bytes that are read and written include those of sockets. */
export const COST_HEADS = ['SECONDS', 'CPU', 'MB READ', 'MB WRITTEN', 'MB SENT', 'REQUESTS']

/** The counters of this process include those of the commands that have ended. */
async function totalsOf({ pid, requests }: Side): Promise<number[]> {
  const numberIn = (path: string, pattern: RegExp): number =>
    Number(pattern.exec(readFileSync(path, 'utf8'))?.[1])
  const megabytes = (pattern: RegExp): number =>
    (numberIn(`/proc/${pid}/io`, pattern) + numberIn('/proc/self/io', pattern)) / 1e6
  return [
    performance.now() / 1000,
    (cpuMs(pid) + cpuMs(process.pid, 'children')) / 1000,
    megabytes(/^rchar: (\d+)/m),
    megabytes(/^wchar: (\d+)/m),
    numberIn('/proc/self/net/dev', /lo:\s*(\d+)/) / 1e6,
    await requests(),
  ]
}

/** Returns a figure for each of COST_HEADS. */
export async function costOf(side: Side, work: () => Promise<unknown>): Promise<string[]> {
  await quiet(QUIET_MS_MAX)
  const before = await totalsOf(side)
  await work()
  return (await totalsOf(side)).map((total, at) => {
    const used = total - (before[at] as number)
    return used.toFixed(Number.isInteger(used) || used >= 100 ? 0 : 2)
  })
}
