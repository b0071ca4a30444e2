/**
 * Counts the requests of a message, or the steps of a transaction, before they are decoded: a few
 * megabytes could become a million objects.
 */
import { ByteReader } from '../../../protocol/bytes.ts'
import { readComparison } from '../../../protocol/kv/comparisons.ts'
import { OPERATIONS } from '../../../protocol/protocol.ts'
import { MESSAGE_REQUESTS_MAX } from '../../../protocol/request-limits.ts'

/**
 * A message or operation below this size passes uncounted: counting its items would cost more than
 * it can save.
 */
const COUNTED_BYTES_MIN = 16 * 1024

/**
 * Returns whether a WebSocket message holds more than MESSAGE_REQUESTS_MAX requests. A short one
 * gives false. Throws MalformedError.
 */
export function hasTooManyRequests(message: Uint8Array): boolean {
  if (message.length < COUNTED_BYTES_MIN) return false
  const reader = new ByteReader(message)
  for (let count = 0; reader.remaining > 0; count++) {
    if (count === MESSAGE_REQUESTS_MAX) return true
    reader.skip(reader.u32())
  }
  return false
}

/**
 * Returns true for a transaction with a list longer than `stepsMax`. A short operation is not
 * counted, and gives false. Throws MalformedError.
 */
export function hasTooManySteps(operation: Uint8Array, stepsMax: number): boolean {
  if (operation.length < COUNTED_BYTES_MIN || operation[0] !== OPERATIONS.transaction.code) {
    return false
  }
  const reader = new ByteReader(operation, 1)
  return [readComparison, skipStep, skipStep].some((skip) => {
    const count = reader.u16()
    if (count > stepsMax) return true
    for (let at = 0; at < count; at++) skip(reader)
    return false
  })
}

function skipStep(reader: ByteReader): void {
  reader.u8()
  reader.skip(reader.u32())
}
