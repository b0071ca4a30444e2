/** `service install` and `service uninstall`. Neither moves or deletes any data. */

import { spawnSync } from 'node:child_process'
import { chmodSync, chownSync, existsSync, mkdirSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { advice, afterSudo, joined, locally, onCluster, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { clusterOfSettings, givenOptions, topicOfFlags } from '../../client/locate/named-cluster.ts'
import { holdsNode } from '../../directory/directory.ts'
import { LAUNCH_FILE } from '../../directory/file-names.ts'
import { standingIn } from '../../directory/identity-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { pastable } from '../../options/data-flag.ts'
import { parseTopic } from '../../options/topic.ts'
import {
  CommandError,
  dataFlag,
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  warn,
} from '../command.ts'
import { keepFlags } from '../node/kept-flags.ts'
import { whatStays } from '../node/remains.ts'
import { markIn } from '../node/stay-left.ts'
import { mayProceed, reportsDryRun } from '../output/confirm.ts'
import { ContainerService } from './containers.ts'
import { droppedFrom, OWN_FLAGS, settingsOf, typedFlags } from './kept.ts'
import { lowestPortOf, type Plan, planOf } from './plan.ts'
import { refuseRemoved, Service } from './restart.ts'
import { missingFile } from './startable.ts'
import {
  commandFor,
  editedTextAt,
  lingerCommand,
  runProgram,
  SYSTEM_UNIT,
  Systemd,
  textAt,
  UNIT,
} from './systemd.ts'
import { installedIn, programOf, type Unit, unitIn, unitText } from './unit.ts'
import { uninstallVolume } from './volume-services.ts'

type Placed = Pick<Plan, 'unit' | 'account'>

export const install: Run = async (invocation) => {
  const systemd = new Systemd(invocation.io.env)
  const plan = await planOf(invocation, systemd)
  const { data, user } = plan.unit
  const unit = unitText(plan.unit)
  const containers = new ContainerService(systemd)
  const allowed = await containers.plan(invocation, plan.options.topic)
  const second = allowed && containers.unitText(plan.unit, allowed)
  if (switchFlag(invocation, 'print')) {
    invocation.io.stderr.write(`This unit reads the topic from ${systemd.topicPath}.\n`)
    return report(invocation, { unit, ...(second && { containers: second }) }, [
      [unit, second].filter(Boolean).join('\n').trimEnd(),
    ])
  }
  systemd.find()
  refuseRemoved(data)
  if (systemd.isSystem) checkAccount(plan)
  else checkRights(invocation, plan)
  const missing = missingFile(plan.unit, systemd.topicPath)
  if (missing !== null)
    throw new CommandError(
      'service',
      `the service would not start, so nothing was changed: ${missing}`,
      'Name another file, or remove the flag with --without',
    )
  const service = new Service(invocation, systemd, data)
  const settings = [...settingsOf(plan.unit).values()].join(' ') || 'no further flags'
  const dropped = await droppedBy(plan, systemd, service)
  const shown = {
    what: [
      `The node of ${data} runs as a service of ${user}, with ${settings}.`,
      ...(plan.replaced ? [`That replaces ${plan.replaced.unitPath}.`] : []),
      ...(allowed
        ? [`Whoever administers the cluster can run containers here${allowing(allowed)}.`]
        : []),
      ...dropped,
    ],
    value: { unit: systemd.unitPath, data, user },
    wasUnasked: true,
  }
  if (
    dropped.length > 0 ? !(await mayProceed(invocation, shown)) : reportsDryRun(invocation, shown)
  )
    return EXIT.ok
  for (const line of dropped) warn(invocation.io, line)
  if (!systemd.isSystem) enableLinger(invocation, plan)
  const topic = `${plan.options.topic}\n`
  const isSame =
    plan.replaced === null &&
    systemd.pid() === (await service.node()).endpoint?.pid &&
    textAt(systemd.unitPath) === unit &&
    textAt(systemd.topicPath) === topic
  if (isSame) systemd.control('enable', UNIT)
  else {
    // If the node has no leader, restart it without waiting for the cluster. It serves nobody, and
    // the new flags may be the fix.
    const isServing = await service
      .ask(async (client) => (await client.status()).leaderId !== null)
      .catch(() => false)
    if (isServing) await service.takeTurn()
    writeFile(systemd.topicPath, topic, 0o600)
    chownSync(systemd.topicPath, plan.account.uid, plan.account.gid)
    writeFile(systemd.unitPath, unit, 0o644)
    makeDataDirectory(plan)
    // Remove the marker of `--stay-left`. It keeps a node that has left from rejoining at boot, but
    // this command explicitly asks for a new member.
    rmSync(markIn(data), { force: true })
    systemd.control('daemon-reload')
    systemd.control('enable', UNIT)
    if (plan.replaced) {
      plan.replaced.remove()
      rmSync(plan.replaced.topicPath, { force: true })
    }
    await service.restart()
    if (isServing) await service.caughtUp()
  }
  containers.apply(second, (path, text) => writeFile(path, text, 0o644))
  remember(invocation, plan)
  const { name, clusterId } = await service.ask((client) => client.status())
  return report(invocation, { name, unit: systemd.unitPath, data, user, changed: !isSame }, [
    `${escapeControls(name)} ${isSame ? 'already runs' : 'runs'} as a service, under the user ${user}.`,
    `  unit  ${systemd.unitPath}`,
    `  data  ${data}`,
    `  with  ${settings}`,
    `  log   ${systemd.logCommand}`,
    ...(allowed
      ? [`It runs containers${allowing(allowed)}. Their log: ${systemd.logCommand}-containers`]
      : []),
    advice`${clusterId === null ? 'It looks for the other nodes. ' : ''}As ${user}, see: ${onCluster('status')}`,
  ])
}

export const uninstall: Run = async (invocation) => {
  const [volume] = invocation.args
  if (volume !== undefined) return uninstallVolume(invocation, volume)
  const systemd = new Systemd(invocation.io.env)
  for (const one of systemd.volumes())
    warn(
      invocation.io,
      advice`the service of the volume ${`${one.volume}`} stays. To remove it: ${commandFor(one)} uninstall ${`${one.volume}`}`,
    )
  const { data, user } = systemd.require()
  const words = [...settingsOf(unitIn(textAt(systemd.unitPath) ?? '') as Unit).values()]
  const [env, flags] = [false, true].map((is) => words.filter((one) => one.startsWith('--') === is))
  const commandOf = (action: string): Text =>
    joined(
      [
        ...(env ?? []),
        (systemd.isSystem && action !== 'join' ? afterSudo : locally)(
          `${action} --topic-file ${pastable(systemd.topicPath)}`,
        ),
        dataFlag(data),
        ...(flags ?? []),
      ],
      ' ',
    )
  const again = advice`To install it again: ${systemd.isSystem ? advice`sudo ${commandOf('service install')} --run-as ${pastable(user)}` : commandOf('service install')}`
  const remains = textAt(systemd.topicPath) === '' ? [] : whatStays(data, systemd.topicPath)
  const what = [
    `This stops the node of ${data}, and removes ${systemd.unitPath}. The data stays.`,
    ...remains,
    again,
  ]
  if (reportsDryRun(invocation, { what, value: { data } })) return EXIT.ok
  new ContainerService(systemd).remove()
  systemd.remove()
  // Remove the record of how the node was launched, so that hints no longer name the service.
  rmSync(join(data, LAUNCH_FILE), { force: true })
  if (existsSync(markIn(data)) || standingIn(nodeDisk, data) === 'removed')
    return report(invocation, { data }, [
      'The service is removed. Its node had left the cluster.',
      ...remains,
    ])
  if (!holdsNode(nodeDisk, data))
    return report(invocation, { data }, [
      'The service is removed. Its directory holds no node, as after `leave` or `rejoin`.',
      ...remains,
    ])
  return report(invocation, { data }, [
    'The service is removed. The node has stopped, and keeps its data and its membership.',
    ...remains,
    advice`To start it by hand as ${user}: ${commandOf('join')}`,
    again,
  ])
}

function allowing(allowed: readonly string[]): string {
  return allowed.length === 0 ? '' : `, also with ${allowed.join(', ')}`
}

export function writeFile(path: string, text: string, mode: number): void {
  if (mkdirSync(dirname(path), { recursive: true }) !== undefined) chmodSync(dirname(path), 0o755)
  writeWhole(path, text)
  chmodSync(path, mode)
}

/**
 * Creates the data directory if its parent belongs to another user. Otherwise the node creates it.
 */
export function makeDataDirectory({ unit: { data }, account: { uid, gid } }: Placed): void {
  let parent = data
  while (!existsSync(parent)) parent = dirname(parent)
  if (parent === data || statSync(parent).uid === uid) return
  mkdirSync(dirname(data), { recursive: true })
  mkdirSync(data, { mode: 0o700 })
  chownSync(data, uid, gid)
}

export function checkAccount({ unit, account: { name, uid, gid } }: Placed): void {
  const { data } = unit
  if (existsSync(data) && statSync(data).uid !== uid)
    throw new CommandError(
      'not-permitted',
      `${data} must belong to ${name}, but belongs to the user ${statSync(data).uid}`,
      'Name its owner with --run-as, or change it with chown',
    )
  const [runtime = '', ...args] = programOf(unit)
  if (spawnSync(runtime, [...args, '--version'], { uid, gid, cwd: '/' }).status === 0) return
  throw new CommandError(
    'not-permitted',
    `${name} must be able to run ${runtime} ${args.join(' ')}, but is not`,
    'Install Node and raft-p2p for all users',
  )
}

/** For a user service: throws if the node needs a system service, or already has one. */
function checkRights(invocation: Invocation, { options, unit }: Plan): void {
  const port = lowestPortOf(options)
  if (installedIn(textAt(SYSTEM_UNIT) ?? '')?.data === unit.data)
    throw new CommandError(
      'service',
      `${SYSTEM_UNIT} already runs this node`,
      advice`To change that service: ${underSudo(invocation, unit)}`,
    )
  if (port < Number(textAt('/proc/sys/net/ipv4/ip_unprivileged_port_start') ?? 1024))
    throw new CommandError(
      'not-permitted',
      `port ${port} needs a service of the system`,
      advice`This makes one, with the node's data and flags: ${underSudo(invocation, unit)}`,
    )
}

/** Returns this command for sudo, which passes on neither the PATH nor other variables. */
function underSudo(invocation: Invocation, { data }: Unit): Text {
  const { env } = invocation.io
  const given = givenOptions(invocation, invocation.flags)
  const variables = ['NODE_EXTRA_CA_CERTS', 'RAFT_P2P_DATA_ROOT', 'XDG_DATA_HOME'].flatMap(
    (name) => (env[name] ? `${name}=${pastable(env[name])} ` : []),
  )
  const source = topicOfFlags(invocation) ?? clusterOfSettings(invocation, given).topic
  const without = textFlag(invocation, 'without')
  const words = [
    ...typedFlags(invocation),
    ...(given.has('data') ? [dataFlag(data)] : []),
    ...(without === null ? [] : [`--without ${pastable(without)}`]),
    ...(source?.kind === 'file' ? [`--topic-file ${pastable(source.value)}`] : []),
    // Print a placeholder for the secret topic. It comes last, so that a shell refuses the line
    // instead of taking `>` for a redirection.
    ...(source && source.kind !== 'file' && !holdsNode(nodeDisk, data) ? ['<topic>'] : []),
  ]
  return advice`sudo ${variables.join('')}${afterSudo(['service install', ...words].join(' '))}`
}

/**
 * Stores the flags outside the unit, so that `start` and `service install` still have them after an
 * uninstall.
 */
function remember({ io }: Invocation, { unit, given }: Plan): void {
  try {
    keepFlags(`${unit.env.RAFT_P2P_DATA_ROOT}`, unit.data, given)
  } catch (error) {
    warn(io, `only the unit has the node's flags: ${(error as Error).message}`)
  }
}

export function enableLinger({ io }: Invocation, { account, unit }: Placed): void {
  const command = lingerCommand(account.name)
  try {
    if (command !== null) runProgram('loginctl', '--no-ask-password', 'enable-linger', account.name)
  } catch {
    warn(
      io,
      `the ${unit.volume === undefined ? 'node' : 'service'} runs only while you are logged in, until you run: ${command}`,
    )
  }
}

/**
 * Lists the settings that the new unit drops, compared with the installed unit or with a node that
 * was started by hand.
 */
async function droppedBy(
  { options, unit, replaced }: Plan,
  systemd: Systemd,
  service: Service,
): Promise<string[]> {
  // Drop-ins from `systemctl edit` are lost only if a system service replaces a user service.
  const before = replaced ? editedTextAt(replaced.unitPath) : textAt(systemd.unitPath)
  const ofUnit = droppedFrom(before ?? '', unit)
  const wasInvited =
    before !== null && /\.[\da-f]{32}/.test(textAt((replaced ?? systemd).topicPath) ?? '')
  if (wasInvited && parseTopic(options.topic).clusterId === null)
    ofUnit.push('its invitation, which keeps a blank node from founding a cluster')
  const isByHand = !replaced && systemd.pid() !== (await service.node()).endpoint?.pid
  const flags = isByHand
    ? ((await service.ask((client) => callAdmin(client, 'flags', {})).catch(() => [])) as string[])
    : []
  const ofNode = flags.filter(
    (one) => !options.explicit.has(one) && ![...OWN_FLAGS, 'name', 'log'].includes(one),
  )
  return [
    ofUnit.length > 0 && `the service drops ${ofUnit.join(', ')}`,
    ofNode.length > 0 &&
      `the node ran with --${ofNode.join(', --')}, and the service does not. To keep a flag, run this again with it`,
  ].filter((line) => line !== false)
}
