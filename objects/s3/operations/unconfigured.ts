/**
 * Reads of settings that this store does not have. Programs ask for them in passing, and expect
 * S3's answer for a bucket without them.
 */
import { ObjectError, type ObjectErrorCode } from '../../errors.ts'
import { readBucket } from './buckets.ts'
import type { Operation } from './call.ts'
import { describe } from './get.ts'

export function unconfigured(feature: string, code: ObjectErrorCode): Operation {
  return async (call) => {
    await (call.key === '' ? readBucket(call) : describe(call))
    throw new ObjectError(
      code,
      `${feature} is not configured, because this store does not have that feature`,
    )
  }
}
