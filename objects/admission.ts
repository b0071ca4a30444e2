/**
 * Refuses a file before it reaches the log if the replicated state has no space for its metadata.
 * So a user's files can never block writes of keys, locks or apps. Deletes are never refused. The
 * state of apps and volumes is not held to the share of files, and may use the reserve of a full
 * state too.
 */

import { encodeJson } from '../base/json.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import type { Change } from '../node/state/catalog/changes.ts'
import { type Destination, exceedsQuota } from '../node/state/catalog/limits.ts'
import { isAppState, mayUseReserve } from '../node/state/catalog/public.ts'
import { BLOB_CHUNKS_MAX, CHUNK_BYTES, KEYS } from '../node/state/catalog/records.ts'
import { APP_BUCKET_PREFIX } from '../protocol/objects.ts'
import { type Layout, layoutOf, takesChunks } from './chunks/placement.ts'
import { dataThatFits } from './chunks/ranking.ts'
import { errorOfOutcome, found, ObjectError } from './errors.ts'
import type { Host } from './host.ts'
import { requireZones } from './second-zone.ts'
import { SIZE_TOLERANCE } from './upkeep/member-marks.ts'

/** The catalog may take this share of what the keys leave of `max-state`. */
const CATALOG_SHARE = 3 / 4
/** Settings of at most this length are always admitted, so that a bucket can be made private. */
const SMALL_SETTINGS_CHARS = 200
const CHUNK_ROW_BYTES = 512

export function catalogBytesMax(host: Host, catalog: Catalog): number {
  return Math.max(0, Math.floor(CATALOG_SHARE * (catalog.table.bytes + host.stateRoom().freeBytes)))
}

/** Returns the *cramped* members: those whose log disk has no free space for a larger state. */
export function crampedOf(host: Host, { members, self }: Layout): number[] {
  return members
    .filter((one) => (one.memberId === self ? host.stateRoom().isCramped : one.isCramped))
    .map(({ memberId }) => memberId)
}

/** Whether so many voters are cramped (see `crampedOf`) that the others are no majority. */
export function isQuorumCramped({ members }: Layout, cramped: readonly number[]): boolean {
  const voters = members.filter(({ isVoter }) => isVoter)
  return (
    cramped.length > 0 &&
    2 * voters.filter((one) => cramped.includes(one.memberId)).length >= voters.length
  )
}

/** Returns the size of all restore points, with the segments and deleted blobs that they keep. */
export function bytesOfPoints(catalog: Catalog): number {
  const keptBytes = catalog.counter(KEYS.keptUsage).bytes
  return catalog.points().reduce((sum, { stored }) => sum + (stored?.size ?? 0), keptBytes)
}

/** Throws for an upload that has more chunks than the change that commits it can list. */
export function requireBlobSize(size: number): void {
  const bytesMax = BLOB_CHUNKS_MAX * CHUNK_BYTES
  if (size <= bytesMax) return
  throw new ObjectError(
    'EntityTooLarge',
    `one upload may have at most ${bytesMax / 2 ** 30} GiB, but this has ${size} bytes or more; use the multipart upload of an S3 client`,
  )
}

/**
 * Throws for a file that would not fit even if all restore points were removed. Its upload would
 * fill the disks and evict restore points, and then fail anyway.
 */
export function refuseIfNeverFits(
  host: Host,
  catalog: Catalog,
  to: Destination,
  size: number,
): void {
  if (size <= CHUNK_BYTES || isAppState(catalog, to)) return
  // Garbage collection is about to free an unknown amount. So while there is garbage, the bytes
  // that a member stores now are not counted.
  const hasGarbage = catalog.garbage('', 1).length > 0
  const layout = layoutOf(catalog, host)
  const pointBytes = bytesOfPoints(catalog)
  const roomOn = (memberId: number): number => {
    const { capacity, diskBytes } = layout.member(memberId)
    const ofDisk = (1 + SIZE_TOLERANCE) * (diskBytes || Number.POSITIVE_INFINITY)
    const liveBytes = hasGarbage ? 0 : Math.max(0, catalog.bytesOn(memberId) - pointBytes)
    // A disk that compresses may hold more than its size. So the stored bytes are subtracted only
    // from a configured capacity, and not from the size of a disk.
    return typeof capacity === 'number' ? Math.max(0, capacity - liveBytes) : ofDisk
  }
  const rooms = layout.members.filter(takesChunks).map(({ memberId }) => roomOn(memberId))
  const aloneBytes = layout.soleHolders.reduce((sum, one) => sum + roomOn(one), 0)
  const roomBytes = Math.floor(
    Math.max(aloneBytes, dataThatFits(rooms, layout.copiesRequired(false))),
  )
  if (size <= roomBytes) return
  throw new ObjectError(
    'InsufficientStorage',
    advice`the file has ${size} bytes, but the members' disks and capacities take at most ${roomBytes}; see \`${onCluster('layout')}\``,
  )
}

/**
 * Throws unless an upload may continue after `size` bytes. Returns what is needed to place its next
 * chunk.
 */
export function admitData(
  host: Host,
  catalog: Catalog,
  to: Destination,
  size: number,
): { readonly layout: Layout; readonly zones: number; readonly isAppState: boolean } {
  const { zonesMin: zones = 1 } = found(catalog.bucket(to.bucket), 'NoSuchBucket')
  const admitted = { layout: layoutOf(catalog, host), zones, isAppState: isAppState(catalog, to) }
  if (!admitted.isAppState) requireRoom(host, catalog, admitted.layout, mayUseReserve(catalog, to))
  if (exceedsQuota(catalog, to, size)) throw errorOfOutcome('QuotaExceeded')
  if (zones > 1) requireZones(admitted.layout, to.bucket)
  return admitted
}

/**
 * Throws if the change is refused. Otherwise returns it with the limits that the state machine
 * checks again when it applies the change. Returns null for a small object that must go into a
 * chunk instead of the log, because the state or a member's log disk is full.
 */
export function admitChange(host: Host, catalog: Catalog, change: Change): Change | null {
  const bounds: { catalogBytesMax?: number; zones?: number; fallback?: object | undefined } = {
    ...fallbackFor(host, catalog, change),
  }
  if (change.type === 'putInline' && wastesReserve(host, catalog, change)) return null
  if (relievesFullCatalog(host, catalog, change)) bounds.catalogBytesMax = catalog.table.bytes + 1
  else if (growsCatalog(catalog, change)) {
    const hasReserve = 'key' in change && mayUseReserve(catalog, change)
    const cramped = requireRoom(host, catalog, layoutOf(catalog, host), hasReserve)
    if (cramped.length > 0 && change.type === 'putInline' && change.content.size > 0) return null
    if ('key' in change && !hasReserve) bounds.catalogBytesMax = catalogBytesMax(host, catalog)
  }
  if ('content' in change && catalog.bucket(change.bucket)?.zonesMin === 2) {
    requireZones(layoutOf(catalog, host), change.bucket)
    bounds.zones = 2
  }
  return Object.assign(bounds, change)
}

/**
 * Asks the catalog to keep the old version of a file if the new one may have only one copy. That
 * old version is the *fallback* (node/state/catalog/fallbacks.ts). The only voter of a cluster has
 * every new version, so it need not keep the old one. If there are several voters and two members
 * store files, either may miss a write, so both keep the old version.
 */
function fallbackFor(
  host: Host,
  catalog: Catalog,
  change: Change,
): Pick<Change<'putBlob'>, 'fallback'> {
  const mayHaveOneCopy =
    change.type === 'putBlob'
      ? change.blob.chunks.some(({ holders }) => holders.length < 2)
      : 'extents' in change
  if (!mayHaveOneCopy) return {}
  const layout = layoutOf(catalog, host)
  if (layout.copiesWanted() < 2) return {}
  return { fallback: { spared: layout.soleHolders.filter((one) => one === layout.soleVoter) } }
}

/**
 * Whether a small object of an app or volume should go into a chunk because the state is full. Both
 * then write into a small part of the state that is reserved for them, and a chunk takes less of
 * that than inline data does.
 */
function wastesReserve(host: Host, catalog: Catalog, change: Change<'putInline'>): boolean {
  const { size } = change.content
  return (
    size > CHUNK_ROW_BYTES && host.stateRoom().freeBytes < size && mayUseReserve(catalog, change)
  )
}

/**
 * Whether the change replaces a row of a full catalog by a smaller one. That is allowed, so that an
 * undo can revert the writes that filled the catalog.
 */
function relievesFullCatalog(host: Host, catalog: Catalog, change: Change): boolean {
  if (change.type !== 'putInline' && change.type !== 'revive') return false
  if (catalog.table.bytes < catalogBytesMax(host, catalog) || isAppState(catalog, change))
    return false
  const present = catalog.object(change.bucket, change.key)
  const sizeOf = (value: object): number => encodeJson(value).length
  const dataBytes = change.type === 'putInline' ? change.content.size : sizeOf(change.extents)
  return (
    present !== null &&
    dataBytes + sizeOf(change.attributes) < present.inline.length + sizeOf(present.attributes)
  )
}

function growsCatalog(catalog: Catalog, change: Change): boolean {
  switch (change.type) {
    case 'createBucket':
      return !change.bucket.startsWith(APP_BUCKET_PREFIX)
    case 'configureBucket':
      return JSON.stringify(change.settings).length > SMALL_SETTINGS_CHARS
    case 'setPublicPrefix':
      return change.isPublic
    case 'tag':
      return change.tags.length > 0
    case 'putInline':
    case 'putBlob':
    case 'copy':
    case 'revive':
    case 'createUpload':
    case 'putPart':
      return !isAppState(catalog, change)
    default:
      return false
  }
}

/**
 * Throws if `max-state` or the voters' log disks forbid a larger catalog. Otherwise returns the
 * members that are cramped (see `crampedOf`).
 */
function requireRoom(host: Host, catalog: Catalog, layout: Layout, hasReserve: boolean): number[] {
  if (!hasReserve && catalog.table.bytes >= catalogBytesMax(host, catalog))
    throw errorOfOutcome('catalog-full')
  const cramped = crampedOf(host, layout)
  if (!isQuorumCramped(layout, cramped)) return cramped
  throw new ObjectError(
    'InsufficientStorage',
    advice`the rest of the members' disks is reserved for the log; delete objects, or enlarge the disks that \`${onCluster('status')}\` names`,
  )
}
