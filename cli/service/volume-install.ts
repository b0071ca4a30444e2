/** `run --service`: installs a line of `run` as a systemd service. */

import { chownSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { advice } from '../../base/pure/advice.ts'
import { topicNamed } from '../../client/locate/find-cluster.ts'
import { topicOfFlags } from '../../client/locate/named-cluster.ts'
import { withContext } from '../../client/locate/saved-contexts.ts'
import type { Env } from '../../client/locate/wanted.ts'
import { dataRoot } from '../../directory/directory.ts'
import { CommandError, type ExitCode, type Invocation, report, textFlag, warn } from '../command.ts'
import type { RunArguments } from '../run/arguments.ts'
import { isMissing } from '../run/installed.ts'
import { checkAccount, enableLinger, makeDataDirectory, writeFile } from './install.ts'
import { type Account, accountOf, program } from './plan.ts'
import { WAIT_MS } from './restart.ts'
import { commandFor, installedServices, Systemd, textAt } from './systemd.ts'
import type { Unit } from './unit.ts'
import { awaitRole, hasRole, removeVolumeService, startVolume } from './volume-services.ts'
import {
  environmentOf,
  environmentPathOf,
  environmentText,
  flagWordsOf,
  volumeUnitText,
} from './volume-unit.ts'

/** The texts of a service's files. A file that does not exist has null. */
type Texts = Readonly<Record<'unit' | 'environment' | 'topic', string | null>>

export async function installVolume(typed: Invocation, given: RunArguments): Promise<ExitCode> {
  const { name } = given
  const service = new Systemd(typed.io.env, null, name)
  const { isSystem, unitPath } = service
  const before = service.find()
  const systemNode = installedServices(typed.io.env).find((one) => one.isSystem) ?? null
  const account = accountOf(typed, service, before ?? systemNode)
  const wanted = asAccount(typed, account, isSystem ? systemNode : null)
  const env = environmentOf(wanted)
  const flags = flagWordsOf(wanted, service.topicPath)
  const unit: Unit = {
    isSystem,
    user: account.name,
    volume: name,
    data: resolve(given.folder),
    command: [...program(null), 'run', name, ...flags, '--', ...given.command],
    env: {},
    workingDirectory: process.cwd(),
    hasLowPort: false,
  }
  const topic = await (await topicNamed(wanted, topicOfFlags(wanted)))?.here()
  const texts = {
    unit: volumeUnitText(unit, service, {
      uid: account.uid,
      umask: process.umask(),
      stopMs: given.stopMs,
    }),
    environment: environmentText(env),
    topic: topic === undefined ? null : `${topic}\n`,
  }
  if (isSystem) checkAccount({ unit, account })
  requireCommand(given, account, env)
  if (!isSystem) enableLinger(typed, { unit, account })
  if (!isSystem && systemNode?.user === account.name)
    warn(
      typed.io,
      'the node is a service of the system, so a shutdown may stop it before `run` has handed over. A service that is installed with sudo stops first',
    )
  const isSame = JSON.stringify(textsOf(service)) === JSON.stringify(texts) && hasRole(service)
  if (isSame) service.control('enable', service.name)
  else {
    makeDataDirectory({ unit, account })
    await replace(typed, service, texts, account)
  }
  const value = { name, unit: unitPath, data: unit.data, user: unit.user, changed: !isSame }
  return report(typed, value, [
    `${name} ${isSame ? 'already runs' : 'runs'} as a service, under the user ${unit.user}.`,
    `  unit    ${unitPath}`,
    `  log     ${service.logCommand}`,
    advice`  remove  ${commandFor(unit)} uninstall ${name}`,
  ])
}

/** Under sudo, the line must find the nodes and the context of the service's user, not root's. */
function asAccount(typed: Invocation, account: Account, node: Unit | null): Invocation {
  const root = node?.user === account.name ? node.env.RAFT_P2P_DATA_ROOT : undefined
  const isElsewhere = root !== undefined && root !== dataRoot(account.env)
  const env = { ...(isElsewhere && { RAFT_P2P_DATA_ROOT: root }), ...account.env }
  const wanted = { ...typed, io: { ...typed.io, env } }
  return textFlag(typed, 'context') === null ? withContext(wanted) : wanted
}

function requireCommand(given: RunArguments, account: Account, env: Env): void {
  const [file = ''] = given.command
  const { uid, gid } = account
  if (!isMissing(given, { env, ...(uid !== process.getuid?.() && { uid, gid }) })) return
  throw new CommandError(
    'service',
    `the command ${file} must exist for ${account.name}, but is not found${file.includes('/') ? '' : ` in ${env.PATH}`}`,
    process.getuid?.() === 0
      ? 'sudo has a PATH of its own. To keep yours, begin the line with: sudo env "PATH=$PATH"'
      : null,
  )
}

/**
 * Starts the service with these files. If it refuses to start, systemd would repeat that unseen, so
 * the earlier state is put back.
 */
async function replace(
  invocation: Invocation,
  service: Systemd,
  texts: Texts,
  account: Account,
): Promise<void> {
  const earlier = textsOf(service)
  const earlierAccount = accountOf({ ...invocation, flags: {} }, service, service.find())
  if (earlier.unit !== null) service.control('stop', service.name)
  try {
    store(service, texts, account)
    const endMs = performance.now() + WAIT_MS
    await awaitRole(invocation, service, { pid: startVolume(service), endMs })
  } catch (error) {
    if (!(error instanceof CommandError) || error.code === 'timeout') throw error
    if (earlier.unit === null) removeVolumeService(service)
    else {
      service.control('stop', service.name)
      store(service, earlier, earlierAccount)
      startVolume(service)
    }
    const state = earlier.unit === null ? 'No service was installed' : 'The earlier line is kept'
    throw new CommandError(error.code, error.message, `${state}. ${error.hint ?? ''}`.trim())
  }
}

function textsOf(service: Systemd): Texts {
  return {
    unit: textAt(service.unitPath),
    environment: textAt(environmentPathOf(service)),
    topic: textAt(service.topicPath),
  }
}

function store(service: Systemd, { unit, environment, topic }: Texts, { uid, gid }: Account): void {
  writeFile(environmentPathOf(service), environment ?? '', 0o600)
  if (topic === null) rmSync(service.topicPath, { force: true })
  else {
    writeFile(service.topicPath, topic, 0o600)
    chownSync(service.topicPath, uid, gid)
  }
  writeFile(service.unitPath, unit ?? '', 0o644)
  service.control('daemon-reload')
  service.control('enable', service.name)
}
