/**
 * Reads and prints the names of buckets and objects. A key is never normalised, so `a/../b` and
 * `a//b` stay as they are.
 */

import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { bucketOf, type ObjectPath, pathOf } from '../../options/object-paths.ts'
import { UsageError } from '../command.ts'

export { bucketOf, type ObjectPath, pathOf }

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
