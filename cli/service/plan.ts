/** Decides what `service install` sets up: whose node, with which data, topic and flags. */

import { existsSync } from 'node:fs'
import { type UserInfo, userInfo } from 'node:os'
import { basename, join, resolve } from 'node:path'
import type { Owner } from '../../base/files/owner.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { pathsOf } from '../../client/locate/find-cluster.ts'
import { clusterOfSettings, givenOptions, topicOfFlags } from '../../client/locate/named-cluster.ts'
import { topicFrom } from '../../client/locate/named-topic.ts'
import { dataRoot, hasLeft, holdsNode, slotsFolder } from '../../directory/directory.ts'
import { INVITATION_FILE } from '../../directory/file-names.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { settleTopic } from '../../directory/settle-topic.ts'
import { checkInvite, checkTopic } from '../../node/local/directory-checks.ts'
import { DiskNotes } from '../../objects/in-node/disk-notes.ts'
import { type GivenOptions, type NodeOptions, resolveOptions } from '../../options/config.ts'
import { loadConfigFile } from '../../options/given-options.ts'
import { refuseGuessable } from '../../options/guessable.ts'
import { deriveTopic, parseTopic } from '../../options/topic.ts'
import type { WrittenTopic } from '../../protocol/secure/written-topic.ts'
import { type Invocation, type Io, textFlag, UsageError } from '../command.ts'
import { identityOf } from '../data/local-data.ts'
import { lasting } from '../installation.ts'
import { keptFlags } from '../node/kept-flags.ts'
import { storedTopic } from '../node/kept-invitation.ts'
import { serveFlags } from '../node/serve-beside.ts'
import { ownCommand } from '../own-command.ts'
import { liesInCache } from '../package-runner.ts'
import { keptOf, type Settings, wordsOf } from './kept.ts'
import { runProgram, Systemd, textAt, unitAt } from './systemd.ts'
import { type Installed, installedIn, joinFlagsOf, programOf, type Unit, unitIn } from './unit.ts'

export interface Account extends Owner {
  readonly name: string
  readonly env: Io['env']
}

export interface Plan {
  readonly account: Account
  readonly options: NodeOptions
  readonly given: GivenOptions
  readonly unit: Unit
  /** The user service of this node, if the new system service replaces one. */
  readonly replaced: Systemd | null
}

/** The directory and the topic that the command names, if any. */
interface Named {
  readonly data: string | null
  readonly topic: WrittenTopic | null
}

/** Plans the service without changing anything. Throws for flags that `join` would refuse. */
export async function planOf(invocation: Invocation, systemd: Systemd): Promise<Plan> {
  const { io } = invocation
  const own = unitIn(textAt(systemd.unitPath) ?? '')
  const account = accountOf(invocation, systemd, own)
  const named = namedNode(invocation)
  const replaced = systemd.isSystem ? await usersService(account, named, own) : null
  const before = own ?? (replaced && unitAt(replaced.unitPath))
  const ofUnit = keptOf(invocation, {
    flags: before ? joinFlagsOf(before) : {},
    env: { ...before?.env },
  })
  const isMoved = before?.user !== account.name || io.env.RAFT_P2P_DATA_ROOT
  const root = (!isMoved && ofUnit.env.RAFT_P2P_DATA_ROOT) || dataRoot(account.env)
  const { topicPath } = (own === null && replaced) || systemd
  const { data, topic } = await nodeOf(invocation, named, { root, before, topicPath })
  // The remembered flags of `start` are not used with a config file. That file is the complete
  // configuration, so deleting a key from it must turn the option off.
  const kept = before || invocation.config ? ofUnit : keptOf(invocation, rememberedOf(root, data))
  const config = kept.flags.config ? await loadConfigFile(kept.flags.config) : invocation.config
  const flags = { ...invocation.flags, ...kept.flags }
  const given = new Map(givenOptions({ flags, io, ...(config && { config }) }, flags))
  for (const [flag, text] of Object.entries(kept.flags)) {
    if (given.has(flag))
      given.set(flag, { text, origin: `the service's --${flag} (--without ${flag} removes it)` })
  }
  const disk = isJustRestored(data) ? new DiskNotes(data).disk : undefined
  if (disk?.isApart && !given.has('objects-dir')) flags['objects-dir'] = disk.path
  const { isPhrase } = parseTopic(topic)
  const options = resolveOptions(given, { topic, isPhrase, isTty: false })
  if (isPhrase) refuseGuessable(options)
  if (options.functions) serveFlags(options)
  const command = [
    ...program(before),
    ...['join', `--topic-file=${systemd.topicPath}`, `--data=${data}`, '--stay-left'],
    ...(config ? [`--config=${resolve(config.path)}`] : []),
    ...wordsOf(givenOptions({ flags, io }, flags)),
  ]
  const { NODE_EXTRA_CA_CERTS: caFile, PATH } = io.env
  const isTrusted = caFile && !textFlag(invocation, 'without')?.includes('NODE_EXTRA_CA_CERTS')
  // Keep the working directory as long as --config and --machine-exec are unchanged, because
  // relative paths in them depend on it.
  const isAsBefore = (flag: string): boolean => {
    const [old, now] = [before?.command, command].map((words) =>
      words?.find((one) => one.startsWith(`--${flag}=`)),
    )
    return now === undefined || now === old
  }
  const env = {
    ...kept.env,
    RAFT_P2P_DATA_ROOT: root,
    ...(isTrusted && { NODE_EXTRA_CA_CERTS: resolve(caFile) }),
    ...(options.machineExec &&
      PATH && { PATH: [...new Set(`${PATH}:${kept.env.PATH ?? PATH}`.split(':'))].join(':') }),
  }
  const earlier = ['config', 'machine-exec'].every(isAsBefore) ? before?.workingDirectory : null
  const workingDirectory =
    earlier && existsSync(earlier) ? earlier : config || options.machineExec ? process.cwd() : null
  const hasLowPort = lowestPortOf(options) < 1024
  return {
    account,
    options,
    given,
    replaced,
    unit: {
      isSystem: systemd.isSystem,
      user: account.name,
      data,
      command,
      env,
      workingDirectory,
      hasLowPort,
    },
  }
}

function rememberedOf(root: string, data: string): Settings {
  const flags = [...keptFlags(root, data, null)].map(([flag, { text }]) => [flag, text])
  return { flags: Object.fromEntries(flags), env: {} }
}

export function lowestPortOf({ listen, s3, functions, https, httpPort }: NodeOptions): number {
  const addresses = [
    listen,
    s3,
    functions,
    https === true ? { port: 443 } : https,
    https && { port: httpPort },
  ]
  return Math.min(...addresses.flatMap((one) => (typeof one === 'object' && one?.port) || []))
}

function ownUser(): UserInfo<string> {
  try {
    return userInfo()
  } catch {
    throw new UsageError(
      `a service needs a user with a name, but uid ${process.getuid?.()} has none`,
    )
  }
}

/**
 * Chooses the user that runs the service. By default the node keeps its user, so that its data need
 * not move, and that user's commands still find it.
 */
export function accountOf(
  invocation: Invocation,
  { isSystem }: Systemd,
  before: Installed | null,
): Account {
  const { env } = invocation.io
  const own = ownUser()
  const wanted =
    textFlag(invocation, 'run-as') ??
    (isSystem ? (before?.user ?? env.SUDO_USER) : null) ??
    own.username
  if (wanted === own.username) return { ...own, name: wanted, env }
  if (!isSystem) throw new UsageError('--run-as is for a service of the system: run this with sudo')
  try {
    const [name = '', , uid, gid, , HOME] = runProgram('getent', 'passwd', '--', wanted).split(':')
    return { name, uid: Number(uid), gid: Number(gid), env: { ...env, HOME } }
  } catch {
    throw new UsageError(`--run-as takes a user of this machine, but there is no "${wanted}"`)
  }
}

function namedNode(invocation: Invocation): Named {
  const given = givenOptions(invocation, invocation.flags)
  const source = topicOfFlags(invocation) ?? clusterOfSettings(invocation, given).topic
  return { data: given.get('data')?.text ?? null, topic: source && topicFrom(source) }
}

/** Returns the user's own service, unless there is none or the command means another node. */
async function usersService(
  account: Account,
  named: Named,
  own: Installed | null,
): Promise<Systemd | null> {
  const systemd = new Systemd(account.env, account)
  const data = installedIn(textAt(systemd.unitPath) ?? '')?.data
  if (data === undefined) return null
  const wanted = own?.data ?? named.data
  if (wanted !== null) return resolve(wanted) === data ? systemd : null
  if (named.topic === null) return systemd
  const { topic } = await settleTopic(named.topic, { data, dataRoot: dataRoot(account.env) })
  try {
    checkTopic(data, topic)
    return systemd
  } catch {
    return null
  }
}

async function nodeOf(
  invocation: Invocation,
  given: Named,
  {
    root,
    before,
    topicPath,
  }: Readonly<{ root: string; before: Installed | null; topicPath: string }>,
): Promise<Record<'data' | 'topic', string>> {
  const named = given.data ?? before?.data ?? null
  // A node that has left has emptied the file.
  const isKept = before && !isJustRestored(before.data) && textAt(topicPath) !== ''
  const written = given.topic ?? (isKept ? topicFrom({ kind: 'file', value: topicPath }) : null)
  const wanted =
    written === null ? null : (await settleTopic(written, { data: named, dataRoot: root })).topic
  const data =
    named === null
      ? await usualDirectory([root, dataRoot(invocation.io.env)], wanted)
      : resolve(named)
  const stored = data && storedTopic(root, data)
  const topic = wanted ?? stored
  if (data === null || topic === null)
    throw new UsageError(
      'a new node needs a topic: give it with --topic-file FILE',
      advice`Make a random one with: ${locally('topic')}`,
    )
  if (before !== null && before.data !== data)
    throw new UsageError(
      `the service must keep its data in ${before.data}, but --data is ${data}`,
      advice`To replace it, first run: ${locally('service uninstall')}`,
    )
  try {
    checkTopic(data, topic)
  } catch (error) {
    throw new UsageError(
      `the node in ${data} has another topic than the given one`,
      (error as Error).message,
    )
  }
  const identity = hasLeft(nodeDisk, data) ? null : identityOf(data)
  if (identity !== null) checkInvite(data, identity, topic)
  return { data, topic }
}

/** Returns the directory of the user's only node, or else the one that `join` would take. */
async function usualDirectory(
  [root, callersRoot]: readonly [string, string],
  topic: string | null,
): Promise<string | null> {
  const key = topic === null ? undefined : (await deriveTopic(topic)).discoveryKey.toHex()
  const all = (await listNodes(nodeDisk, root, key)).filter(
    ({ path, left }) => !left && holdsNode(nodeDisk, path),
  )
  // Also look for a restored directory that has never run. It accepts any topic, and may be in
  // root's data folder if `sudo` made it. If it were missed, a blank node would create an empty
  // cluster.
  for (const one of all.length === 0 ? new Set([root, callersRoot]) : [])
    all.push(...(await listNodes(nodeDisk, one)).filter(({ path }) => isJustRestored(path)))
  const nodes = all.some(({ live }) => live) ? all.filter(({ live }) => live) : all
  if (nodes.length > 1)
    throw new UsageError(
      `a service runs one node, but there are ${nodes.length}: choose with --data DIR\n  ${pathsOf(nodes)}`,
    )
  return nodes[0]?.path ?? (key === undefined ? null : join(slotsFolder(root, key), '1'))
}

function isJustRestored(path: string): boolean {
  return existsSync(join(path, INVITATION_FILE)) && identityOf(path)?.bootCounter === 0
}

/**
 * Returns the runtime, its flags and the script for the unit, as paths that survive an upgrade.
 * With npm, that is the path by which this command was called.
 */
export function program(before: Unit | null): string[] {
  const [runtime, args] = ownCommand()
  const script = resolve(process.argv[1] ?? '')
  if (liesInCache(script))
    throw new UsageError(
      `a service needs an installed raft-p2p, but this one is in a cache: ${script}`,
      'Install it with npm install -g',
    )
  const [earlier = '', ...earlierArgs] = before ? programOf(before) : []
  const isKept = args.length === 1 && basename(earlier) === basename(runtime)
  return [lasting(runtime), ...(isKept ? earlierArgs : args).slice(0, -1), lasting(script)]
}
