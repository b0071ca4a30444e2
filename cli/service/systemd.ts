/** Controls the caller's systemd: the system manager for root, and otherwise the user's manager. */

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { homeFolder } from '../../base/files/home.ts'
import type { Owner } from '../../base/files/owner.ts'
import { advice, afterSudo, locally, type Text } from '../../base/pure/advice.ts'
import { pastable } from '../../options/data-flag.ts'
import { CommandError, type Io } from '../command.ts'
import { type Installed, installedIn, type Unit, unitIn } from './unit.ts'

export const UNIT = 'raft-p2p.service'
export const SYSTEM_UNIT = `/etc/systemd/system/${UNIT}`
const VOLUME_UNIT = /^raft-p2p-run-.+\.service$/

export function userUnitOf(env: Io['env']): string {
  return join(configFolderOf(env), 'systemd/user', UNIT)
}

function configFolderOf(env: Io['env']): string {
  const folder = env.XDG_CONFIG_HOME
  return folder?.startsWith('/') ? folder : join(homeFolder(env), '.config')
}

export function textAt(path: string): string | null {
  return existsSync(path) ? readFileSync(path, 'utf8') : null
}

/** Returns the unit as systemd runs it, with the changes of `systemctl edit`. */
export function unitAt(path: string): Unit | null {
  return unitIn(editedTextAt(path))
}

export function editedTextAt(path: string): string {
  const names = existsSync(`${path}.d`) ? readdirSync(`${path}.d`).sort() : []
  const dropIns = names.filter((one) => one.endsWith('.conf')).map((one) => `${path}.d/${one}`)
  return [path, ...dropIns].map(textAt).join('\n')
}

/** Returns the services of this user and of the system, as far as this user may read them. */
export function installedServices(env: Io['env']): Unit[] {
  return [() => userUnitOf(env), () => SYSTEM_UNIT].flatMap((pathOf) => {
    try {
      return unitAt(pathOf()) ?? []
    } catch {
      return []
    }
  })
}

/** Returns the names of the volumes that have a service in the same folder as this unit. */
export function volumesBeside(unitPath: string): string[] {
  const folder = dirname(unitPath)
  return (existsSync(folder) ? readdirSync(folder).sort() : [])
    .filter((file) => VOLUME_UNIT.test(file))
    .flatMap((file) => {
      try {
        return installedIn(readFileSync(join(folder, file), 'utf8'))?.volume ?? []
      } catch {
        // A unit that this user may not read is not one of ours, which all users may read.
        return []
      }
    })
}

export function commandFor({ isSystem }: Pick<Unit, 'isSystem'>): Text {
  return isSystem ? advice`sudo ${afterSudo('service')}` : locally('service')
}

/** Returns the first words of a command for the service that has this data, or null if none has. */
export function serviceCommand(env: Io['env'], data: string): Text | null {
  const unit = installedServices(env).find((one) => one.data === data)
  return unit === undefined ? null : commandFor(unit)
}

/**
 * Returns the command that keeps a user's services running after logout, or null if lingering is
 * already enabled.
 */
export function lingerCommand(user: string): string | null {
  return existsSync(`/var/lib/systemd/linger/${user}`)
    ? null
    : `sudo loginctl enable-linger ${pastable(user)}`
}

/** Returns the path of the topic file that the service of this data directory uses, or null. */
export function serviceTopicPath(env: Io['env'], data: string): string | null {
  const unit = installedServices(env).find((one) => one.data === data)
  return unit === undefined ? null : topicPathOf(unit, env)
}

export function topicPathOf({ isSystem }: { readonly isSystem: boolean }, env: Io['env']): string {
  return join(isSystem ? '/etc' : configFolderOf(env), 'raft-p2p/topic')
}

/** Returns the program's output. Throws CommandError with its message. */
export function runProgram(program: string, ...args: readonly string[]): string {
  return runAs(null, program, args)
}

function runtimeFolderOf(user: Owner | null): string {
  return `/run/user/${user?.uid ?? process.getuid?.()}`
}

function runAs(user: Owner | null, program: string, args: readonly string[]): string {
  const XDG_RUNTIME_DIR = runtimeFolderOf(user)
  const env = { XDG_RUNTIME_DIR, ...(user ? { PATH: process.env.PATH } : process.env) }
  const options = { encoding: 'utf8', env, uid: user?.uid, gid: user?.gid } as const
  const { status, stdout, stderr, error } = spawnSync(program, args, options)
  if (status === 0) return stdout.trim()
  throw new CommandError(
    'service',
    `${program} ${args.join(' ')} has failed: ${error?.message ?? stderr.trim()}`,
  )
}

/** Controls one service: that of the node, or that of a volume's `run`. */
export class Systemd {
  readonly isSystem: boolean
  /** The unit's name, without `.service`. */
  readonly name: string
  readonly volume: string | null
  readonly unitPath: string
  readonly topicPath: string
  readonly #logs: readonly string[]
  readonly #env: Io['env']
  readonly #user: Owner | null

  /** With `user` and that user's `env`, root controls the manager of that user. */
  constructor(env: Io['env'], user: Owner | null = null, volume: string | null = null) {
    this.#env = env
    this.#user = user
    this.isSystem = user === null && process.getuid?.() === 0
    this.volume = volume
    this.name = volume === null ? 'raft-p2p' : `raft-p2p-run-${volume}`
    this.#logs = [this.isSystem ? '--unit' : '--user-unit', this.name]
    this.unitPath = join(dirname(this.isSystem ? SYSTEM_UNIT : userUnitOf(env)), this.#unit)
    this.topicPath = topicPathOf(this, env) + (volume === null ? '' : `-${volume}`)
  }

  get #unit(): string {
    return `${this.name}.service`
  }

  /** The folder that `RuntimeDirectory=` makes, if it names the unit. */
  get runtimeFolder(): string {
    return join(this.isSystem ? '/run' : runtimeFolderOf(this.#user), this.name)
  }

  /** Returns the services of volumes that the same manager has. */
  volumes(): Systemd[] {
    return volumesBeside(this.unitPath).map((one) => new Systemd(this.#env, this.#user, one))
  }

  get logCommand(): string {
    return `${this.isSystem ? 'sudo ' : ''}journalctl ${this.#logs.join(' ')}`
  }

  get restartCommand(): string {
    return `${this.isSystem ? 'sudo systemctl' : 'systemctl --user'} restart ${this.name}`
  }

  /** Returns null without a unit. Throws if the commands cannot work here. */
  find(): Installed | null {
    if (!existsSync('/run/systemd/system'))
      throw new CommandError(
        'platform',
        'a service needs systemd, but it does not run on this machine',
        `Let your own supervisor run ${this.volume === null ? '`start` or `join`' : '`run`'}, with the usual flags`,
      )
    const text = textAt(this.unitPath)
    const installed = text === null ? null : installedIn(text)
    if (text === null || installed !== null) return installed
    const writer = this.volume === null ? '`service install`' : '`run --service`'
    throw new CommandError(
      'service',
      `${this.unitPath} was not written by ${writer}, and is left alone`,
      `To replace it, delete it, and run ${writer} with its flags and --run-as its user`,
    )
  }

  require(): Installed {
    const installed = this.find()
    if (installed !== null) return installed
    const hint = this.isSystem
      ? 'For the service of your user, run this without sudo'
      : "For the system's service, run this with sudo"
    throw new CommandError('not-found', `there is no service ${this.unitPath}`, hint)
  }

  control(...args: readonly string[]): string {
    return runAs(this.#user, 'systemctl', [...(this.isSystem ? [] : ['--user']), ...args])
  }

  /** Stops the service, and removes its unit. */
  remove(): void {
    // Start the user's manager first. It runs only while the user is logged in or has lingering
    // enabled.
    if (this.#user) runProgram('systemctl', 'start', `user@${this.#user.uid}`)
    this.control('disable', '--now', this.#unit)
    rmSync(this.unitPath)
    this.control('daemon-reload')
  }

  /** The pid of the service's process, or 0. */
  pid(): number {
    return Number(this.property('MainPID'))
  }

  property(name: string): string {
    return this.control('show', `--property=${name}`, '--value', this.#unit)
  }

  lastLines(): string {
    return (
      spawnSync('journalctl', [...this.#logs, '--lines=6', '--output=cat', '--quiet'], {
        encoding: 'utf8',
      }).stdout ?? ''
    )
  }
}
