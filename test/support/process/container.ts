/** A container that boots systemd from a root folder. */

import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { childrenOf } from '../../process/functions/function-node.ts'
import { eventually, Running } from './harness.ts'

const HIERARCHIES = ['', 'unified', 'systemd']
  .map((name) => join('/sys/fs/cgroup', name))
  .filter((path) => existsSync(join(path, 'cgroup.procs')))
const FLAGS =
  '--boot --quiet --register=no --keep-unit --link-journal=no --resolv-conf=off --timezone=off --console=pipe'

/**
 * With these files, a container can mount a volume. A user namespace may mount /proc only if one
 * mount of it has nothing hidden, as on a real machine.
 */
export const FOR_VOLUMES = {
  'etc/fstab': 'proc /run/whole-proc proc defaults 0 0\n',
  'etc/tmpfiles.d/fuse.conf': 'c /dev/fuse 0666 - - - 10:229\n',
}

export class Container {
  readonly name: string
  readonly root: string
  readonly #flags: readonly string[]
  #groups: string[] = []
  #running: Running | undefined
  #pid = 0

  /** Without a flag for its network it has that of the test, which must be the test's own. */
  constructor(name: string, root: string, flags: readonly string[]) {
    this.name = name
    this.root = root
    this.#flags = flags
  }

  async boot(): Promise<void> {
    const group = `raft-p2p-${randomBytes(6).toString('hex')}`
    this.#groups = HIERARCHIES.map((path) => join(path, group))
    const enter = this.#groups
      .map((path) => `mkdir ${path} && echo $$ >${path}/cgroup.procs && `)
      .join('')
    const own = [`--directory=${this.root}`, `--machine=${group}`, `--hostname=${this.name}`]
    const running = new Running({
      command: [
        'sh',
        '-c',
        `${enter}exec systemd-nspawn ${FLAGS} "$@"`,
        'sh',
        ...this.#flags,
        ...own,
      ],
    })
    this.#running = running
    await eventually(
      () => `systemd: ${running.tail()}`,
      async () => {
        this.#pid = childrenOf(running.pid).at(-1) ?? 0
        // Before nspawn has changed the root, a command would run on this machine.
        if (this.#pid === 0 || !existsSync(`/proc/${this.#pid}/root/run/host/container-manager`))
          return false
        const asked = this.enter(['systemctl', 'is-system-running', '--wait'])
        await asked.ended(120_000)
        return /^(running|degraded)/.test(asked.stdout)
      },
    )
  }

  /** Lets systemd stop its services in their order. */
  async shutDown(): Promise<void> {
    await this.enter(['systemctl', 'start', '--no-block', 'poweroff.target']).ended()
    await this.#running?.ended(120_000)
    await this.powerOff()
  }

  /** The kernel kills all processes of the container with its first one. */
  async powerOff(): Promise<void> {
    if (this.#running?.exit === null) process.kill(this.#pid || this.#running.pid, 'SIGKILL')
    await this.#running?.ended()
    for (const path of this.#groups.splice(0)) spawnSync('find', [path, '-type', 'd', '-delete'])
  }

  /** Runs the command as root, with no variable but the PATH. */
  enter(command: readonly string[], stdin = false): Running {
    const inside = ['nsenter', '--all', `--target=${this.#pid}`, 'env', '-i', 'PATH=/usr/bin']
    return new Running({ command: [...inside, ...command], stdin })
  }
}
