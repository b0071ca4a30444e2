/** `points`: lists, takes and removes restore points. */

import { advice, messageIn, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { takePoint } from '../../client/admin/safety-point.ts'
import type { Client } from '../../client/client.ts'
import { pointsText } from '../../diagnosis/backups.ts'
import { counted } from '../../diagnosis/objects.ts'
import { pointLosses } from '../../protocol/admin/plans.ts'
import { pointLines } from '../../protocol/point-text.ts'
import { holdName, type PointInfo } from '../../protocol/points.ts'
import { CommandError, EXIT, failureOf, type Run, report } from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { withPoints } from './calls.ts'

function shown({ id, atMs, reason, objects, size }: PointInfo): object {
  return { id, atMs, reason: reason || 'scheduled', objects, stateBytes: size }
}

function holdsOf(client: Client): Promise<readonly string[]> {
  return persistently(() => callAdmin(client, 'points.holds', {}))
}

export const list: Run = (invocation) =>
  withPoints(invocation, async (client, all) => {
    const holds = await holdsOf(client)
    const { points: summary } = await persistently(() => client.status())
    return report(invocation, { points: all.map(shown), holds: holds.map(holdName) }, [
      ...pointLines(all, holds),
      ...(summary ? [pointsText(summary)] : []),
    ])
  })

export const take: Run = (invocation) =>
  withPoints(invocation, async (client) => {
    const point = await takePoint(client, invocation.args.join(' ') || 'on request')
    return report(invocation, shown(point), [`Restore point ${point.id} is taken.`])
  })

export const acknowledge: Run = (invocation) =>
  withPoints(invocation, async (client) => {
    await persistently(() => callAdmin(client, 'points.acknowledge', {}))
    return report(invocation, { acknowledged: true }, [
      'The warning about evicted points ends until the next eviction.',
    ])
  })

export const remove: Run = (invocation) =>
  withPoints(invocation, async (client, all) => {
    const allHolds = await holdsOf(client)
    const words = invocation.args
    const names = ['all', ...all.map(({ id }) => `${id}`), ...allHolds.map(holdName)]
    const unknown = words.find((word) => !names.includes(word))
    if (unknown !== undefined)
      throw new CommandError(
        'not-found',
        `there is no restore point ${unknown}`,
        advice`List them with: ${onCluster('points')}`,
      )
    const isMeant = (name: string): boolean => words.includes('all') || words.includes(name)
    const points = all.filter(({ id }) => isMeant(`${id}`))
    const holds = allHolds.filter((blob) => isMeant(holdName(blob)))
    const count =
      counted(points.length, 'restore point') +
      (holds.length > 0 ? ` and ${counted(holds.length, 'hold')}` : '')
    const value = { removed: points.map(({ id }) => id), removedHolds: holds.map(holdName) }
    const losses = pointLosses(value.removed, holds.length)
    if (!(await mayProceed(invocation, { what: pointLines(points, holds), losses, value })))
      return EXIT.ok
    for (const [done, blob] of [...points.map((one) => one.blob), ...holds].entries())
      await persistently(() => callAdmin(client, 'points.remove', { blob })).catch((error) => {
        const { code } = failureOf(error)
        const text = advice`the removal of ${count} has stopped after ${done}: ${messageIn(error)}`
        const failure = new CommandError(
          code,
          text,
          advice`See which are left with: ${onCluster('points')}`,
        )
        throw Object.assign(failure, { maybeApplied: true })
      })
    return report(invocation, value, [`Removed ${count}.`])
  })
