/**
 * Checks a change against the limits of its bucket and of the catalog. That happens when it is
 * applied, so concurrent uploads on several nodes cannot exceed a limit together. Pure.
 */
import type { BucketLimits, ObjectRights } from '../../../protocol/objects.ts'
import type { Catalog } from './catalog.ts'
import type { Change, Outcome } from './changes.ts'
import type { ObjectPath } from './objects.ts'
import { isAppState } from './public.ts'
import { KEYS } from './records.ts'

/**
 * What a write stores: an object, or with `upload` and `number` one part of a multipart upload.
 * With only `upload`, the write joins that upload's parts into the object.
 */
export interface Destination extends ObjectPath {
  readonly upload?: string
  readonly number?: number
}

export function limitRefusal(
  catalog: Catalog,
  change: Change,
  rights?: ObjectRights,
): Outcome | null {
  if ('catalogBytesMax' in change && catalog.table.bytes >= Number(change.catalogBytesMax))
    return 'catalog-full'
  if (change.type === 'deleteBucket') {
    // A user who may write only some buckets cannot delete one that has a quota. They could
    // otherwise create it again without the quota.
    const isConfined = rights !== undefined && !rights.write.includes('')
    return isConfined && hasQuota(catalog.bucket(change.bucket) ?? {}) ? 'has-quota' : null
  }
  if (!('content' in change)) return null
  const limits = catalog.bucket(change.bucket) ?? ({} as BucketLimits)
  if ((change.zones ?? 1) < (limits.zonesMin ?? 1)) return 'outdated'
  return hasQuota(limits) && exceedsQuota(catalog, change, change.content.size)
    ? 'QuotaExceeded'
    : null
}

/**
 * Whether the write would exceed the bucket's quota. One that does not grow the bucket is allowed
 * even beyond the quota. The state of an app counts towards the quota, but is never refused.
 */
export function exceedsQuota(catalog: Catalog, to: Destination, size: number): boolean {
  const { bucket, key, upload, number } = to
  const limits: BucketLimits = catalog.bucket(bucket) ?? {}
  if (!hasQuota(limits) || isAppState(catalog, to)) return false
  const { quotaBytes = Number.POSITIVE_INFINITY, quotaObjects = Number.POSITIVE_INFINITY } = limits
  const usage = catalog.counter(KEYS.usage(bucket))
  const before = catalog.summary(bucket, key)
  if (before === null && usage.count >= quotaObjects) return true
  const growth = size - (before?.size ?? 0)
  const partBytes = catalog.counter(KEYS.partUsage(bucket)).bytes
  if (upload === undefined) return growth > 0 && usage.bytes + partBytes + growth > quotaBytes
  const roomBytes = Math.max(0, quotaBytes - usage.bytes)
  if (number === undefined) return growth > roomBytes
  const replaced = catalog.part(upload, number)
  return partBytes - (replaced?.isCounted ? replaced.size : 0) + growth > roomBytes
}

function hasQuota({ quotaBytes, quotaObjects }: BucketLimits): boolean {
  return (quotaBytes ?? quotaObjects) !== undefined
}
