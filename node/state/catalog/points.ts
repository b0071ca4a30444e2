/**
 * Applies the changes of restore points. A restore point ("point" below) is a snapshot of the
 * state, which is stored in blobs, and keeps the blobs that it names from becoming garbage. Pure.
 * `Point` in records.ts explains the eras by an example.
 *
 * One log orders keys, files and the state of apps, and chunks never change. So a snapshot,
 * together with the chunks that it names, is a consistent copy of everything. The life of a point:
 *
 * 1. `beginPoint` starts an era. From then on no deleted blob becomes garbage.
 * 2. A node takes a snapshot, and `renewPoint` closes the point's range of eras.
 * 3. A blob that loses its last reference is *kept* if it was committed before the end of a point's
 *    range. That costs one row.
 * 4. After a point is removed, the leader releases the kept blobs whose eras overlap no remaining
 *    point. The state machine checks that again.
 *
 * A running backup holds a point without storing its snapshot.
 *
 * At feature level 4, a point's blob is a whole snapshot file. From level 5 it is an index of
 * segments (objects/segments/segment-index.ts). A segment counts as a kept blob from the start. Its
 * eras run from the first point that names it (`storeSegment`) to the last (`shareSegments`), so it
 * is released like a deleted file. Example: P1 stores the segments a and b, and P2 shares a and
 * stores c. The removal of P1 then frees only b.
 */
import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { encodeMessage } from '../../../protocol/objects.ts'
import { commitBlob, discardBlob, keep, unkeep } from './blobs.ts'
import type { Catalog } from './catalog.ts'
import type { Change, Outcome } from './changes.ts'
import { KEYS, type KeptBlob, type Point } from './records.ts'
import { addTo, createStore, updateStore } from './rows.ts'

/** The `to` of a restore point whose snapshot is not taken yet. */
const OPEN = 0xffff_ffff

export function* changePoint(
  catalog: Catalog,
  change: Change<
    'beginPoint' | 'renewPoint' | 'storePoint' | 'removePoint' | 'storeSegment' | 'shareSegments'
  >,
): Sliced<Outcome> {
  const blob = change.type === 'storePoint' ? change.blob.id : change.point
  const point = catalog.point(blob)
  if (change.type === 'beginPoint') {
    if (point !== null) return 'done'
    if (change.store !== undefined) createStore(catalog, change.store, true)
    return write(catalog, blob, { blob, from: addTo(catalog, KEYS.era, 1), to: OPEN, renewals: 0 })
  }
  if (point === null) return 'outdated'
  if (change.type === 'renewPoint') {
    const to = change.isTaken && point.to === OPEN ? addTo(catalog, KEYS.era, 1) - 1 : point.to
    return write(catalog, blob, { ...point, to, renewals: point.renewals + 1 })
  }
  if (change.type === 'removePoint') {
    if ((change.renewals ?? point.renewals) !== point.renewals) return 'outdated'
    if (change.evictedMs !== undefined) updateStore(catalog, { evictedMs: change.evictedMs })
    if (point.stored) discardBlob(catalog, blob)
    return write(catalog, blob, null)
  }
  if (change.type === 'shareSegments') return yield* shareSegments(catalog, point, change.blobs)
  if (change.type === 'storeSegment') return yield* storeSegment(catalog, point, change)
  const outcome = yield* commitBlob(catalog, change, change.summary.size)
  if (outcome !== 'done') return outcome
  return write(catalog, blob, {
    ...point,
    stored: { ...change.summary, id: addTo(catalog, KEYS.pointIds, 1) },
  })
}

function* storeSegment(
  catalog: Catalog,
  { from }: Point,
  change: Change<'storeSegment'>,
): Sliced<Outcome> {
  const outcome = yield* commitBlob(catalog, change, change.size)
  if (outcome === 'done') keep(catalog, change.blob.id, [from, from, change.size, true])
  return outcome
}

function* shareSegments(
  catalog: Catalog,
  { from }: Point,
  blobs: readonly string[],
): Sliced<Outcome> {
  const widened = new Map<string, KeptBlob>()
  const pace = new Pace()
  for (const blob of blobs) {
    const [born, died, size, isSegment] = catalog.kept(blob) ?? [0, 0, 0]
    if (!isSegment) return 'outdated'
    widened.set(blob, [Math.min(born, from), Math.max(died, from), size, true])
    if (pace.isDue()) yield
  }
  for (const [blob, kept] of widened) catalog.table.set(KEYS.kept(blob), encodeMessage(kept))
  return 'done'
}

export function isNamedBy(points: readonly Point[], [born, died, , isSegment]: KeptBlob): boolean {
  return points.some(({ from, to }) => born <= (isSegment ? from : to) && died >= from)
}

export function* releaseKept(catalog: Catalog, blobs: readonly string[]): Sliced<Outcome> {
  const points = catalog.points()
  const pace = new Pace()
  for (const blob of blobs) {
    const kept = catalog.kept(blob)
    if (kept !== null && !isNamedBy(points, kept) && unkeep(catalog, blob))
      discardBlob(catalog, blob)
    if (pace.isDue()) yield
  }
  return 'done'
}

function write(catalog: Catalog, blob: string, point: Point | null): Outcome {
  if (point === null) catalog.table.delete(KEYS.point(blob))
  else catalog.table.set(KEYS.point(blob), encodeMessage(point))
  catalog.table.delete(KEYS.horizon)
  addTo(catalog, KEYS.horizon, Math.max(0, ...catalog.points().map(({ to }) => to)))
  return 'done'
}
