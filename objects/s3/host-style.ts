/** Addresses with the bucket in the host name, which the AWS SDKs use by default. */

import { touches } from '../../node/state/catalog/grants.ts'
import { KEYS } from '../../node/state/catalog/records.ts'
import { isBucketName } from '../../protocol/objects.ts'
import { ObjectError } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const NAME_CHARS_MAX = 63

export function hostNameOf(header = ''): string {
  return header.toLowerCase().replace(/\.?(:\d*)?$/, '')
}

/**
 * Returns '' for one of the domains itself, and null for a name outside them. The longest domain
 * counts.
 */
export function bucketInHost(name: string, domains: readonly string[]): string | null {
  if (domains.includes(name)) return ''
  const length = Math.max(...domains.map((one) => (name.endsWith(`.${one}`) ? one.length : 0)))
  return length > 0 ? name.slice(0, -length - 1) : null
}

/**
 * Refuses a request that could mean two buckets. Its host name is in none of the `--s3-domain`s,
 * but begins with a bucket that the caller may read, while its path begins with another.
 */
export async function refuseAmbiguous(
  store: ObjectStore,
  caller: Caller,
  name: string,
  inPath: string,
): Promise<void> {
  if (/^[\d.]*$/.test(name) || name.startsWith(`${inPath}.`)) return
  const candidates = Array.from(name.slice(0, NAME_CHARS_MAX + 1).matchAll(/\./g), ({ index }) =>
    name.slice(0, index),
  ).filter((one) => isBucketName(one) && touches(caller.rights().read, one))
  if (candidates.length === 0) return
  await store.catchUp()
  const bucket = await store.host.read((catalog) =>
    candidates.find((one) => catalog.has(KEYS.bucket(one))),
  )
  if (bucket === undefined) return
  throw new ObjectError(
    'InvalidRequest',
    `the host name begins with the bucket ${bucket}, but the path does not. For host style, start the node with --s3-domain ${name.slice(bucket.length + 1)}, or set the client to path style. If this is path style, use --s3-domain ${name}`,
  )
}
