/** Runs a command of `exec` in the namespaces of a program, where it sees the volume. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { constants } from 'node:os'
import { IS_ROOT } from '../fuse/owners.ts'
import { WITHOUT_PRIVILEGES } from './program.ts'

export interface Found {
  readonly pid: string
  readonly folder: string
}

/** The sync returns when the cluster has the command's changes. */
const AND_SYNC = 'folder=$1; shift; "$@"; code=$?; sync "$folder" || exit; exit $code'

/** The first process of a program has this as its name, followed by its folder. */
export const titleOf = (name: string, clusterId: string): string =>
  `volume ${name} of ${clusterId} at `

/** Returns the first process of that program, if this user runs it here. */
export function programOf(name: string, clusterId: string): Found | null {
  const title = titleOf(name, clusterId)
  for (const pid of readdirSync('/proc').filter((one) => /^\d+$/.test(one))) {
    try {
      const own = `${readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')[3]}`
      if (!own.startsWith(title) || statSync(`/proc/${pid}`).uid !== process.getuid?.()) continue
      if (/^NSpid:.*\t1$/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')))
        return { pid, folder: own.slice(title.length) }
    } catch {
      // That process has ended.
    }
  }
  return null
}

/** Returns the command's exit code. It has the program's variables and working directory. */
export async function runBeside(
  { pid, folder }: Found,
  command: readonly string[],
): Promise<number> {
  const variables = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').filter(Boolean)
  const env = {
    ...Object.fromEntries(variables.map((one) => one.split(/=(.*)/s, 2))),
    TERM: process.env.TERM,
  }
  const user = IS_ROOT ? [] : ['--user', '--preserve-credentials']
  const enter = ['--target', pid, ...user, '--mount', '--pid', '--wd', '--']
  const child = spawn(
    'nsenter',
    [...enter, ...WITHOUT_PRIVILEGES, '--', 'sh', '-c', AND_SYNC, 'sh', folder, ...command],
    { env, stdio: 'inherit' },
  )
  const [code, signal] = await once(child, 'exit')
  return code ?? 128 + constants.signals[signal as NodeJS.Signals]
}
