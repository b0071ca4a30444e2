/** Decides what a caller without credentials may read, and which objects are an app's. Pure. */

import { ASSETS_BUCKET, appPartAt } from '../../../protocol/app-storage.ts'
import { APP_BUCKET_PREFIX, type AppPart } from '../../../protocol/objects.ts'
import { VOLUME_BUCKET_PREFIX } from '../../../protocol/volumes.ts'
import type { Catalog } from './catalog.ts'
import type { ObjectPath } from './objects.ts'
import { type BucketSettings, KEYS } from './records.ts'

/** workerd keeps the records of its instances and its databases under these prefixes. */
const WORKERD_PREFIXES = ['v1/nodes/', 'v1/do/'] as const

export function isPublicObject(
  catalog: Catalog,
  path: ObjectPath,
  settings = catalog.bucket(path.bucket),
): boolean {
  const isPublished =
    publicPrefixOf(settings, path.key) !== undefined ||
    catalog.attributes(path.bucket, path.key)?.isPublic === true
  return (
    isPublished && !isAppInternal(catalog, path) && appPartAt(path.bucket, path.key) !== 'volume'
  )
}

/** Whether anybody may list the keys that begin with the path's key. */
export function isPublicListing(catalog: Catalog, path: ObjectPath): boolean {
  const { isListable, listablePrefixes = [] } = catalog.bucket(path.bucket) ?? {}
  return (
    (isListable || listablePrefixes.some((one) => path.key.startsWith(one))) &&
    !isAppInternal(catalog, path)
  )
}

/** Returns the widest public prefix that covers the key. That of a public bucket is ''. */
export function publicPrefixOf(settings: BucketSettings | null, key: string): string | undefined {
  const { isPublic, publicPrefixes } = settings ?? {}
  return isPublic ? '' : publicPrefixes?.find((prefix) => key.startsWith(prefix))
}

/**
 * In an app's bucket only R2 objects are ever public. The name does not identify such a bucket,
 * because an ordinary one may be called `fn-docs` too.
 */
export function isAppInternal(catalog: Catalog, { bucket, key }: ObjectPath): boolean {
  if (appPartAt(bucket, key) !== 'state') return false
  return WORKERD_PREFIXES.some((prefix) => {
    const [first] = catalog.table.scan(KEYS.object(bucket, prefix))
    return first !== undefined
  })
}

/**
 * Like `isAppInternal`, but also true for any key under WORKERD_PREFIXES in a bucket that is named
 * like an app's. So it holds for workerd's first write too, before which nothing shows that the
 * bucket is an app's.
 */
export function isAppState(catalog: Catalog, path: ObjectPath): boolean {
  if (!path.bucket.startsWith(APP_BUCKET_PREFIX)) return false
  return WORKERD_PREFIXES.some((one) => path.key.startsWith(one)) || isAppInternal(catalog, path)
}

/** Whether the object may be written into the reserve of a full state (../state-quota.ts). */
export function mayUseReserve(catalog: Catalog, path: ObjectPath): boolean {
  return isAppState(catalog, path) || appPartAt(path.bucket, path.key) === 'volume'
}

/**
 * Returns which part of an app the object belongs to, or null. The key '' stands for the bucket as
 * a whole.
 */
export function appPartOf(catalog: Catalog, path: ObjectPath): AppPart | null {
  if (path.bucket === ASSETS_BUCKET && path.key === '') return 'assets'
  if (path.bucket.startsWith(VOLUME_BUCKET_PREFIX) && path.key === '') {
    const [first] = catalog.table.scan(KEYS.object(path.bucket, 'manifests/'))
    return first
      ? appPartAt(path.bucket, first.key.slice(KEYS.object(path.bucket, '').length))
      : null
  }
  const part = appPartAt(path.bucket, path.key)
  return part !== 'state' || isAppState(catalog, path) ? part : null
}

export function isDatabaseFile(key: string): boolean {
  return key.startsWith(WORKERD_PREFIXES[1])
}

export function isInstanceRecord({ bucket, key }: ObjectPath): boolean {
  return bucket.startsWith(APP_BUCKET_PREFIX) && key.startsWith(WORKERD_PREFIXES[0])
}
