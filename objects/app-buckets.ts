/**
 * Marks the buckets of apps in listings, and protects them from writes under strict access (the
 * setting `access=strict`).
 */

import { advice, onMachine } from '../base/pure/advice.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import type { Change } from '../node/state/catalog/changes.ts'
import { covers } from '../node/state/catalog/grants.ts'
import { appPartOf } from '../node/state/catalog/public.ts'
import { appPartAt } from '../protocol/app-storage.ts'
import type { BucketInfo } from '../protocol/objects.ts'
import { guardedVolumeText, VOLUME_BUCKET_PREFIX } from '../protocol/volumes.ts'
import { ObjectError } from './errors.ts'
import type { Caller, Host } from './host.ts'

export function bucketsOf(catalog: Catalog, prefix = ''): BucketInfo[] {
  return catalog.buckets(prefix).map((one) => {
    const appPart = appPartOf(catalog, { bucket: one.name, key: '' })
    return appPart === null ? one : { ...one, appPart }
  })
}

/**
 * Under strict access, neither a write token nor a grant on many buckets may change an app's stored
 * code or data. The app's own user may, because its grant names the bucket.
 */
export async function guardAppStorage(host: Host, caller: Caller, change: Change): Promise<void> {
  if (!host.settings().isStrict || !('bucket' in change) || caller.isAdmin?.()) return
  const { bucket } = change
  const isVolume = bucket.startsWith(VOLUME_BUCKET_PREFIX)
  // A `run` must go on writing through the grace period of a rotation.
  if (caller.wasAdmin && isVolume) return
  const named = caller.rights().write.filter((prefix) => prefix.startsWith(`${bucket}/`))
  const paths = [
    ...(change.type === 'delete' ? change.objects : []),
    ...('key' in change ? [change] : []),
    ...(('absorbs' in change && change.absorbs) || []),
  ].filter(({ key }) => appPartAt(bucket, key) !== null && !covers(named, bucket, key))
  if (paths.length === 0) return
  await host.catchUp()
  if (await host.read((catalog) => paths.some(({ key }) => appPartOf(catalog, { bucket, key }))))
    throw new ObjectError(
      'AccessDenied',
      isVolume
        ? guardedVolumeText(bucket.slice(VOLUME_BUCKET_PREFIX.length))
        : advice`with strict access, a change of what apps keep in ${bucket} needs the admin token: ${onMachine('a member', 'token --role admin')}`,
    )
}
