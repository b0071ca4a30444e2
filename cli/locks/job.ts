/**
 * A job is a command and the processes that it starts. They stay in this process's process group,
 * because Node can create a group only together with a new Unix session. A new session would cut
 * the command off from /dev/tty, Ctrl-C and Ctrl-Z, and hide it from a supervisor that kills the
 * group. The shared group may also hold unrelated processes, such as the other end of a pipe. So
 * the job's processes are found by ancestry, and orphans by an inherited environment variable. A
 * descendant that starts its own session counts as a daemon, and is not part of the job.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { type ProcessRow, processTable } from './process-table.ts'

/** Enough to find the processes of a job, also for another process (watchdog.ts). */
export interface JobMarks {
  /**
   * The variable that marks the job's processes. The id is in its name, so that a nested job does
   * not overwrite the outer job's marker.
   */
  readonly variable: string
  readonly sessions: readonly (number | undefined)[]
  /** The pid and the start time of each process that is known to belong to the job. */
  readonly members: readonly (readonly [pid: number, start: string])[]
}

/** Returns the marks with the job's live processes as its members. */
export function lookFor(marks: JobMarks, table = processTable()): JobMarks {
  const known = new Map(marks.members)
  const candidates = table.filter(({ session }) => marks.sessions.includes(session))
  const isKnown = ({ pid, start, environment }: ProcessRow): boolean =>
    known.get(pid) === start || environment().includes(`${marks.variable}=`)
  const members = new Set(candidates.filter(isKnown))
  for (const { pid } of members) {
    for (const row of candidates) if (row.parent === pid) members.add(row)
  }
  return { ...marks, members: [...members].map(({ pid, start }) => [pid, start]) }
}

export function signalAll(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch {
      // The process has exited, or belongs to another user, as after sudo. Another user's process
      // keeps running, and the lock stays held.
    }
  }
}

export class Job {
  readonly child: ChildProcess
  readonly #onLook: (marks: JobMarks) => void
  #marks: JobMarks

  /** `onLook` gets the marks before the command starts, and whenever they are renewed. */
  constructor(
    [file = '', ...args]: readonly string[],
    env: NodeJS.ProcessEnv,
    onLook: (marks: JobMarks) => void,
  ) {
    const variable = `_RAFT_P2P_JOB_${randomBytes(8).toString('hex')}`
    const session = processTable().find(({ pid }) => pid === process.pid)?.session
    this.#onLook = onLook
    onLook({ variable, sessions: [session], members: [] })
    this.child = spawn(file, args, { stdio: 'inherit', env: { ...env, [variable]: '1' } })
    this.#marks = { variable, sessions: [session, this.child.pid], members: [] }
    this.look()
  }

  /** Whether the command itself has exited. Its descendants may still be running. */
  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null
  }

  /**
   * Returns the pids of the job's live processes. It remembers them, so that an orphan without the
   * marker variable is still found later.
   */
  look(): number[] {
    const table = processTable()
    const first = table.filter(({ pid }) => pid === this.child.pid && !this.hasExited)
    const members = [
      ...this.#marks.members,
      ...first.map(({ pid, start }) => [pid, start] as const),
    ]
    this.#marks = lookFor({ ...this.#marks, members }, table)
    this.#onLook(this.#marks)
    return this.#marks.members.map(([pid]) => pid)
  }

  /** Sends the signal to every process of the job. */
  kill(signal: NodeJS.Signals): void {
    const others = this.look().filter((pid) => pid !== this.child.pid)
    this.child.kill(signal)
    signalAll(others, signal)
  }
}
