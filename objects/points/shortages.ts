/**
 * Finds the shortages of space that block writes, and how much each needs freed. It also finds the
 * restore points that exceed `restore-points-share`.
 *
 * There is a shortage if too few members or zones can take a copy of a chunk, if a majority has no
 * space for the log, or if the state has reached `max-state`. Example: of three members, n2 and n3
 * are full, which is a shortage. If only n3 were full, uploads would succeed and all points would
 * stay.
 */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { CHUNK_BYTES, type Point } from '../../node/state/catalog/records.ts'
import { catalogBytesMax, crampedOf, isQuorumCramped } from '../admission.ts'
import type { MemberRoom } from '../chunks/own-copies.ts'
import { type Layout, layoutOf, takesChunks } from '../chunks/placement.ts'
import { dataThatFits } from '../chunks/ranking.ts'
import type { Host } from '../host.ts'
import { type Amount, fewestOf, type Holding, sumOf } from './holdings.ts'

/**
 * An *eviction*, the early removal of a restore point, must free at least this much. Otherwise a
 * writer that fills a disk or the state would lose one restore point after another, each for a few
 * kilobytes.
 */
const RELIEF = { diskBytes: CHUNK_BYTES, stateShare: 0.01 }
/** With less free space than this in the state, writes of ordinary keys fail. */
const KEY_BYTES = 4096
/** The disk of the log reserves space for this many snapshots of the state. */
const SNAPSHOTS = 3
/** A member that is marked as full, and does not report its free space, counts as full. */
const UNKNOWN: MemberRoom = { bytes: 0, refusedMsAgo: null, log: { lackBytes: 0, isShared: true } }

export interface Shortage {
  readonly text: string
  readonly isEndedBy: (freed: Amount) => boolean
}

/**
 * Returns the current shortages. `rooms` has the free space of the members that are marked as short
 * of it, for chunks or for the log. A member that has refused a chunk within the last `refusalMs`
 * counts as full.
 */
export function shortagesOf(
  host: Host,
  catalog: Catalog,
  rooms: ReadonlyMap<number, MemberRoom | null>,
  refusalMs: number,
): Shortage[] {
  const layout = layoutOf(catalog, host)
  const writable = (freed: Amount): number[] =>
    layout.members
      .filter(({ memberId }) => {
        if (!takesChunks(layout.member(memberId)) || !layout.isSound(memberId)) return false
        if (!layout.store.full.includes(memberId)) return true
        // A member stays marked as full until it has ample space, but it still takes a required
        // copy if that fits.
        const { bytes, refusedMsAgo } = rooms.get(memberId) ?? UNKNOWN
        if (bytes >= CHUNK_BYTES && (refusedMsAgo ?? refusalMs) >= refusalMs) return true
        return (freed.on.get(memberId) ?? 0) + Math.min(0, bytes) >= RELIEF.diskBytes
      })
      .map(({ memberId }) => memberId)
  const cramped = (freed: Amount): number[] =>
    crampedOf(host, layout).filter((one) => {
      const { lackBytes, isShared } = (rooms.get(one) ?? UNKNOWN).log
      const bytes = SNAPSHOTS * freed.stateBytes + (isShared ? (freed.on.get(one) ?? 0) : 0)
      return bytes < lackBytes + RELIEF.diskBytes
    })
  const needsZones =
    layout.store.full.length > 0 && catalog.buckets().some(({ zonesMin }) => zonesMin === 2)
  const stateBytes = stateBytesNeeded(host, catalog)
  const possible: Shortage[] = [
    {
      text: 'the disks are full',
      isEndedBy: (freed) => layout.isEnough(writable(freed)),
    },
    {
      text: 'the disks of a required zone are full',
      isEndedBy: (freed) => !needsZones || layout.zonesOf(writable(freed)).size >= 2,
    },
    {
      text: 'the disks have no room for the log',
      isEndedBy: (freed) => !isQuorumCramped(layout, cramped(freed)),
    },
    {
      text: 'the state has no room for metadata',
      isEndedBy: (freed) => freed.stateBytes >= stateBytes,
    },
  ]
  return possible.filter(({ isEndedBy }) => !isEndedBy(sumOf([])))
}

function stateBytesNeeded(host: Host, catalog: Catalog): number {
  const { freeBytes } = host.stateRoom()
  const lackBytes =
    freeBytes < KEY_BYTES
      ? KEY_BYTES - freeBytes
      : catalog.table.bytes - catalogBytesMax(host, catalog)
  return lackBytes < 0 ? 0 : lackBytes + RELIEF.stateShare * host.settings().stateBytesMax
}

/**
 * Returns `percent` of the cluster's capacity. A small member does not limit that capacity if
 * uploads can succeed without it.
 */
export function shareBytesOf(layout: Layout, percent: number): number {
  const sizeOf = (id: number): number => layout.capacityOf(id) ?? Number.POSITIVE_INFINITY
  const sizes = layout.storingMembers.map(sizeOf)
  const capacity = Math.max(
    dataThatFits(sizes, Math.min(layout.copiesWanted(), sizes.length)),
    sizes.toSorted((a, b) => b - a)[layout.copiesRequired(false) - 1] ?? 0,
    ...layout.soleHolders.map(sizeOf),
  )
  return (capacity * percent) / 100
}

/**
 * Returns the restore points to remove so that the rest fit into `shareBytes`.
 *
 * A delete of more than the share is the one that most needs an undo. So of the restore points that
 * each exceed the share alone, the newest and the largest stay until space runs short. Data that a
 * remaining restore point keeps is not counted, because no removal would free it.
 */
export function beyondShare(
  unused: readonly Point[],
  holdings: readonly Holding[],
  shareBytes: number,
): Point[] {
  const large = unused
    .map((point) => ({ point, ...sumOf(holdings.filter(({ points }) => points.has(point))) }))
    .filter(({ point, bytes }) => point.stored && bytes > shareBytes)
  const spared = [large.at(-1)?.point, large.toSorted((a, b) => a.bytes - b.bytes).at(-1)?.point]
  const removable = unused.filter((one) => !spared.includes(one))
  const all = new Set(removable)
  const counted = holdings.filter(({ points }) => [...points].every((one) => all.has(one)))
  const excessBytes = sumOf(counted).bytes - shareBytes
  return fewestOf(removable, counted, ({ bytes }) => bytes >= excessBytes)
}
