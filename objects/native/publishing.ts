/**
 * Makes a bucket or a prefix public or private, and refuses a request that would have no effect.
 */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import { isAppInternal, publicPrefixOf } from '../../node/state/catalog/public.ts'
import { RULES_MAX } from '../../node/state/catalog/records.ts'
import { R2_PREFIX } from '../../protocol/objects.ts'
import { ObjectError, requireDone } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

type Wanted = ObjectPath & { readonly isPublic: boolean }

/** How many objects have lost the ACL public-read. */
type Published = { readonly closed: number }

const PAGE_ENTRIES = 1000

/** Making a bucket private also removes its public prefixes, and the ACLs of its objects. */
export async function publishBucket(
  store: ObjectStore,
  caller: Caller,
  { bucket, isPublic }: Omit<Wanted, 'key'>,
): Promise<Published> {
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
  return closeObjects(store, caller, { bucket, key: '', isPublic })
}

export async function publishPrefix(
  store: ObjectStore,
  caller: Caller,
  wanted: Wanted,
): Promise<Published> {
  const { bucket, key: prefix, isPublic } = wanted
  const problem = await store.read(caller, 'write', { bucket, key: '' }, (catalog) =>
    problemOf(catalog, wanted),
  )
  if (problem !== null) throw new ObjectError('InvalidRequest', problem)
  await store.change(caller, { type: 'setPublicPrefix', bucket, prefix, isPublic })
  return closeObjects(store, caller, wanted)
}

/** Unless the path is to be public, takes the ACL public-read from each object there. */
async function closeObjects(
  store: ObjectStore,
  caller: Caller,
  { bucket, key: prefix, isPublic }: Wanted,
): Promise<Published> {
  let closed = 0
  const request = { bucket, prefix, delimiter: '', limit: PAGE_ENTRIES, withAttributes: true }
  for (let after = isPublic ? null : ''; after !== null;) {
    const { entries, next } = await store.list(caller, { ...request, after })
    const closing = entries
      .filter(({ attributes }) => attributes?.isPublic)
      .map(({ key }) => store.attempt(caller, { type: 'setAcl', bucket, key, isPublic: false }))
    for (const outcome of (await Promise.all(closing)).flat()) {
      // The object may have been deleted meanwhile.
      if (outcome === 'NoSuchKey') continue
      requireDone(outcome)
      closed++
    }
    after = next?.key ?? null
  }
  return { closed }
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
