/**
 * A command and the processes that it starts. They stay in the caller's process group, because Node can make a new group only together
 * with a new session. That would take /dev/tty, Ctrl-C and Ctrl-Z from the command, and hide it from a supervisor that kills the group.
 * The group may hold strangers too, such as the other end of a pipe, so members are found by descent, and orphans by a variable that they
 * inherited. A process that starts a session of its own is a daemon, and has left the job.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { type ProcessRow, processTable } from './process-table.ts'

export class Job {
  readonly child: ChildProcess
  /** The id is in the name, so that the job of a nested command keeps the variable of the outer one. */
  readonly #variable = `_RAFT_P2P_JOB_${randomBytes(8).toString('hex')}`
  /** The start of each member, by pid, as of the last look. */
  #members = new Map<number, string>()

  constructor([file = '', ...args]: readonly string[], env: NodeJS.ProcessEnv) {
    this.child = spawn(file, args, { stdio: 'inherit', env: { ...env, [this.#variable]: '1' } })
  }

  /** Of the command itself. */
  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null
  }

  /** The pids of the live members. It remembers them, so an orphan without the variable stays a member. */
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

  /** Sends the signal to every member. */
  kill(signal: NodeJS.Signals): void {
    const others = this.look().filter((pid) => pid !== this.child.pid)
    this.child.kill(signal)
    for (const pid of others) {
      try {
        process.kill(pid, signal)
      } catch {
        // It has ended, or it belongs to another user, as after sudo. Then it goes on, and so does the lock.
      }
    }
  }
}
