/**
 * Says which keys and files belong to apps. Guards, listings and warnings all ask here. Pure.
 *
 *   functions/…            keys: the records, code and small assets of all apps
 *   fn-NAME/…              one app's databases, Durable Objects, queues and Workflows
 *   fn-NAME/R2_PREFIX…     its R2 objects, which are ordinary files
 *   fn.assets/NAME/HASH    its large assets
 *   vol-NAME/…             the base and the log of a volume of `raft-p2p run`
 */

import { APP_BUCKET_PREFIX, type AppPart, R2_PREFIX } from './objects.ts'
import { isVolumeFile, VOLUME_BUCKET_PREFIX } from './volumes.ts'

export const FUNCTIONS_PREFIX = 'functions/'
/**
 * The bucket for the large assets of all apps. No app's own bucket can have this name, because
 * those begin with `fn-`.
 */
export const ASSETS_BUCKET = 'fn.assets'
/** The name of each bucket of an app or a volume begins with one of these. */
export const APP_BUCKETS_STARTS = ['fn', VOLUME_BUCKET_PREFIX]

export function mayBeOfApp(bucket: string): boolean {
  return APP_BUCKETS_STARTS.some((one) => bucket.startsWith(one))
}

/**
 * The form of an asset's key. A user may have created a bucket with the name ASSETS_BUCKET earlier,
 * so files with other keys in it are ordinary ones.
 */
const ASSET_KEY = /^[^/]+\/[\da-f]{64}$/

/**
 * Returns which part of an app a file belongs to, judging by its path alone. An ordinary bucket may
 * be called `fn-docs` too, so `state` holds only if an app has that bucket, which `appPartOf` in
 * node/state/catalog/public.ts finds out.
 */
export function appPartAt(bucket: string, key: string): AppPart | null {
  if (bucket === ASSETS_BUCKET) return ASSET_KEY.test(key) ? 'assets' : null
  if (bucket.startsWith(VOLUME_BUCKET_PREFIX)) return isVolumeFile(key) ? 'volume' : null
  return bucket.startsWith(APP_BUCKET_PREFIX) && !key.startsWith(R2_PREFIX) ? 'state' : null
}

/**
 * Whether a prefix in an app's bucket covers files that its engine has written, other than R2
 * objects. A user may keep further folders there.
 */
export function coversAppState(prefix: string): boolean {
  const overlaps = (own: string): boolean => own.startsWith(prefix) || prefix.startsWith(own)
  return ['v1/', 'classes.json'].some(overlaps) && !prefix.startsWith(R2_PREFIX)
}

/** Returns what a user must know before removing the keys with this prefix from such a bucket. */
export function appWarningOf(
  { name, appPart }: { readonly name: string; readonly appPart?: AppPart | undefined },
  prefix: string,
): string | null {
  if (appPart === 'assets')
    return `The bucket ${name} holds the assets of deployed apps, which cannot serve them until they are deployed again.`
  if (appPart === 'volume')
    return `The bucket ${name} holds the volume ${name.slice(VOLUME_BUCKET_PREFIX.length)}, which loses its files.`
  return appPart && coversAppState(prefix)
    ? `The bucket ${name} holds the databases and Durable Objects of the app ${name.slice(APP_BUCKET_PREFIX.length)}, which loses that data.`
    : null
}
