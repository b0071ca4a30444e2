/**
 * The status byte that begins the result of every operation, an index into RESULTS, and the limits
 * that cause refusals. Pure.
 */
import { type ByteReader, unknownCode } from '../bytes.ts'

/**
 * `failed`: the condition did not hold. The statuses listed after `done` are refusals: nothing
 * changed, whatever the condition. `no-lease`: there is no such lease, or it has ended. `claimed`:
 * the key is a claim (claims.ts), which only the end of its lease may remove. Nodes send an
 * error in place of `claimed`.
 */
export const RESULTS = [
  'failed',
  'done',
  'too-long',
  'not-a-number',
  'no-lease',
  'too-many',
  'malformed',
  'claimed',
] as const

export type ResultStatus = (typeof RESULTS)[number]

export type ResultRefusal = Exclude<ResultStatus, 'failed' | 'done'>

/** The statuses that an operation without a condition can have. */
export const UNCONDITIONAL = RESULTS.filter((status) => status !== 'failed')
/** The longest value that an append may produce below LONG_APPEND_LEVEL. */
export const APPENDED_BYTES_MAX = 64 * 1024
/**
 * The longest value that an append may produce. It is the default of `--max-value`, but does not
 * change with that flag, because all members must agree on it.
 */
export const LONG_APPENDED_BYTES_MAX = 1536 * 1024

/**
 * The most keys that one range delete or one lease may delete at once. All members must agree on
 * this number too.
 */
export const DELETED_KEYS_MAX = 10_000
/**
 * The most bytes that all queries of one transaction may return. Every member builds this answer,
 * hashes it and keeps it for retries, in the event-loop turn in which it applies the entry. An
 * entry may hold thousands of such requests, of less than a hundred bytes each.
 */
export const TRANSACTION_ANSWER_BYTES_MAX = 64 * 1024

interface Refusable {
  readonly refused?: ResultRefusal
}

/**
 * The result of a malformed operation is only its status byte, because the state machine cannot
 * tell which kind of result was wanted.
 */
export const MALFORMED_RESULT = Uint8Array.of(RESULTS.indexOf('malformed'))

export function readStatus(
  reader: ByteReader,
  known: readonly ResultStatus[] = RESULTS,
): {
  readonly status: ResultStatus
  readonly reason: Refusable
} {
  const status = RESULTS[reader.u8()]
  if (status === undefined || !known.includes(status)) throw unknownCode('result of a write')
  return { status, reason: status === 'failed' || status === 'done' ? {} : { refused: status } }
}

export function only<T>(reader: ByteReader, value: T): T {
  reader.end()
  return value
}
