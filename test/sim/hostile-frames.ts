/**
 * Frames of a client that has a token to write and means harm: every field takes its extremes, and
 * numbers that lie beside those which the cluster uses itself. What the gateway would refuse is
 * left out by the code of the gateway.
 */
import { createHash } from 'node:crypto'
import { GATEWAY_LIMITS } from '../../node/gateway/limits.ts'
import { KEY_VALUE_CHECKS } from '../../node/gateway/requests/request-checks.ts'
import type { ServiceRequest } from '../../node/service.ts'
import { REPLIES_MAX } from '../../node/state/sessions/sessions.ts'
import type { Dice } from '../../node/testing/dice.ts'
import { ByteWriter, MalformedError } from '../../protocol/bytes.ts'
import {
  type Command,
  type Condition,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  encodeKvQuery,
  KEYED_HEADER_BYTES,
  NO_SESSION_KEY,
  type Request,
  readRequests,
  SESSION_KEY_BYTES,
  writeRequest,
} from '../../protocol/protocol.ts'

const HIGHEST = Number.MAX_SAFE_INTEGER
const EXTREMES = [
  ...[0, 1, 2, 255, 256, 65_535, 65_536],
  ...[2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 52, HIGHEST - 2, HIGHEST - 1, HIGHEST],
]
const U32_EXTREMES = EXTREMES.filter((value) => value < 2 ** 32)
const NOTHING = new Uint8Array(0)
/**
 * Where the three numbers of a command lie: behind version and kind, and behind the session key.
 */
const NUMBERS_AT = {
  session: 2,
  sequence: 10 + SESSION_KEY_BYTES,
  firstOutstanding: 18 + SESSION_KEY_BYTES,
}

export interface OwnSession {
  readonly id: number
  readonly key: Uint8Array
}

/** What the gateway lets through, as it hands it on. Null: it breaks the connection off. */
export function admittedBy(frame: Uint8Array): readonly ServiceRequest[] | null {
  let requests: Request[]
  try {
    requests = readRequests(frame)
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
  const { requestTimeoutMs, requestTimeoutMsMax } = GATEWAY_LIMITS
  return requests.flatMap((request): ServiceRequest[] => {
    if (request.type !== 'command' && request.type !== 'query') return []
    const timeoutMs = Math.min(request.timeoutMs || requestTimeoutMs, requestTimeoutMsMax)
    if (request.type === 'command') {
      const command = request.command.slice()
      const isFine = 'kind' in KEY_VALUE_CHECKS.command(command, GATEWAY_LIMITS)
      return isFine ? [{ type: 'command', command, timeoutMs }] : []
    }
    const { consistency } = request
    const query = request.query.slice()
    const isFine = KEY_VALUE_CHECKS.query(query, GATEWAY_LIMITS) === null
    return isFine ? [{ type: 'query', query, consistency, timeoutMs }] : []
  })
}

/** Of the values; those of worlds with small disks are small. */
const VALUE_BYTES = [0, 1, 9, 200, 70_000]
const SMALL_VALUE_BYTES = [0, 1, 9, 200]

export class HostileClient {
  readonly #dice: Dice
  readonly #isSmall: boolean
  readonly #sessions: OwnSession[] = []
  /** The highest id of its own sessions: those of others lie around it. */
  #highestId = 50

  /** `isSmall`: no large values, and no name of a keyed write comes twice. */
  constructor(dice: Dice, { isSmall }: { readonly isSmall: boolean }) {
    this.#dice = dice
    this.#isSmall = isSmall
  }

  /** The answer to `opening`. */
  opened(key: Uint8Array, outcome: Uint8Array): OwnSession {
    const session = { id: decodeSessionId(decodeOutcome(outcome).body), key }
    this.#sessions.push(session)
    this.#highestId = Math.max(this.#highestId, session.id)
    return session
  }

  opening(): { readonly key: Uint8Array; readonly frame: Uint8Array } {
    const key = this.#bytes(SESSION_KEY_BYTES)
    const numbers = { session: 0, sequence: 0, firstOutstanding: 0 }
    const own = { kind: 'openSession', sessionKey: key, operation: NOTHING } as const
    return { key, frame: this.#frameOf([encodeCommand({ ...own, ...numbers })]) }
  }

  /** A few requests of any kind; now and then some bytes are changed on the way. */
  any(): Uint8Array {
    const count = 1 + this.#dice.below(8)
    const writer = new ByteWriter()
    for (let i = 0; i < count; i++) writeRequest(writer, this.#request())
    const frame = writer.finish()
    if (this.#dice.below(8) !== 0) return frame
    for (let left = 1 + this.#dice.below(3); left > 0; left--) {
      frame[this.#dice.below(frame.length)] = this.#dice.below(256)
    }
    return frame
  }

  /**
   * More writes than a session keeps answers of, so that some are forgotten: the first one has an
   * extreme sequence.
   */
  flood(session: OwnSession): Uint8Array {
    const operation = encodeKvOperation({
      type: 'delete',
      key: Uint8Array.of(0),
      condition: { type: 'none' },
    })
    const first = this.#dice.pick(this.#dice.below(2) === 0 ? EXTREMES : EXTREMES.slice(-4))
    const isFalling = this.#dice.below(2) === 0
    const commands: Uint8Array[] = []
    for (let at = 0; at <= REPLIES_MAX + 1; at++) {
      const next = isFalling ? Math.max(0, first - at) : at
      const sequence = at === 0 ? first : next
      commands.push(this.#command(session, { sequence, firstOutstanding: 0 }, operation))
    }
    return this.#frameOf(commands)
  }

  #frameOf(commands: readonly Uint8Array[]): Uint8Array {
    const writer = new ByteWriter()
    for (const [requestId, command] of commands.entries()) {
      writeRequest(writer, { type: 'command', requestId, timeoutMs: 0, command })
    }
    return writer.finish()
  }

  #request(): Request {
    const requestId = this.#dice.pick(U32_EXTREMES)
    const timeoutMs = this.#dice.pick([0, 0, 0, ...U32_EXTREMES])
    if (this.#dice.below(4) === 0) {
      const consistency = this.#dice.pick(['linearizable', 'stale'] as const)
      return { type: 'query', requestId, timeoutMs, consistency, query: this.#query() }
    }
    return { type: 'command', requestId, timeoutMs, command: this.#anyCommand() }
  }

  #anyCommand(): Uint8Array {
    const numbers = { sequence: this.#number(), firstOutstanding: this.#number() }
    switch (this.#dice.below(12)) {
      case 0: {
        const session = { id: this.#number(), key: this.#bytes(SESSION_KEY_BYTES) }
        return this.#command(session, numbers, NOTHING, 'openSession')
      }
      case 1:
        return this.#command(this.#session(), numbers, NOTHING, 'closeSession')
      case 2:
        return this.#command(this.#session(), numbers, this.#keyed(), 'keyed')
      default:
        return this.#command(this.#session(), numbers, this.#operation())
    }
  }

  /** Written over an encoded one, because the encoder refuses some of these numbers. */
  #command(
    { id, key }: OwnSession,
    numbers: { readonly sequence: number; readonly firstOutstanding: number },
    operation: Uint8Array,
    kind: Command['kind'] = 'operation',
  ): Uint8Array {
    const zeros = { session: 0, sequence: 0, firstOutstanding: 0 }
    const bytes = encodeCommand({ kind, sessionKey: key, ...zeros, operation })
    for (const [name, value] of Object.entries({ session: id, ...numbers })) {
      const at = NUMBERS_AT[name as keyof typeof NUMBERS_AT]
      bytes.set(new ByteWriter(8).u64(value).finish(), at)
    }
    return bytes
  }

  /** Mostly its own; else one of another client, or none. */
  #session(): OwnSession {
    const { length } = this.#sessions
    if (length > 0 && this.#dice.below(8) !== 0) return this.#dice.pick(this.#sessions)
    const key = this.#dice.below(2) === 0 ? NO_SESSION_KEY : this.#bytes(SESSION_KEY_BYTES)
    return {
      id: this.#dice.below(4) === 0 ? this.#number() : this.#dice.below(2 * this.#highestId),
      key,
    }
  }

  /** An extreme, or one that others use now. */
  #number(): number {
    return this.#dice.below(2) === 0 ? this.#dice.pick(EXTREMES) : this.#dice.below(40)
  }

  #operation(): Uint8Array {
    const { dice, key, condition } = {
      dice: this.#dice,
      key: this.#key(),
      condition: this.#condition(),
    }
    if (dice.below(3) === 0) return encodeKvOperation({ type: 'delete', key, condition })
    return encodeKvOperation({ type: 'put', key, value: this.#value(), condition })
  }

  /** The hash of the operation is wrong on purpose now and then; then the gateway refuses it. */
  #keyed(): Uint8Array {
    const operation = this.#operation()
    const keyed = new Uint8Array(KEYED_HEADER_BYTES + operation.length)
    if (this.#isSmall) keyed.set(this.#bytes(KEYED_HEADER_BYTES / 2))
    else keyed[0] = this.#dice.below(4)
    keyed.set(sha256(operation), KEYED_HEADER_BYTES / 2)
    keyed.set(operation, KEYED_HEADER_BYTES)
    return keyed
  }

  #condition(): Condition {
    switch (this.#dice.below(6)) {
      case 0:
        return { type: 'value', value: this.#value() }
      case 1:
        return { type: 'revision', revision: this.#number() }
      case 2:
        return { type: 'absent' }
      case 3:
        return { type: 'exists' }
      default:
        return { type: 'none' }
    }
  }

  #query(): Uint8Array {
    if (this.#dice.below(2) === 0) return encodeKvQuery({ type: 'get', key: this.#key() })
    return encodeKvQuery({
      type: 'list',
      prefix: this.#dice.below(2) === 0 ? NOTHING : this.#key(),
      after: this.#dice.below(2) === 0 ? null : this.#key(),
      limit: Math.max(1, this.#dice.pick(U32_EXTREMES)),
      keysOnly: this.#dice.below(2) === 0,
    })
  }

  /** Few, so that they meet: the least and the greatest there are, and their neighbours. */
  #key(): Uint8Array {
    const { keyBytesMax } = GATEWAY_LIMITS
    const length = this.#dice.pick([1, 1, 1, 2, keyBytesMax - 1, keyBytesMax])
    return new Uint8Array(length).fill(this.#dice.pick([0, 1, 0x7f, 0x80, 0xff]))
  }

  #value(): Uint8Array {
    const { valueBytesMax } = GATEWAY_LIMITS
    const isLarge = !this.#isSmall && this.#dice.below(200) === 0
    const usual = this.#dice.pick(this.#isSmall ? SMALL_VALUE_BYTES : VALUE_BYTES)
    const length = isLarge ? valueBytesMax : usual
    return new Uint8Array(length).fill(this.#dice.below(256))
  }

  #bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#dice.below(256))
  }
}

function sha256(bytes: Uint8Array): Uint8Array {
  return createHash('sha256').update(bytes).digest()
}
