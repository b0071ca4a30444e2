/** Why a request is refused, as an error code. Each front end maps the code to its own protocol. */
import type { EtcdReason } from '../../../protocol/etcd/messages.ts'
import {
  type ErrorBody,
  type ErrorCode,
  errorBody,
  errorBodyIn,
} from '../../../protocol/protocol.ts'

export { errorBody } from '../../../protocol/protocol.ts'

/** What a front end may tell besides the code. */
export interface RefusalDetails {
  /** Of a refused write on a key that exists: the present revision of the key. */
  readonly revision?: number
  /** The idempotency key came with another request before. */
  readonly isKeyReused?: true
  /** Of a request of `EtcdStore`. */
  readonly etcd?: EtcdReason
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

export function refuse(code: ErrorCode, message: string): Refusal {
  return new Refusal(errorBody(code, message))
}

export function tooLarge(what: string, length: number, bytesMax: number): Refusal {
  return refuse('too-large', `${what} has at most ${bytesMax} bytes, not ${length}`)
}

/** `revision`: of the key now; 0 when it is absent. */
export function conditionFailed(revision: number): Refusal {
  if (revision === 0) return refuse('compare-failed', 'the key is absent')
  return new Refusal(errorBody('compare-failed', `the key is at revision ${revision}`), {
    revision,
  })
}

export const TOO_MANY_CLIENTS = 'too many clients; try again, or another node'

export function refuseOverloaded(): Refusal {
  return refuse('overloaded', TOO_MANY_CLIENTS)
}

/** The ErrorBody of a thrown value. An unknown one becomes `internal`, and the answer says nothing about the inside of the node. */
export function errorBodyOf(thrown: unknown): ErrorBody {
  if (thrown instanceof Refusal) return thrown.body
  const message = 'the request failed inside the node; its log says why'
  return errorBodyIn(thrown) ?? errorBody('internal', message, true)
}
