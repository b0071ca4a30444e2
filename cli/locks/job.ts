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

export class Job {
  readonly child: ChildProcess
  /**
   * The variable that marks the job's processes. The id is in its name, so that a nested job does
   * not overwrite the outer job's marker.
   */
  readonly #variable = `_RAFT_P2P_JOB_${randomBytes(8).toString('hex')}`
  /** The start time of each of the job's processes, by pid, as of the last `look`. */
  #members = new Map<number, string>()

  constructor([file = '', ...args]: readonly string[], env: NodeJS.ProcessEnv) {
    this.child = spawn(file, args, { stdio: 'inherit', env: { ...env, [this.#variable]: '1' } })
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
    const { pid: first } = this.child
    const sessions = [first, table.find(({ pid }) => pid === process.pid)?.session]
    const candidates = table.filter(({ session }) => sessions.includes(session))
    const isKnown = ({ pid, start, environment }: ProcessRow): boolean =>
      (pid === first && !this.hasExited) ||
      this.#members.get(pid) === start ||
      environment().includes(`${this.#variable}=`)
    const members = new Set(candidates.filter(isKnown))
    for (const { pid } of members) {
      for (const row of candidates) if (row.parent === pid) members.add(row)
    }
    this.#members = new Map([...members].map(({ pid, start }) => [pid, start]))
    return [...this.#members.keys()]
  }

  /** Sends the signal to every process of the job. */
  kill(signal: NodeJS.Signals): void {
    const others = this.look().filter((pid) => pid !== this.child.pid)
    this.child.kill(signal)
    for (const pid of others) {
      try {
        process.kill(pid, signal)
      } catch {
        // The process has exited, or belongs to another user, as after sudo. Another user's process
        // keeps running, and the lock stays held.
      }
    }
  }
}
