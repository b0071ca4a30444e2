/**
 * Makes a bucket or a prefix public or private, and refuses a request that would have no effect.
 */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import { isAppInternal, publicPrefixOf } from '../../node/state/catalog/public.ts'
import { RULES_MAX } from '../../node/state/catalog/records.ts'
import { R2_PREFIX } from '../../protocol/objects.ts'
import { ObjectError } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

type Wanted = ObjectPath & { readonly isPublic: boolean }

/** Making a bucket private also removes its public prefixes. */
export async function publishBucket(
  store: ObjectStore,
  caller: Caller,
  { bucket, isPublic }: Omit<Wanted, 'key'>,
): Promise<void> {
  const before = await store.read(caller, 'write', { bucket, key: '' }, (catalog) =>
    catalog.bucket(bucket),
  )
  await store.change(caller, {
    type: 'configureBucket',
    bucket,
    settings: isPublic ? { isPublic } : { isPublic, isListable: false },
    ...(before?.publicPrefixes && {
      remove: isPublic ? ['policy'] : ['policy', 'publicPrefixes', 'listablePrefixes'],
    }),
  })
}

export async function publishPrefix(
  store: ObjectStore,
  caller: Caller,
  wanted: Wanted,
): Promise<void> {
  const { bucket, key: prefix, isPublic } = wanted
  const problem = await store.read(caller, 'write', { bucket, key: '' }, (catalog) =>
    problemOf(catalog, wanted),
  )
  if (problem !== null) throw new ObjectError('InvalidRequest', problem)
  await store.change(caller, { type: 'setPublicPrefix', bucket, prefix, isPublic })
}

function problemOf(catalog: Catalog, wanted: Wanted): string | null {
  const { bucket, key, isPublic } = wanted
  if (!isPublic) {
    const wider = publicPrefixOf(catalog.bucket(bucket), key) ?? key
    return wider === key
      ? null
      : `${bucket}/${key} cannot be private while ${bucket}/${wider} is public; make that private first`
  }
  if (isAppInternal(catalog, wanted) && !R2_PREFIX.startsWith(key))
    return `a public prefix in a function's bucket must begin with ${R2_PREFIX}, but is ${key}`
  const others = catalog.bucket(bucket)?.publicPrefixes?.filter((one) => !one.startsWith(key)) ?? []
  return others.length < RULES_MAX
    ? null
    : `a bucket may have at most ${RULES_MAX} public prefixes, and ${bucket} has as many`
}
