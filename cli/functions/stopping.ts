/** Stops a function on all machines, so that a command can change the files in its bucket. */

import { setTimeout as sleep } from 'node:timers/promises'
import { persistently } from '../../backup/cluster-calls.ts'
import { advice, onCluster, plain } from '../../base/pure/advice.ts'
import type { Access } from '../../functions/host/access.ts'
import { hostsOf } from '../../functions/host/presence.ts'
import {
  type FunctionRecord,
  isPaused,
  type Stopped,
  stoppedText,
} from '../../functions/store/record.ts'
import { exclusively, presentOf, writeVersion } from '../../functions/store/versions.ts'
import { Registry } from '../../functions/workerd/cluster/registry.ts'
import type { HostPorts } from '../../protocol/host-answers.ts'
import { HOST_PORTS_OPERATION } from '../../protocol/host-ports.ts'
import { CommandError, failureOf, type Io, warn } from '../command.ts'
import { atAnyEnd } from '../signals.ts'
import { rollout } from './rollout.ts'

const STOP_MS_MAX = 60_000

export class StillRunningError extends CommandError {}

/**
 * Runs `work` while the function is stopped. Its data must be whole after each step, because
 * another command may end the pause at any time. `confirm` throws if one has.
 */
export async function whilePaused<T>(
  io: Io,
  access: Access,
  name: string,
  work: (confirm: () => Promise<void>, paused: FunctionRecord) => Promise<T>,
): Promise<T> {
  const command = onCluster(`functions start ${name}`)
  const pause = {
    is: 'restoring',
    point: 0,
    command: plain(command),
    isWhole: true,
    isPause: true,
  } as const
  const pausing = setStopped(access, name, ({ stopped }) => {
    if (stopped?.is === 'copy') return stopped
    if (stopped && !isPaused(stopped)) throw new CommandError('unsafe', stoppedText(name, stopped))
    return pause
  })
  const check = (present: FunctionRecord, paused: FunctionRecord): undefined => {
    if (present.version === paused.version && present.deployedAt === paused.deployedAt) return
    throw new CommandError(
      'compare-failed',
      `another command has changed ${name} meanwhile, so this one has ended`,
    )
  }
  let resuming: Promise<FunctionRecord> | undefined
  const resume = (): Promise<FunctionRecord> =>
    (resuming ??= pausing.then((paused) =>
      isPaused(paused.stopped) ? setStopped(access, name, (one) => check(one, paused)) : paused,
    ))
  const forget = atAnyEnd(() => resume().catch(() => {}))
  const paused = await pausing
  try {
    await persistently(() => untilStopped(access, name), {
      givesUp: (error) => error instanceof StillRunningError,
    })
    return await work(
      async () => check(await persistently(() => presentOf(access, name)), paused),
      paused,
    )
  } finally {
    try {
      for (const { node, reason } of await rollout(access, await resume()))
        if (reason) warn(io, `${name} does not run on ${node}: ${reason}`)
    } catch (error) {
      const { code, message } = failureOf(error)
      if (code !== 'compare-failed')
        warn(io, advice`${name} may still be stopped (${message}). Start it with: ${command}`)
    }
    forget()
  }
}

/** Stores a version that differs only in whether it is stopped. */
export function setStopped(
  access: Access,
  name: string,
  stoppedOf: (present: FunctionRecord) => Stopped | undefined,
): Promise<FunctionRecord> {
  const change = (present: FunctionRecord): FunctionRecord => {
    if (present.version === 0) throw new CommandError('not-found', `${name} must be deployed first`)
    return { ...present, stopped: stoppedOf(present) }
  }
  return persistently(() =>
    exclusively(access, name, (held) => writeVersion(access, name, change, held)),
  )
}

export async function untilStopped(access: Access, name: string): Promise<void> {
  const { client } = access
  const { sharedKey } = (await client.admin(HOST_PORTS_OPERATION)) as HostPorts
  const registry = new Registry(() => client, sharedKey)
  for (const endMs = performance.now() + STOP_MS_MAX; performance.now() < endMs; await sleep(100)) {
    const isServed = (await hostsOf(access)).some(
      ({ functions }) => typeof functions?.[name]?.version === 'number',
    )
    if (!isServed && !(await registry.list()).instances.some((one) => one.name === name)) return
  }
  throw new StillRunningError(
    'timeout',
    `${name} must stop on all machines, but still runs after ${STOP_MS_MAX / 1000} s`,
  )
}
