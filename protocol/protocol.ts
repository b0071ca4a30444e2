/**
 * The wire format between a client and any node, and the format of the commands that lie in the
 * log. What a command asks of the key-value machine is in kv/. Pure.
 *
 * A frame, here one binary WebSocket message, is a sequence of requests or answers, each
 * `u32 length, body`. Those of one event-loop turn share a frame, up to its limits. A request's
 * body is `u8 type, u32 requestId, ...`, an answer's likewise; answers come in any order. Integers
 * are big-endian, `bytes` is `u32 length` and the bytes.
 *
 *   1 command   u32 timeoutMs, rest = an encoded Command              -> result | error
 *   2 query     u32 timeoutMs, u8 consistency, rest = an encoded query -> result | error
 *   3 status                                                           -> json | error
 *   4 admin     bytes = name (ASCII), rest = JSON arguments            -> json | error
 *   5 watch     a WatchCursor (watch-protocol.ts)                      -> result | error
 *   6 unwatch   requestId is that of the watch or stream to cancel     -> error, as that request's answer
 *   7 turn      a ClaimRequest (kv/claims.ts); `unwatch` ends it too    -> result | error
 *   8 stream    u32 creditBytes, a WatchCursor (watch-protocol.ts)     -> any number of changes, then result | error
 *
 *   65 result   u64 index, rest = an encoded Outcome (command), the machine's answer (query), Changes (watch, stream) or a ClaimStatus
 *   66 error    JSON of an ErrorBody
 *   67 json     JSON
 *   68 leader   requestId 0, pushed on a leader change: JSON {leaderId, leaderUrl, term, clients, streams}. `clients`: the node's client count.
 *               `streams`: true if the node supports request 8. Every connection begins with this message
 *   69 changes  rest = Changes, pushed for a stream that stays open
 *
 * The client encodes a Command once, and the same bytes are sent, stored in the log and applied.
 * The one exception is the opening of a session, where the gateway fills in numbers that identify
 * the caller's address and connection. Every Command has this format:
 *
 *   u8 version (1), u8 kind, u64 session, 16 bytes session key, u64 sequence, u64 firstOutstanding, rest = operation
 *
 * kind 1 opens a session (session = sequence = 0): the body of the outcome is the session's id,
 * u64. The client draws the session key at random. Each later command of the session carries the
 * same key, because the id alone can be guessed. kind 2 is an operation of that session.
 * `firstOutstanding` is the lowest sequence the client has no answer for yet: replies below it may
 * be forgotten (thesis 6.3). kind 3 closes the session. kind 4 is an operation without a session
 * (id and key are zeros) that has an idempotency key: 32 bytes SHA-256 of that key, 32 bytes
 * SHA-256 of the request, then the operation. Its `sequence` is the number of moves (`time` entries
 * that sessions react to) that the accepting node had seen. If the command is applied two or more
 * moves later, it is not run, because its key may have been forgotten by then.
 */
import { advice, onCluster, type Text } from '../base/pure/advice.ts'
import { type CommandSpan, messageFields, receivedText } from './advice.ts'
import { ByteReader, ByteWriter, MalformedError, namesByCode, unknownCode } from './bytes.ts'
import { readClaimRequest, writeClaimRequest } from './kv/claims.ts'
import {
  LONG_APPENDED_BYTES_MAX,
  type ResultRefusal,
  TRANSACTION_ANSWER_BYTES_MAX,
} from './kv/results.ts'
import { readWatchCursor, writeWatchCursor } from './watch-protocol.ts'

export * from './kv/claims.ts'
export * from './kv/comparisons.ts'
export * from './kv/counters.ts'
export * from './kv/events.ts'
export * from './kv/expiry.ts'
export * from './kv/items.ts'
export * from './kv/keys.ts'
export * from './kv/kv-operations.ts'
export * from './kv/multi-key.ts'
export * from './kv/operation-table.ts'
export * from './kv/queries.ts'
export * from './kv/ranges.ts'
export * from './kv/results.ts'
export * from './watch-protocol.ts'

export const PROTOCOL_VERSION = 1

/**
 * The default size limits of a key and a value. A node can be configured with other limits, and
 * answers `too-large` when they are exceeded.
 */
export const KEY_BYTES_MAX = 4096
export const VALUE_BYTES_MAX = 1536 * 1024

/**
 * The WebSocket subprotocol; a browser that has a token offers a second one,
 * `token.<base64url token>`.
 */
export const SUBPROTOCOL = 'raft-p2p.v1'
export const TOKEN_SUBPROTOCOL_PREFIX = 'token.'
/**
 * An admin tool offers this subprotocol too, to get a reserved slot at a node that is at its
 * connection limit. It is only a marker: the handshake never selects it.
 */
export const OPERATOR_SUBPROTOCOL = 'raft-p2p.operator'
export const CLIENT_PATH = '/v1/client'
/**
 * The admin operation by which a client tells a node on its machine which leases to end as soon as
 * the client's process is gone. It needs only the role `write`, not `admin`.
 */
export const HOLD_LEASES = 'leases.hold'
/**
 * A node answers HOLD_LEASES with this if it sees the client's process, and otherwise with false.
 * Later requests may then list only the added and ended leases.
 */
export const HOLDS_CHANGES = 'changes'
/** The endpoint of encrypted links, both for nodes and for clients that know the topic. */
export const PEER_PATH = '/v1/peer'

export const ERROR_CODES = [
  'bad-request',
  'unauthorised',
  'forbidden-origin',
  'not-found',
  'compacted',
  'compare-failed',
  'too-large',
  'wrong-cluster',
  'overloaded',
  'no-leader',
  'not-founded',
  'closing',
  'timeout',
  'disk-full',
  'quota',
  'session-expired',
  'unsafe',
  'unsupported',
  'lock-lost',
  'unfinished',
  'internal',
] as const
export type ErrorCode = (typeof ERROR_CODES)[number]

/**
 * `retriable`: the same call may succeed later. `maybeApplied`: it may have taken effect in spite
 * of the error.
 */
export interface ErrorBody {
  readonly code: ErrorCode
  readonly message: string
  readonly retriable: boolean
  readonly maybeApplied: boolean
  /** The commands that `message` advises. */
  readonly commands?: readonly CommandSpan[]
  readonly leaderUrl?: string | null
  /**
   * The answering node reaches too few voters or, for a watch, has lost the leader. A prompt retry
   * can succeed only at another node.
   */
  readonly quorumLost?: boolean
  /** No member that the answering node reaches has an intact copy of the chunk of a `readChunk`. */
  readonly chunkLost?: boolean
  /** The cause of `no-leader` is a full disk, which no election or restart will end. */
  readonly diskFull?: boolean
}

/** The codes after which the same call may succeed later. */
const RETRIABLE: ReadonlySet<ErrorCode> = new Set([
  'overloaded',
  'no-leader',
  'not-founded',
  'closing',
  'timeout',
  'disk-full',
  'unsafe',
])

/**
 * Ends the message of an error after which nothing was applied. Clients search messages for this
 * text, so it must not change.
 */
export const UNCHANGED = 'nothing was changed'

export function errorBody(code: ErrorCode, message: Text, maybeApplied = false): ErrorBody {
  return { code, ...messageFields(message), retriable: RETRIABLE.has(code), maybeApplied }
}

/** Reads an untrusted value as an error. Returns null when it has no known code. */
export function errorBodyIn(value: unknown): ErrorBody | null {
  const given = value as Partial<ErrorBody> | null | undefined
  const code = ERROR_CODES.find((known) => known === given?.code)
  if (!given || code === undefined) return null
  return {
    code,
    ...messageFields(
      typeof given.message === 'string' ? receivedText(given.message, given.commands) : code,
    ),
    retriable: given.retriable === true,
    // If the field is missing, the safe assumption is that the call may have been applied.
    maybeApplied: given.maybeApplied !== false,
    ...(given.quorumLost === true ? { quorumLost: true } : {}),
    ...(given.diskFull === true ? { diskFull: true } : {}),
    ...(given.chunkLost === true ? { chunkLost: true } : {}),
  }
}

const REFUSALS: Readonly<Record<ResultRefusal, readonly [code: ErrorCode, message: Text]>> = {
  'too-long': [
    'too-large',
    `the value would have more than ${LONG_APPENDED_BYTES_MAX} bytes, or the queries of the transaction would return more than ${TRANSACTION_ANSWER_BYTES_MAX} bytes`,
  ],
  'not-a-number': [
    'bad-request',
    'increment needs a key that holds a decimal integer, and a sum that is a safe integer',
  ],
  'no-lease': ['not-found', 'there is no such lease: it has ended, or was never granted'],
  'too-many': [
    'too-large',
    'the limit is 10,000 keys for a lease or a range delete, and 131,072 leases',
  ],
  malformed: ['bad-request', 'the state machine does not know this operation'],
  claimed: [
    'bad-request',
    advice`this key is the claim of a caller of a lock or an election, and ends only with its lease: see \`${onCluster('lock break')}\``,
  ],
}

/** Returns the error for a refusal in a result of the key-value machine. */
export function errorOfRefusal(refused: ResultRefusal): ErrorBody {
  const [code, message] = REFUSALS[refused]
  return errorBody(code, advice`${message}; ${UNCHANGED}`)
}

/** Returns the error for a watch from a revision that is no longer in the history. */
export function compacted(from: number, firstRevision: number): ErrorBody {
  const way = 'watch with `initial` to go on from the present values'
  return errorBody(
    'compacted',
    `the changes from revision ${from} on are no longer in the history, the first one left is ${firstRevision}: ${way}`,
  )
}

/** Returns the revision from which a watch can go on after that error, or null for any other. */
export function firstRevisionLeft(error: unknown): number | null {
  const { code, message = '' } = (error ?? {}) as { code?: string; message?: string }
  return (code === 'compacted' && Number(/first one left is (\d+)/.exec(message)?.[1])) || null
}

// --- requests and answers ------------------------------------------------------------------------

export type Consistency = 'linearizable' | 'stale'

export const REQUESTS = {
  command: { code: 1 },
  query: { code: 2 },
  status: { code: 3 },
  admin: { code: 4 },
  watch: { code: 5 },
  unwatch: { code: 6 },
  /** Long-polls a claim's status. */
  turn: { code: 7 },
  /** A client sends this only to a node whose `leader` message has `streams: true`. */
  stream: { code: 8 },
}
const ANSWERS = {
  result: { code: 65 },
  error: { code: 66 },
  json: { code: 67 },
  leader: { code: 68 },
  changes: { code: 69 },
}
const REQUEST_TYPES = namesByCode(REQUESTS)
const ANSWER_TYPES = namesByCode(ANSWERS)

/** Appends one length-prefixed request to a frame under construction. */
export function writeRequest(writer: ByteWriter, request: Request): void {
  const start = writer.length
  writer.u32(0).u8(REQUESTS[request.type].code).u32(request.requestId)
  writeRequestBody(writer, request)
  writer.patchU32(start, writer.length - start - 4)
}

/**
 * Writes the same bytes as `writeRequest` with an encoded command, without allocating an array for
 * the command.
 */
export function writeCommandRequest(
  writer: ByteWriter,
  request: { readonly requestId: number; readonly timeoutMs: number; readonly command: Command },
): void {
  const start = writer.length
  writer.u32(0).u8(REQUESTS.command.code).u32(request.requestId).u32(request.timeoutMs)
  writeCommand(writer, request.command)
  writer.patchU32(start, writer.length - start - 4)
}

function writeRequestBody(writer: ByteWriter, request: Request): ByteWriter {
  switch (request.type) {
    case 'command':
      return writer.u32(request.timeoutMs).raw(request.command)
    case 'query': {
      const isStale = request.consistency === 'stale' ? 1 : 0
      return writer.u32(request.timeoutMs).u8(isStale).raw(request.query)
    }
    case 'status':
    case 'unwatch':
      return writer
    case 'admin':
      return writer.bytes(request.name).raw(request.json)
    case 'watch':
      return writeWatchCursor(writer, request.cursor)
    case 'stream':
      return writeWatchCursor(writer.u32(request.creditBytes), request.cursor)
    case 'turn':
      return writeClaimRequest(writer, request.claim)
  }
}

export function writeAnswer(writer: ByteWriter, answer: Answer): void {
  const start = writer.length
  writer.u32(0).u8(ANSWERS[answer.type].code).u32(answer.requestId)
  writeAnswerBody(writer, answer)
  writer.patchU32(start, writer.length - start - 4)
}

function writeAnswerBody(writer: ByteWriter, answer: Answer): ByteWriter {
  switch (answer.type) {
    case 'result':
      return writer.u64(answer.index).raw(answer.body)
    case 'changes':
      return writer.raw(answer.body)
    case 'error':
    case 'json':
    case 'leader':
      return writer.raw(answer.json)
  }
}

/** Splits a frame into requests. The bytes in them are views of `frame`. Throws MalformedError. */
export function readRequests(frame: Uint8Array): Request[] {
  return split(frame, readRequest)
}

/** Splits a frame into answers. The bytes in them are views of `frame`. Throws MalformedError. */
export function readAnswers(frame: Uint8Array): Answer[] {
  return split(frame, readAnswer)
}

function split<T>(frame: Uint8Array, read: (reader: ByteReader) => T): T[] {
  const reader = new ByteReader(frame)
  const found: T[] = []
  while (reader.remaining > 0) found.push(read(reader.part()))
  return found
}

function readRequest(reader: ByteReader) {
  const code = reader.u8()
  const requestId = reader.u32()
  const type = REQUEST_TYPES.get(code)
  switch (type) {
    case 'command':
      return { type, requestId, timeoutMs: reader.u32(), command: reader.rest() }
    case 'query': {
      const timeoutMs = reader.u32()
      const consistency: Consistency = reader.flag() ? 'stale' : 'linearizable'
      return { type, requestId, timeoutMs, consistency, query: reader.rest() }
    }
    case 'status':
      reader.end()
      return { type, requestId }
    case 'unwatch':
      reader.end()
      return { type, requestId }
    case 'watch':
      // The node answers with Changes as soon as there are any, or after a few seconds.
      return { type, requestId, cursor: readWatchCursor(reader) }
    case 'stream':
      return { type, requestId, creditBytes: reader.u32(), cursor: readWatchCursor(reader) }
    case 'turn':
      return { type, requestId, claim: readClaimRequest(reader) }
    case 'admin':
      return { type, requestId, name: reader.bytes(), json: reader.rest() }
    case undefined:
      throw new MalformedError(`unknown request type ${code} in a client's WebSocket message`)
  }
}

function readAnswer(reader: ByteReader) {
  const code = reader.u8()
  const requestId = reader.u32()
  const type = ANSWER_TYPES.get(code)
  switch (type) {
    case 'result':
      return { type, requestId, index: reader.u64(), body: reader.rest() }
    case 'changes':
      return { type, requestId, body: reader.rest() }
    case 'error':
    case 'json':
      return { type, requestId, json: reader.rest() }
    case 'leader':
      if (requestId !== 0)
        throw new MalformedError(
          `a node's message that names the leader must have request id 0, but has ${requestId}`,
        )
      return { type, requestId, json: reader.rest() }
    case undefined:
      throw unknownCode('answer type', code)
  }
}

/** A client's request. `unwatch` cancels the long poll that has the same request id. */
export type Request = Readonly<ReturnType<typeof readRequest>>
export type Answer = Readonly<ReturnType<typeof readAnswer>>

// --- commands ------------------------------------------------------------------------------------

/**
 * `code`: the second byte of a command, never given to another kind. `level`: the feature level
 * (docs/reference/compatibility.md) from which every member can apply it.
 */
const COMMANDS = {
  openSession: { code: 1, level: 1 },
  operation: { code: 2, level: 1 },
  closeSession: { code: 3, level: 1 },
  keyed: { code: 4, level: 1 },
} as const
const COMMAND_KINDS = namesByCode(COMMANDS)

export interface Command {
  readonly kind: keyof typeof COMMANDS
  /**
   * The id of the session. In `openSession` the gateway sets it to a number for the caller's
   * address, and `sequence` to one for its connection.
   */
  readonly session: number
  /** SESSION_KEY_BYTES random bytes. Only the client that opened the session knows them. */
  readonly sessionKey: Uint8Array
  readonly sequence: number
  readonly firstOutstanding: number
  /**
   * The operation that the state machine applies. In a `keyed` command this field begins with two
   * hashes. It is empty in the other kinds.
   */
  readonly operation: Uint8Array
}

/**
 * The size of the two hashes in front of a `keyed` operation: that of the idempotency key, and that
 * of the request.
 */
export const KEYED_HEADER_BYTES = 32 + 32
/**
 * The highest sequence. The state stores sequence + 1 when it drops a reply, and that must be a
 * safe integer too.
 */
export const SEQUENCE_MAX = Number.MAX_SAFE_INTEGER - 1
export const SESSION_KEY_BYTES = 16
/** The session key of commands that belong to no session. */
export const NO_SESSION_KEY = new Uint8Array(SESSION_KEY_BYTES)
/**
 * The size of a command's header: version, kind, session, session key, sequence, firstOutstanding.
 */
export const COMMAND_HEADER_BYTES = 1 + 1 + 8 + SESSION_KEY_BYTES + 8 + 8

export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter(COMMAND_HEADER_BYTES + command.operation.length)
  writeCommand(writer, command)
  return writer.finish()
}

/** Returns the kind of an encoded command, without decoding the rest. */
export function kindOfCommand(bytes: Uint8Array): Command['kind'] | undefined {
  return COMMAND_KINDS.get(bytes[1] ?? 0)
}

export function writeCommand(writer: ByteWriter, command: Command): void {
  if (command.sessionKey.length !== SESSION_KEY_BYTES) {
    throw new MalformedError(
      `a session key must have ${SESSION_KEY_BYTES} bytes, but has ${command.sessionKey.length}`,
    )
  }
  checkSequence(command.sequence)
  writer.u8(PROTOCOL_VERSION).u8(COMMANDS[command.kind].code)
  writer.u64(command.session).raw(command.sessionKey)
  writer.u64(command.sequence).u64(command.firstOutstanding).raw(command.operation)
}

/** `sessionKey` and `operation` are views of the input. Throws MalformedError. */
export function decodeCommand(bytes: Uint8Array): Command {
  return commandFrom(new ByteReader(bytes))
}

/** Like `decodeCommand`, for the remaining bytes of a reader. */
export function commandFrom(reader: ByteReader): Command {
  const version = reader.u8()
  if (version !== PROTOCOL_VERSION)
    throw new MalformedError(
      `unknown command version ${version}: an encoded command must have version ${PROTOCOL_VERSION}`,
    )
  const kind = COMMAND_KINDS.get(reader.u8())
  if (kind === undefined) throw unknownCode('command kind')
  const session = reader.u64()
  const sessionKey = reader.raw(SESSION_KEY_BYTES)
  const sequence = reader.u64()
  checkSequence(sequence)
  const firstOutstanding = reader.u64()
  const operation = reader.rest()
  if (!isWhole(kind, operation.length)) {
    throw new MalformedError(
      `an encoded command of kind ${kind} cannot have an operation of ${operation.length} bytes`,
    )
  }
  return { kind, session, sessionKey, sequence, firstOutstanding, operation }
}

const SEQUENCE_TOO_HIGH = `the sequence number of a write must be at most ${SEQUENCE_MAX}, but is larger`

/**
 * The gateway and the state machine refuse the same sequence numbers, because both decode commands
 * here.
 */
function checkSequence(sequence: number): void {
  if (sequence > SEQUENCE_MAX) throw new MalformedError(SEQUENCE_TOO_HIGH)
}

function isWhole(kind: Command['kind'], operationBytes: number): boolean {
  switch (kind) {
    case 'operation':
      return operationBytes > 0
    case 'keyed':
      return operationBytes > KEYED_HEADER_BYTES
    case 'openSession':
    case 'closeSession':
      return operationBytes === 0
  }
}

/**
 * What the state machine applies, without the hashes of a `keyed` command; null when the command
 * carries no operation.
 */
export function operationOf({ kind, operation }: Command): Uint8Array | null {
  switch (kind) {
    case 'operation':
      return operation
    case 'keyed':
      return operation.subarray(KEYED_HEADER_BYTES)
    case 'openSession':
    case 'closeSession':
      return null
  }
}

/**
 * The feature level from which every member knows this kind of command. Its operation may need a
 * higher one.
 */
export function levelOfCommand({ kind }: Command): number {
  return COMMANDS[kind].level
}

/**
 * The session layer's answer to a command. `done`: `body` is the state machine's result (the id of
 * a session that was opened, nothing for close). `expired`: there is no session with this id and
 * key, the command was not run now and may have run before. `forgotten`: a repeat whose reply the
 * cluster no longer keeps, because the client had received it or because replies took too much
 * memory. A keyed command is refused with `conflict` if its idempotency key came with another
 * request before, with `full` if no more keys can be remembered, and with `expired` if it arrives
 * so late that it may have run and been forgotten.
 */
export interface Outcome {
  readonly status: 'done' | 'expired' | 'forgotten' | 'conflict' | 'full'
  readonly body: Uint8Array
}

const OUTCOMES = ['done', 'expired', 'forgotten', 'conflict', 'full'] as const

export function encodeOutcome(outcome: Outcome): Uint8Array {
  return new ByteWriter(1 + outcome.body.length)
    .u8(OUTCOMES.indexOf(outcome.status))
    .raw(outcome.body)
    .finish()
}

/** `body` is a view of the input. Throws MalformedError. */
export function decodeOutcome(bytes: Uint8Array): Outcome {
  const reader = new ByteReader(bytes)
  const status = OUTCOMES[reader.u8()]
  if (status === undefined) throw unknownCode('outcome of a command')
  return { status, body: reader.rest() }
}

export function encodeSessionId(id: number): Uint8Array {
  return new ByteWriter(8).u64(id).finish()
}

/** The body of the outcome of `openSession`. Throws MalformedError. */
export function decodeSessionId(body: Uint8Array): number {
  const reader = new ByteReader(body)
  const id = reader.u64()
  reader.end()
  return id
}
