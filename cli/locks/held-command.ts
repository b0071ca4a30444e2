/**
 * Runs a child command while this process holds a lock or a leadership, and terminates it if that
 * is lost. It returns only when the whole job has exited, because the caller then releases the
 * lock. The job is the command and its descendants, except those that called setsid.
 */
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Held } from '../../client/client.ts'
import { CommandError, type ExitCode, type Invocation } from '../command.ts'
import { onEndingSignal } from '../signals.ts'
import { Job } from './job.ts'
import { processTable } from './process-table.ts'
import { startWatchdog } from './watchdog.ts'

/**
 * The time from SIGTERM to SIGKILL after the lock is lost, as a share of the lease's TTL. The
 * client reports the loss with a tenth of the TTL left, so the command is dead before another
 * process can get the lock.
 */
const END_SHARE = 0.05
/**
 * After this process was sent a signal and the command has exited, the job's remaining processes
 * get SIGTERM, and SIGKILL this much later.
 */
const GRACE_MS = 5_000
/**
 * The interval between scans of the job's processes while the command runs. After its exit, the
 * interval grows from 5 ms to LEFT_LOOK_MS_MAX.
 */
const RUNNING_LOOK_MS = 1_000
const LEFT_LOOK_MS_MAX = 200
const SIGNALED = 128

/**
 * The fatal signals that are forwarded besides SIGTERM, SIGINT and SIGHUP. Node cannot safely catch
 * SIGSEGV, SIGBUS, SIGFPE and SIGILL.
 */
const OTHER_SIGNALS = [
  ...(['SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGPROF', 'SIGXCPU'] as const),
  ...(['SIGABRT', 'SIGTRAP', 'SIGSYS', 'SIGIO', 'SIGPWR', 'SIGSTKFLT'] as const),
]

interface HeldCommand {
  readonly client: Client
  /** The executable and its arguments. */
  readonly command: readonly string[]
  /**
   * The lock or leadership. It must be acquired with `outlivesProcess`, so that the node does not
   * free it as soon as this process dies: the command may still be running then.
   */
  readonly held: Held
  readonly ttlMs: number
  /** The environment variable that passes the fencing token to the command. */
  readonly tokenVariable: string
}

/**
 * Resolves with the command's exit code, or with 128 plus the signal number if a signal killed it,
 * as shells do.
 */
export async function runHeldCommand(
  { io }: Invocation,
  { client, command, held, ttlMs, tokenVariable }: HeldCommand,
): Promise<ExitCode> {
  /** The signals that the job has received so far. */
  const given = new Set<NodeJS.Signals>()
  let killAtMs = Number.POSITIVE_INFINITY
  const timers: NodeJS.Timeout[] = []
  const end = (graceMs: number): void => {
    if (killAtMs <= performance.now() + graceMs) return
    killAtMs = performance.now() + graceMs
    // Many programs skip their clean-up on a second SIGTERM, so it is sent once. A suspended
    // process needs SIGCONT to handle it.
    if (!given.has('SIGTERM')) job.kill('SIGTERM')
    given.add('SIGTERM')
    job.kill('SIGCONT')
    timers.push(setTimeout(() => job.kill('SIGKILL'), graceMs))
  }
  // Install the handlers before the command starts, so that a catchable signal does not end this
  // process while the command runs.
  onEverySignal((signal) => {
    given.add(signal)
    if (!mayBeFromKeyboard(signal)) job.kill(signal)
  })
  const watchdog = startWatchdog(ttlMs * END_SHARE)
  const job = new Job(command, { ...io.env, [tokenVariable]: String(held.token) }, watchdog.watch)
  const exited = exitOf(job)
  if (job.child.pid === undefined) return exited.finally(watchdog.dismiss)
  // Have the lease revoked as soon as this process, the command and the watchdog have exited, so
  // that waiters need not wait for the TTL.
  void client.endLeaseWith(held.lease, [job.child.pid, watchdog.pid ?? job.child.pid])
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
  // Scan twice: a single scan can miss the child of a process that forks and exits during it.
  for (let lookMs = 5; job.look().length > 0 || job.look().length > 0; lookMs *= 2) {
    if (given.size > 0) end(GRACE_MS)
    if (performance.now() >= killAtMs) job.kill('SIGKILL')
    await sleep(Math.min(lookMs, LEFT_LOOK_MS_MAX))
  }
  for (const timer of timers) clearTimeout(timer)
  held.signal.removeEventListener('abort', lose)
  process.off('exit', crash)
  watchdog.dismiss()
  return code
}

function exitOf({ child }: Job): Promise<ExitCode> {
  return new Promise((resolve, reject) => {
    child.on('error', ({ message }) => {
      // `error` also fires when a signal cannot be sent to another user's process, such as sudo.
      // The command keeps running and the lock stays held.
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

/**
 * Whether the signal may come from Ctrl-C or Ctrl-\. Those reach the whole foreground process
 * group, so forwarding them would deliver them twice.
 */
function mayBeFromKeyboard(signal: NodeJS.Signals): boolean {
  if (signal !== 'SIGINT' && signal !== 'SIGQUIT') return false
  return processTable().some(({ pid, isForeground }) => pid === process.pid && isForeground)
}

/**
 * Suspends and resumes the job together with this process (Ctrl-Z), because a suspended process
 * does not renew its lease.
 */
function suspendWith(job: Job): void {
  const suspend = (): void => {
    job.kill('SIGTSTP')
    process.off('SIGTSTP', suspend)
    // This call returns when the process is resumed.
    process.kill(process.pid, 'SIGTSTP')
    process.on('SIGTSTP', suspend)
    job.kill('SIGCONT')
  }
  process.on('SIGTSTP', suspend)
}
