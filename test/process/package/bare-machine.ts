/**
 * A machine with a minimal Debian and curl, but no Node. It has its own processes, host name and
 * home folder, and is on a lab's network, which has no route out. Commands run without privileges.
 */
import { chownSync, existsSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import * as assert from 'uvu/assert'
import { eventually, ROOT, Running, temporaryDirectory } from '../../support/process/harness.ts'
import { succeed } from '../../support/process/installed.ts'
import type { LabHost } from '../../support/process/netns.ts'
import { writeFiles } from '../../support/project-files.ts'
import { childrenOf } from '../functions/function-node.ts'

const CACHE = join(ROOT, 'node_modules/.cache/debian-bookworm.tar')
/** With the space, every printed path must be quoted. */
const HOME = '/home/the ops'

/** Returns a root folder, which machines can share. */
export async function bareDebian(): Promise<string> {
  const root = join(temporaryDirectory(), 'debian')
  mkdirSync(root)
  if (existsSync(CACHE)) await succeed(root, ['tar', '-xf', CACHE])
  else {
    const making = new Running({
      command: ['debootstrap', '--variant=minbase', '--include=curl', 'bookworm', root],
    })
    assert.is((await making.ended(900_000)).code, 0, making.tail())
    mkdirSync(dirname(CACHE), { recursive: true })
    await succeed(root, ['tar', '--exclude=*.deb', '-cf', `${CACHE}.part`, '.'])
    renameSync(`${CACHE}.part`, CACHE)
  }
  mkdirSync(root + HOME)
  return writeFiles(root, {
    'etc/passwd': `ops:x:1000:1000::${HOME}:/bin/sh\n`,
    'etc/hosts': '127.0.0.1 localhost\n',
    'etc/resolv.conf': '',
  })
}

export class BareMachine {
  readonly home = temporaryDirectory()
  readonly name: string
  readonly #root: string
  readonly #host: LabHost
  #power: Running | null = null

  constructor(name: string, root: string, host: LabHost) {
    this.name = name
    this.#root = root
    this.#host = host
    chownSync(this.home, 1000, 1000)
  }

  async boot(): Promise<void> {
    const script = `hostname ${this.name}; mount -t proc proc proc; mount -t tmpfs tmpfs tmp
      mount -t devpts devpts dev/pts; mount --bind '${this.home}' '.${HOME}'
      echo up; sleep infinity & wait`
    const apart = ['unshare', '--mount', '--uts', '--pid', '--kill-child']
    const power = new Running({
      command: [...this.#host.prefix, ...apart, 'sh', '-ec', script],
      cwd: this.#root,
    })
    this.#power = power
    await eventually(
      () => power.tail(),
      () => power.stdout.includes('up'),
    )
  }

  /** The kernel kills all processes of the machine with its first one. */
  async powerOff(): Promise<void> {
    await this.#power?.kill()
  }

  start(line: string): Running {
    const [first] = childrenOf((this.#power as Running).pid)
    assert.ok(first, `${this.name} is off`)
    const enter = [
      'nsenter',
      '--all',
      `--target=${first}`,
      'chroot',
      '--userspec=1000:1000',
      '--groups=',
      this.#root,
    ]
    const env = ['env', '-i', `--chdir=${HOME}`, `HOME=${HOME}`, 'PATH=/usr/bin']
    return new Running({ command: [...enter, ...env, 'sh', '-c', line], stdin: true })
  }

  async run(line: string, code: number | null = 0): Promise<string> {
    const running = this.start(line)
    const exit = await running.ended(120_000)
    assert.is(exit.code, code ?? exit.code, `${line}: ${running.tail()}`)
    return running.stdout
  }
}
