/**
 * Runs the program with the volume mounted on its folder. The program has a mount namespace of its
 * own, so no other process sees the mount, and none is left behind. It also has a PID namespace,
 * in which the kernel ends all processes when the first one ends.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { open, statfs } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import { CommandError } from '../../base/command-error.ts'
import { IS_ROOT } from '../fuse/owners.ts'
import { Session, type SessionParts } from '../fuse/session.ts'
import type { Covers } from './covers.ts'
import { throughShell } from './environment.ts'

/**
 * The namespace's first process begins with this. Its arguments are a pid, four for each mount,
 * `--` and the command with which it goes on. Descriptor 3 is /dev/fuse. A program that had the
 * same pid at every start would take its own stale pid file for a running server.
 */
const SET_UP = `
{ echo "$1" >/proc/sys/kernel/ns_last_pid; } 2>/dev/null
shift
while [ "$1" != -- ]; do mount -n -i -c -t "$1" -o "$2" "$3" "$4" || exit; shift 4; done
shift
exec "$@" 3<&-`
/**
 * It goes on with this, without the right to undo those mounts. On descriptor 4 it reports the
 * mount and the program's pid. It reads the line to start, lines with signals to pass on, and an
 * empty line to stop. The `cd` enters the mount, if the working folder lies in it. After a stop it
 * waits for all processes, because the command may be a script that ends before the server that it
 * has started.
 */
const SUPERVISE = `
echo >&4
read -r _ <&4
_stopping=false
trap _stopping=true USR1
(while read -r _line <&4 || exit; [ "$_line" ]; do kill $_line; done; kill -USR1 1; kill -TERM -1) 2>/dev/null &
cd "$PWD" || exit
(read -r _pid _ </proc/self/stat; echo $_pid >&4; exec "$@" 4<&-)
_code=$?
while $_stopping && kill -0 -1 2>/dev/null; do sleep 0.02; done
exit $_code`
/** Opens a path without a request to its file system. Node has no name for this flag. */
const O_PATH = 0o10000000
/** As a slave, the namespace sees the disks that are mounted later. */
const NAMESPACES = [
  'unshare',
  '--mount',
  '--propagation=slave',
  '--pid',
  '--fork',
  '--kill-child',
  '--mount-proc',
]
/** Root keeps what a server needs to look after its files and users, but not the machine. */
const KEPT_BY_ROOT = [
  ...[
    'chown',
    'dac_override',
    'fowner',
    'fsetid',
    'kill',
    'setgid',
    'setuid',
    'setpcap',
    'setfcap',
  ],
  ...['net_bind_service', 'sys_chroot', 'audit_write', 'ipc_lock', 'sys_nice', 'sys_resource'],
]
export const WITHOUT_PRIVILEGES = [
  ...['setpriv', '--pdeathsig=keep', '--inh-caps=-all', '--ambient-caps=-all'],
  ...(IS_ROOT ? [`--bounding-set=-all,+${KEPT_BY_ROOT.join(',+')}`] : []),
]
/** The lowest pids are the kernel's, and the highest would make the count wrap around. */
const PID_MARGIN = 1000

export interface ProgramParts extends Omit<SessionParts, 'device'> {
  readonly command: readonly string[]
  /** An absolute path without symbolic links. */
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  readonly covers: Covers
  readonly cwd?: string
  /** The name of its first process, by which `exec` finds it. */
  readonly title?: string
  /** Its stdout and stderr. By default they are those of this process. */
  readonly output?: readonly (number | 'inherit')[]
}

export class Program {
  /**
   * Resolves with the exit code, or null after a kill, when the program's last change is applied.
   * Rejects if the volume cannot be mounted.
   */
  readonly ended: Promise<number | null>
  /** The /proc that shows only the program's processes. */
  readonly processes: string
  readonly #child: ChildProcess
  readonly #control: Duplex
  /** What the first process has reported. */
  #reports = ''
  #isStopping = false

  constructor({ command, folder, env, covers, cwd, output, title = 'sh', ...parts }: ProgramParts) {
    const device = openSync('/dev/fuse', 'r+')
    const owner = `user_id=${process.getuid?.()},group_id=${process.getgid?.()}`
    const others = IS_ROOT ? ',allow_other' : ''
    const options = `fd=3,rootmode=40000,${owner},default_permissions,noatime,nosuid,nodev${others}`
    const mounts = [...covers.atStart.flat(), 'fuse', options, 'raft-p2p', folder]
    const pids = Number(readFileSync('/proc/sys/kernel/pid_max', 'utf8'))
    const setUp = [
      'sh',
      '-c',
      SET_UP,
      'sh',
      `${randomInt(PID_MARGIN, pids - PID_MARGIN)}`,
      ...mounts,
    ]
    const program = throughShell(command, env)
    const supervise = [
      ...WITHOUT_PRIVILEGES,
      '--',
      'sh',
      '-c',
      SUPERVISE,
      title,
      ...program.command,
    ]
    // In a session of its own, the program gets no Ctrl-C beside the SIGTERM of `stop`.
    this.#child = spawn(
      'setpriv',
      ['--pdeathsig', 'KILL', ...NAMESPACES, ...setUp, '--', ...supervise],
      {
        env: program.env,
        cwd,
        detached: true,
        stdio: ['ignore', ...(output ?? (['inherit', 'inherit'] as const)), device, 'pipe'],
      },
    )
    this.processes = `/proc/${this.#child.pid}/root/proc`
    this.#control = (this.#child.stdio[4] as Duplex).on('error', () => {})
    this.#control.on('data', (bytes) => {
      this.#reports += bytes
    })
    this.ended = this.#run(new Session({ ...parts, device }), folder, covers).finally(() => {
      this.#control.destroy()
      closeSync(device)
    })
  }

  /** Sends SIGTERM to all of the program's processes. */
  stop(): void {
    this.#isStopping = true
    if (this.#pid === undefined) this.kill()
    else this.#control.write('\n')
  }

  /** Sends the signal to the program's main process, once that has started. */
  signal(name: NodeJS.Signals): void {
    if (this.#pid !== undefined && !this.#isStopping)
      this.#control.write(`-${name.slice(3)} ${this.#pid}\n`)
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  get #pid(): string | undefined {
    return /(\d+)\n/.exec(this.#reports)?.[1]
  }

  async #run(session: Session, folder: string, covers: Covers): Promise<number | null> {
    const exited = new Promise<number | null>((resolve) =>
      this.#child.once('exit', resolve).on('error', () => resolve(null)),
    )
    const isMounted = await new Promise<boolean>((resolve) =>
      this.#control.once('data', () => resolve(true)).once('close', () => resolve(false)),
    )
    if (isMounted) {
      using _ = covers.keepIn(Number(this.#child.pid))
      await this.#serve(session, folder, exited)
    }
    const code = await exited
    if (isMounted || this.#child.killed) return code
    throw new CommandError(
      'unsupported',
      'the volume cannot be mounted here',
      'It needs FUSE, and `mount`, `setpriv` and `unshare` of util-linux 2.35 or later. A container needs /dev/fuse and the right to mount',
    )
  }

  /**
   * Another process may keep the mount alive after the program has ended, as through /proc. The
   * session's blocking read cannot be cancelled, so this keeps a handle for making one last
   * request.
   */
  async #serve(session: Session, folder: string, exited: Promise<unknown>): Promise<void> {
    const running = session.run()
    const mount = await open(`/proc/${this.#child.pid}/root${folder}`, O_PATH).catch(() => null)
    this.#control.write('\n')
    await exited
    session.endAtNextRequest()
    void statfs(`/proc/self/fd/${mount?.fd}`)
      .catch(() => {})
      .finally(() => mount?.close())
    await running
  }
}
