/**
 * Keeps the containers of one start from outliving the primary's lease. They are children of the
 * Docker daemon, so they would go on without the supervisor. A *guard* therefore runs beside them,
 * which finds their processes by their control groups, and so needs no daemon:
 *
 *   the supervisor                             the guard
 *   tells how long its lease is still open     lets them run
 *   is paused, or cannot renew the lease       stops their processes until it hears again
 *   closes the pipe, or is killed              kills them, unmounts the volume, and removes them
 *
 * Docker never restarts them. All that they mount lies in a tmpfs of this start, so after the guard
 * or a reboot there is no folder on which one could start.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readdirSync, writeFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { CommandError } from '../../base/command-error.ts'
import { onAbort } from '../../client/signals.ts'
import type { HostLease } from '../../hosting/lease.ts'
import { Session, type SessionParts } from '../../volumes/fuse/session.ts'
import { execute } from '../docker.ts'

/** The containers, networks and Docker volumes of a start have this label, with the start's id. */
export const START_LABEL = 'raft-p2p.start'

/**
 * Its argument is the start's folder. Each line of its input is a time of /proc/uptime, in
 * hundredths of a second. `umount -f` fails the calls that wait for the volume. The folder stays if
 * Docker does not answer, so that the next start tries again.
 */
const GUARD = `
trap '' HUP INT TERM PIPE
send() {
  found=$(grep -lsFf "$2/ids" /proc/[0-9]*/cgroup)
  for one in $found; do one=\${one#/proc/}; kill -$1 \${one%/*}; done
  [ "$found" ]
}
until=0 isStopped=
while :; do
  read -r now _ </proc/uptime
  left=$((until - 10#\${now/./}))
  if ((left > 0)); then
    [ "$isStopped" ] && send CONT "$1"
    isStopped=
  else
    send STOP "$1"
    isStopped=1 left=20
  fi
  printf -v seconds %d.%02d $((left / 100)) $((left % 100))
  read -r -t $seconds line || (($? > 128)) || break
  ((10#0$line > until)) && until=$((10#0$line))
done
send KILL "$1"
umount -c -i -f -l "$1/mounts/volume"
umount -c -i -l "$1/mounts"
for _ in {1..100}; do send KILL "$1" || break; sleep 0.05; done
remove() {
  all=$(timeout 30 docker $1 ls -q $2 --filter "label=${START_LABEL}=\${start##*/}") || return
  [ -z "$all" ] || timeout 60 docker $1 rm $3 $all
}
start=$1
for _ in 1 2 3; do
  remove container -a -f && remove network && remove volume && isRemoved=1
  send KILL "$1"
  [ "$isRemoved" ] && break
  sleep 1
done
[ "$isRemoved" ] && rm -f "$1/ids" && rm -df "$1/mounts" "$1"`

/**
 * Binds each path to its number, so that a container which replaces a part of that path by a link
 * cannot lead another one's mount out of the volume.
 */
const PIN = `
pins=$1; shift; number=0
for path; do
  [ "$(realpath -m -- "$path")" = "$path" ] || { echo "a mount must not be a link, but \${path#*/mounts/volume/} is one" >&2; exit 1; }
  [ -e "$path" ] || mkdir -p -- "$path" || exit
  if [ -d "$path" ]; then mkdir "$pins/$number"; else touch "$pins/$number"; fi
  mount -c --bind "$path" "$pins/$number" || exit
  number=$((number + 1))
done`
const BEAT_MS = 200

/** Resolves when the guard has removed all of the start. */
function guard(folder: string): { child: ChildProcess; ended: Promise<unknown> } {
  const child = spawn('bash', ['-c', GUARD, 'raft-p2p-guard', folder], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
    cwd: '/',
  })
  child.stdin?.on('error', () => {})
  return { child, ended: once(child, 'exit').catch(() => {}) }
}

function clear(folder: string): Promise<unknown> {
  const { child, ended } = guard(folder)
  child.stdin?.end()
  return ended
}

/** Removes what earlier starts have left in this folder, of the project `owner` or of all. */
export async function sweep(starts: string, owner?: string): Promise<void> {
  mkdirSync(starts, { recursive: true })
  const left = readdirSync(starts).filter(
    (one) => owner === undefined || one.startsWith(`${owner}.`),
  )
  await Promise.all(left.map((one) => clear(join(starts, one))))
}

/**
 * The supervisor serves the mount, so only its child processes may use it. A call of its own could
 * wait for itself, even after `kill -9`.
 */
export class Fence implements AsyncDisposable {
  readonly id: string
  /** A tmpfs, so the secrets in its files never reach a disk. */
  readonly mounts: string
  readonly volume: string
  /** Aborts if the guard has ended, after which nothing may start. */
  readonly ended: AbortSignal
  readonly #folder: string
  readonly #end: () => Promise<void>
  #session: Promise<void> | undefined

  /** `starts` must be an absolute path without links. */
  constructor(starts: string, owner: string, lease: HostLease) {
    this.#folder = join(starts, `${owner}.${randomBytes(4).toHex()}`)
    this.id = basename(this.#folder)
    this.mounts = join(this.#folder, 'mounts')
    this.volume = join(this.mounts, 'volume')
    mkdirSync(this.mounts, { recursive: true })
    const { child, ended } = guard(this.#folder)
    const over = new AbortController()
    this.ended = over.signal
    void ended.then(() => over.abort(new Error('the guard of its containers has ended')))
    const beat = (): void =>
      void child.stdin?.write(`${Math.max(0, Math.floor(uptime() * 100 + lease.openMs / 10))}\n`)
    beat()
    const beats = setInterval(beat, BEAT_MS)
    const forget = onAbort(lease.ended, () => child.stdin?.end())
    this.#end = async () => {
      clearInterval(beats)
      forget()
      const wasGone = over.signal.aborted || child.stdin?.writableEnded
      child.stdin?.end()
      await ended
      // A step that was under way may have mounted or created more since the guard's work.
      if (wasGone || child.signalCode !== null) await clear(this.#folder)
    }
  }

  async mount(parts: Omit<SessionParts, 'device'>): Promise<void> {
    await execute(['mount', '-t', 'tmpfs', '-o', 'mode=700', 'raft-p2p', this.mounts])
    mkdirSync(this.volume)
    const device = openSync('/dev/fuse', 'r+')
    const options =
      'fd=3,rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions,noatime,nosuid,nodev'
    const child = spawn(
      'mount',
      ['-n', '-i', '-c', '-t', 'fuse', '-o', options, 'raft-p2p', this.volume],
      {
        stdio: ['ignore', 'ignore', 'pipe', device],
      },
    )
    const [[code], errors] = await Promise.all([
      once(child, 'exit'),
      text(child.stderr as NodeJS.ReadableStream),
    ])
    if (code === 0) {
      this.#session = new Session({ ...parts, device }).run().finally(() => closeSync(device))
      return
    }
    closeSync(device)
    throw new CommandError('unsupported', `the volume cannot be mounted: ${errors.trim()}`)
  }

  /** Returns where containers find the path with this place in the list of `pin`. */
  pinned(place: number): string {
    return join(this.mounts, `${place}`)
  }

  /** Makes each missing path a folder. */
  async pin(paths: readonly string[]): Promise<void> {
    await execute(['bash', '-c', PIN, 'bash', this.mounts, ...paths])
  }

  /** Call it before any of these containers starts. */
  enclose(ids: readonly string[]): void {
    this.ended.throwIfAborted()
    writeFileSync(join(this.#folder, 'ids'), ids.join('\n'))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#end()
    await this.#session
  }
}
