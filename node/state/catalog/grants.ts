/**
 * Decides what a caller may do with objects. A change is checked when it is applied, so none takes
 * effect after its user was revoked. Pure.
 */
import { packUtf8 } from '../../../base/pure/utf8.ts'
import type { ObjectRights } from '../../../protocol/objects.ts'
import type { Change } from './changes.ts'

/**
 * Whether the grants cover this key, and thus every key that begins with it. The key '' stands for
 * the whole bucket.
 */
export function covers(grants: readonly string[], bucket: string, key: string): boolean {
  const isGranted = (path: string): boolean => grants.some((prefix) => path.startsWith(prefix))
  return isGranted(`${bucket}/`) || isGranted(`${bucket}/${packUtf8(key)}`)
}

/**
 * Whether the grants cover some key of the bucket. Such a caller may know that the bucket exists.
 */
export function touches(grants: readonly string[], bucket: string): boolean {
  return covers(grants, bucket, '') || grants.some((prefix) => prefix.startsWith(`${bucket}/`))
}

/**
 * The objects of a `delete` are checked one by one afterwards. The source of a copy is checked when
 * it is read.
 */
export function allowsChange({ write }: ObjectRights, change: Change): boolean {
  if (change.type === 'delete') return touches(write, change.bucket)
  if ('absorbs' in change && change.absorbs?.some(({ key }) => !covers(write, change.bucket, key)))
    return false
  return 'bucket' in change && covers(write, change.bucket, 'key' in change ? change.key : '')
}
