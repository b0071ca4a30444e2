/**
 * Gives one process a core to itself, as a machine of its own would, so that its stalls include no
 * waits for the other processes.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

const ALLOWED = /^Cpus_allowed_list:\s+(.*)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]

function allowedCores(): number[] {
  return (ALLOWED ?? '').split(',').flatMap((span) => {
    const [first = 0, last = first] = span.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

/** The others, this process and its later children get the remaining cores. */
export function giveOwnCore(pid: number, others: readonly number[]): void {
  const [own, ...rest] = allowedCores()
  if (rest.length === 0) throw new Error('--own-core requires two cores, but there is one')
  for (const one of [pid, ...others, process.pid]) {
    const cores = one === pid ? `${own}` : rest.join()
    execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', cores, `${one}`])
  }
}
