/** The fields that the operations on files, buckets and restore points share. */

import { BATCH_MAX, isObjectKey, OBJECT_KEY_BYTES_MAX } from '../object-names.ts'
import { BUCKET_NAME_RULE, FILE_CONSISTENCIES, isBucketName } from '../objects.ts'
import { list, optional, textThat, WHOLE, whole, words } from './fields.ts'

export const BUCKET = textThat(BUCKET_NAME_RULE, isBucketName)
export const KEY = textThat(
  `text of 1 to ${OBJECT_KEY_BYTES_MAX} bytes`,
  (key) => key !== '' && isObjectKey(key),
)
export const PATH = { bucket: BUCKET, key: KEY }
/** A prefix of keys, or the `next` of the previous page. */
export const KEY_PART = textThat(`text of at most ${OBJECT_KEY_BYTES_MAX} bytes`, isObjectKey)
export const KEYS = list(
  KEY,
  `a list of at most ${BATCH_MAX} keys of 1 to ${OBJECT_KEY_BYTES_MAX} bytes`,
  BATCH_MAX,
)
/** A list with one version for each key of the request. */
export const VERSIONS = optional(list(WHOLE, 'a list of whole numbers', BATCH_MAX))
export const BYTES = whole('a number of bytes')
/** An operation without this field is always linearizable. */
export const READING = { consistency: optional(words(FILE_CONSISTENCIES)) }
