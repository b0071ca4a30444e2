/**
 * Runs another command while this process holds a lock or an office, and ends it when that is lost. It returns only when the command and
 * all that it started have ended, because the caller then releases the lock.
 */
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Held } from '../../client/client.ts'
import { CommandError, type ExitCode, type Invocation } from '../command.ts'
import { onEndingSignal } from '../signals.ts'
import { Job } from './job.ts'
import { processTable } from './process-table.ts'

/** Of the lease. Its last tenth is left when the lock is lost, so the command has ended before another process can have the lock. */
const END_SHARE = 0.05
/** After a signal, what the command leaves behind has this long to clean up. */
const GRACE_MS = 5_000
/** Between two looks at the job: while the command runs, and after it. */
const RUNNING_LOOK_MS = 1_000
const LEFT_LOOK_MS_MAX = 200
const SIGNALED = 128

/** Besides those of `onEndingSignal`, all that would end this process. Node cannot safely catch SIGSEGV, SIGBUS, SIGFPE and SIGILL. */
const OTHER_SIGNALS = [
  ...(['SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGPROF', 'SIGXCPU'] as const),
  ...(['SIGABRT', 'SIGTRAP', 'SIGSYS', 'SIGIO', 'SIGPWR', 'SIGSTKFLT'] as const),
]

interface HeldCommand {
  readonly client: Client
  /** The file and its arguments. */
  readonly command: readonly string[]
  /** Was asked for with `outlivesProcess`: the command may go on when this process is gone. */
  readonly held: Held
  readonly ttlMs: number
  /** Where the command finds the token. */
  readonly tokenVariable: string
}

/** Resolves with the exit code, or 128 and the number of the signal that ended it, as shells do. */
export async function runHeldCommand(
  { io }: Invocation,
  { client, command, held, ttlMs, tokenVariable }: HeldCommand,
): Promise<ExitCode> {
  /** The signals that the job was given. */
  const given = new Set<NodeJS.Signals>()
  let killAtMs = Number.POSITIVE_INFINITY
  const timers: NodeJS.Timeout[] = []
  const end = (graceMs: number): void => {
    if (killAtMs <= performance.now() + graceMs) return
    killAtMs = performance.now() + graceMs
    // Many programs skip their clean-up at a second SIGTERM. A stopped one acts on it only when it continues.
    if (!given.has('SIGTERM')) job.kill('SIGTERM')
    given.add('SIGTERM')
    job.kill('SIGCONT')
    timers.push(setTimeout(() => job.kill('SIGKILL'), graceMs))
  }
  // Before the command starts: no signal may end this process from then on.
  onEverySignal((signal) => {
    given.add(signal)
    if (!mayBeFromKeyboard(signal)) job.kill(signal)
  })
  const job = new Job(command, { ...io.env, [tokenVariable]: String(held.token) })
  const exited = exitOf(job)
  if (job.child.pid === undefined) return exited
  // Others wait no longer when both processes are gone.
  void client.endLeaseWith(held.lease, [job.child.pid])
  const lose = (): void => end(ttlMs * END_SHARE)
  if (held.signal.aborted) lose()
  else held.signal.addEventListener('abort', lose)
  const crash = (): void => job.kill('SIGKILL')
  process.on('exit', crash)
  suspendWith(job)
  timers.push(setInterval(() => job.look(), RUNNING_LOOK_MS))

  const code = await exited
  const note = (): void => {
    if (given.size > 0) return
    const pids = job.look().join(', ')
    io.stderr.write(
      `waiting for what the command left running (pid ${pids}); start a daemon with setsid\n`,
    )
  }
  timers.push(setTimeout(note, RUNNING_LOOK_MS))
  // One look misses the child of a process that forks and exits meanwhile.
  for (let lookMs = 5; job.look().length > 0 || job.look().length > 0; lookMs *= 2) {
    if (given.size > 0) end(GRACE_MS)
    if (performance.now() >= killAtMs) job.kill('SIGKILL')
    await sleep(Math.min(lookMs, LEFT_LOOK_MS_MAX))
  }
  for (const timer of timers) clearTimeout(timer)
  held.signal.removeEventListener('abort', lose)
  process.off('exit', crash)
  return code
}

function exitOf({ child }: Job): Promise<ExitCode> {
  return new Promise((resolve, reject) => {
    child.on('error', ({ message }) => {
      // Also told when a command of another user, such as sudo, takes no signal. It goes on then, and so does the lock.
      if (child.pid !== undefined) return
      reject(new CommandError('command-failed', `the command did not start: ${message}`))
    })
    child.once('exit', (code, signal) => {
      resolve(code ?? SIGNALED + (signal === null ? 0 : constants.signals[signal]))
    })
  })
}

function onEverySignal(listener: (signal: NodeJS.Signals) => void): void {
  onEndingSignal(listener)
  for (const signal of OTHER_SIGNALS) {
    if (signal in constants.signals) process.on(signal, () => listener(signal))
  }
}

/** Ctrl-C and Ctrl-\ reach the whole foreground group, and the command must not get them twice. */
function mayBeFromKeyboard(signal: NodeJS.Signals): boolean {
  if (signal !== 'SIGINT' && signal !== 'SIGQUIT') return false
  return processTable().some(({ pid, isForeground }) => pid === process.pid && isForeground)
}

/** A stopped process does not renew its lease, so the job stops and continues with it. */
function suspendWith(job: Job): void {
  const suspend = (): void => {
    job.kill('SIGTSTP')
    process.off('SIGTSTP', suspend)
    // Returns when this process continues.
    process.kill(process.pid, 'SIGTSTP')
    process.on('SIGTSTP', suspend)
    job.kill('SIGCONT')
  }
  process.on('SIGTSTP', suspend)
}
