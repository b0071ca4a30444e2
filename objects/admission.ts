/**
 * Refuses the files for which there is no room in the replicated state, before they reach the log.
 * So files never stop keys, locks or apps. Deletes and the state of apps are never refused.
 */

import { encodeJson } from '../base/json.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import { type Change, FALLBACKS_LEVEL } from '../node/state/catalog/changes.ts'
import { type Destination, exceedsQuota } from '../node/state/catalog/limits.ts'
import { isAppState } from '../node/state/catalog/public.ts'
import { BLOB_CHUNKS_MAX, CHUNK_BYTES, KEYS } from '../node/state/catalog/records.ts'
import { APP_BUCKET_PREFIX, LAYOUT_LEVEL } from '../protocol/objects.ts'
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

/** Returns the members whose log has no room for a larger state. */
export function crampedOf(host: Host, { members, self }: Layout): number[] {
  return members
    .filter((one) => (one.memberId === self ? host.stateRoom().isCramped : one.isCramped))
    .map(({ memberId }) => memberId)
}

/** Whether the voters that are not cramped are too few for a majority. */
export function isQuorumCramped({ members }: Layout, cramped: readonly number[]): boolean {
  const voters = members.filter(({ isVoter }) => isVoter)
  return (
    cramped.length > 0 &&
    2 * voters.filter((one) => cramped.includes(one.memberId)).length >= voters.length
  )
}

/**
 * Returns the size of the points' own blobs, and of the segments and deleted blobs that they keep.
 */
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
 * Throws for a file that would not fit even without restore points. Its upload would fill the
 * disks, and points would be evicted for nothing.
 */
export function refuseHopeless(host: Host, catalog: Catalog, to: Destination, size: number): void {
  if (size <= CHUNK_BYTES || isAppState(catalog, to)) return
  // Garbage is about to make room, so what a member holds now counts only without any.
  const hasGarbage = catalog.garbage('', 1).length > 0
  const layout = layoutOf(catalog, host)
  const pointBytes = bytesOfPoints(catalog)
  const roomOn = (memberId: number): number => {
    const { capacity, diskBytes } = layout.member(memberId)
    const ofDisk = (1 + SIZE_TOLERANCE) * (diskBytes || Number.POSITIVE_INFINITY)
    const liveBytes = hasGarbage ? 0 : Math.max(0, catalog.bytesOn(memberId) - pointBytes)
    // A disk that compresses may hold more than its size, so only a capacity has a known rest.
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

/** Throws unless an upload may go on after `size` bytes. Returns what its next chunk depends on. */
export function admitData(
  host: Host,
  catalog: Catalog,
  to: Destination,
  size: number,
): { readonly layout: Layout; readonly zones: number; readonly isAppState: boolean } {
  const { zonesMin: zones = 1 } = found(catalog.bucket(to.bucket), 'NoSuchBucket')
  const admitted = { layout: layoutOf(catalog, host), zones, isAppState: isAppState(catalog, to) }
  if (!admitted.isAppState) requireRoom(host, catalog, admitted.layout)
  if (exceedsQuota(catalog, to, size)) throw errorOfOutcome('QuotaExceeded')
  if (zones > 1) requireZones(admitted.layout, to.bucket)
  return admitted
}

/**
 * Throws, or returns the change with the bounds that are checked again when it is applied. Returns
 * null for a small object that must go into a chunk, because a member is cramped or the state full.
 */
export function admitChange(host: Host, catalog: Catalog, change: Change): Change | null {
  const bounds: { catalogBytesMax?: number; zones?: number; fallback?: object | undefined } = {
    ...fallbackFor(host, catalog, change),
  }
  if (change.type === 'putInline' && wastesReserve(host, catalog, change)) return null
  if (relievesFullCatalog(host, catalog, change)) bounds.catalogBytesMax = catalog.table.bytes + 1
  else if (growsCatalog(catalog, change)) {
    const cramped = requireRoom(host, catalog, layoutOf(catalog, host))
    if (cramped.length > 0 && change.type === 'putInline' && change.content.size > 0) return null
    if ('key' in change) bounds.catalogBytesMax = catalogBytesMax(host, catalog)
  }
  if ('content' in change && catalog.bucket(change.bucket)?.zonesMin === 2) {
    requireZones(layoutOf(catalog, host), change.bucket)
    bounds.zones = 2
  }
  return host.settings().featureLevel < LAYOUT_LEVEL ? change : Object.assign(bounds, change)
}

/**
 * Asks for a fallback if the change may replace two copies by one. A sole voter has each new
 * version, so it is spared the old one. Two holders among more voters may each be alone in turn, so
 * both keep it.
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
  if (!mayHaveOneCopy || host.settings().featureLevel < FALLBACKS_LEVEL) return {}
  const layout = layoutOf(catalog, host)
  if (layout.copiesWanted() < 2) return {}
  return { fallback: { spared: layout.soleHolders.filter((one) => one === layout.soleVoter) } }
}

/** In a full state an app lives on the reserve, of which a chunk takes only a row. */
function wastesReserve(host: Host, catalog: Catalog, change: Change<'putInline'>): boolean {
  const { size } = change.content
  return size > CHUNK_ROW_BYTES && host.stateRoom().freeBytes < size && isAppState(catalog, change)
}

/** A smaller row may replace a larger one, so that an undo can take back what has filled it. */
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

/** Returns the cramped members, unless they or `max-state` forbid a larger catalog. */
function requireRoom(host: Host, catalog: Catalog, layout: Layout): number[] {
  if (catalog.table.bytes >= catalogBytesMax(host, catalog)) throw errorOfOutcome('catalog-full')
  const cramped = crampedOf(host, layout)
  if (!isQuorumCramped(layout, cramped)) return cramped
  throw new ObjectError(
    'InsufficientStorage',
    advice`the rest of the members' disks is reserved for the log; delete objects, or enlarge the disks that \`${onCluster('status')}\` names`,
  )
}
