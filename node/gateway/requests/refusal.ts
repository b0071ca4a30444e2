/** Why a request is refused, as an error code. Each front end maps the code to its own protocol. */
import type { Text } from '../../../base/pure/advice.ts'
import type { EtcdReason } from '../../../protocol/etcd/messages.ts'
import {
  type ErrorBody,
  type ErrorCode,
  errorBody,
  errorBodyIn,
} from '../../../protocol/protocol.ts'
import type { ChangeOutcome } from '../../../protocol/users.ts'

export { errorBody } from '../../../protocol/protocol.ts'

/** What a front end may tell besides the code. */
export interface RefusalDetails {
  /** The current revision of the key, when a write on an existing key is refused. */
  readonly revision?: number
  /** The idempotency key was already used for a different request. */
  readonly isKeyReused?: true
  /** The reason in etcd's terms, when `EtcdStore` refuses a request. */
  readonly etcd?: EtcdReason
  /** Why a user or role could not be read or changed. */
  readonly change?: Exclude<ChangeOutcome, 'done'>
}

/** Thrown to end a request with this error. */
export class Refusal extends Error {
  override readonly name = 'Refusal'
  readonly body: ErrorBody
  readonly details: RefusalDetails

  constructor(body: ErrorBody, details: RefusalDetails = {}) {
    super(body.message)
    this.body = body
    this.details = details
  }
}

export function refuse(code: ErrorCode, message: Text): Refusal {
  return new Refusal(errorBody(code, message))
}

export function tooLarge(what: string, length: number, bytesMax: number): Refusal {
  return refuse('too-large', `${what} may have at most ${bytesMax} bytes, but has ${length}`)
}

const SHOWN_CHARS_MAX = 64

/**
 * Refuses a field or parameter with what is required and what was found:
 * `"limit" must be an integer of at least 1, but is 0`.
 */
export function invalidField(name: string, required: string, found: unknown): Refusal {
  return refuse('bad-request', `"${name}" must be ${required}, but is ${describeFound(found)}`)
}

/** Describes a client's JSON value in a bounded number of characters. */
function describeFound(found: unknown): string {
  if (found === undefined) return 'missing'
  if (Array.isArray(found)) return 'an array'
  if (typeof found !== 'string')
    return found && typeof found === 'object' ? 'an object' : `${found}`
  return found.length > SHOWN_CHARS_MAX
    ? `a string of ${found.length} characters`
    : JSON.stringify(found)
}

/**
 * Refuses a write whose condition does not hold. `revision` is the key's current revision, or 0
 * when the key is absent.
 */
export function conditionFailed(revision: number): Refusal {
  if (revision === 0)
    return refuse(
      'compare-failed',
      'the key is absent, so the condition failed and nothing was written',
    )
  return new Refusal(
    errorBody(
      'compare-failed',
      `the key is at revision ${revision}, so the condition failed and nothing was written`,
    ),
    {
      revision,
    },
  )
}

export const TOO_MANY_CLIENTS = 'too many clients; try again, or another node'

export function refuseOverloaded(): Refusal {
  return refuse('overloaded', TOO_MANY_CLIENTS)
}

/**
 * The ErrorBody of a thrown value. An unknown one becomes `internal`, and the answer says nothing
 * about the inside of the node.
 */
export function errorBodyOf(thrown: unknown): ErrorBody {
  if (thrown instanceof Refusal) return thrown.body
  const message = 'the request failed inside the node; its log says why'
  return errorBodyIn(thrown) ?? errorBody('internal', message, true)
}
