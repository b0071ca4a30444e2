/**
 * Ends a job whose `lock` or `elect` was killed. While that lives, the watchdog is only a shell
 * that reads the job's marks from a pipe. If the pipe ends before the job, the shell becomes this
 * program again, with the last marks in a variable.
 */
import { spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { ownCommand } from '../own-command.ts'
import { type JobMarks, lookFor, signalAll } from './job.ts'

export const ORPHAN_VARIABLE = 'RAFT_P2P_ORPHANED_JOB'
const WAIT = `while read -r line; do last=$line; done; [ -z "$last" ] || ${ORPHAN_VARIABLE}=$last exec "$@"`
const LOOK_MS = 20
/** A process of another user may refuse the signals for good. */
const KILLING_MS_MAX = 60_000

export interface Watchdog {
  readonly pid: number | undefined
  watch(marks: JobMarks): void
  /** Call it when the job has ended. */
  dismiss(): void
}

/** `graceMs` is the time from SIGTERM to SIGKILL. */
export function startWatchdog(graceMs: number): Watchdog {
  // In a session of its own, it gets no signal from the terminal.
  const shell = spawn('/bin/sh', ['-c', WAIT, 'sh', ...ownCommand('lock', 'orphan').flat()], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  }).on('error', () => {})
  shell.stdin.on('error', () => {})
  let last = ''
  return {
    pid: shell.pid,
    watch(marks) {
      const line = `${JSON.stringify({ ...marks, graceMs })}\n`
      if (line !== last) shell.stdin.write(line)
      last = line
    },
    dismiss: () => void shell.stdin.end('\n'),
  }
}

/** Takes the value of ORPHAN_VARIABLE. */
export async function endOrphanedJob(text: string): Promise<void> {
  const { graceMs, ...given }: JobMarks & { graceMs: number } = JSON.parse(text)
  let marks: JobMarks = given
  const look = (): number[] => {
    marks = lookFor(marks)
    return marks.members.map(([pid]) => pid)
  }
  for (const signal of ['SIGTERM', 'SIGCONT'] as const) signalAll(look(), signal)
  const killAtMs = performance.now() + graceMs
  // A single scan can miss the child of a process that forks and exits during it.
  while (
    (look().length > 0 || look().length > 0) &&
    performance.now() < killAtMs + KILLING_MS_MAX
  ) {
    if (performance.now() >= killAtMs) signalAll(look(), 'SIGKILL')
    await sleep(LOOK_MS)
  }
}
