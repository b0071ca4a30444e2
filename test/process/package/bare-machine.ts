/**
 * A machine with a minimal Debian, systemd, sudo, curl and libatomic, but no Node. It is on a lab's
 * network, which has no route out. Commands run in a login session of an ordinary user.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync, chownSync, cpSync, existsSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { pastable } from '../../../options/data-flag.ts'
import { VERSION } from '../../../options/version.ts'
import { Container, FOR_VOLUMES } from '../../support/process/container.ts'
import {
  DEADLINE_MS,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { REGISTRY_TRUST, succeed } from '../../support/process/installed.ts'
import { writeFiles } from '../../support/project-files.ts'

export const RAFT = '~/.local/bin/raft-p2p'
export const SLOW_MS = 2 * DEADLINE_MS
/** `TEST_ARCHIVES` names a folder with archives that are built. */
export const ARCHIVES = process.env.TEST_ARCHIVES ?? temporaryDirectory()

const CACHE = join(ROOT, 'node_modules/.cache/debian-bookworm-systemd.tar')
const PACKAGES = 'curl,libatomic1,systemd,systemd-sysv,dbus,libpam-systemd,polkitd,sudo'
/** With the space, every printed path must be quoted. */
const HOME = '/home/the ops'
const BUILD_MS_MAX = 480_000

export const archiveOf = (arch: string) => `raft-p2p-${VERSION}-linux-${arch}.tar.gz`

export function blocksIn(text: string): string[][] {
  return [...text.matchAll(/^```sh\n(.*?)\n^```$/gms)].map(([, block = '']) => block.split('\n'))
}

export async function buildArchives(...more: string[]): Promise<void> {
  if (process.env.TEST_ARCHIVES) return
  const flags = ['--fast', '--node-from', 'npm', '--out', ARCHIVES, ...more]
  const command = [process.execPath, '--import', 'tsx', 'scripts/archives/build.ts', ...flags]
  const build = new Running({ command, cwd: ROOT, env: REGISTRY_TRUST })
  assert.is((await build.ended(BUILD_MS_MAX)).code, 0, build.tail())
}

async function cacheDebian(): Promise<void> {
  const root = temporaryDirectory()
  const making = new Running({
    command: ['debootstrap', '--variant=minbase', `--include=${PACKAGES}`, 'bookworm', root],
  })
  assert.is((await making.ended(900_000)).code, 0, making.tail())
  mkdirSync(dirname(CACHE), { recursive: true })
  const part = `${CACHE}.${process.pid}`
  await succeed(root, ['tar', '--exclude=*.deb', '-cf', part, '.'])
  renameSync(part, CACHE)
}

/** Boots a machine that has the archive, install.sh and SHA256SUMS in its home folder. */
export async function bareMachine(
  name: string,
  host: { readonly prefix: readonly string[] },
  environment = '',
): Promise<BareMachine> {
  if (!existsSync(CACHE)) await cacheDebian()
  const root = temporaryDirectory()
  await succeed(root, ['tar', '--numeric-owner', '-xf', CACHE])
  chmodSync(root, 0o755)
  await succeed(root, ['chroot', '.', '/usr/sbin/useradd', '-u', '1000', '-d', HOME, 'ops'])
  writeFiles(root, {
    'etc/hosts': `127.0.0.1 localhost ${name}\n`,
    'etc/hostname': `${name}\n`,
    'etc/machine-id': `${randomBytes(16).toString('hex')}\n`,
    'etc/resolv.conf': '',
    'etc/environment': environment,
    'etc/sudoers.d/ops': 'ops ALL=(ALL) NOPASSWD: ALL\n',
    ...FOR_VOLUMES,
  })
  const made = new BareMachine(name, root, [
    `--network-namespace-path=/run/netns/${host.prefix.at(-1)}`,
  ])
  mkdirSync(made.home)
  chownSync(made.home, 1000, 1000)
  for (const file of [archiveOf(process.arch), 'install.sh', 'SHA256SUMS'])
    cpSync(join(ARCHIVES, file), join(made.home, file))
  await made.boot()
  return made
}

export class BareMachine extends Container {
  get home(): string {
    return this.root + HOME
  }

  start(line: string): Running {
    return this.enter(['su', '--login', 'ops', '--command', line], true)
  }

  /** Runs a line that a person types. Its stdout then has all that it prints. */
  startOnTerminal(line: string): Running {
    return this.start(`NO_COLOR=1 script -qec ${pastable(line)} /dev/null`)
  }

  /** Returns what the node has printed up to its next steps. */
  async startNode(line: string): Promise<string> {
    const node = this.startOnTerminal(line)
    await eventually(
      () => node.tail(),
      () => / --join rp1.*\r/.test(node.stdout) || node.exit,
      SLOW_MS,
    )
    assert.is(node.exit, null, node.tail())
    return node.stdout.replaceAll('\r', '')
  }

  /** With a `code` of null, the line may end in any way. */
  async run(line: string, code: number | null = 0): Promise<string> {
    return this.#outputOf(line, this.start(line), code)
  }

  /** Repeats a line until its output matches, and returns that. */
  async until(line: string, pattern: RegExp): Promise<string> {
    let text = ''
    const matches = async () => {
      text = await this.run(`${line} 2>&1`, null)
      return pattern.test(text) || sleep(1000, false)
    }
    await eventually(() => `${pattern} in\n${text}`, matches, 2 * SLOW_MS)
    return text
  }

  async type(line: string, code: number | null = 0): Promise<string> {
    return (await this.#outputOf(line, this.startOnTerminal(line), code)).replaceAll('\r', '')
  }

  async #outputOf(line: string, running: Running, code: number | null): Promise<string> {
    const exit = await running.ended(180_000)
    assert.is(exit.code, code ?? exit.code, `${line}: ${running.tail()}`)
    return running.stdout
  }
}
