/**
 * The live processes of this machine: from /proc on Linux, and from `ps` elsewhere. Synchronous, so
 * that it also works at exit.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

export interface ProcessRow {
  readonly pid: number
  readonly parent: number
  /** The Unix session id. The `ps` of macOS shows none, so there it is the process group id. */
  readonly session: number
  /** The start time, which distinguishes the process from a later one with the same pid. */
  readonly start: string
  /** Whether it is in the terminal's foreground process group, which receives Ctrl-C. */
  readonly isForeground: boolean
  /**
   * Contains `NAME=value` for each variable that the process started with. The variables of another
   * user's process are usually unreadable.
   */
  readonly environment: () => string
}

/**
 * Lists the processes, except zombies: they run no code, and PID 1 of a container may never reap
 * them.
 */
export function processTable(): ProcessRow[] {
  return process.platform === 'linux' ? tableOfProc() : tableOfPs()
}

function tableOfProc(): ProcessRow[] {
  return readdirSync('/proc').flatMap((name) => {
    const stat = /^\d+$/.test(name) ? readText(`/proc/${name}/stat`) : ''
    // The program name is in parentheses and may contain any character, so parsing starts after the
    // last `)`.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const [state, parent, group, session, , foreground] = fields
    const threads = fields[17]
    const start = fields[19]
    if (start === undefined || (state === 'Z' && Number(threads) <= 1)) return []
    const ids = { pid: Number(name), parent: Number(parent), session: Number(session) }
    const environment = (): string => readText(`/proc/${name}/environ`)
    return [{ ...ids, start, isForeground: group === foreground, environment }]
  })
}

export function tableOfPs(): ProcessRow[] {
  const columns = ['pid', 'ppid', 'pgid', 'stat', 'lstart', 'command']
  const args = ['axeww', ...columns.flatMap((name) => ['-o', `${name}=`])]
  const options = { encoding: 'latin1', env: { LC_ALL: 'C' }, maxBuffer: 1 << 28 } as const
  const lines = (spawnSync('/bin/ps', args, options).stdout ?? '').split('\n')
  return lines.flatMap((line) => {
    const match = /^ *(\d+) +(\d+) +(\d+) +([^Z ]\S*) +(.{24})(.*)/.exec(line)
    if (match === null) return []
    const [, pid, parent, group, state = '', start = '', rest = ''] = match
    const ids = { pid: Number(pid), parent: Number(parent), session: Number(group) }
    return [{ ...ids, start, isForeground: state.includes('+'), environment: () => rest }]
  })
}

/**
 * Reads a file of /proc. Returns '' if that fails, as when the process has ended meanwhile or
 * belongs to another user.
 */
function readText(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}
