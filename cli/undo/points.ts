/** `points`: lists, takes and removes restore points. */
import { escapeControls } from '../../base/text/escape.ts'
import { pointsText } from '../../diagnosis/backups.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import type { PointInfo } from '../../protocol/points.ts'
import { CommandError, type Run, report } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { ask, withFiles } from '../objects/requests.ts'
import { confirmOnTerminal } from '../output/confirm.ts'
import { alignedLines } from '../output/tables.ts'
import { takePoint } from './safety-point.ts'

export function reasonOf({ reason }: PointInfo): string {
  return escapeControls(reason || 'scheduled')
}

function shown({ id, atMs, reason, objects, size }: PointInfo): object {
  return { id, atMs, reason: reason || 'scheduled', objects, stateBytes: size }
}

export const list: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const all = await ask(client, 'points', {})
    const { points: summary } = await client.status()
    const rows = all.map((one) => [
      `${one.id}`,
      timeText(one.atMs),
      `${one.objects}`,
      sizeText(one.size),
      reasonOf(one),
    ])
    return report(invocation, { points: all.map(shown) }, [
      ...(rows.length > 0
        ? alignedLines(['POINT', 'TAKEN', 'OBJECTS', 'STATE', 'REASON'], rows)
        : []),
      ...(summary ? [pointsText(summary)] : []),
    ])
  })

export const take: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const point = await takePoint(client, invocation.args.join(' ') || 'on request')
    return report(invocation, shown(point), [`Restore point ${point.id} is taken.`])
  })

export const remove: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const [all, words] = [await ask(client, 'points', {}), invocation.args]
    const unknown = words.find((word) => word !== 'all' && !all.some(({ id }) => `${id}` === word))
    if (unknown !== undefined)
      throw new CommandError(
        'not-found',
        `there is no restore point ${unknown}`,
        'List them with: raft-p2p points',
      )
    const meant = all.filter(({ id }) => words.includes('all') || words.includes(`${id}`))
    const count = counted(meant.length, 'restore point')
    await confirmOnTerminal(invocation, [
      `This removes ${count}. Deleted data that no other point has is erased for good.`,
    ])
    for (const { blob } of meant) await ask(client, 'removePoint', { blob })
    return report(invocation, { removed: meant.map(({ id }) => id) }, [`Removed ${count}.`])
  })
