/**
 * What `start` prints on stdout when its node is ready. The invitation lets a machine become a
 * member, so it is printed only on a terminal. Other output may end up in a log.
 */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { makeInvitation } from '../../client/admin/members.ts'
import { flagsToReach } from '../../client/locate/find-cluster.ts'
import { backupPlaces } from '../../diagnosis/backup-places.ts'
import { dataRoot } from '../../directory/directory.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { bareHost, isLoopback } from '../../discovery/addresses.ts'
import type { GivenOptions, NodeOptions } from '../../options/config.ts'
import { pastable } from '../../options/data-flag.ts'
import { sharedFlags } from '../../options/shared-flags.ts'
import { inviteOf, parseTopic } from '../../options/topic.ts'
import { runsInContainer } from '../../protocol/launch.ts'
import { spelledTopic } from '../../protocol/secure/written-topic.ts'
import type { LocalNode } from '../../server/local-node.ts'
import { dataFlag, type Invocation, type Io, report } from '../command.ts'
import {
  ADDING_PLACE,
  addingCommand,
  lasting,
  pastablePath,
  typedCommand,
} from '../installation.ts'
import { liesInCache } from '../package-runner.ts'
import { launchIn } from './launch.ts'

interface Started {
  readonly node: LocalNode
  readonly options: NodeOptions
  readonly given: GivenOptions
  /** The flags with which a service runs the same node, quoted for a shell. */
  readonly serviceFlags: readonly string[]
}

interface Step {
  readonly text: string
  readonly command: string
}

export async function printNextSteps(invocation: Invocation, started: Started): Promise<void> {
  const { io } = invocation
  const { node, options, given } = started
  const json = given.get('log')?.text === 'json'
  const invitation = io.stdout.isTTY && !json ? await invitationOf(started).catch(() => null) : null
  const launch = launchIn(io.env, node.directory) ?? { by: 'start' }
  const program = launch.program ?? typedCommand(io.env)
  const { folder, keyFile } = backupPlaces(launch, node.directory)
  const data = (await needsData(started, io)) ? ` ${dataFlag(node.directory)}` : ''
  const example = examplePath()
  const steps: Step[] = []
  const add = (text: string, ...words: string[]) => steps.push({ text, command: words.join(' ') })
  if (options.functions && existsSync(example))
    add(
      'Deploy an app, such as this example',
      program,
      `deploy ${pastablePath(example, io.env)}${data}`,
    )
  // Suggest a backup schedule only if there is none, because the command would replace its target.
  if (!options.machine && !options.machineExec && !node.status().backup?.cron)
    add(
      'Back up daily. Better name a folder on another disk, or an S3 bucket',
      program,
      `backup schedule ${folder ?? '~/raft-p2p-backups'} --key-file ${keyFile}${data}`,
    )
  const isFetched = liesInCache(process.argv[1] ?? '')
  if (process.platform === 'linux' && !runsInContainer(launch))
    add(
      `${isFetched ? 'Install raft-p2p with npm install -g, and run' : 'Run'} it as a service, from boot on`,
      isFetched ? 'raft-p2p' : program,
      `service install${data}`,
      ...started.serviceFlags,
    )
  if (invitation === null)
    add(
      'To add a machine, make an invitation',
      `(umask 077; ${program} invite${data} > invitation.txt)`,
    )
  add(
    invitation === null
      ? 'Copy that file to the machine, and run there'
      : `To add a machine, run this ${ADDING_PLACE}. The line is secret${parseTopic(invitation).invitation === null ? '' : ', and valid for a day'}`,
    addingCommand(io.env),
    invitation === null ? '--topic-file invitation.txt' : pastable(spelledTopic(invitation)),
    ...sharedFlags(options, node.url).map(pastable),
  )
  const secretFile = `${node.directory}/topic`
  // The node keeps running if the reader closes the pipe.
  io.stdout.removeAllListeners('error').on('error', () => {})
  report({ io, json }, { secretFile, steps }, [
    '',
    `The cluster's topic is in ${pastablePath(secretFile, io.env)}. Keep a copy elsewhere, for a restore.`,
    'Next steps, in another terminal:',
    ...steps.flatMap(({ text, command }) => [`  ${text}:`, `    ${command}`]),
    ...loopbackNote(started),
    '',
  ])
}

function loopbackNote({ node, options }: Started): string[] {
  if (options.advertise.length > 0) return []
  if (isLoopback(options.listen.host))
    return ['  Other machines cannot reach this node while --listen is a loopback address.']
  if (options.dht === 'public' || !isLoopback(bareHost(node.url))) return []
  return ['  This machine has no network address yet. In that line, put it in place of 127.0.0.1.']
}

/**
 * Whether the suggested commands need `--data`. They must find the node even after it has stopped,
 * and in a terminal without this one's environment variables.
 */
async function needsData({ node, given }: Started, io: Io): Promise<boolean> {
  if (given.has('data') || io.env.RAFT_P2P_DATA_ROOT) return true
  const nodes = await listNodes(nodeDisk, dataRoot(io.env)).catch(() => [])
  return nodes.length !== 1 || (await flagsToReach(node.directory, io)) !== ''
}

function examplePath(): string {
  const root = import.meta.url.endsWith('.ts') ? '../..' : '../../..'
  return lasting(join(dirname(fileURLToPath(import.meta.url)), root, 'examples/visits'))
}

async function invitationOf({ node, options }: Started): Promise<string | null> {
  const client = await node.client()
  const { clusterId, key } = await makeInvitation(client).finally(() => client.close())
  return clusterId && inviteOf(options.topic, clusterId, key)
}
