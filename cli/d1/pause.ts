/**
 * Pauses an app while a command changes its database. The app is started again afterwards, even if
 * the command is interrupted.
 */

import { advice, onCluster, plain } from '../../base/pure/advice.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { rollout } from '../../functions/deploy/rollout.ts'
import { StillRunningError, setStopped, untilStopped } from '../../functions/deploy/stopping.ts'
import { type FunctionRecord, isPaused, stoppedText } from '../../functions/store/record.ts'
import { presentOf } from '../../functions/store/versions.ts'
import type { Access } from '../../hosting/access.ts'
import { CommandError, failureOf, type Io, warn } from '../command.ts'
import { showWaits } from '../output/waits.ts'
import { atAnyEnd } from '../signals.ts'

/**
 * Runs `work` while the app is stopped. Another command may end the pause at any time, so `work`
 * must leave the data consistent after each step. `confirm` throws if the pause has ended. An app
 * that `work` has removed, as `isRemoved` says, is not started again.
 */
export async function whilePaused<T>(
  io: Io,
  access: Access,
  name: string,
  work: (confirm: () => Promise<void>, paused: FunctionRecord) => Promise<T>,
  isRemoved = (): boolean => false,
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
  const forget = atAnyEnd(async () => isRemoved() || resume().catch(() => {}))
  const paused = await pausing
  showWaits(io)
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
      for (const { node, reason } of isRemoved() ? [] : await rollout(access, await resume()))
        if (reason) warn(io, `${name} does not run on ${node}: ${reason}`)
    } catch (error) {
      const { code, message } = failureOf(error)
      // Another command has changed or removed the app.
      if (code !== 'compare-failed' && code !== 'not-found')
        warn(io, advice`${name} may still be stopped (${message}). Start it with: ${command}`)
    }
    forget()
  }
}
