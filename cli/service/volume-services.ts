/** Starts, restarts and removes the services of volumes. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { advice } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { VERSION } from '../../options/version.ts'
import { isVolumeName } from '../../protocol/volumes.ts'
import {
  CommandError,
  EXIT,
  type ExitCode,
  type Invocation,
  report,
  UsageError,
  warn,
} from '../command.ts'
import { reportsDryRun } from '../output/confirm.ts'
import { accountOf } from './plan.ts'
import { REPORT_FILE } from './start-report.ts'
import { missingFile } from './startable.ts'
import { commandFor, SYSTEM_UNIT, Systemd, textAt, unitAt, volumesBeside } from './systemd.ts'
import type { Unit } from './unit.ts'
import { environmentPathOf } from './volume-unit.ts'

const POLL_MS = 200
/** A program that cannot start at all, as with a mistyped flag, ends within this time. */
const SETTLE_MS = 2000
/** These match the messages of volumes/volume.ts and volumes/primary.ts. */
const HAS_ROLE = /: this machine is (the primary|a replica)/
const PROGRAM_FAILS = /, and is started again|: the program keeps failing/
const RENEW = 'repeat its `run --service` line'

function reportOf(service: Systemd): { readonly version: string; readonly messages: string } {
  const text = textAt(join(service.runtimeFolder, REPORT_FILE)) ?? ''
  const [version = '', messages = ''] = text.split(/\n(.*)/s)
  return { version, messages }
}

export function hasRole(service: Systemd): boolean {
  return service.pid() !== 0 && HAS_ROLE.test(reportOf(service).messages)
}

/** Starts a service that is stopped, and returns its pid. */
export function startVolume(service: Systemd): number {
  rmSync(join(service.runtimeFolder, REPORT_FILE), { force: true })
  service.control('start', service.name)
  return service.pid()
}

/**
 * Passes on the messages of the started `run` until it is the primary or a replica, and returns its
 * version. Throws CommandError `service` if it or its program ends, and `timeout` after `endMs`.
 */
export async function awaitRole(
  { io }: Invocation,
  service: Systemd,
  { pid, endMs }: Readonly<Record<'pid' | 'endMs', number>>,
): Promise<string> {
  const hint = `Its log: ${service.logCommand}`
  let shown = 0
  for (let settledMs = Number.POSITIVE_INFINITY; ; await pause(POLL_MS)) {
    const hasEnded = pid === 0 || service.pid() !== pid
    const { version, messages } = reportOf(service)
    io.stderr.write(escapeControls(messages.slice(shown), 'layout'))
    shown = Math.max(shown, messages.length)
    if (hasEnded || PROGRAM_FAILS.test(messages)) {
      const what = `the service of ${service.volume} does not start`
      if (hasEnded && HAS_ROLE.test(messages) && !/^raft-p2p: (?!warning)/m.test(messages))
        throw new CommandError(
          'service',
          `${what}: its program must keep running, but has ended`,
          hint,
        )
      // What the program or systemd has printed is only in the journal.
      const lines = hasEnded && messages !== '' ? '' : service.lastLines().trim()
      throw new CommandError('service', lines === '' ? what : `${what}:\n${lines}`, hint)
    }
    if (HAS_ROLE.test(messages)) settledMs = Math.min(settledMs, performance.now() + SETTLE_MS)
    if (performance.now() > settledMs) return version
    if (performance.now() > endMs && !HAS_ROLE.test(messages))
      throw new CommandError(
        'timeout',
        `the service of ${service.volume} is neither the primary nor a replica yet, and keeps trying`,
        hint,
      )
  }
}

/** Stops the service, and removes its unit and its secrets. */
export function removeVolumeService(service: Systemd): void {
  service.remove()
  for (const path of [service.topicPath, environmentPathOf(service), service.runtimeFolder])
    rmSync(path, { force: true, recursive: true })
}

/** `service uninstall NAME`. */
export function uninstallVolume(invocation: Invocation, volume: string): ExitCode {
  if (!isVolumeName(volume))
    throw new UsageError(
      `the argument must be the name of a volume, but is ${JSON.stringify(volume)}`,
    )
  const service = new Systemd(invocation.io.env, null, volume)
  const { data } = service.require()
  const stays = `The volume stays in the cluster, and this machine's copy in ${data}.`
  const what = [`This stops \`run\` of ${volume}, and removes ${service.unitPath}.`, stays]
  if (reportsDryRun(invocation, { what, value: { volume, data } })) return EXIT.ok
  removeVolumeService(service)
  return report(invocation, { volume, data }, [`The service of ${volume} is removed.`, stays])
}

/** The services of volumes that `service restart` restarts with the node. */
export class VolumeServices {
  readonly #invocation: Invocation
  readonly #services: readonly Systemd[]
  readonly #pids = new Map<Systemd, number>()

  /** Throws if one of them would not start again. */
  constructor(invocation: Invocation, node: Systemd) {
    this.#invocation = invocation
    this.#services = [...node.volumes(), ...ofOtherManager(invocation, node)].filter(
      (one) => one.pid() !== 0 || one.property('UnitFileState') === 'enabled',
    )
    for (const { unitPath, volume } of this.#services) {
      const missing = missingFile(unitAt(unitPath) as Unit)
      if (missing === null) continue
      throw new CommandError(
        'service',
        `the service of ${volume} would not start again, so nothing was changed: ${missing}`,
        `Bring it back. If Node or raft-p2p has moved, ${RENEW}`,
      )
    }
  }

  get isEmpty(): boolean {
    return this.#services.length === 0
  }

  /** A primary needs its node to hand over, so they stop before `work` restarts that node. */
  async stopDuring(work: () => Promise<void>): Promise<void> {
    try {
      for (const one of this.#services) one.control('stop', one.name)
      await work()
    } finally {
      for (const one of this.#services) this.#pids.set(one, startVolume(one))
    }
  }

  /** Waits until each has a role again, and returns the value and the lines to report. */
  async cameBack(endMs: number): Promise<[value: object, lines: string[]]> {
    const volumes = []
    for (const [service, pid] of this.#pids) {
      const version = await awaitRole(this.#invocation, service, { pid, endMs })
      volumes.push({ name: service.volume, version })
      if (version === VERSION) continue
      warn(
        this.#invocation.io,
        `the service of ${service.volume} starts raft-p2p ${version}, but this is ${VERSION}: ${RENEW}`,
      )
    }
    return [
      { volumes },
      volumes.map((one) => `the volume ${one.name} runs raft-p2p ${one.version}`),
    ]
  }
}

/**
 * A volume may have a service of the user beside a node of the system, or the other way round. Root
 * restarts both kinds, and a user is told of those that need root.
 */
function ofOtherManager(invocation: Invocation, node: Systemd): Systemd[] {
  if (node.isSystem) {
    const account = accountOf(invocation, node, unitAt(node.unitPath))
    const ofUser = new Systemd(account.env, account).volumes()
    // A user's manager runs only while the user is logged in or has lingering enabled.
    const pid = () => node.control('show', '--property=MainPID', '--value', `user@${account.uid}`)
    return ofUser.length > 0 && pid() !== '0' ? ofUser : []
  }
  const names = volumesBeside(SYSTEM_UNIT).join(', ')
  if (names !== '')
    warn(
      invocation.io,
      advice`the services of ${names} belong to the system. To restart them: ${commandFor({ isSystem: true })} restart`,
    )
  return []
}
