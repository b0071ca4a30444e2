/**
 * Runs the program with the volume mounted on its folder. The program has a mount namespace of its
 * own, so no other process sees the mount, and none is left behind. It also has a PID namespace,
 * in which the kernel ends all processes when the first one ends.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { open, statfs } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import { CommandError } from '../base/command-error.ts'
import { Session, type SessionParts } from './fuse/session.ts'

/**
 * The namespace's first process. Descriptor 3 is /dev/fuse. On descriptor 4 it reports the mount,
 * and reads two lines: the one to start, and the one to stop. The `cd` enters the mount, if the
 * working folder lies in it. After a stop it waits for all processes, because the command may be a
 * script that ends before the server that it has started.
 */
const FIRST_PROCESS = `
mount -n -i -c -t fuse -o "$1" raft-p2p "$2" || exit
shift 2
exec 3<&-
echo >&4
read -r _ <&4
stopping=false
trap stopping=true USR1
(read -r _ <&4; kill -USR1 1; kill -TERM -1) 2>/dev/null &
cd "$PWD" || exit
"$@" 4<&-
code=$?
while $stopping && kill -0 -1 2>/dev/null; do sleep 0.02; done
exit $code`
/** Opens a path without a request to its file system. Node has no name for this flag. */
const O_PATH = 0o10000000
const NAMESPACES = ['unshare', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const WITHOUT_CAPABILITIES = ['setpriv', '--inh-caps=-all', '--ambient-caps=-all', '--']
/** Only root could enter the mount, so a program that switched its user would save nothing. */
const WITHOUT_OTHER_USERS = ['setpriv', '--bounding-set=-setuid', '--inh-caps=-setuid', '--']
/** The time from SIGTERM to SIGKILL. */
const GRACE_MS = 10_000

export interface ProgramParts extends Omit<SessionParts, 'device'> {
  readonly command: readonly string[]
  /** An absolute path without symbolic links. */
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  readonly cwd?: string
}

export class Program {
  /**
   * Resolves with the exit code, or null after a kill, when the program's last change is applied.
   * Rejects if the volume cannot be mounted.
   */
  readonly ended: Promise<number | null>
  readonly #child: ChildProcess
  readonly #control: Duplex
  #timer: NodeJS.Timeout | undefined

  constructor({ command, folder, env, cwd, ...parts }: ProgramParts) {
    const device = openSync('/dev/fuse', 'r+')
    const uid = process.getuid?.()
    const owner = `user_id=${uid},group_id=${process.getgid?.()}`
    const options = `fd=3,rootmode=40000,${owner},default_permissions,noatime,nosuid,nodev`
    const shell = ['sh', '-c', FIRST_PROCESS, 'sh', options, folder]
    const program = [...(uid === 0 ? WITHOUT_OTHER_USERS : WITHOUT_CAPABILITIES), ...command]
    // In a session of its own, the program gets no Ctrl-C beside the SIGTERM of `stop`.
    this.#child = spawn('setpriv', ['--pdeathsig', 'KILL', ...NAMESPACES, ...shell, ...program], {
      env,
      cwd,
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit', device, 'pipe'],
    })
    this.#control = (this.#child.stdio[4] as Duplex).on('error', () => {})
    this.ended = this.#run(new Session({ ...parts, device }), folder).finally(() => {
      clearTimeout(this.#timer)
      this.#control.destroy()
      closeSync(device)
    })
  }

  /** Sends SIGTERM to all of the program's processes, and later SIGKILL. */
  stop(): void {
    if (this.#timer !== undefined) return
    this.#control.write('\n')
    this.#timer = setTimeout(() => this.kill(), GRACE_MS).unref()
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  async #run(session: Session, folder: string): Promise<number | null> {
    const exited = new Promise<number | null>((resolve) =>
      this.#child.once('exit', resolve).on('error', () => resolve(null)),
    )
    const isMounted = await new Promise<boolean>((resolve) =>
      this.#control.once('data', () => resolve(true)).once('close', () => resolve(false)),
    )
    if (isMounted) await this.#serve(session, folder, exited)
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
