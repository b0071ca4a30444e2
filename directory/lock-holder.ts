/**
 * Inspects the holder of a lock: whether it wrote the endpoint file, and whether it is alive
 * although its socket refuses connections.
 *
 * On macOS a live socket refuses connections while its listen
 * backlog is full, which soon happens to a suspended process. On Linux the kernel's list of open
 * sockets decides. Elsewhere the holder's process id decides, and a holder whose id is unknown
 * counts as dead. In any other doubt it counts as alive.
 */

import { uptime } from 'node:os'
import { basename, dirname, parse } from 'node:path'
import { processExists } from '../base/process-exists.ts'
import type { HostDisk } from './disk.ts'

/**
 * The tolerance when a process's start time is compared with a file's time, because `ps` and some
 * file systems count whole seconds.
 */
const CLOCK_SLACK_MS = 2000
const PS_MS_MAX = 5000

/**
 * Returns the kernel's list of unix sockets, with the path that each was bound to, or null where
 * the system has no such list.
 */
export function socketTable(disk: HostDisk): string | null {
  try {
    const bytes = process.platform === 'linux' ? disk.read('/proc/net/unix') : null
    return bytes === null ? null : new TextDecoder().decode(bytes)
  } catch {
    return null
  }
}

/**
 * Whether the process that made this entry of a lock folder is alive. The entry is named
 * `<pid>-<random>.sock`.
 */
export async function holderLives(disk: HostDisk, path: string): Promise<boolean> {
  const entry = disk.inode(path)
  if (entry === null) return disk.stat(path) !== null
  const table = socketTable(disk)
  if (table !== null) return isListed(disk, table, path)
  const pid = pidInName(path)
  if (pid === null || !processExists(pid)) return false
  // After a kill or a reboot, another process may have the same id. Such a process started after
  // the lock was made.
  if (pid === process.pid) return performance.timeOrigin <= entry.modifiedMs
  const startedMs = await startOf(pid)
  return startedMs !== 'ended' && startedMs <= entry.modifiedMs + CLOCK_SLACK_MS
}

function isListed(disk: HostDisk, table: string, path: string): boolean {
  const name = basename(path)
  const line = table.split('\n').find((one) => one.endsWith(`/${name}`))
  if (line === undefined) return false
  // A copy of a running node's directory has a socket of the same name, so the inodes are compared.
  // The kernel lists the path at the time of binding, in `lock.<id>`, and that folder was then
  // renamed to `lock`.
  const bound = line.slice(line.indexOf('/'))
  const original = disk.inode(`${dirname(bound).replace(/\.\w+$/, '')}/${name}`)
  return original === null || original.id === disk.inode(path)?.id
}

function pidInName(path: string): number | null {
  const named = /^(\d+)-/.exec(basename(path))?.[1]
  return named === undefined ? null : Number(named)
}

/**
 * Whether the process that made this entry of a lock folder also wrote the endpoint. A killed
 * node's endpoint file is still there when the next process takes the lock, and commands must not
 * send its tokens to the program that has that port now.
 */
export function holderWrote(
  path: string,
  endpoint: { readonly lock?: string | undefined },
): boolean {
  return endpoint.lock === parse(path).name
}

/**
 * Returns the start time of a process on the wall clock, which file times also use. If `ps` gives
 * no answer, it returns the earliest possible time, which is the boot time.
 */
async function startOf(pid: number): Promise<number | 'ended'> {
  const { spawnSync } = await import('node:child_process')
  const { stdout } = spawnSync('/bin/ps', ['-o', 'state=', '-o', 'lstart=', '-p', String(pid)], {
    env: { LC_ALL: 'C', TZ: 'UTC' },
    encoding: 'utf8',
    timeout: PS_MS_MAX,
  })
  const [, state, started] = /^\s*(\S+)\s+(.*\S)/.exec(stdout ?? '') ?? []
  if (state?.startsWith('Z')) return 'ended'
  return Date.parse(`${started} UTC`) || Date.now() - uptime() * 1000
}
