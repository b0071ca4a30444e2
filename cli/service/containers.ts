/**
 * The second service of `service install --containers`. It runs `raft-p2p supervise` as root, so
 * that the node keeps its ordinary user.
 */
import { existsSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseTopic } from '../../options/topic.ts'
import { Engine } from '../../projects/member/engine.ts'
import { allowedIn } from '../../projects/policy.ts'
import { CommandError, type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { guessableTopic } from '../projects/guessable.ts'
import { requireFuse } from '../run/namespace.ts'
import { SYSTEM_UNIT, type Systemd, textAt, UNIT } from './systemd.ts'
import { programOf, textOf, type Unit, unitIn } from './unit.ts'

const NAME = 'raft-p2p-containers.service'
const PATH = join(dirname(SYSTEM_UNIT), NAME)
/** The supervisor itself limits how long a project may take to stop. */
const STOP_SECONDS = 1800

export class ContainerService {
  readonly #systemd: Systemd

  constructor(systemd: Systemd) {
    this.#systemd = systemd
  }

  get #isInstalled(): boolean {
    return this.#systemd.isSystem && existsSync(PATH)
  }

  /** Returns what the projects are to be allowed, or null for no service. It changes nothing. */
  async plan(invocation: Invocation, topic: string): Promise<readonly string[] | null> {
    const without =
      textFlag(invocation, 'without')
        ?.split(',')
        .map((one) => one.trim().replace(/^--/, '')) ?? []
    const allow = textFlag(invocation, 'containers-allow')
    const isAsked = switchFlag(invocation, 'containers') || allow !== null
    if (isAsked && without.includes('containers'))
      throw new UsageError('--without containers and --containers exclude each other')
    if (without.includes('containers') || !(isAsked || this.#isInstalled)) return null
    if (!this.#systemd.isSystem)
      throw new CommandError(
        'not-permitted',
        '--containers needs a service of the system',
        'Run this with sudo',
      )
    if (parseTopic(topic).isPhrase) throw guessableTopic()
    if (isAsked) {
      requireFuse('--containers')
      await Engine.find()
    }
    const before = unitIn(textAt(PATH) ?? '')?.command.find((one) => one.startsWith('--allow='))
    const kept = without.includes('containers-allow') ? undefined : before?.slice('--allow='.length)
    return allowedIn(allow ?? kept ?? null, 'containers-allow')
  }

  /** Returns the text of the unit beside this node's. */
  unitText(node: Unit, allowed: readonly string[]): string {
    const flags = [`--data=${node.data}`, ...(allowed.length > 0 ? [`--allow=${allowed}`] : [])]
    const command = [...programOf(node), 'supervise', ...flags]
    return textOf(
      { ...node, command, user: 'root', env: {}, workingDirectory: null, hasLowPort: false },
      {
        writer: 'service install',
        description: 'containers',
        unit: [
          '# It stops first, so that its projects can hand over.',
          `After=${UNIT} docker.service`,
        ],
        service: [
          'SyslogIdentifier=raft-p2p-containers',
          'Restart=always',
          'RestartSec=3',
          '# The guards of the containers must outlast a supervisor that is killed.',
          'KillMode=process',
          `TimeoutStopSec=${STOP_SECONDS}`,
          'OOMPolicy=continue',
        ],
      },
    )
  }

  /** Installs this unit and starts it, or removes the service if the text is null. */
  apply(text: string | null, write: (path: string, text: string) => void): void {
    const systemd = this.#systemd
    if (text === null) return this.remove()
    const isSame = textAt(PATH) === text
    if (!isSame) write(PATH, text)
    if (!isSame) systemd.control('daemon-reload')
    systemd.control('enable', NAME)
    systemd.control(isSame ? 'start' : 'restart', NAME)
  }

  /** The copies of the volumes stay. */
  remove(): void {
    if (!this.#isInstalled) return
    this.#systemd.control('disable', '--now', NAME)
    rmSync(PATH)
    this.#systemd.control('daemon-reload')
  }

  /** A primary needs its node to hand over, so the supervisor stops before `work` restarts that. */
  async stopDuring(work: () => Promise<void>): Promise<void> {
    if (!this.#isInstalled) return work()
    this.#systemd.control('stop', NAME)
    await work().finally(() => this.#systemd.control('start', NAME))
  }
}
