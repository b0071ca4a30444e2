/**
 * Reads and prints the names of buckets and objects. A key is never normalised, so `a/../b` and
 * `a//b` stay as they are.
 */
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { BUCKET_NAME_RULE, isBucketName } from '../../protocol/objects.ts'
import { UsageError } from '../command.ts'

export interface ObjectPath {
  readonly bucket: string
  readonly key: string
}

/** Throws UsageError. */
export function bucketOf(name: string | undefined): string {
  if (isBucketName(name)) return name
  throw new UsageError(
    `the name of a bucket must be ${BUCKET_NAME_RULE}, but is ${JSON.stringify(name)}`,
  )
}

/** Splits `BUCKET` or `BUCKET/KEY` at the first slash. The key may be empty. Throws UsageError. */
export function pathOf(text = ''): ObjectPath {
  const [bucket = ''] = text.split('/', 1)
  if (!isBucketName(bucket) && text.includes('/')) {
    throw new UsageError(
      `a path must be BUCKET/KEY, but ${JSON.stringify(text)} does not begin with the name of a bucket`,
      `Such a name has ${BUCKET_NAME_RULE}`,
    )
  }
  return { bucket: bucketOf(bucket), key: text.slice(bucket.length + 1) }
}

/** Like `pathOf`, but requires a key. */
export function objectOf(
  text = '',
  hint: Text = advice`List the keys with: ${onCluster('files ls BUCKET')}`,
): ObjectPath {
  const path = pathOf(text)
  if (path.key !== '') return path
  throw new UsageError(`a path must be BUCKET/KEY, but ${JSON.stringify(text)} has no key`, hint)
}

/** Whether the path names a whole bucket, or ends with a slash. */
export function isFolder({ key }: ObjectPath): boolean {
  return key === '' || key.endsWith('/')
}

export function asFolder(path: ObjectPath): ObjectPath {
  return isFolder(path) ? path : { ...path, key: `${path.key}/` }
}

/** Formats a path for one line of a terminal. */
export function pathText({ bucket, key }: ObjectPath): string {
  return escapeControls(`${bucket}/${key}`)
}
