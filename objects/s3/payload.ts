/**
 * Reads the body of a request, and checks it against every length, hash, checksum and signature
 * that the request gives.
 */
import { createHash } from 'node:crypto'
import type { Bytes } from '../chunks/transfers.ts'
import { invalid, type ObjectError, type ObjectErrorCode } from '../errors.ts'
import type { Payload } from '../store.ts'
import { decodeAwsChunked } from './aws-chunked.ts'
import { checksumIn, createHasher, parseAlgorithm } from './checksums.ts'
import type { RequestHead } from './request.ts'
import { UNSIGNED, type Verifier } from './signature.ts'
import { parseInteger } from './values.ts'

/** As in S3, this limits one PUT and one part. */
export const PUT_BYTES_MAX = 5 * 1024 ** 3

const SIGNED_CHUNKS = [
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
]
const UNSIGNED_CHUNKS = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER'

export interface RequestBody extends Pick<RequestHead, 'headers'> {
  /**
   * The bytes as they arrive. A client that waits for `100 Continue` gets it when they are first
   * read.
   */
  readonly body: Bytes
  /** It is null without Signature Version 4. */
  readonly verifier: Verifier | null
}

/** `algorithm` names a checksum that is computed even if the request gives none. */
export function payloadOf(
  { headers, body, verifier }: RequestBody,
  bytesMax: number,
  algorithm?: string,
): Payload {
  const mode = headers.get('x-amz-content-sha256') ?? UNSIGNED
  const isSigned = SIGNED_CHUNKS.includes(mode)
  const isChunked = isSigned || mode === UNSIGNED_CHUNKS
  const sha256 = /^[0-9a-f]{64}$/i.test(mode) ? createHash('sha256') : null
  if (!isChunked && sha256 === null && mode !== UNSIGNED)
    throw invalid(
      'x-amz-content-sha256',
      `a SHA-256 in hex, ${[UNSIGNED, UNSIGNED_CHUNKS, ...SIGNED_CHUNKS].join(', ')}`,
      mode,
    )
  if (isSigned && verifier === null)
    throw invalid(
      'x-amz-content-sha256',
      'no mode with signed chunks, which need Signature Version 4',
      mode,
    )
  const size = parseInteger(
    'the length of the body',
    headers.get('x-amz-decoded-content-length') ??
      (isChunked ? undefined : headers.get('content-length')),
  )
  const tooLarge = (length: number): ObjectError =>
    invalid('the length of the body', `at most ${bytesMax} bytes`, length, 'EntityTooLarge')
  if (size !== undefined && size > bytesMax) throw tooLarge(size)
  const md5 = headers.get('content-md5')
  if (md5 !== undefined && !/^[A-Za-z0-9+/]{22}==$/.test(md5))
    throw invalid('Content-MD5', 'an MD5 in base64', md5, 'InvalidDigest')
  const trailer = headers.get('x-amz-trailer')?.toLowerCase()
  const given = checksumIn(trailer === undefined ? headers : [...headers, [trailer, '']])
  if (given !== undefined && algorithm !== undefined && given.algorithm !== algorithm)
    throw invalid(
      'the checksum algorithm',
      `${algorithm}, as the upload was created with`,
      given.algorithm,
      'InvalidRequest',
    )
  const trailers = new Map<string, string>()
  const data = digested(
    isChunked ? decodeAwsChunked(body, isSigned ? verifier : null, trailers) : body,
    {
      size: size ?? null,
      algorithm:
        given?.algorithm ??
        algorithm ??
        parseAlgorithm(headers.get('x-amz-sdk-checksum-algorithm')),
    },
  )
  async function* checked(): AsyncGenerator<Uint8Array> {
    let length = 0
    for await (const piece of data.bytes) {
      length += piece.length
      if (length > bytesMax) throw tooLarge(length)
      if (length > (size ?? length)) break
      sha256?.update(piece)
      yield piece
    }
    if (length !== (size ?? length))
      throw invalid(
        'the length of the body',
        `${size} bytes, as announced`,
        length,
        'IncompleteBody',
      )
    if (`${[...trailers.keys()]}` !== (trailer ?? ''))
      throw invalid(
        'the list of trailers',
        'that of x-amz-trailer',
        [...trailers.keys()],
        'InvalidRequest',
      )
    const { etag, checksum } = data.digest()
    if (sha256 !== null)
      requireSame('SHA-256', mode.toLowerCase(), sha256.digest('hex'), 'XAmzContentSHA256Mismatch')
    if (md5 !== undefined) requireSame('MD5', md5, Buffer.from(etag, 'hex').toString('base64'))
    if (given !== undefined)
      requireSame(given.algorithm, (checksumIn(trailers) ?? given).value, checksum?.value)
  }
  return { ...data, bytes: checked() }
}

export function requireSame(
  name: string,
  given: string,
  actual: string | undefined,
  code: ObjectErrorCode = 'BadDigest',
): void {
  if (given !== actual)
    throw invalid(
      `the ${name} of the data`,
      `${given.slice(0, 128)}, as the request says`,
      actual,
      code,
    )
}

/** Computes the ETag and a checksum of bytes as they pass. */
export function digested(
  source: Bytes,
  { size, algorithm }: { readonly size: number | null; readonly algorithm: string | undefined },
): Payload {
  let digest: ReturnType<Payload['digest']>
  async function* bytes(): AsyncGenerator<Uint8Array> {
    const md5 = createHash('md5')
    const hasher = algorithm === undefined ? null : await createHasher(algorithm)
    let length = 0
    for await (const piece of source) {
      md5.update(piece)
      hasher?.update(piece)
      length += piece.length
      yield piece
    }
    digest = {
      size: length,
      etag: md5.digest('hex'),
      ...(algorithm &&
        hasher && { checksum: { algorithm, value: hasher.digest().toString('base64') } }),
    }
  }
  return { size, bytes: bytes(), digest: () => digest }
}
