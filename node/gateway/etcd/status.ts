/**
 * Errors as etcd's clients know them: a gRPC status code and a text. Clients compare the texts that
 * begin with `etcdserver:`, letter by letter.
 */
import type { EtcdReason } from '../../../protocol/etcd/messages.ts'
import type { ErrorCode } from '../../../protocol/protocol.ts'
import { Refusal } from '../requests/refusal.ts'
import { isDenial } from '../requests/users/user-service.ts'

/**
 * Each gRPC status that the node uses, with its number, and its HTTP status in the JSON gateway.
 */
const CODES = {
  unknown: [2, 500],
  invalidArgument: [3, 400],
  deadlineExceeded: [4, 504],
  notFound: [5, 404],
  permissionDenied: [7, 403],
  resourceExhausted: [8, 429],
  failedPrecondition: [9, 412],
  outOfRange: [11, 400],
  unimplemented: [12, 501],
  internal: [13, 500],
  unavailable: [14, 503],
  unauthenticated: [16, 401],
} as const

type Code = keyof typeof CODES

/** Thrown to end a call with this status. */
export class Status extends Error {
  override readonly name = 'Status'
  readonly code: number
  readonly httpStatus: number

  constructor(code: Code, message: string) {
    super(message)
    ;[this.code, this.httpStatus] = CODES[code]
  }
}

export function etcdStatus(code: Code, text: string): Status {
  return new Status(code, `etcdserver: ${text}`)
}

export const NO_CREDENTIALS = etcdStatus('invalidArgument', 'user name is empty')
export const WRONG_PASSWORD = etcdStatus(
  'invalidArgument',
  'authentication failed, invalid user ID or password',
)
export const INVALID_TOKEN = etcdStatus('unauthenticated', 'invalid auth token')
export const PERMISSION_DENIED = etcdStatus('permissionDenied', 'permission denied')
export const TOO_MANY_REQUESTS = etcdStatus('resourceExhausted', 'too many requests')
export const TOO_MANY_OPS = etcdStatus('invalidArgument', 'too many operations in txn request')
export const KEY_NOT_FOUND = etcdStatus('invalidArgument', 'key not found')
export const NO_LEADER = etcdStatus('unavailable', 'no leader')
export const STOPPED = etcdStatus('unavailable', 'server stopped')
const TIMED_OUT = etcdStatus('unavailable', 'request timed out')
const NO_SPACE = etcdStatus('resourceExhausted', 'mvcc: database space exceeded')

const CODES_OF_REASONS: Readonly<Partial<Record<EtcdReason, Code>>> = {
  compacted: 'outOfRange',
  'future-revision': 'outOfRange',
  'lease-ttl-too-large': 'outOfRange',
  'lease-not-found': 'notFound',
  'lease-exists': 'failedPrecondition',
  claimed: 'failedPrecondition',
  'too-many-leases': 'resourceExhausted',
  'answer-too-large': 'resourceExhausted',
  'too-much-work': 'resourceExhausted',
}

/**
 * Maps each error code of the node to etcd's own error where there is one, and otherwise to a gRPC
 * code that goes with the node's message.
 */
const MEANINGS: Readonly<Record<ErrorCode, Status | Code>> = {
  'bad-request': 'invalidArgument',
  unauthorised: INVALID_TOKEN,
  'forbidden-origin': 'permissionDenied',
  'not-found': 'notFound',
  unsupported: 'unavailable',
  unsafe: 'failedPrecondition',
  unfinished: 'unknown',
  'lock-lost': 'failedPrecondition',
  'session-expired': TIMED_OUT,
  compacted: 'outOfRange',
  'compare-failed': 'failedPrecondition',
  'too-large': etcdStatus('invalidArgument', 'request is too large'),
  'wrong-cluster': 'failedPrecondition',
  overloaded: TOO_MANY_REQUESTS,
  internal: 'internal',
  'no-leader': NO_LEADER,
  'not-founded': NO_LEADER,
  closing: STOPPED,
  timeout: TIMED_OUT,
  'disk-full': NO_SPACE,
  quota: NO_SPACE,
}

/**
 * Converts anything that a handler has thrown into a Status. Unexpected errors are reported to
 * `failed`.
 */
export function statusOf(thrown: unknown, failed: (error: unknown) => void): Status {
  if (thrown instanceof Status) return thrown
  if (!(thrown instanceof Refusal)) {
    failed(thrown)
    return new Status('internal', 'the request failed inside the node; its log says why')
  }
  if (isDenial(thrown.body)) return PERMISSION_DENIED
  // While the followers' disks are full, a write stays in the leader's log, and is committed once
  // they have free space. gRPC has no `maybeApplied`, and a client would take NO_SPACE to mean that
  // nothing was written, so it gets a timeout.
  if (thrown.body.code === 'disk-full' && thrown.body.maybeApplied) return TIMED_OUT
  const { etcd } = thrown.details
  const meaning =
    etcd === undefined ? MEANINGS[thrown.body.code] : (CODES_OF_REASONS[etcd] ?? 'invalidArgument')
  return meaning instanceof Status ? meaning : new Status(meaning, thrown.message)
}
