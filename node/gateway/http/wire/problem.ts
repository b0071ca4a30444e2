/**
 * Errors as the outside sees them: one status for each code, and `application/problem+json` (RFC
 * 9457).
 */
import type { OutgoingHttpHeaders } from 'node:http'
import type { ErrorCode } from '../../../../protocol/protocol.ts'
import type { Refusal } from '../../requests/refusal.ts'

interface Meaning {
  readonly status: number
  readonly title: string
}

/** What each code means over HTTP. */
export const MEANINGS: Readonly<Record<ErrorCode, Meaning>> = {
  'bad-request': { status: 400, title: 'The request is malformed' },
  unauthorised: { status: 401, title: 'A token with access is needed' },
  'forbidden-origin': { status: 403, title: 'Refused for this Origin or Host' },
  'not-found': { status: 404, title: 'Not found' },
  unsupported: { status: 501, title: 'Not every member runs a version that can do this' },
  unsafe: { status: 409, title: 'It would put the quorum or data at risk' },
  unfinished: { status: 409, title: 'The job was started, and did not finish' },
  'lock-lost': { status: 409, title: 'The lease had ended' },
  'session-expired': { status: 409, title: 'The session has expired' },
  compacted: { status: 410, title: 'The revision is compacted away' },
  'compare-failed': { status: 412, title: 'The condition does not hold' },
  'too-large': { status: 413, title: 'Too large' },
  'wrong-cluster': { status: 421, title: 'This is another cluster' },
  overloaded: { status: 429, title: 'Overloaded' },
  internal: { status: 500, title: 'Internal error' },
  'no-leader': { status: 503, title: 'No leader' },
  'not-founded': { status: 503, title: 'The cluster is not founded yet' },
  closing: { status: 503, title: 'The node is stopping' },
  timeout: { status: 504, title: 'No answer in time' },
  'disk-full': { status: 507, title: 'The disk is full' },
  quota: { status: 507, title: 'The state has reached its limit' },
}

/** The status when an `Idempotency-Key` was already used for a different request. */
export const OTHER_REQUEST = 422

/**
 * Options for an error response: a status that replaces the usual one of its error code, such as
 * 405, and extra headers.
 */
export interface ProblemOptions {
  readonly status?: number
  readonly headers?: OutgoingHttpHeaders
}

export interface ProblemAnswer {
  readonly status: number
  readonly headers: OutgoingHttpHeaders
  readonly text: string
}

export function problemOf(refusal: Refusal, options: ProblemOptions = {}): ProblemAnswer {
  const { code, message, retriable, maybeApplied } = refusal.body
  const { title } = MEANINGS[code]
  const status =
    options.status ?? (refusal.details.isKeyReused ? OTHER_REQUEST : MEANINGS[code].status)
  const type = `urn:raft-p2p:error:${code}`
  const problem = { type, title, status, code, detail: message, retriable, maybeApplied }
  const headers: OutgoingHttpHeaders = {
    'content-type': 'application/problem+json',
    ...options.headers,
  }
  if (status === 401) headers['www-authenticate'] = 'Bearer realm="raft-p2p"'
  if (status === 429 || status === 503) headers['retry-after'] = '1'
  return { status, headers, text: `${JSON.stringify(problem)}\n` }
}
