/** `raft-p2p run`: runs a program on a replicated folder, or stands by to take it over. */

import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client } from '../../client/client.ts'
import { localNodes, type Target } from '../../client/locate/find-cluster.ts'
import { leaseMsFor } from '../../hosting/lease.ts'
import { USER_TOKEN_PREFIX } from '../../protocol/users.ts'
import { volumeGrantsOf } from '../../protocol/volumes.ts'
import { VolumeFolder } from '../../volumes/folder.ts'
import { LOG_LIMITS } from '../../volumes/log/upkeep.ts'
import { Ports } from '../../volumes/ports.ts'
import { CommandLauncher } from '../../volumes/program/command.ts'
import { Covers } from '../../volumes/program/covers.ts'
import { VolumeStore } from '../../volumes/store.ts'
import { Volume } from '../../volumes/volume.ts'
import { CommandError, EXIT, type Invocation, type Run, UsageError } from '../command.ts'
import { timeoutOf, withClient } from '../connect/with-client.ts'
import { tuneV8 } from '../node/v8-flags.ts'
import { reportStart } from '../service/start-report.ts'
import { argumentsOf, type RunArguments } from './arguments.ts'
import { isMissing } from './installed.ts'
import { VolumeLinks } from './links.ts'
import { programEnv, requireFuse, startAgain } from './namespace.ts'
import { secretsOf } from './secrets.ts'
import { RunSignals } from './signals.ts'

const NODE_POLL_MS = 100

export const run: Run = async (invocation) => {
  reportStart(invocation.io)
  const given = argumentsOf(invocation)
  requireFuse()
  await requireNoNodeWithin(invocation, given.folder)
  if (given.isService)
    return (await import('../service/volume-install.ts')).installVolume(invocation, given)
  startAgain(invocation)
  if (isMissing(given, { env: invocation.io.env }))
    throw new CommandError(
      'not-found',
      `the command ${given.command[0]} must exist on this machine, but is not found`,
      'Install the program on each machine',
    )
  tuneV8()
  const signals = new RunSignals()
  await waitForNode(invocation)
  // The nearest node serves a replica's reads, so that the changes cross a thin line only once.
  // Access may become strict at any time, and the write role is then not enough.
  await withClient(
    invocation,
    'write',
    (client, _, target) =>
      runVolume(invocation, given, { client, target, signals }).catch((error) => {
        if (error?.code === 'wrong-cluster')
          throw new CommandError(
            error.code,
            error.message,
            'If the cluster was restored or recovered, run this line again',
          )
        const isUser = target.token?.startsWith(USER_TOKEN_PREFIX)
        throw isUser && error?.code === 'unauthorised' ? withoutGrants(given.name, error) : error
      }),
    { followLeader: false, prefersAdmin: true },
  )
  return EXIT.ok
}

/** The first run would store the node's secrets in the volume, and move its directory away. */
async function requireNoNodeWithin(invocation: Invocation, folder: string): Promise<void> {
  if (!existsSync(folder)) return
  const nodes = await localNodes(invocation).catch(() => [])
  const inner = nodes.find(({ path }) =>
    `${realpathSync(path)}/`.startsWith(join(realpathSync(folder), '/')),
  )
  if (inner === undefined) return
  throw new UsageError(
    `--volume must be a folder of the program alone, but holds the node's data directory ${inner.path}`,
  )
}

/** `run` is often started together with this machine's node, which may not listen yet. */
export async function waitForNode(invocation: Invocation): Promise<void> {
  const endMs = performance.now() + timeoutOf(invocation)
  for (; performance.now() < endMs; await sleep(NODE_POLL_MS)) {
    const nodes = await localNodes(invocation).catch(() => [])
    if (nodes.length === 0 || nodes.some(({ live, endpoint }) => live && endpoint !== null)) return
  }
}

async function runVolume(
  invocation: Invocation,
  { name, mappings, ...given }: RunArguments,
  {
    client,
    target,
    signals,
  }: { readonly client: Client; readonly target: Target; readonly signals: RunSignals },
): Promise<void> {
  const { io } = invocation
  const { electionMs = 0, clusterId } = await client.status()
  const stop = new AbortController()
  signals.stop = () => stop.abort()
  const say = (line: string): void => void io.stderr.write(`${name}: ${escapeControls(line)}\n`)
  const store = new VolumeStore(client, name)
  const folder = await VolumeFolder.open(given.folder, name)
  const links = mappings.length === 0 ? null : await VolumeLinks.start(name, target)
  const ports = links && new Ports({ store, links, neededBy: '--port' })
  const launcher = new CommandLauncher({
    ...given,
    folder,
    say,
    clusterId: `${clusterId}`,
    env: programEnv(io.env),
    covers: async () =>
      new Covers(await secretsOf(invocation), [folder.path, process.cwd()], folder.covers),
    targets: mappings.map((one) => one.target),
  })
  signals.pass = (signal) => launcher.program?.signal(signal)
  try {
    await ports?.listen(mappings)
    await launcher.tryMount()
    await new Volume({
      ...given,
      launcher,
      store,
      folder,
      say,
      stop: stop.signal,
      limits: LOG_LIMITS,
      clusterId: `${clusterId}`,
      ttlMs: leaseMsFor(electionMs),
      serve: (primary) => ports?.serve(primary) ?? (async () => {}),
    }).run()
  } finally {
    ports?.close()
    links?.close()
    await folder.close()
  }
}

function withoutGrants(name: string, { message }: Error): CommandError {
  return new CommandError(
    'unauthorised',
    message,
    `A user for this volume needs the grants ${volumeGrantsOf(name)}`,
  )
}
