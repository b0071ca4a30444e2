/**
 * An ordinary account may mount only within a user namespace, and /dev/fuse must be opened in that
 * namespace too. So `run` starts itself again in one, in which the user keeps its id. The second
 * start also brings settings for glibc, which reads them only when a process starts.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { CommandError, type Invocation } from '../command.ts'
import { ownCommand } from '../own-command.ts'

/** It is set after the second start, and names the variables that were added for that. */
const INNER_VARIABLE = 'RAFT_P2P_RUN_IN_NAMESPACE'
/** A service gets in it, as JSON, the variables whose names systemd does not accept. */
export const PACKED_VARIABLE = 'RAFT_P2P_RUN_VARIABLES'
/** Without these, the threads that compress keep about 150 MiB that they have freed. */
const MALLOC = { MALLOC_ARENA_MAX: '1', MALLOC_MMAP_THRESHOLD_: '262144' }
const UNSHARE = ['--user', '--map-current-user', '--keep-caps']
const SWITCHES = [
  ['kernel.apparmor_restrict_unprivileged_userns', '0'],
  ['kernel.unprivileged_userns_clone', '1'],
] as const

/** Throws unless this system has what a volume needs. */
export function requireFuse(command = 'run'): void {
  if (process.platform !== 'linux')
    throw unsupported(
      `${command} needs Linux with FUSE, but this is ${process.platform}`,
      'Use a Linux virtual machine',
    )
  if ('Bun' in globalThis || 'Deno' in globalThis)
    throw unsupported(
      `${command} itself needs Node`,
      'Start raft-p2p with Node. The program may use any runtime',
    )
  try {
    closeSync(openSync('/dev/fuse', 'r+'))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw unsupported(
      `${command} needs /dev/fuse, but cannot open it: ${message}`,
      code === 'EACCES'
        ? 'Give it its usual mode with: sudo chmod 666 /dev/fuse'
        : 'Load FUSE with `sudo modprobe fuse`. A container needs the device /dev/fuse',
    )
  }
}

/** Returns the environment as the user gave it, but without the variables of raft-p2p. */
export function programEnv(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const added = env[INNER_VARIABLE]?.split(' ') ?? []
  return Object.fromEntries(
    Object.entries<string>({ ...JSON.parse(env[PACKED_VARIABLE] ?? '{}'), ...env }).filter(
      ([name]) => !added.includes(name) && !name.startsWith('RAFT_P2P_'),
    ),
  )
}

/** It returns only in the second process, which does the work. */
export function startAgain({ io, argv = [] }: Invocation, more: NodeJS.ProcessEnv = {}): void {
  if (io.env[INNER_VARIABLE] !== undefined) return
  const isRoot = process.getuid?.() === 0
  if (!isRoot) requireNamespace()
  const added = Object.keys(MALLOC).filter((name) => io.env[name] === undefined)
  const env = { ...MALLOC, ...io.env, ...more, [INNER_VARIABLE]: added.join(' ') }
  const command = ownCommand(...argv).flat()
  // The second process replaces this one. `env` finds `unshare` on the PATH.
  const { execve } = process as Required<NodeJS.Process>
  if (isRoot) execve(process.execPath, command, env)
  else execve('/usr/bin/env', ['env', 'unshare', ...UNSHARE, ...command], env)
}

function requireNamespace(): void {
  const trial = spawnSync('unshare', [...UNSHARE, '--mount', 'true'], { encoding: 'utf8' })
  if (trial.status === 0) return
  throw unsupported(
    `run needs a user namespace, but cannot make one: ${trial.error?.message ?? trial.stderr.trim()}`,
    howToAllow(),
  )
}

function howToAllow(): string {
  for (const [name, wanted] of SWITCHES) {
    try {
      if (readFileSync(`/proc/sys/${name.replace('.', '/')}`, 'utf8').trim() === wanted) continue
      return `This allows them for all users of this machine: sudo sh -c 'echo ${name}=${wanted} > /etc/sysctl.d/60-user-namespaces.conf && sysctl --system'`
    } catch {
      // This kernel has no such switch.
    }
  }
  return 'It needs `unshare` of util-linux 2.35 or later, and a kernel or container that allows user namespaces'
}

function unsupported(message: string, hint: string): CommandError {
  return new CommandError('unsupported', message, hint)
}
