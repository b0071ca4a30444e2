/**
 * Compressed request bodies (RFC 9110, 8.4). A value is stored decoded, because the store keeps no
 * coding with it.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { gunzipSync, inflateSync } from 'node:zlib'
import { type Refusal, refuse } from '../../requests/refusal.ts'
import type { ProblemOptions } from './problem.ts'

/** The status for a `Content-Encoding` without a decoder. */
export const UNKNOWN_CODING = 415

const DECODERS = new Map([
  ['gzip', gunzipSync],
  ['x-gzip', gunzipSync],
  ['deflate', inflateSync],
])

/** What zlib returns with the option `info`: the output, and how many input bytes it consumed. */
interface Decoded {
  readonly buffer: Buffer
  readonly engine: { readonly bytesWritten: number }
}

/** Returns the Content-Encoding in lower case, or an empty string for an unencoded body. */
export function codingOf(headers: IncomingHttpHeaders): string {
  const header = headers['content-encoding']
  if (header === undefined) return ''
  const names = header.toLowerCase().split(/\s*,\s*/)
  return names.filter((name) => name !== '' && name !== 'identity').join(', ')
}

/** Returns the refusal for a coding that the node cannot decode, and otherwise null. */
export function unknownCoding(headers: IncomingHttpHeaders): [Refusal, ProblemOptions] | null {
  // For `Transfer-Encoding: gzip, chunked` the HTTP parser would undo only the chunking, so
  // anything but `chunked` is refused.
  const transfer = headers['transfer-encoding'] ?? 'chunked'
  if (transfer.toLowerCase() !== 'chunked') {
    return [
      refuse('bad-request', `Transfer-Encoding must be chunked, but is ${transfer}`),
      { status: 501 },
    ]
  }
  const coding = codingOf(headers)
  if (coding === '' || DECODERS.has(coding)) return null
  const refusal = refuse(
    'bad-request',
    `Content-Encoding must be gzip or deflate, but is ${coding}`,
  )
  return [refusal, { status: UNKNOWN_CODING, headers: { 'accept-encoding': 'gzip, deflate' } }]
}

/**
 * Returns the size limit of a compressed body, which allows for incompressible data growing a
 * little.
 */
export function codedBytesMax(bytesMax: number): number {
  return bytesMax + Math.ceil(bytesMax / 100) + 1024
}

/**
 * Decompresses a body, and stops at `bytesMax` however far the input would expand. Throws a
 * Refusal.
 */
export function uncompressed(
  coded: Uint8Array,
  coding: string,
  limit: { readonly what: string; readonly bytesMax: number },
): Uint8Array {
  const { what, bytesMax } = limit
  try {
    const options = { maxOutputLength: bytesMax, info: true }
    const decoded = DECODERS.get(coding)?.(coded, options) as Decoded | undefined
    // zlib ignores trailing bytes, so check that it has consumed the whole input.
    if (coded.length > 0 && decoded?.engine.bytesWritten === coded.length) return decoded.buffer
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') {
      throw refuse(
        'too-large',
        `${what} may have at most ${bytesMax} bytes, but has more after decompression`,
      )
    }
  }
  throw refuse('bad-request', `the body is not valid ${coding}, although Content-Encoding says so`)
}
