/**
 * The errors that client calls throw. Their codes are stable, so programs should branch on the
 * code, never on the message.
 */

import { decodeJsonObject } from '../base/json.ts'
import { advice, keepAdvice, messageIn } from '../base/pure/advice.ts'
import { shareClass } from '../base/shared-class.ts'
import { messageFields, messageText } from './advice.ts'
import {
  type ErrorBody,
  type ErrorCode,
  errorBody,
  errorBodyIn,
  type WatchRefusal,
} from './protocol.ts'

/** An unknown error code is cut to this length in a message. */
const CODE_SHOWN_CHARS = 64

/**
 * The error codes of nodes, and those that only the client raises. `aborted`: the caller gave up
 * (its signal, or `close`). `unreachable`: no node could be reached. `untrusted`: the certificate
 * of every node that was reached was refused. `lock-lost`: another caller may have had the lock
 * before the work ended. `unfinished`: the function of `once` was started, and did not end.
 * `command-failed`: a function of the cluster's own state machine threw, and changed nothing.
 */
export type RaftErrorCode = ErrorCode | 'aborted' | 'unreachable' | 'untrusted' | 'command-failed'

/** What a failed call throws. */
export class RaftError extends Error {
  override readonly name = 'RaftError'
  /** The error code. It is stable, unlike the message. */
  readonly code: RaftErrorCode
  /** Whether the same call may succeed later. */
  readonly retriable: boolean
  /**
   * Whether the call may have taken effect, or may still take effect, in spite of the error. It is
   * never true for a read.
   */
  readonly maybeApplied: boolean

  constructor(
    details: Pick<ErrorBody, 'message' | 'commands' | 'retriable' | 'maybeApplied'> & {
      readonly code: RaftErrorCode
      /** For `aborted`: the reason of the signal. */
      readonly cause?: unknown
    },
  ) {
    super(details.message, details.cause === undefined ? {} : { cause: details.cause })
    keepAdvice(this, { message: messageText(details) })
    this.code = details.code
    this.retriable = details.retriable
    this.maybeApplied = details.maybeApplied
  }
}

/**
 * A watch cannot go on: its node is cut off from the leader of a cluster that has a majority, and
 * the client reaches no other node. To callers it is a `no-leader` like any other. Unlike other
 * retriable errors, the library's watches and locks pass it on instead of retrying, because changes
 * would go unnoticed meanwhile.
 */
export class LeaderLostError extends RaftError {
  constructor(message: string) {
    super({ code: 'no-leader', message, retriable: true, maybeApplied: false })
  }
}

/** The error of an answer with `chunkLost`. The library leaves any retry to the caller. */
export class ChunkLostError extends RaftError {}

/** The error of a call whose last answer had `diskFull`. Only the operator can end the cause. */
export class DisksFullError extends RaftError {}

/**
 * At least one write of a `putMany` failed. The code is that of the first failure, and the message
 * quotes it.
 */
export class PutManyError extends RaftError {
  /**
   * The result or the error of each write, in the order of the items. Retry only the failed ones.
   */
  readonly results: readonly ({ readonly revision: number } | RaftError)[]

  constructor(results: PutManyError['results']) {
    const failed = results.filter((result) => result instanceof RaftError)
    const [first] = failed
    if (first === undefined) throw new Error('bug: no write has failed')
    super({
      code: first.code,
      cause: first.cause,
      ...messageFields(
        advice`${failed.length} of ${results.length} writes failed, the first one with: ${messageIn(first)}`,
      ),
      retriable: failed.every(({ retriable }) => retriable),
      maybeApplied: failed.length < results.length || failed.some((one) => one.maybeApplied),
    })
    this.results = results
  }
}

shareClass(RaftError, 'RaftError')
shareClass(PutManyError, 'PutManyError')

/**
 * Reads the JSON of an error answer. What a node sends is not trusted: an answer without a known
 * code becomes `internal`.
 */
export function readErrorBody(json: Uint8Array): ErrorBody & WatchRefusal {
  const body = decodeJsonObject(json)
  const shown = typeof body?.code === 'string' ? body.code.slice(0, CODE_SHOWN_CHARS) : 'no code'
  const message = `the node answered an error this client does not know: ${shown}`
  const error = errorBodyIn(body) ?? errorBody('internal', message, true)
  return body?.leaderLost === true ? { ...error, leaderLost: true } : error
}
