/** `raft-p2p supervise`: runs the Compose projects beside a node. */

import { mkdirSync, realpathSync } from 'node:fs'
import { escapeControls } from '../../base/text/escape.ts'
import { PROJECTS_FOLDER } from '../../directory/file-names.ts'
import { acquireLock } from '../../directory/lock.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { leaseMsFor } from '../../hosting/lease.ts'
import { MASKED_PHRASE } from '../../options/topic.ts'
import { Engine } from '../../projects/member/engine.ts'
import { sweep } from '../../projects/member/fence.ts'
import { startsIn } from '../../projects/member/project.ts'
import { Supervisor } from '../../projects/member/supervisor.ts'
import { allowedIn } from '../../projects/policy.ts'
import { CommandError, EXIT, type Run, textFlag } from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { tuneV8 } from '../node/v8-flags.ts'
import { VolumeLinks } from '../run/links.ts'
import { requireFuse, startAgain } from '../run/namespace.ts'
import { waitForNode } from '../run/run.ts'
import { onEndingSignal } from '../signals.ts'
import { guessableTopic } from './guessable.ts'

/** Each mounted volume keeps a thread waiting for the kernel. Idle threads cost little memory. */
const THREADS = { UV_THREADPOOL_SIZE: '128' }

export const supervise: Run = async (invocation) => {
  const allowed = allowedIn(textFlag(invocation, 'allow'), 'allow')
  requireFuse('supervise')
  if (process.getuid?.() !== 0)
    throw new CommandError(
      'not-permitted',
      'supervise needs root, to mount volumes for Docker',
      'Run it with sudo',
    )
  startAgain(invocation, THREADS)
  tuneV8()
  const say = (name: string, line: string): void =>
    void invocation.io.stderr.write(`${name}: ${escapeControls(line, 'layout')}\n`)
  const given = textFlag(invocation, 'folder') ?? PROJECTS_FOLDER
  // The files of the projects keep their modes, so this folder hides them from other users.
  mkdirSync(given, { recursive: true })
  const folder = realpathSync(given)
  for (const name of ['volumes', 'versions', 'starts'])
    mkdirSync(`${folder}/${name}`, { recursive: true, mode: 0o700 })
  const lock = await acquireLock(nodeDisk, folder).catch((error) => {
    throw error.code === 'locked'
      ? new CommandError('locked', `another supervisor uses ${folder}`)
      : error
  })
  // What a killed supervisor has left must end, even if neither Docker nor the cluster answers.
  await sweep(startsIn(folder))
  const engine = await Engine.find()
  const stop = new AbortController()
  await waitForNode(invocation)
  await withClient(
    invocation,
    'admin',
    async (client, _, target) => {
      // A node that has just started knows whether it is in a drill only once it has served a read.
      await client.get(folder)
      const { name: node, clusterId, electionMs = 0, topic, isDrill } = await client.status()
      if (topic.startsWith(MASKED_PHRASE)) throw guessableTopic()
      if (isDrill) throw new CommandError('unsafe', 'a drill starts no containers')
      onEndingSignal(() => stop.abort())
      say('projects', `this machine runs containers for ${engine.platform}`)
      await new Supervisor({
        ...{ client, engine, node, folder, allowed, say },
        clusterId: `${clusterId}`,
        ttlMs: leaseMsFor(electionMs),
        openLinks: (name) => VolumeLinks.start(name, target),
      }).run(stop.signal)
    },
    { followLeader: false },
  ).finally(() => lock.release())
  return EXIT.ok
}
