/** Reads the name of a bucket, or `BUCKET/KEY`, as a person or a program has written it. */
import { UsageError } from '../base/command-error.ts'
import { BUCKET_NAME_RULE, isBucketName } from '../protocol/objects.ts'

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
