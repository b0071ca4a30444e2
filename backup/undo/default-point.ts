/** Chooses the restore point of an undo without `--at`. */
import { DELETE_REASONS, kindOfPoint, type PointInfo } from '../../protocol/points.ts'
import { BEFORE_UNDO } from '../../protocol/undo.ts'
import type { Wanted } from './wanted.ts'

type Subject = Pick<Wanted, 'kind' | 'from'>

/**
 * It is the newest point, except those of undos, so that a second run does not reverse the first.
 * The point of a bulk delete counts only if that has deleted all of the subject, and the point
 * before it is a scheduled one. Any script's delete would otherwise hide the point that is meant.
 */
export function defaultPoint(all: readonly PointInfo[], subject: Subject): PointInfo | undefined {
  const points = all.filter(({ reason }) => !reason.startsWith(BEFORE_UNDO))
  const usual = points.findLast((one) => deletedBy(one) === null)
  if (usual !== undefined && usual.reason !== '') return usual
  const covers = (one: PointInfo): boolean => nameOf(subject).startsWith(deletedBy(one) ?? '\0')
  return (
    points.findLast((one) => one === usual || covers(one)) ??
    points.find((one) => isBeforeDeleteIn(one, subject)) ??
    points.at(-1)
  )
}

/** Whether the point was taken before a delete of some of the subject. */
export function isBeforeDeleteIn(point: PointInfo, subject: Subject): boolean {
  const deleted = deletedBy(point)
  const name = nameOf(subject)
  return deleted !== null && (name.startsWith(deleted) || deleted.startsWith(name))
}

/** `files photos` names a bucket, as `files photos/` does. */
function nameOf({ kind, from }: Subject): string {
  return `${kind} ${from}${kind === 'files' && !from.includes('/') ? '/' : ''}`
}

function deletedBy({ reason }: PointInfo): string | null {
  const kind = kindOfPoint(reason)
  return kind === 'script' || kind === 'confirmed'
    ? reason.slice(DELETE_REASONS[kind].length)
    : null
}
