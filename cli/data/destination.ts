/** The data directory that a restore fills: which it is, its topic, and how its node is started. */

import { readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { advice, afterSudo, locally, onMachine, type Text } from '../../base/pure/advice.ts'
import { derive, topicHere, topicNamed } from '../../client/locate/find-cluster.ts'
import {
  clusterOfSettings,
  existing,
  givenOptions,
  withNodeSettings,
} from '../../client/locate/named-cluster.ts'
import {
  dataRoot,
  foreignNames,
  holdsDrill,
  listSlots,
  RETIRED_PREFIX,
  slotsFolder,
} from '../../directory/directory.ts'
import {
  DRILL_FILE,
  INVITATION_FILE,
  OBJECTS_FOLDER,
  RESEEDING_FOLDER,
} from '../../directory/file-names.ts'
import { formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { writeInvitation } from '../../directory/invitation-file.ts'
import { recordDirectory } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic, writeTopic } from '../../directory/stored-topic.ts'
import { drillCommand } from '../../node/local/directory-checks.ts'
import { isReseedOpen } from '../../node/snapshots/reseed-directory.ts'
import { readIdentity } from '../../node/storage/identity.ts'
import { dataFlag, pastable } from '../../options/data-flag.ts'
import { inviteOf, parseTopic, randomTopic } from '../../options/topic.ts'
import {
  CommandError,
  type Invocation,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { ensureTopicFile } from '../connect/default-topic.ts'
import { composeCommand } from '../container.ts'
import { installedServices, serviceCommand } from '../service/systemd.ts'
import { joinFlagsOf, type Unit } from '../service/unit.ts'

/** The temporary folder that holds a copy of the snapshot during the restore. */
export const COPY_FOLDER = 'restoring'

export interface Destination {
  readonly path: string
  readonly isSlot: boolean
  readonly objectsDir: string | null
  /** Null if the topic is not known until the node's first start. */
  readonly topic: string | null
  readonly isDrill: boolean
  /**
   * Whether the restore stores the topic and writes an invitation: for `--take-over`, and for a
   * drill (a test restore of a backup, `--drill`).
   */
  readonly invites: boolean
}

/** Chooses the directory and the topic of a restore, without changing anything on disk. */
export async function destinationOf(given: Invocation): Promise<Destination> {
  if (switchFlag(given, 'drill')) return drillDestination(given)
  const invocation = withNodeSettings(given)
  const invites = switchFlag(given, 'take-over')
  const { env } = given.io
  // Read the topic first, so that a malformed one is an error even when `--data` names the
  // directory.
  const named = (await topicHere(invocation)) ?? (invites ? await topicOfSettings(given) : null)
  const [service] = invites ? installedServices(env) : []
  const data = textFlag(invocation, 'data') ?? service?.data ?? null
  const ofService = data !== null && resolve(data) === service?.data ? service : undefined
  const isThere = data !== null && nodeDisk.stat(data)?.kind === 'directory'
  const known =
    named ??
    (isThere ? readTopic(nodeDisk, data) : null) ??
    (await topicOfService(given, ofService))
  const topic = known === null ? (invites ? randomTopic() : null) : parseTopic(known).text
  const objectsDir =
    textFlag(given, 'objects-dir') ??
    (invites ? givenOptions(given).get('objects-dir')?.text : null) ??
    (ofService && joinFlagsOf(ofService)['objects-dir'])
  const rest = {
    objectsDir: objectsDir ? resolve(objectsDir) : null,
    topic,
    isDrill: false,
    invites,
  }
  if (data !== null) return { path: resolve(data), isSlot: false, ...rest }
  if (topic === null)
    throw new CommandError(
      'usage',
      'name the directory with --data DIR, or the topic with --topic T',
    )
  return {
    path: await freeSlot((await derive(topic, env)).discoveryKey.toHex()),
    isSlot: true,
    ...rest,
  }
}

async function topicOfSettings(given: Invocation): Promise<string | null> {
  return (await topicNamed(given, existing(clusterOfSettings(given).topic)))?.here() ?? null
}

async function topicOfService(
  given: Invocation,
  service: Unit | undefined,
): Promise<string | null> {
  const value = service && joinFlagsOf(service)['topic-file']
  return value
    ? ((await topicNamed(given, existing({ kind: 'default-file', value })))?.here() ?? null)
    : null
}

/** Returns the numbered data directory (slot) that `join` would use for this topic. */
async function freeSlot(discoveryKey: string): Promise<string> {
  const taken = (await listSlots(nodeDisk, dataRoot(), discoveryKey)).filter(
    ({ live, path }) => live || nodeDisk.list(path).some((name) => name.startsWith(RETIRED_PREFIX)),
  )
  let slot = 1
  while (taken.some((one) => one.slot === slot)) slot++
  return join(slotsFolder(dataRoot(), discoveryKey), `${slot}`)
}

/**
 * Chooses the directory of a drill from flags alone, because the environment and the config file
 * describe the production node.
 */
function drillDestination(given: Invocation): Destination {
  const data = textFlag(given, 'data')
  const objectsDir = textFlag(given, 'objects-dir')
  if (switchFlag(given, 'take-over'))
    throw new UsageError('--drill and --take-over exclude each other')
  if (data === null)
    throw new UsageError('a drill needs a directory of its own, but --data DIR is not given')
  const path = resolve(data)
  const isOfNode =
    (readTopic(nodeDisk, path) !== null && !holdsDrill(nodeDisk, path)) ||
    serviceCommand(given.io.env, path) !== null
  const used = isOfNode
    ? path
    : objectsDir !== null &&
      nodeDisk.list(objectsDir).some((name) => name !== 'lost+found') &&
      objectsDir
  if (used)
    throw new CommandError(
      'not-empty',
      `a drill needs directories of its own, but ${used} is in use`,
      'Name one that is empty or does not exist yet',
    )
  if ((textFlag(given, 'topic') ?? textFlag(given, 'topic-file')) !== null)
    warn(given.io, 'the given topic is not used: a drill gets one of its own')
  return {
    path,
    isSlot: false,
    objectsDir: objectsDir && resolve(objectsDir),
    topic: randomTopic(),
    isDrill: true,
    invites: true,
  }
}

/**
 * Throws unless a restore may fill `path`. Unrelated files are refused too, because the restore
 * replaces subfolders such as `snapshots`, where the user may have stored the snapshot itself. A
 * folder of chunks is allowed, because a snapshot does not hold them.
 */
export function requireEmpty(path: string): void {
  if (readIdentity(nodeDisk, path) !== null)
    throw new CommandError(
      'not-empty',
      `there is a node in ${path} already`,
      advice`Name another directory with --data DIR, or archive what is there with: ${locally(`rejoin ${dataFlag(path)}`)}`,
    )
  if (isReseedOpen(nodeDisk, path))
    throw new CommandError(
      'not-empty',
      `an earlier restore was cut short in ${path}`,
      advice`Name another directory with --data DIR, or finish it with: ${locally(`recover ${dataFlag(path)}`)}`,
    )
  const [name] = foreignNames(nodeDisk, path, [
    RESEEDING_FOLDER,
    COPY_FOLDER,
    OBJECTS_FOLDER,
    INVITATION_FILE,
    DRILL_FILE,
  ])
  if (name === undefined) return
  throw new CommandError(
    'not-empty',
    `${path} is not empty: there is ${name} in it`,
    'Name a directory with --data DIR that is empty or does not exist yet',
  )
}

/**
 * Writes the files that the directory needs besides the state: the drill marker, the topics and the
 * invitation. Returns the path of the invitation, if there is one.
 */
export async function settle(
  { io }: Invocation,
  { path, topic, isDrill, isSlot, invites }: Destination,
  { clusterId, key }: { readonly clusterId: string; readonly key: string | null },
): Promise<string | undefined> {
  // Remove what an interrupted restore may have left, because it may have had other flags.
  for (const name of [DRILL_FILE, INVITATION_FILE]) nodeDisk.remove(join(path, name))
  if (isDrill)
    nodeDisk.replace(
      join(path, DRILL_FILE),
      Buffer.from('This is a drill. Stop its node, and delete this directory.\n'),
    )
  else {
    // Remember the topics known so far. If the node starts under a new topic, it needs the old one
    // to decrypt the secrets of apps.
    const known = [readTopic(nodeDisk, path), topic].filter((one) => one !== null)
    setFormerTopics(nodeDisk, path, [...formerTopics(nodeDisk, path), ...known])
  }
  if (!invites || topic === null) return
  writeTopic(nodeDisk, path, topic)
  const discoveryKey = (await derive(topic, io.env)).discoveryKey.toHex()
  try {
    if (!isDrill && !isSlot) recordDirectory(nodeDisk, dataRoot(), { path, discoveryKey })
  } catch {
    // Recording fails without a home folder. `service install` then needs --data, and the command
    // that the restore prints has that flag.
  }
  const invitation = inviteOf(topic, clusterId, key)
  // Without the shared topic file, the next start would generate a new topic, and so create an
  // empty cluster.
  const shared = io.env.RAFT_P2P_DEFAULT_TOPIC_FILE
  if (shared && !isDrill) ensureTopicFile(shared, invitation)
  return writeInvitation(nodeDisk, path, invitation)
}

/** Says how to start the restored node, and those of the other machines. */
export function startLines(invocation: Invocation, destination: Destination): Text[] {
  const { path, objectsDir, isDrill, invites } = destination
  const { env } = invocation.io
  const given: Invocation['flags'] = {
    ...invocation.flags,
    'objects-dir': objectsDir,
    ...(isDrill && { config: null }),
  }
  const flags = ['objects-dir', 'config', 'machine', 'machine-exec', 'machine-timeout']
    .map((flag) => (given[flag] ? ` --${flag} ${pastable(`${given[flag]}`)}` : ''))
    .join('')
  if (isDrill)
    return [
      'Start it, with --functions 127.0.0.1:0 for its apps:',
      advice`  ${drillCommand(path)}${flags}`,
      `Commands reach it only with ${dataFlag(path)}. At the end, stop it and delete that directory.`,
    ]
  const service = serviceCommand(env, path)
  const oldData = advice`A machine with old data keeps its directory, and first runs \`${locally('rejoin')}\`.`
  if (!invites)
    return [
      service === null
        ? advice`Start it with its usual flags: ${locally(`start <topic> ${dataFlag(path)}${flags}`)}`
        : advice`Start it with: ${service} install${flags}`,
      advice`On other machines, paste the line that \`${onMachine('a member', 'invite')}\` then prints on this one.`,
      oldData,
    ]
  if (composeCommand(env) !== null && destination.isSlot) return composeLines(env, destination)
  // sudo drops NODE_EXTRA_CA_CERTS, without which the nodes would not trust the certificate of the
  // backup target. So the printed command sets it.
  const caVariable = env.NODE_EXTRA_CA_CERTS
    ? `NODE_EXTRA_CA_CERTS=${pastable(resolve(env.NODE_EXTRA_CA_CERTS))} `
    : ''
  // sudo also drops the DHT variables. Without them as flags, the nodes would announce themselves
  // on the public DHT.
  const dht = env.RAFT_P2P_DHT
  const bootstrap = invocation.flags.bootstrap ?? env.RAFT_P2P_BOOTSTRAP
  const discovery =
    dht === 'off' ? ' --dht off' : bootstrap ? ` --bootstrap ${pastable(`${bootstrap}`)}` : ''
  const fresh = advice`sudo ${caVariable}${afterSudo('service')}`
  const owner =
    service === null && env.SUDO_USER && statSync(path).uid === 0 ? ' --run-as root' : ''
  return [
    'Start this node. Add its usual flags, such as --s3, --functions and --https; `join` takes the same:',
    advice`  ${service ?? fresh} install --topic-file ${pastable(join(path, INVITATION_FILE))} ${dataFlag(path)}${flags}${discovery}${owner}`,
    `Copy that ${INVITATION_FILE} to each other machine, and run there, with its usual flags:`,
    advice`  ${fresh} install --topic-file ${INVITATION_FILE}${discovery}`,
    oldData,
  ]
}

/**
 * Says how to start the containers. If they have already run on an empty volume, they have
 * generated a topic file of their own. That file must be replaced first, or they would go on
 * running that empty cluster.
 */
function composeLines(env: Invocation['io']['env'], { path, topic }: Destination): Text[] {
  const { RAFT_P2P_DEFAULT_TOPIC_FILE: shared, RAFT_P2P_COMPOSE_SERVICE: service = '' } = env
  if (!shared || readFileSync(shared, 'utf8').includes(`${topic}`))
    return ['Start the containers:', '  docker compose up --wait']
  const files = [join(path, INVITATION_FILE), shared].map(pastable).join(' ')
  return [
    `${shared} names another cluster. Replace it, and start the containers again:`,
    `  docker compose run --rm --entrypoint cp ${pastable(service)} ${files}`,
    '  docker compose up --wait --force-recreate',
  ]
}
