/**
 * Verifies AWS Signature Version 4, in the Authorization header, in a presigned URL, and on the
 * chunks of a payload. Any region is accepted.
 */
import { createHmac, hash, timingSafeEqual } from 'node:crypto'
import { invalid, ObjectError } from '../errors.ts'
import { effectiveHeaders, type RequestHead } from './request.ts'
import { encodePath, isoDate, percentDecode, percentEncode, splitAt } from './values.ts'

const ALGORITHM = 'AWS4-HMAC-SHA256'
export const UNSIGNED = 'UNSIGNED-PAYLOAD'
const EMPTY_HASH = hash('sha256', '')
const SKEW_MS_MAX = 15 * 60_000
const EXPIRES_SECONDS_MAX = 7 * 24 * 3600
const SCOPE = /^\d{8}\/[^/]{0,64}\/s3\/aws4_request$/
const CACHED_KEYS_MAX = 1024

/** What a request says about its signature. None of it is verified yet. */
export interface UnverifiedSignature {
  readonly accessKey: string
  /** It has the form 20261231/REGION/s3/aws4_request. */
  readonly scope: string
  /** It has the form 20261231T235959Z. */
  readonly time: string
  readonly signedHeaders: readonly string[]
  readonly payloadHash: string
  readonly signature: string
}

/**
 * Returns null for a request without credentials. Throws if they are malformed or not valid at this
 * time.
 */
export function claimOf(
  { headers, query }: RequestHead,
  nowMs: number,
): UnverifiedSignature | null {
  const authorization = headers.get('authorization')
  const isPresigned = ['X-Amz-Algorithm', 'X-Amz-Signature', 'AWSAccessKeyId'].some((name) =>
    query.has(name),
  )
  if (authorization === undefined && !isPresigned) return null
  if (authorization !== undefined && isPresigned)
    throw new ObjectError(
      'InvalidArgument',
      'a request must be signed in its URL or in its Authorization header, but is signed in both',
    )
  const [scheme, list] = splitAt(authorization ?? '', ' ')
  const fields = new Map(list.split(',').map((field) => splitAt(field.trim(), '=')))
  const field = (name: string): string =>
    (isPresigned ? query.get(`X-Amz-${name}`) : fields.get(name)) ?? ''
  if ((isPresigned ? field('Algorithm') : scheme) !== ALGORITHM)
    throw new ObjectError(
      'InvalidRequest',
      `the request must be signed with ${ALGORITHM}; set the client to signature version 4 (s3v4)`,
    )
  const time = isPresigned
    ? field('Date')
    : (headers.get('x-amz-date') ?? compactDate(headers.get('date')))
  requireTimely(time, isPresigned ? field('Expires') : null, nowMs)
  const [accessKey, scope] = splitAt(field('Credential'), '/')
  if (!scope.startsWith(time.slice(0, 8)) || !SCOPE.test(scope)) {
    const code = isPresigned ? 'AuthorizationQueryParametersError' : 'AuthorizationHeaderMalformed'
    throw invalid(
      'the credential',
      `ACCESS_KEY/${time.slice(0, 8)}/REGION/s3/aws4_request`,
      field('Credential'),
      code,
    )
  }
  const signedHeaders = field('SignedHeaders').split(';')
  const signed = new Set(signedHeaders)
  // Each repeat of a name would add that header's value to the signed text once more, so a short
  // request could make that text huge.
  if (signed.size < signedHeaders.length)
    throw invalid(
      'SignedHeaders',
      'free of repeated names',
      field('SignedHeaders'),
      'AuthorizationHeaderMalformed',
    )
  // The hash of the payload is part of every signature, so its header need not be listed. Nor need
  // a header whose value is also in the query, because the query is always signed.
  const mustBeSigned = [
    'host',
    ...[...headers.keys()].filter(
      (name) => name.startsWith('x-amz-') && name !== 'x-amz-content-sha256',
    ),
  ]
  const unsigned = mustBeSigned.find(
    (name) => !signed.has(name) && (name === 'host' || query.get(name) !== headers.get(name)),
  )
  if (unsigned !== undefined)
    throw new ObjectError('AccessDenied', `the header ${unsigned} must be signed, but is not`)
  const payloadHash =
    query.get('X-Amz-Content-Sha256') ??
    headers.get('x-amz-content-sha256') ??
    (isPresigned ? UNSIGNED : undefined)
  if (payloadHash === undefined)
    throw invalid(
      'x-amz-content-sha256',
      `the SHA-256 of the body, or ${UNSIGNED}`,
      undefined,
      'InvalidRequest',
    )
  return { accessKey, scope, time, signedHeaders, payloadHash, signature: field('Signature') }
}

function compactDate(httpDate = ''): string {
  return Date.parse(httpDate) >= 0 ? isoDate(Date.parse(httpDate)).replace(/[-:]|\.\d+/g, '') : ''
}

/** `expires` is the lifetime of a presigned URL in seconds. */
function requireTimely(time: string, expires: string | null, nowMs: number): void {
  const form = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)$/
  const signedMs = form.test(time) ? Date.parse(time.replace(form, '$1-$2-$3:$4:$5')) : Number.NaN
  if (Number.isNaN(signedMs))
    throw invalid('X-Amz-Date', 'a time such as 20261231T235959Z', time, 'AccessDenied')
  if (signedMs > nowMs + SKEW_MS_MAX || (expires === null && signedMs < nowMs - SKEW_MS_MAX))
    throw invalid(
      "the client's clock",
      `within 15 minutes of the node's, ${isoDate(nowMs)}`,
      isoDate(signedMs),
      'RequestTimeTooSkewed',
    )
  if (expires === null) return
  if (!/^\d+$/.test(expires) || Number(expires) > EXPIRES_SECONDS_MAX)
    throw invalid(
      'X-Amz-Expires',
      `at most ${EXPIRES_SECONDS_MAX} seconds`,
      expires,
      'AccessDenied',
    )
  requireUnexpired(signedMs + 1000 * Number(expires), nowMs)
}

export function requireUnexpired(endMs: number, nowMs: number): void {
  if (endMs <= nowMs)
    throw new ObjectError(
      'AccessDenied',
      `the presigned URL expired at ${isoDate(endMs)}; ask for a new one`,
    )
}

/** Deriving a signing key takes four HMACs, and the key serves for a day. */
const signingKeys = new Map<string, Buffer>()

function signingKeyOf(secret: string, scope: string): Buffer {
  const name = `${secret}\n${scope}`
  const key = signingKeys.get(name) ?? scope.split('/').reduce(hmac, Buffer.from(`AWS4${secret}`))
  if (signingKeys.size >= CACHED_KEYS_MAX) signingKeys.clear()
  signingKeys.set(name, key)
  return key
}

/** Checks the signature of a form, which is that of its policy in base64. */
export function matchesPolicy(
  secret: string,
  scope: string,
  policy: string,
  signature: string,
): boolean {
  return SCOPE.test(scope) && hasSigned(signingKeyOf(secret, scope), policy, signature)
}

function hasSigned(key: Buffer, text: string, signature: string): boolean {
  return (
    /^[0-9a-f]{64}$/.test(signature) &&
    timingSafeEqual(Buffer.from(signature, 'hex'), hmac(key, text))
  )
}

/**
 * Checks the signatures of one request. That of each chunk covers the one before, so they must be
 * checked in their order.
 */
export class Verifier {
  readonly #claim: UnverifiedSignature
  readonly #key: Buffer
  #previous: string

  constructor(claim: UnverifiedSignature, secret: string) {
    this.#claim = claim
    this.#previous = claim.signature
    this.#key = signingKeyOf(secret, claim.scope)
  }

  matchesHead(head: RequestHead): boolean {
    const { method, rawPath, query, headers } = head
    // aws-sdk 2 lists headers as signed that its link carries as parameters.
    const hoisted = effectiveHeaders(head)
    const { signedHeaders, payloadHash, signature } = this.#claim
    const parameters = [...query]
      .filter(([name]) => name !== 'X-Amz-Signature')
      .map((pair) => pair.map(percentEncode) as [string, string])
      .sort(([a], [b]) => (a < b ? -1 : 1))
    const rest = [
      parameters.map((pair) => pair.join('=')).join('&'),
      ...signedHeaders.map(
        (name) =>
          `${name}:${(headers.get(name) ?? hoisted.get(name) ?? '').replace(/[ \t]+/g, ' ')}`,
      ),
      '',
      signedHeaders.join(';'),
      payloadHash,
    ].join('\n')
    const matches = (path: string, encoding: BufferEncoding): boolean =>
      this.#matches(
        signature,
        ALGORITHM,
        hash('sha256', Buffer.from(`${method}\n${path}\n${rest}`, encoding)),
      )
    // Some clients sign the path as they send it, and others its canonical form. Some send a header
    // in Latin-1, and sign it in UTF-8.
    return (
      matches(rawPath, 'latin1') ||
      matches(encodePath(percentDecode(rawPath)), 'latin1') ||
      matches(rawPath, 'utf8')
    )
  }

  /** `dataHash` is the SHA-256 of the chunk's data or of the trailer's lines, in hex. */
  requireNext(kind: 'PAYLOAD' | 'TRAILER', dataHash: string, signature: string): void {
    const signed = `${this.#previous}\n${kind === 'PAYLOAD' ? `${EMPTY_HASH}\n` : ''}${dataHash}`
    if (!this.#matches(signature, `${ALGORITHM}-${kind}`, signed))
      throw new ObjectError(
        'SignatureDoesNotMatch',
        'a chunk of the body does not match its signature; send the request again',
      )
    this.#previous = signature
  }

  #matches(signature: string, algorithm: string, signed: string): boolean {
    const { time, scope } = this.#claim
    return hasSigned(this.#key, `${algorithm}\n${time}\n${scope}\n${signed}`, signature)
  }
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest()
}
