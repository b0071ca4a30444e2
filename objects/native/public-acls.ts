/** Finds out whether an ACL makes some object of a private bucket public. */

import type { AclSearch, Catalog } from '../../node/state/catalog/catalog.ts'
import { isPublicObject } from '../../node/state/catalog/public.ts'
import { KEYS } from '../../node/state/catalog/records.ts'
import type { BucketInfo } from '../../protocol/objects.ts'
import type { Host } from '../host.ts'

const ROWS_PER_TURN = 2000
/** Only a row with this text is decoded. */
const PUBLIC_ACL = Buffer.from('"isPublic":true')

/**
 * Sets `hasPublicAcls`, unless the bucket is public anyway or the caller sees only a part of it.
 */
export async function withPublicAcls(host: Host, info: BucketInfo): Promise<BucketInfo> {
  if (info.isPublic || !info.objects) return info
  return (await hasPublicAcl(host, info.name)) ? { ...info, hasPublicAcls: true } : info
}

/** Searches a bucket once, and again only when the object that was found is no longer public. */
async function hasPublicAcl(host: Host, bucket: string): Promise<boolean> {
  for (;;) {
    const known = await host.read((catalog) => {
      const search = catalog.aclSearches.get(bucket) ?? { after: '' }
      if ('found' in search && isPublicByAcl(catalog, bucket, search.found)) return true
      const after = 'found' in search ? '' : search.after
      if (after === null) return false
      catalog.aclSearches.set(bucket, searchOn(catalog, bucket, after))
      return null
    })
    if (known !== null) return known
    await host.sleep(0)
  }
}

function searchOn(catalog: Catalog, bucket: string, after: string): AclSearch {
  const prefix = KEYS.object(bucket, '')
  let left = ROWS_PER_TURN
  for (const row of catalog.table.scan(prefix, { after: prefix + after })) {
    const key = row.key.slice(prefix.length)
    const bytes = Buffer.from(row.value.buffer, row.value.byteOffset, row.value.length)
    if (bytes.includes(PUBLIC_ACL) && isPublicByAcl(catalog, bucket, key)) return { found: key }
    if (--left === 0) return { after: key }
  }
  return { after: null }
}

function isPublicByAcl(catalog: Catalog, bucket: string, key: string): boolean {
  return (
    catalog.attributes(bucket, key)?.isPublic === true && isPublicObject(catalog, { bucket, key })
  )
}
