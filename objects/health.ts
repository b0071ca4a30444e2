/**
 * Sums up the objects, disks and zones for `status`. It reads counters only, so its cost does not
 * grow with the data.
 */

import type { Catalog, HolderSet } from '../node/state/catalog/catalog.ts'
import { KEYS } from '../node/state/catalog/records.ts'
import { APP_BUCKETS_STARTS } from '../protocol/app-storage.ts'
import type {
  DiskStatus,
  NodeStatus,
  ObjectsStatus,
  RoomStatus,
  ZoneStatus,
} from '../protocol/status.ts'
import { catalogBytesMax, crampedOf, isQuorumCramped } from './admission.ts'
import { bucketsOf } from './app-buckets.ts'
import { type Layout, layoutOf, reachableIds, takesChunks } from './chunks/placement.ts'
import type { Host } from './host.ts'

/** What the node knows besides its catalog. */
export type Sight = Pick<NodeStatus, 'members' | 'commitIndex' | 'reports'>

interface Upkeep {
  readonly repair?: ObjectsStatus['repair']
  /** Whether this node's disk may have chunks that it has not reported yet. */
  readonly isListing?: boolean
}

/**
 * Once the catalog has reached this share of its limit, its ratio of metadata to data is used to
 * estimate how much more data fits.
 */
const TYPICAL_SHARE = 0.1

export function healthOf(
  host: Host,
  catalog: Catalog,
  sight: Sight,
  { repair, isListing = false }: Upkeep = {},
): Pick<NodeStatus, 'objects' | 'zones'> {
  const layout = layoutOf(catalog, host)
  const names = layout.zonesOf(layout.members.map(({ memberId }) => memberId))
  const zones = [...names].sort().map((name) => zoneOf(name, layout, catalog, sight))
  if (catalog.store === null) return zones.length > 0 ? { zones } : {}
  const disks = disksOf(layout, catalog, sight)
  const blocked = bucketsWithoutZone(layout, catalog)
  const apps = APP_BUCKETS_STARTS.flatMap((one) => bucketsOf(catalog, one)).filter(
    ({ appPart }) => appPart,
  )
  const objects = {
    ...copiesOf(layout, catalog),
    ...(apps.length > 0 && {
      ofApps: {
        buckets: apps.length,
        objects: sumOf(apps, (one) => one.objects ?? 0),
        bytes: sumOf(apps, (one) => one.bytes ?? 0),
      },
    }),
    ...(repair && { repair }),
    ...(isListing &&
      (catalog.store.isHeld || catalog.store.keepsFound) && { isListingChunks: true }),
    disks,
    ...(blocked.length > 0 && { bucketsWithoutZone: blocked }),
    room: roomOf(host, layout, catalog, disks),
  }
  return { objects, ...(zones.length > 0 && { zones }) }
}

function bucketsWithoutZone(layout: Layout, catalog: Catalog): string[] {
  const hasZones = layout.members.some(({ zone }) => zone !== undefined)
  const usable = reachableIds(layout.members.filter(takesChunks))
  if (!hasZones || layout.zonesOf(usable).size >= 2) return []
  return catalog.buckets().flatMap(({ name, zonesMin }) => (zonesMin === 2 ? name : []))
}

function sumOf<T>(items: readonly T[], of: (item: T) => number): number {
  return items.reduce((total, item) => total + of(item), 0)
}

function lackOf(layout: Layout, { holders }: HolderSet): number {
  return Math.max(0, layout.copiesWanted() - holders.filter((one) => layout.counts(one)).length)
}

/** The size of the copies that repair has yet to make, and of the chunks that have only one. */
export function missingBytesOf(host: Host, catalog: Catalog): [all: number, oneCopy: number] {
  const layout = layoutOf(catalog, host)
  const sets = catalog.holderSets()
  const hasOne = ({ holders }: HolderSet): boolean =>
    holders.filter((one) => layout.counts(one)).length === 1
  return [
    sumOf(sets, (set) => set.bytes * lackOf(layout, set)),
    sumOf(sets.filter(hasOne), (set) => set.bytes),
  ]
}

function copiesOf(layout: Layout, catalog: Catalog): Omit<ObjectsStatus, 'disks'> {
  const sets = catalog.holderSets()
  const wanted = layout.copiesWanted()
  const countOf = ({ holders }: HolderSet): number =>
    holders.filter((one) => layout.counts(one)).length
  const isReadable = ({ holders }: HolderSet): boolean => holders.some((one) => layout.isSound(one))
  const steady = layout.members.filter(({ isOftenAway }) => !isOftenAway)
  const usage = catalog.counter(KEYS.usage(''))
  return {
    buckets: catalog.counter(KEYS.buckets).count,
    objects: usage.count,
    bytes: usage.bytes,
    inlineBytes: catalog.counter(KEYS.inline).bytes,
    chunks: sumOf(sets, ({ count }) => count),
    copiesWanted: wanted,
    fewestCopies: sets.reduce(
      (fewest, set) => Math.min(fewest, countOf(set)),
      Math.min(wanted, reachableIds(steady).length),
    ),
    missingCopies: sumOf(sets, (set) => set.count * lackOf(layout, set)),
    oneCopyBytes: sumOf(sets, (set) =>
      isReadable(set) && layout.hasOneCopy(set.holders) ? set.bytes : 0,
    ),
    soleHolders: layout.soleHolders,
    unreadableChunks: sumOf(sets, (set) => (isReadable(set) ? 0 : set.count)),
    isCollectionHeld: layout.store.isHeld,
    ...(layout.store.keepsFound && { keepsFoundChunks: true }),
    isWeighted: layout.store.isWeighted === true,
  }
}

export function disksOf(
  layout: Layout,
  catalog: Catalog,
  { reports }: Pick<Sight, 'reports'>,
): DiskStatus[] {
  const sets = catalog.holderSets()
  return layout.members.map(({ memberId, capacity, isDraining, isOftenAway, fault }) => {
    const bytes = sumOf(sets, (set) => (set.holders.includes(memberId) ? set.bytes : 0))
    const isSole = ({ holders }: HolderSet): boolean =>
      holders.includes(memberId) && !holders.some((one) => one !== memberId && layout.counts(one))
    const capacityBytes = layout.capacityOf(memberId)
    const isFull = layout.store.full.includes(memberId)
    const reported = reports?.find((one) => one.memberId === memberId)?.chunkRoomBytes
    const allowed =
      typeof capacity === 'number' ? Math.max(0, capacity - bytes) : Number.POSITIVE_INFINITY
    const roomBytes =
      fault || isDraining || isOftenAway || isFull ? 0 : reported && Math.min(reported, allowed)
    return {
      memberId,
      bytes,
      soleBytes: sumOf(sets, (set) => (isSole(set) ? set.bytes : 0)),
      isFull,
      ...(capacityBytes !== null && { capacityBytes }),
      ...(roomBytes !== undefined && { roomBytes }),
      ...(isDraining && { isDraining }),
      ...(fault && { fault }),
    }
  })
}

function roomOf(
  host: Host,
  layout: Layout,
  catalog: Catalog,
  disks: readonly DiskStatus[],
): RoomStatus {
  const usedBytes = catalog.table.bytes
  const bytesMax = catalogBytesMax(host, catalog)
  const metadataBytes = Math.max(0, bytesMax - usedBytes)
  const cramped = crampedOf(host, layout)
  if (isQuorumCramped(layout, cramped))
    return { bytes: 0, limit: 'log', memberIds: cramped, metadataBytes }
  const ofChunks = chunkRoomOf(layout, disks)
  const bytes = Math.floor((metadataBytes * catalog.counter(KEYS.usage('')).bytes) / usedBytes)
  return usedBytes >= TYPICAL_SHARE * bytesMax && bytes <= (ofChunks.bytes ?? 0)
    ? { bytes, limit: 'max-state', memberIds: [], metadataBytes }
    : { ...ofChunks, limit: 'chunks', metadataBytes }
}

/** Returns the free space for chunks. Only that of reachable members counts. */
function chunkRoomOf(
  layout: Layout,
  disks: readonly DiskStatus[],
): Pick<RoomStatus, 'bytes' | 'memberIds'> {
  const roomOn = (id: number): number | undefined =>
    layout.isSound(id) ? disks.find(({ memberId }) => memberId === id)?.roomBytes : 0
  if (layout.storingMembers.some((one) => roomOn(one) === undefined))
    return { bytes: null, memberIds: [] }
  return layout.fitting((id) => roomOn(id) ?? 0)
}

function zoneOf(name: string, layout: Layout, catalog: Catalog, sight: Sight): ZoneStatus {
  const members = layout.members.filter(({ isOftenAway }) => !isOftenAway)
  const rest = members.filter(({ zone, isReachable }) => isReachable && zone && zone !== name)
  const remains = (id: number): boolean => rest.some(({ memberId }) => memberId === id)
  const stores = (id: number): boolean =>
    !sight.reports?.some((one) => one.memberId === id && one.isLogFull)
  const votes = rest.filter(({ isVoter, memberId }) => isVoter && stores(memberId)).length
  const quorumSurvives = 2 * votes > members.filter(({ isVoter }) => isVoter).length
  const waitingBytes = sumOf(catalog.holderSets(), ({ holders, bytes }) =>
    holders.some((one) => remains(one) && layout.isSound(one)) ? 0 : bytes,
  )
  const matched = sight.members.flatMap(({ memberId, matchIndex }) =>
    remains(memberId) ? (matchIndex ?? []) : [],
  )
  // If the voters outside this zone are a majority, one of them has each committed entry, because
  // any two majorities overlap.
  const waitingEntries = quorumSurvives
    ? 0
    : matched.length === 0
      ? null
      : Math.max(0, sight.commitIndex - Math.max(...matched))
  return {
    name,
    memberIds: members.filter(({ zone }) => zone === name).map(({ memberId }) => memberId),
    quorumSurvives,
    dataSurvives: waitingBytes === 0 && waitingEntries === 0,
    waitingBytes,
    waitingEntries,
  }
}
