/** The errors of the object store. They have S3's codes, whichever API the request came through. */
import { advice, onCluster, onMachine, plain, type Text } from '../base/pure/advice.ts'
import type { Outcome } from '../node/state/catalog/changes.ts'
import { BUCKETS_MAX } from '../node/state/catalog/records.ts'
import { type ErrorBody, type ErrorCode, errorBody } from '../protocol/protocol.ts'

const STATUS_OF = {
  AccessDenied: 403,
  AccessForbidden: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  IncompleteBody: 400,
  InsufficientStorage: 507,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketName: 400,
  InvalidDigest: 400,
  InvalidPart: 400,
  InvalidPartNumber: 416,
  InvalidPartOrder: 400,
  InvalidPolicyDocument: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  InvalidTag: 400,
  InvalidURI: 400,
  KeyTooLongError: 400,
  MalformedPOSTRequest: 400,
  MalformedPolicy: 400,
  MalformedXML: 400,
  MetadataTooLarge: 400,
  MethodNotAllowed: 405,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchBucketPolicy: 404,
  NoSuchCORSConfiguration: 404,
  NoSuchKey: 404,
  NoSuchLifecycleConfiguration: 404,
  NoSuchTagSet: 404,
  NoSuchUpload: 404,
  NoSuchWebsiteConfiguration: 404,
  NotImplemented: 501,
  ObjectLockConfigurationNotFoundError: 404,
  PreconditionFailed: 412,
  QuotaExceeded: 403,
  ReplicationConfigurationNotFoundError: 404,
  RequestHeaderSectionTooLarge: 400,
  RequestTimeout: 400,
  RequestTimeTooSkewed: 403,
  ServerSideEncryptionConfigurationNotFoundError: 404,
  ServiceUnavailable: 503,
  SignatureDoesNotMatch: 403,
  SlowDown: 503,
  TooManyBuckets: 400,
  XAmzContentSHA256Mismatch: 400,
} as const

export type ObjectErrorCode = keyof typeof STATUS_OF

const NATIVE_CODES: Readonly<Record<number, ErrorCode>> = {
  403: 'unauthorised',
  404: 'not-found',
  412: 'compare-failed',
  500: 'internal',
  503: 'overloaded',
  507: 'disk-full',
}

export class ObjectError extends Error {
  override readonly name = 'ObjectError'
  readonly code: ObjectErrorCode
  readonly status: number
  /** The same error for a client of the native protocol. */
  readonly body: ErrorBody
  /** Further headers of an S3 answer. */
  readonly headers: Record<string, string> = {}

  constructor(code: ObjectErrorCode, message: Text, body?: ErrorBody) {
    super(plain(message))
    this.code = code
    this.status = STATUS_OF[code]
    this.body = body ?? errorBody(NATIVE_CODES[this.status] ?? 'bad-request', message)
  }
}

/** A change was refused because the state that it was decided on has changed. */
export class OutdatedError extends ObjectError {}

/** Converts the failure of a read or write of the replicated state. */
export function clusterError(body: ErrorBody): ObjectError {
  const isFull = body.code === 'quota' || body.code === 'disk-full'
  const code =
    body.code === 'overloaded'
      ? 'SlowDown'
      : isFull && !body.maybeApplied
        ? 'InsufficientStorage'
        : 'ServiceUnavailable'
  return new ObjectError(code, body.message, body)
}

const MESSAGES = {
  AccessDenied: advice`the caller needs a grant on this bucket or prefix, but has none; an administrator gives one with \`${onMachine('a member', 'user grant <name> --read-bucket <bucket>')}\`, or --write-bucket`,
  NoSuchBucket: advice`the bucket does not exist; create it with \`${onCluster('bucket create')}\``,
  NoSuchKey: 'the bucket has no object with this key',
  NoSuchUpload:
    'the upload does not exist: it was completed, aborted or has expired, or its id is wrong',
  PreconditionFailed: "the object does not meet the request's condition; read it again",
  BucketAlreadyOwnedByYou: 'a bucket of this name exists already',
  BucketNotEmpty: 'only an empty bucket can be deleted, but this one has objects',
  TooManyBuckets: `a cluster may have at most ${BUCKETS_MAX} buckets; delete one first`,
  InvalidPart:
    'each listed part must have been uploaded with that ETag and checksum, but one was not, or was replaced',
} as const

export function errorOfOutcome(outcome: Exclude<Outcome, 'done'>): ObjectError {
  if (outcome === 'malformed')
    return new ObjectError(
      'InvalidArgument',
      'a list or text in the request exceeds its limit; see docs/reference/s3.md',
    )
  if (outcome === 'QuotaExceeded')
    return overQuota(
      outcome,
      advice`the write must fit into the bucket's quota, but exceeds it; delete objects or unfinished uploads, or raise the quota with \`${onCluster('bucket set')}\``,
    )
  if (outcome === 'catalog-full')
    return overQuota(
      'InsufficientStorage',
      advice`the metadata of files has filled its share of the room that the keys leave in the state (max-state, or the memory of a voter); delete keys or objects, or see how to raise the limit with \`${onCluster('status')}\``,
    )
  if (outcome === 'has-quota')
    return new ObjectError(
      'AccessDenied',
      'deleting a bucket with a quota needs a grant on all buckets, but the caller has none; ask an administrator',
    )
  if (outcome === 'overtaken')
    return new ObjectError(
      'ServiceUnavailable',
      'the request was delayed and may have been overtaken by a later one, so nothing was written; try again',
    )
  if (outcome === 'outdated' || outcome === 'share-full' || outcome === 'last-copy')
    return new OutdatedError(
      'ServiceUnavailable',
      'the source, the bucket or the members changed during the request, and nothing was written; try again',
    )
  return new ObjectError(outcome, MESSAGES[outcome])
}

function overQuota(code: ObjectErrorCode, message: Text): ObjectError {
  return new ObjectError(code, message, errorBody('quota', message))
}

export function requireDone(outcome: Outcome): void {
  if (outcome !== 'done') throw errorOfOutcome(outcome)
}

/** Returns the value, or throws the error of this outcome if it is null. */
export function found<T>(
  value: T | null,
  outcome: 'NoSuchBucket' | 'NoSuchKey' | 'NoSuchUpload',
): T {
  if (value === null) throw errorOfOutcome(outcome)
  return value
}

/** Makes the error for an argument, with what is required and what was found. */
export function invalid(
  name: string,
  required: Text,
  given: unknown,
  code: ObjectErrorCode = 'InvalidArgument',
): ObjectError {
  const shown = JSON.stringify(given) ?? 'missing'
  return new ObjectError(
    code,
    advice`${name} must be ${required}, but is ${shown.length > 100 ? `${shown.slice(0, 100)}...` : shown}`,
  )
}

export function needsAdmin(): ObjectError {
  const how = onMachine('a member', 'token --role admin')
  return new ObjectError(
    'AccessDenied',
    plain(advice`this needs the admin role. Run it beside a node, or pass the token of ${how}`),
  )
}
