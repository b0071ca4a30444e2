/** Shows restore points as a table, in a listing and in the plan of a change that removes some. */
import { sizeText, timeText } from '../base/pure/amounts.ts'
import { alignedLines } from '../base/text/columns.ts'
import { escapeControls } from '../base/text/escape.ts'
import { holdName, type PointInfo } from './points.ts'

export function reasonOf({ reason }: PointInfo): string {
  return escapeControls(reason || 'scheduled')
}

export function pointLines(points: readonly PointInfo[], holds: readonly string[] = []): string[] {
  const rows = [
    ...points.map((one) => [
      `${one.id}`,
      timeText(one.atMs),
      `${one.objects}`,
      sizeText(one.size),
      reasonOf(one),
    ]),
    ...holds.map((blob) => [
      holdName(blob),
      '-',
      '-',
      '-',
      'a backup or a point, running or interrupted',
    ]),
  ]
  return rows.length > 0 ? alignedLines(['POINT', 'TAKEN', 'OBJECTS', 'STATE', 'REASON'], rows) : []
}
