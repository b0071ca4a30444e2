/** How the result of every operation begins: with its place in RESULTS. And the limits behind the refusals. Pure. */
import { type ByteReader, MalformedError } from '../bytes.ts'

/**
 * `failed`: the condition did not hold. All after `done` are refusals: nothing changed, whatever the condition. `no-lease`: there is no
 * such lease, or it has ended. `claimed`: the key is a claim (claims.ts). Clients of 0.1.0 do not know this one, so nodes send an error instead.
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

/** Of operations without a condition. */
export const UNCONDITIONAL = RESULTS.filter((status) => status !== 'failed')
/**
 * No append makes a longer value. Each one copies and hashes the whole value on every member, so that short requests on a long value
 * would hold up the cluster. All members must agree on this number: another one needs another operation.
 */
export const APPENDED_BYTES_MAX = 64 * 1024

/** Keys that one range delete or one lease may delete at once; as above. */
export const DELETED_KEYS_MAX = 10_000
/**
 * What the queries of a transaction may answer, all together. Every member makes this answer, hashes it and keeps it for repeats, in the
 * turn in which it applies the entry. An entry may hold thousands of such requests, of less than a hundred bytes each.
 */
export const TRANSACTION_ANSWER_BYTES_MAX = 64 * 1024

interface Refusable {
  readonly refused?: ResultRefusal
}

/** All that `malformed` answers: the machine could not tell which kind of answer was wanted. */
export const MALFORMED_RESULT = Uint8Array.of(RESULTS.indexOf('malformed'))

export function readStatus(
  reader: ByteReader,
  known: readonly ResultStatus[] = RESULTS,
): {
  readonly status: ResultStatus
  readonly reason: Refusable
} {
  const status = RESULTS[reader.u8()]
  if (status === undefined || !known.includes(status)) throw new MalformedError('unknown result')
  return { status, reason: status === 'failed' || status === 'done' ? {} : { refused: status } }
}

export function only<T>(reader: ByteReader, value: T): T {
  reader.end()
  return value
}
