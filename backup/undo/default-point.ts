/** Chooses the restore point of an undo without `--at`. */
import { DELETE_REASONS, kindOfPoint, type PointInfo } from '../../protocol/points.ts'
import { BEFORE_UNDO } from '../../protocol/undo.ts'
import { isWhole, type Wanted } from './wanted.ts'

type Subject = Pick<Wanted, 'kind' | 'from'>

/**
 * Returns the newest restore point, ignoring those that undos have taken, so that a second undo
 * does not reverse the first.
 *
 * A point that was taken before a bulk delete is chosen only if that delete covered the whole
 * subject of the undo, and the last ordinary point is a scheduled one. Otherwise any script's
 * delete would hide the point that the user means.
 */
export function defaultPoint(all: readonly PointInfo[], subject: Subject): PointInfo | undefined {
  const points = all.filter(({ reason }) => !reason.startsWith(BEFORE_UNDO))
  const usual = points.findLast((one) => deletedBy(one) === null)
  if (usual !== undefined && usual.reason !== '') return usual
  const covers = (one: PointInfo): boolean =>
    isBeforeDeleteIn(one, subject) && nameOf(subject).startsWith(`${deletedBy(one)}`)
  return (
    points.findLast((one) => one === usual || covers(one)) ??
    points.find((one) => isBeforeDeleteIn(one, subject)) ??
    points.at(-1)
  )
}

/** Whether the point was taken before a delete that overlaps with what is to be restored. */
export function isBeforeDeleteIn(point: PointInfo, subject: Subject): boolean {
  const deleted = deletedBy(point)
  const name = nameOf(subject)
  if (isWhole(subject.kind)) return deleted === name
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
