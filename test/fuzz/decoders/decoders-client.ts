/**
 * The decoders of `client/`: the wire format, its reader, addresses, and the lines of the shell.
 */
import * as fc from 'fast-check'
import * as assert from 'uvu/assert'
import { UsageError } from '../../../base/command-error.ts'
import { encodeJson } from '../../../base/json.ts'
import { decodeIfUtf8, LineReader, unquote, wordFor } from '../../../cli/output/words.ts'
import { findCommand, loadLineReaders } from '../../../cli/shell/dispatch.ts'
import { Addresses, clientUrl } from '../../../client/connection/addresses.ts'
import { ByteReader, ByteWriter, equalBytes, MalformedError } from '../../../protocol/bytes.ts'
import { readResult } from '../../../protocol/calls.ts'
import { RaftError } from '../../../protocol/errors.ts'
import {
  type Answer,
  type Command,
  decodeChanges,
  decodeCommand,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeOutcome,
  encodeSessionId,
  formatPosition,
  parsePosition,
  type Request,
  readAnswers,
  readRequests,
  SEQUENCE_MAX,
  type WatchPosition,
  writeAnswer,
  writeRequest,
} from '../../../protocol/protocol.ts'
import { answer, frameOf, request } from '../../support/client-messages.ts'
import { codePoint } from '../../support/code-point.ts'
import { changes, encodeEvents, KV_CODECS } from '../../support/kv-codecs.ts'
import { OTHER_KEY, SESSION_KEY } from '../../support/session-key.ts'
import { projectFiles, read } from '../../tidy/source.ts'
import { bytes, u32, u64, url } from '../arbitraries.ts'
import { type AnyRow, orNull, row, throwing } from './rows.ts'

const ENCODER = new TextEncoder()
const PROTOCOL = 'protocol/protocol.ts'
const KV_FILES = projectFiles().filter((path) => path.startsWith('protocol/kv/'))

/** `path#name` of the function of protocol/kv/ that has this name. */
function exportsNamed(name: string): string[] {
  return KV_FILES.filter((path) => read(path).includes(`export function ${name}(`)).map(
    (path) => `${path}#${name}`,
  )
}

const some = fc.uint8Array({ minLength: 1, maxLength: 40 })

// --- the wire format -----------------------------------------------------------------------------

const sequence = fc.nat({ max: SEQUENCE_MAX })
const sessionKey = fc.constantFrom(SESSION_KEY, SESSION_KEY, SESSION_KEY, OTHER_KEY)

const lineReaders = await loadLineReaders()

export const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record({
    kind: fc.constantFrom('openSession' as const, 'closeSession' as const),
    session: u64,
    sessionKey,
    sequence,
    firstOutstanding: u64,
    operation: fc.constant(new Uint8Array(0)),
  }),
  fc.record({
    kind: fc.constant('operation' as const),
    session: u64,
    sessionKey,
    sequence,
    firstOutstanding: u64,
    operation: some,
  }),
  fc.record({
    kind: fc.constant('keyed' as const),
    session: u64,
    sessionKey,
    sequence,
    firstOutstanding: u64,
    // Few keys and few requests, so that they meet.
    operation: fc
      .tuple(fc.nat(2), fc.nat(1), some)
      .map(([key, request, operation]) =>
        Uint8Array.from([
          ...new Uint8Array(32).fill(key),
          ...new Uint8Array(32).fill(request),
          ...operation,
        ]),
      ),
  }),
)

const WIRE: readonly AnyRow[] = [
  row<Uint8Array, Request[]>({
    name: 'requests',
    covers: [
      `${PROTOCOL}#readRequests`,
      'protocol/watch-protocol.ts#readWatchCursor',
      'protocol/kv/claims.ts#readClaimRequest',
    ],
    kind: 'bytes',
    values: fc.array(request, { maxLength: 6 }),
    encode: (all) => frameOf(all, writeRequest),
    decode: throwing(readRequests, MalformedError),
    again: 'bytes',
  }),
  row<string, WatchPosition>({
    name: 'the cursor of a watch',
    covers: ['protocol/watch-protocol.ts#parsePosition'],
    kind: 'text',
    values: fc.record({
      from: fc.integer({ min: 1, max: 10 ** 15 - 1 }),
      skip: fc.nat(10 ** 9 - 1),
    }),
    encode: formatPosition,
    decode: orNull(parsePosition),
    shown: formatPosition,
  }),
  row<Uint8Array, Answer[]>({
    name: 'answers',
    covers: [`${PROTOCOL}#readAnswers`],
    kind: 'bytes',
    values: fc.array(answer, { maxLength: 6 }),
    encode: (all) => frameOf(all, writeAnswer),
    decode: throwing(readAnswers, MalformedError),
    again: 'bytes',
  }),
  row<Uint8Array, Command>({
    name: 'command',
    covers: [`${PROTOCOL}#decodeCommand`],
    kind: 'bytes',
    values: command,
    encode: encodeCommand,
    decode: throwing(decodeCommand, MalformedError),
    again: 'bytes',
  }),
  row({
    name: 'outcome',
    covers: [`${PROTOCOL}#decodeOutcome`],
    kind: 'bytes',
    values: fc.record({
      status: fc.constantFrom('done' as const, 'expired' as const, 'forgotten' as const),
      body: bytes,
    }),
    encode: encodeOutcome,
    decode: throwing(decodeOutcome, MalformedError),
    again: 'bytes',
  }),
  row<Uint8Array, number>({
    name: 'id of an opened session',
    covers: [`${PROTOCOL}#decodeSessionId`],
    kind: 'bytes',
    values: u64,
    encode: encodeSessionId,
    decode: throwing(decodeSessionId, MalformedError),
    again: 'bytes',
  }),
  row<Uint8Array, unknown>({
    name: 'the result of a function of a defined machine',
    covers: ['protocol/calls.ts#readResult'],
    kind: 'bytes',
    inner: 'json',
    values: fc.jsonValue(),
    encode: (value) => encodeJson({ value }),
    decode: throwing(readResult, RaftError),
    shown: (value) => JSON.stringify(value),
  }),
  row({
    name: 'changes',
    covers: ['protocol/watch-protocol.ts#decodeChanges'],
    kind: 'bytes',
    values: changes,
    encode: encodeEvents,
    decode: throwing(decodeChanges, MalformedError),
    again: 'bytes',
  }),
  ...KV_CODECS.map(({ name, values, encode, decode }) =>
    row<Uint8Array, never>({
      name,
      covers: exportsNamed(name),
      kind: 'bytes',
      values,
      encode,
      decode: throwing(decode, MalformedError),
      again: 'bytes',
    }),
  ),
]

// --- the reader itself: every field is announced by a byte that says what it is ------------------

type Field = readonly [kind: number, value: number | boolean | Uint8Array]

const FIELDS = ['u8', 'flag', 'u16', 'u32', 'u64', 'bytes', 'raw'] as const
const field: fc.Arbitrary<Field> = fc.oneof(
  fc.tuple(fc.constant(0), fc.nat(0xff)),
  fc.tuple(fc.constant(1), fc.boolean()),
  fc.tuple(fc.constant(2), fc.nat(0xffff)),
  fc.tuple(fc.constant(3), u32),
  fc.tuple(fc.constant(4), u64),
  fc.tuple(fc.constant(5), bytes),
  fc.tuple(fc.constant(6), fc.uint8Array({ minLength: 3, maxLength: 3 })),
)

function writeFields(fields: readonly Field[]): Uint8Array {
  const writer = new ByteWriter(0)
  for (const [kind, value] of fields) {
    writer.u8(kind)
    const name = FIELDS[kind] as (typeof FIELDS)[number]
    if (name === 'flag') writer.u8(value === true ? 1 : 0)
    else if (name === 'bytes' || name === 'raw') writer[name](value as Uint8Array)
    else writer[name](value as number)
  }
  return writer.finish()
}

function readFields(input: Uint8Array): Field[] {
  const reader = new ByteReader(input)
  const fields: Field[] = []
  while (reader.remaining > 0) {
    const kind = reader.u8()
    const name = FIELDS[kind]
    if (name === undefined) throw new MalformedError('no such field')
    fields.push([kind, name === 'raw' ? reader.raw(3) : reader[name]()])
    assert.ok(reader.remaining >= 0 && reader.remaining < input.length)
  }
  reader.end()
  return fields
}

const READER: readonly AnyRow[] = [
  row<Uint8Array, Field[]>({
    name: 'byte reader',
    covers: ['protocol/bytes.ts#ByteReader'],
    kind: 'bytes',
    values: fc.array(field, { maxLength: 8 }),
    encode: writeFields,
    decode: throwing(readFields, MalformedError),
    again: 'bytes',
    weightMax: 128,
  }),
]

// --- addresses and lines -------------------------------------------------------------------------

const lineText = fc
  .array(
    fc.oneof(
      fc.constantFrom(
        'PUT',
        'get',
        '.LIST',
        'CAS',
        '--absent',
        'LIMIT',
        '#',
        '\\u{1f600}',
        '\\u{110000}',
        '\\u{ffffff}',
        '\\x4',
        '\\xff',
      ),
      fc.constantFrom('"', '\\', ' ', '\t', 'a', '"a b"', '\\n', '\\q', '\ud800'),
    ),
    { maxLength: 12 },
  )
  .map((parts) => parts.join(''))

const TEXT: readonly AnyRow[] = [
  row<string, string>({
    name: 'client address',
    covers: ['client/connection/addresses.ts#clientUrl'],
    kind: 'text',
    values: url.map(clientUrl),
    encode: (text) => text,
    decode: throwing(clientUrl, TypeError),
    noise: fc.webUrl({ withFragments: true, withQueryParameters: true }),
  }),
  row<unknown, string>({
    name: 'address told by a node',
    covers: ['client/connection/addresses.ts#Addresses'],
    kind: 'json',
    values: url.map(clientUrl).filter((text) => text.startsWith('wss:')),
    encode: (text) => text,
    decode: orNull((address) => {
      const known = new Addresses(['wss://given'], { learning: true })
      const learned = known.learn(address)
      assert.equal(known.round(null), [
        'wss://given/v1/client',
        ...(learned === null ? [] : [learned]),
      ])
      return learned
    }),
    // Only addresses that keep a token encrypted are learned here.
    sound: (learned) => assert.match(learned, /^wss:/),
    noise: fc.webUrl({ validSchemes: ['wss', 'ws', 'https', 'ftp'] }),
  }),
  row<string, Uint8Array[]>({
    name: 'words of a line',
    covers: ['cli/output/words.ts#LineReader'],
    kind: 'text',
    values: fc.array(bytes, { maxLength: 5 }),
    encode: (words) => words.map((word) => wordFor(word)).join(' '),
    decode: throwing((line) => new LineReader(line).words().map((word) => word.bytes), UsageError),
    noise: lineText,
  }),
  row<string, Uint8Array>({
    name: 'quoted word',
    covers: ['cli/output/words.ts#unquote'],
    kind: 'text',
    values: bytes,
    encode: (word) => wordFor(word, 'always'),
    decode: throwing((line) => {
      const { bytes: word, end, closed } = unquote(line, 0)
      assert.ok(end <= Math.max(1, line.length) && (!closed || line[end - 1] === '"'))
      return word
    }, UsageError),
    noise: lineText.map((line) => `"${line}`),
  }),
  row<string, string>({
    name: 'command of the shell',
    covers: ['cli/shell/dispatch.ts#findCommand'],
    kind: 'text',
    values: fc.constantFrom('nothing', 'leave', 'run'),
    encode: (type) => ({ nothing: ' # x', leave: '.quit', run: 'get a' })[type] as string,
    decode: throwing((line) => findCommand(line, lineReaders, new Map()).type, UsageError),
    noise: lineText,
  }),
  row<Uint8Array, string>({
    name: 'text of bytes',
    covers: ['cli/output/words.ts#decodeIfUtf8'],
    kind: 'bytes',
    values: fc.string({ unit: codePoint }),
    encode: (text) => ENCODER.encode(text),
    decode: orNull(decodeIfUtf8),
    sound: (text, input) => assert.ok(equalBytes(ENCODER.encode(text), input)),
    again: 'bytes',
  }),
]

export const CLIENT_DECODERS: readonly AnyRow[] = [...WIRE, ...READER, ...TEXT]
