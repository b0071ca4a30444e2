/**
 * Writes under an idempotency key: the cluster, and not this node, remembers the key with the
 * request and its answer, so that the same request may come again through any node, after any
 * failure, and runs once while the key is remembered. It needs no session.
 */
import { createHash } from 'node:crypto'
import {
  decodeOutcome,
  type ErrorBody,
  encodeCommand,
  NO_SESSION_KEY,
} from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'
import type { Call } from './call.ts'
import { errorBody, Refusal, refuse } from './refusal.ts'

/**
 * The longest idempotency key. It fits a UUID of 36 characters, and also a name made of a few
 * fields.
 */
export const IDEMPOTENCY_KEY_CHARS_MAX = 255

/**
 * Matches a quoted String of RFC 9651, which the IETF draft of the Idempotency-Key header asks for.
 * Parameters after it are ignored.
 */
const QUOTED = /^"((?:[ !#-[\]-~]|\\["\\])*)"(?:; *[a-z*][\w.*-]*(?:=[^;, ]+)?)*$/

/**
 * Parses the header, in which `"a"` and `a` are the same key. An invalid key is refused: ignoring
 * it would let a retry run twice.
 */
function nameOf(given: string): string {
  const unquoted = QUOTED.exec(given)?.[1]?.replace(/\\(.)/g, '$1')
  const name = unquoted ?? (/^[\x21-\x7e]+$/.test(given) ? given : '')
  if (name.length > 0 && name.length <= IDEMPOTENCY_KEY_CHARS_MAX) return name
  throw refuse(
    'bad-request',
    `Idempotency-Key must be 1 to ${IDEMPOTENCY_KEY_CHARS_MAX} visible ASCII characters, in quotes if it has spaces`,
  )
}

/**
 * Returns the state machine's result. A repeat of the same request under the same key gets the
 * result of the first run.
 */
export async function writeKeyed(
  service: Pick<Service, 'request' | 'timeMoves'>,
  call: Call,
  write: { readonly name: string; readonly operation: Uint8Array; readonly timeoutMs: number },
): Promise<Uint8Array> {
  const { operation, timeoutMs } = write
  const name = nameOf(write.name)
  const command = encodeCommand({
    kind: 'keyed',
    session: 0,
    sessionKey: NO_SESSION_KEY,
    sequence: service.timeMoves(),
    firstOutstanding: 0,
    operation: Buffer.concat([sha256(name), sha256(operation), operation]),
  })
  const answer = await call.askMachine('write', (done) =>
    service.request({ type: 'command', command, timeoutMs }, done),
  )
  if (!answer.ok) throw new Refusal(answer.error)
  const { status, body } = decodeOutcome(answer.body)
  switch (status) {
    case 'done':
      return body
    case 'conflict': {
      const message =
        'this Idempotency-Key was already used for a different request; nothing was written'
      throw new Refusal(errorBody('bad-request', message), { isKeyReused: true })
    }
    case 'full':
      throw new Refusal(tooManyKeys())
    case 'expired': {
      const message =
        'the write came too late to tell whether it ran before; read the data to see whether it was applied'
      throw new Refusal(errorBody('timeout', message, true))
    }
    case 'forgotten':
      throw refuse('internal', `bug: a write without a session got the outcome ${status}`)
  }
}

function tooManyKeys(): ErrorBody {
  return errorBody(
    'overloaded',
    'too many idempotency keys are remembered; nothing was written. Try again when older keys have expired',
  )
}

function sha256(what: string | Uint8Array): Uint8Array {
  return createHash('sha256').update(what).digest()
}
