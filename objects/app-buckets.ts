/** Marks the buckets of apps and volumes in listings, and guards them against wide grants. */

import { advice, onMachine } from '../base/pure/advice.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import type { Change } from '../node/state/catalog/changes.ts'
import { covers } from '../node/state/catalog/grants.ts'
import { appPartOf } from '../node/state/catalog/public.ts'
import { appPartAt, mayBeOfApp } from '../protocol/app-storage.ts'
import type { BucketInfo } from '../protocol/objects.ts'
import { guardedVolumeText, VOLUME_BUCKET_PREFIX } from '../protocol/volumes.ts'
import { ObjectError } from './errors.ts'
import type { Caller, Host } from './host.ts'

const OF_WHOLE_BUCKET: readonly Change['type'][] = ['configureBucket', 'setPublicPrefix']

export function bucketsOf(catalog: Catalog, prefix = ''): BucketInfo[] {
  return catalog.buckets(prefix).map((one) => {
    const appPart = appPartOf(catalog, { bucket: one.name, key: '' })
    return appPart === null ? one : { ...one, appPart }
  })
}

/**
 * Neither a write token nor a grant on many buckets may change an app's stored code or data, or
 * the settings of its bucket. The app's own user may, because its grant names the bucket.
 */
export async function guardAppStorage(host: Host, caller: Caller, change: Change): Promise<void> {
  if (!('bucket' in change) || caller.isAdmin?.()) return
  const { bucket } = change
  const isVolume = bucket.startsWith(VOLUME_BUCKET_PREFIX)
  // A `run` must go on writing through the grace period of a rotation.
  if (caller.wasAdmin && isVolume) return
  const named = caller.rights().write.filter((prefix) => prefix.startsWith(`${bucket}/`))
  const files = [
    ...(change.type === 'delete' ? change.objects : []),
    ...('key' in change ? [change] : []),
    ...(('absorbs' in change && change.absorbs) || []),
  ].filter(({ key }) => appPartAt(bucket, key) !== null)
  const isOfBucket = OF_WHOLE_BUCKET.includes(change.type) && mayBeOfApp(bucket)
  const paths = (isOfBucket ? [{ key: '' }] : files).filter(
    ({ key }) => !covers(named, bucket, key),
  )
  if (paths.length === 0) return
  await host.catchUp()
  if (await host.read((catalog) => paths.some(({ key }) => appPartOf(catalog, { bucket, key }))))
    throw new ObjectError(
      'AccessDenied',
      isVolume
        ? guardedVolumeText(bucket.slice(VOLUME_BUCKET_PREFIX.length))
        : advice`a change of what apps keep in ${bucket} needs a grant that names this bucket, or the admin token: ${onMachine('a member', 'token --role admin')}`,
    )
}
