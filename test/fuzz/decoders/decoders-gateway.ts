/**
 * The decoders of the gateway: request targets, headers, access, sizes, frames of clients, and the
 * machine behind them.
 */
import { EventEmitter } from 'node:events'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import * as fc from 'fast-check'
import * as assert from 'uvu/assert'
import type { WebSocket } from 'ws'
import { type Caller, createClaims } from '../../../node/gateway/access/access.ts'
import { readHeldLeases } from '../../../node/gateway/access/lease-holders.ts'
import { etagOf, readStatus, writeCondition } from '../../../node/gateway/http/routes/conditions.ts'
import { problemOf } from '../../../node/gateway/http/wire/problem.ts'
import {
  decodePercent,
  parseTarget,
  type Target,
  wordOf,
} from '../../../node/gateway/http/wire/request-target.ts'
import { GATEWAY_LIMITS } from '../../../node/gateway/limits.ts'
import { ReadScheduler } from '../../../node/gateway/requests/read-scheduler.ts'
import { Refusal } from '../../../node/gateway/requests/refusal.ts'
import {
  checkCommand,
  checkQuery,
  KEY_VALUE_CHECKS,
} from '../../../node/gateway/requests/request-checks.ts'
import type { RevisionSet } from '../../../node/gateway/requests/revision-sets.ts'
import { Clients } from '../../../node/gateway/ws/clients.ts'
import { readCommand } from '../../../node/state/applied-state.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { parseTransaction } from '../../../protocol/kv/kv-json.ts'
import { toTransaction } from '../../../protocol/kv/transaction.ts'
import {
  type Answer,
  type Condition,
  encodeCommand,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  type KvOperation,
  type KvQuery,
  RESULTS,
  readAnswers,
  SEQUENCE_MAX,
  writeRequest,
} from '../../../protocol/protocol.ts'
import { kvOperation, kvQuery } from '../../support/kv-codecs.ts'
import { LocalService } from '../../support/local-service.ts'
import { SESSION_KEY } from '../../support/session-key.ts'
import { bytes, u64 } from '../arbitraries.ts'
import { command } from './decoders-client.ts'
import { anyText } from './mutations.ts'
import { type AnyRow, always, guard, orNull, row, throwing } from './rows.ts'

const percent = (all: Uint8Array): string =>
  [...all].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')

const escaped = (name: string): string => name.replace(/[%&=+]/g, encodeURIComponent)

// --- targets and headers -------------------------------------------------------------------------

const word = fc.string({ unit: fc.constantFrom(...'abcz019._-/%'), maxLength: 8 })

/** Only texts come out of Node's parser of headers. */
function headersOf(value: unknown): IncomingHttpHeaders {
  const fields = Object.entries(typeof value === 'object' && value !== null ? value : {})
  return Object.fromEntries(fields.filter(([, one]) => typeof one === 'string'))
}

const headerText = fc.oneof(
  fc.constantFrom(
    '*',
    '"17"',
    'W/"17"',
    '"0"',
    '"99999999999999999"',
    '17',
    '""',
    '"1", "2"',
    ' * ',
  ),
  fc.constantFrom(
    'http://localhost:7700',
    'https://evil',
    'null',
    'localhost:7700',
    '[::1]',
    '1.2.3.4',
  ),
  fc.constantFrom('Bearer token-write', 'bearer x', 'Basic x', 'raft-p2p.v1, token.token-read'),
  anyText,
)
const HEADERS = [
  'if-match',
  'if-none-match',
  'origin',
  'host',
  'authorization',
  'upgrade',
  'sec-websocket-protocol',
  'via',
  'x-forwarded-for',
]
const headers = fc.dictionary(fc.constantFrom(...HEADERS), headerText, {
  maxKeys: 5,
  noNullPrototype: true,
})

const writeHeaders: fc.Arbitrary<Condition | RevisionSet> = fc.oneof(
  fc.record({ type: fc.constantFrom('none' as const, 'absent' as const, 'exists' as const) }),
  fc.record({ type: fc.constant('revision' as const), revision: u64 }),
)

function headersFor(condition: Condition | RevisionSet): IncomingHttpHeaders {
  if ('revisions' in condition) {
    const tags = condition.revisions
      .filter((revision) => revision > 0)
      .map(etagOf)
      .join(', ')
    if (condition.type === 'oneOf') return { 'if-match': tags }
    return { 'if-none-match': tags, ...(condition.revisions.includes(0) && { 'if-match': '*' }) }
  }
  if (condition.type === 'absent') return { 'if-none-match': '*' }
  if (condition.type === 'exists') return { 'if-match': '*' }
  return condition.type === 'revision' ? { 'if-match': etagOf(condition.revision) } : {}
}

const claimOf = createClaims({
  tokens: { read: 'token-read', write: 'token-write', admin: '' },
  requireToken: false,
  hosts: ['node.example', '10.0.0.1', '::2'],
})

function callerOf(value: unknown) {
  const { remoteAddress, ...rest } = (typeof value === 'object' && value !== null ? value : {}) as {
    remoteAddress?: unknown
  }
  const address = typeof remoteAddress === 'string' ? remoteAddress : '127.0.0.1'
  const socket = { remoteAddress: address }
  const request = { httpVersion: '1.1', headers: headersOf(rest), socket }
  const claim = claimOf(request as unknown as IncomingMessage)
  if (!(claim instanceof Refusal)) return { ok: true as const, value: claim.caller }
  assert.ok(JSON.parse(problemOf(claim).text).code === claim.body.code)
  return { ok: false as const }
}

const HTTP: readonly AnyRow[] = [
  row<string, Target>({
    name: 'request target',
    covers: ['node/gateway/http/wire/request-target.ts#parseTarget'],
    kind: 'text',
    values: fc
      .record({
        path: word.map((text) => `/${text}`),
        query: fc.dictionary(fc.string({ unit: fc.constantFrom(...'abc'), maxLength: 3 }), bytes, {
          maxKeys: 3,
          noNullPrototype: true,
        }),
      })
      .map(({ path, query }) => ({ path, query: new Map(Object.entries(query)) })),
    encode: ({ path, query }) =>
      query.size === 0
        ? path
        : `${path}?${[...query].map(([name, one]) => `${escaped(name)}=${percent(one)}`).join('&')}`,
    decode: throwing(parseTarget, Refusal),
    sound: (target) => {
      assert.match(target.path, /^\/[^?]*$/)
      for (const name of target.query.keys()) assert.ok((wordOf(target, name) ?? '').length <= 64)
    },
    noise: fc
      .array(fc.constantFrom('/', '?', '&', '=', '%', '%4', '%41', '%ff', '+', 'a', '\u00e9'), {
        maxLength: 14,
      })
      .map((parts) => `/${parts.join('')}`),
  }),
  row<string, Uint8Array>({
    name: 'percent-encoded bytes',
    covers: ['node/gateway/http/wire/request-target.ts#decodePercent'],
    kind: 'text',
    values: bytes,
    encode: percent,
    decode: throwing((text) => decodePercent(text, 'path'), Refusal),
    sound: (decoded, text) => {
      const escapes = text.match(/%[0-9a-f]{2}/gi)?.length ?? 0
      assert.match(text, /^(%[0-9a-f]{2}|[\0-$&-~])*$/i)
      assert.is(decoded.length, text.length - 2 * escapes)
    },
  }),
  row<unknown, Condition | RevisionSet>({
    name: 'condition of a write',
    covers: ['node/gateway/http/routes/conditions.ts#writeCondition'],
    kind: 'json',
    values: writeHeaders,
    encode: headersFor,
    decode: throwing((value) => writeCondition(headersOf(value)), Refusal),
    noise: headers,
  }),
  row<unknown, number>({
    name: 'condition of a read',
    covers: ['node/gateway/http/routes/conditions.ts#readStatus'],
    kind: 'json',
    values: fc.constant(304),
    encode: () => ({ 'if-none-match': 'W/"3", "17"' }),
    decode: always((value) => readStatus(headersOf(value), 17)),
    sound: (status) => assert.ok([200, 304, 412].includes(status)),
    again: 'no',
    noise: headers,
  }),
  row<unknown, Caller>({
    name: 'caller of a request',
    covers: ['node/gateway/access/access.ts#createClaims'],
    kind: 'json',
    values: fc
      .constantFrom('read' as const, 'write' as const)
      .map((role) => ({ role, origin: null })),
    encode: ({ role }) => ({ authorization: `Bearer token-${role}`, remoteAddress: '9.9.9.9' }),
    decode: callerOf,
    // The role alone says nothing of where the call came from.
    shown: ({ role }) => role,
    sound: (caller, value) => {
      // A role without a token belongs to this machine alone, and is never the one of an
      // administrator.
      assert.is.not(caller.role, 'admin')
      const { authorization, via } = headersOf(value)
      if (authorization === undefined && via !== undefined) {
        assert.match(String(headersOf(value)['sec-websocket-protocol']), /token\.token-/)
      }
    },
    again: 'no',
    noise: fc
      .tuple(headers, fc.constantFrom('127.0.0.1', '::1', '9.9.9.9', '::ffff:127.0.0.1'))
      .map(([all, remoteAddress]) => ({ ...all, remoteAddress })),
  }),
]

// --- what a client sends -------------------------------------------------------------------------

const LIMITS = { keyBytesMax: 30, valueBytesMax: 30, stepsMax: 30 }

const sequence = fc.nat({ max: SEQUENCE_MAX })
const written = fc
  .record({ operation: kvOperation, session: u64, sequence })
  .map(({ operation, session, sequence }) =>
    encodeCommand({
      kind: 'operation',
      session,
      sessionKey: SESSION_KEY,
      sequence,
      firstOutstanding: 0,
      operation: encodeKvOperation(operation),
    }),
  )

const refusedBy = (check: (input: Uint8Array) => unknown) => (input: Uint8Array) =>
  check(input) === null ? { ok: true as const, value: input } : { ok: false as const }

const queried = kvQuery.map((query) => encodeKvQuery(query))

/** What is sent in one frame: requests, two of them with bodies that are none. */
const frames = fc
  .array(fc.oneof(written, queried, bytes), { minLength: 1, maxLength: 5 })
  .map((all) => {
    const writer = new ByteWriter()
    for (const [at, body] of all.entries()) {
      const requestId = at + 1
      writeRequest(writer, { type: 'command', requestId, timeoutMs: 0, command: body })
      writeRequest(writer, {
        type: 'query',
        requestId,
        timeoutMs: 1,
        consistency: 'stale',
        query: body,
      })
      writeRequest(writer, { type: 'status', requestId })
      writeRequest(writer, { type: 'admin', requestId, name: body, json: body })
      const place = { from: at, skip: 0, target: body }
      const cursor = { ...place, isKey: false, hasPrevious: false, isBrief: false }
      writeRequest(writer, { type: 'stream', requestId, creditBytes: 4096, cursor })
      writeRequest(writer, { type: 'unwatch', requestId })
    }
    return writer.finish()
  })

/** A socket that keeps what it is given. */
class TakingSocket extends EventEmitter {
  bufferedAmount = 0
  readonly sent: Uint8Array[] = []
  readonly closed: number[] = []
  send(frame: Uint8Array): void {
    this.sent.push(frame)
  }
  close(code: number): void {
    this.closed.push(code)
  }
  terminate(): void {
    this.closed.push(1006)
  }
}

/** Never answers, so that nothing of one example is left for the next. */
class SilentService extends LocalService {
  override request(): () => void {
    return () => {}
  }
}

/** Returns the answers of one turn; a frame that is none closes the socket. */
function served(frame: Uint8Array) {
  const reads = new ReadScheduler(GATEWAY_LIMITS, () => 0)
  const clients = new Clients(new SilentService(), GATEWAY_LIMITS, KEY_VALUE_CHECKS, reads)
  const socket = new TakingSocket()
  const admitted = { role: 'write', origin: '127.0.0.1' } as const
  clients.accept(socket as unknown as WebSocket, admitted)
  socket.emit('message', Buffer.from(frame.buffer, frame.byteOffset, frame.length), true)
  const { closed, sent } = socket
  clients.close()
  const answers: Answer[] = sent.flatMap((one) => readAnswers(one))
  if (closed.includes(1002)) return { ok: false as const }
  return { ok: true as const, value: answers.length }
}

const operand = fc.constantFrom({ value: 'a' }, { valueBase64: '/w==' })
const transactionJson = fc
  .record({
    compare: fc.array(
      operand.map((value) => ({ key: 'a', target: 'value', op: '<', ...value })),
      { maxLength: 2 },
    ),
    steps: fc.subarray([
      { op: 'put', key: 'a', value: '1', mediaType: 'text/plain' },
      { op: 'increment', key: 'b', by: -5 },
      { op: 'deleteRange', from: 'c', to: 'd' },
      { op: 'list', prefix: 'e', limit: 7 },
    ]),
  })
  .map(({ compare, steps }) => JSON.parse(JSON.stringify({ compare, else: steps })))

type HeldLeases = NonNullable<ReturnType<typeof readHeldLeases>>
const count = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
const heldLease = fc.record({ lease: count, others: fc.array(count, { maxLength: 3 }) })

const CLIENTS: readonly AnyRow[] = [
  row<unknown, unknown>({
    name: 'transaction as JSON',
    covers: ['protocol/kv/kv-json.ts#parseTransaction'],
    kind: 'json',
    values: transactionJson,
    encode: (json) => json,
    // What it accepts must have an encoding.
    decode: throwing((json) => {
      encodeMultiKeyOperation(toTransaction(parseTransaction(json)))
      return json
    }, MalformedError),
  }),
  row<Uint8Array, Uint8Array>({
    name: 'command at the boundary',
    covers: ['node/gateway/requests/request-checks.ts#checkCommand'],
    kind: 'bytes',
    values: command
      .filter(({ kind }) => kind === 'openSession' || kind === 'closeSession')
      .map(encodeCommand),
    encode: (all) => all,
    decode: refusedBy((input) => {
      const checked = checkCommand(input, LIMITS)
      return 'code' in checked ? checked : null
    }),
    noise: written,
    // What passes must be a command for the replica behind it.
    sound: (accepted) => assert.ok(readCommand(accepted)),
    again: 'bytes',
  }),
  row<Uint8Array, Uint8Array>({
    name: 'query at the boundary',
    covers: ['node/gateway/requests/request-checks.ts#checkQuery'],
    kind: 'bytes',
    values: fc.constant(encodeKvQuery({ type: 'get', key: new Uint8Array(3) })),
    encode: (all) => all,
    decode: refusedBy((input) => checkQuery(input, LIMITS)),
    noise: queried,
    // What passes must be a query for the machine behind it.
    sound: (accepted) => void new KvMachine().query(accepted),
    again: 'bytes',
  }),
  row<Uint8Array, Uint8Array>({
    name: 'command in the log',
    covers: ['node/state/applied-state.ts#readCommand'],
    kind: 'bytes',
    values: command.map(encodeCommand),
    encode: (all) => all,
    decode: guard((bytes) => readCommand(bytes) !== null),
    noise: written,
    again: 'bytes',
  }),
  row<Uint8Array, KvOperation | null>({
    name: 'operation of the machine',
    covers: ['node/state/kv/kv.ts'],
    kind: 'bytes',
    values: kvOperation,
    encode: (operation) => encodeKvOperation(operation as KvOperation),
    decode: always((input) => {
      // Each operation has an answer of its own. All of them begin alike.
      const [status = RESULTS.length] = new KvMachine().apply(input)
      assert.ok(status < RESULTS.length)
      return null
    }),
    shown: () => 'answered',
    again: 'no',
  }),
  row<Uint8Array, KvQuery | null>({
    name: 'query of the machine',
    covers: ['node/state/kv/kv.ts'],
    kind: 'bytes',
    values: kvQuery,
    encode: (query) => encodeKvQuery(query as KvQuery),
    decode: throwing((input) => {
      new KvMachine().query(input)
      return null
    }, MalformedError),
    shown: () => 'answered',
    again: 'no',
  }),
  row<unknown, HeldLeases>({
    name: 'leases that end with a process',
    covers: ['node/gateway/access/lease-holders.ts#readHeldLeases'],
    kind: 'json',
    values: fc.record({
      pid: count,
      held: fc.array(heldLease, { maxLength: 3 }),
      ended: fc.option(fc.array(count, { maxLength: 3 })),
    }),
    encode: ({ pid, held, ended }) => ({
      pid,
      ended,
      leases: held.map(({ lease, others }) => [lease, ...others]),
    }),
    decode: orNull(readHeldLeases),
  }),
  row<Uint8Array, unknown>({
    name: 'frame of a client',
    covers: ['node/gateway/ws/client-connection.ts'],
    kind: 'bytes',
    values: frames,
    // Node's own sockets and timers ask for some.
    bufferBytesMax: 1 << 16,
    encode: (frame) => frame as Uint8Array,
    decode: served,
    shown: () => 'served',
    again: 'no',
    noise: frames,
  }),
]

export const GATEWAY_DECODERS: readonly AnyRow[] = [...HTTP, ...CLIENTS]
