/**
 * A container that boots systemd. It has an empty root folder, this machine's programs read-only,
 * and the network of the test, which must be the test's own.
 */

import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { chmodSync, chownSync, copyFileSync, existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join, relative } from 'node:path'
import * as assert from 'uvu/assert'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { childrenOf } from '../functions/function-node.ts'

const HIERARCHIES = ['', 'unified', 'systemd']
  .map((name) => join('/sys/fs/cgroup', name))
  .filter((path) => existsSync(join(path, 'cgroup.procs')))
const AS = {
  user: ['setpriv', '--reuid=1000', '--regid=1000', '--clear-groups', 'env', 'HOME=/home/ops'],
  sudo: ['env', 'HOME=/root', 'SUDO_USER=ops'],
}

export class Machine {
  readonly root = temporaryDirectory()
  readonly #name: string
  #groups: string[] = []
  #running: Running | undefined
  #pid = 0

  constructor(name: string) {
    this.#name = name
    const at = (path: string) => join(this.root, path)
    writeFiles(this.root, {
      'etc/passwd':
        'root:x:0:0::/root:/bin/sh\nmessagebus:x:100:100::/:/bin/false\nops:x:1000:1000::/home/ops:/bin/sh\n',
      'etc/group': 'root:x:0:\nmessagebus:x:100:\nops:x:1000:\n',
      'etc/machine-id': `${randomBytes(16).toString('hex')}\n`,
      'etc/pam.d/systemd-user': 'account required pam_permit.so\nsession required pam_systemd.so\n',
    })
    for (const folder of ['usr', 'home/ops', 'opt/bin']) mkdirSync(at(folder), { recursive: true })
    for (const folder of ['bin', 'sbin', 'lib', 'lib64']) symlinkSync(`usr/${folder}`, at(folder))
    symlinkSync(join('/opt/raft-p2p', relative(ROOT, BUILD.cli ?? CLI)), at('opt/bin/raft-p2p'))
    copyFileSync('/etc/os-release', at('etc/os-release'))
    chownSync(at('home/ops'), 1000, 1000)
    chmodSync(this.root, 0o755)
  }

  async boot(): Promise<void> {
    const group = `raft-p2p-${randomBytes(6).toString('hex')}`
    this.#groups = HIERARCHIES.map((path) => join(path, group))
    const enter = this.#groups
      .map((path) => `mkdir ${path} && echo $$ >${path}/cgroup.procs && `)
      .join('')
    const binds = ['/usr', `${ROOT}:/opt/raft-p2p`, `${process.execPath}:/opt/bin/node`].map(
      (one) => `--bind-ro=${one}`,
    )
    const flags =
      '--boot --quiet --register=no --keep-unit --link-journal=no --resolv-conf=off --timezone=off --console=pipe'
    const running = new Running({
      command: [
        'sh',
        '-c',
        `${enter}exec systemd-nspawn ${flags} "$@"`,
        'sh',
        ...binds,
        `--directory=${this.root}`,
        `--machine=${group}`,
        `--hostname=${this.#name}`,
      ],
    })
    this.#running = running
    await eventually(
      () => `systemd: ${running.tail()}`,
      async () => {
        this.#pid = childrenOf(running.pid).at(-1) ?? 0
        return (
          this.#pid !== 0 &&
          existsSync(`/proc/${this.#pid}/root/opt/raft-p2p`) &&
          /^(running|degraded)/.test(
            (await this.attempt('sudo', 'systemctl is-system-running --wait')).stdout,
          )
        )
      },
    )
  }

  async powerOff(): Promise<void> {
    if (this.#running?.exit === null) process.kill(this.#pid || this.#running.pid, 'SIGKILL')
    await this.#running?.ended()
    for (const path of this.#groups.splice(0)) spawnSync('find', [path, '-type', 'd', '-delete'])
  }

  start(as: keyof typeof AS, line: string): Running {
    const env = ['env', '-i', '--chdir=/home/ops', 'PATH=/opt/bin:/usr/bin', 'RAFT_P2P_DHT=off']
    return new Running({
      command: ['nsenter', '--all', `--target=${this.#pid}`, ...env, ...AS[as], 'sh', '-c', line],
    })
  }

  async attempt(as: keyof typeof AS, line: string) {
    const running = this.start(as, line)
    return { ...(await running.ended(120_000)), stdout: running.stdout, stderr: running.stderr }
  }

  /** The command must succeed. Returns all that it has printed. */
  async run(as: keyof typeof AS, line: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(as, line)
    assert.is(code, 0, `${line}: ${stdout}${stderr}`)
    return stdout + stderr
  }
}
