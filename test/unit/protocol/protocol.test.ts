/**
 * The client protocol: what is written is read back, and any other bytes give MalformedError and
 * nothing else.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  ByteReader,
  ByteWriter,
  compareBytes,
  equalBytes,
  MalformedError,
} from '../../../protocol/bytes.ts'
import {
  type Command,
  decodeCommand,
  decodeKvList,
  decodeOutcome,
  encodeCommand,
  encodeOutcome,
  type Outcome,
  readAnswers,
  readRequests,
  SEQUENCE_MAX,
  writeAnswer,
  writeRequest,
} from '../../../protocol/protocol.ts'
import { answer, frameOf, request } from '../../support/client-messages.ts'
import { KV_CODECS } from '../../support/kv-codecs.ts'
import { OTHER_KEY, SESSION_KEY } from '../../support/session-key.ts'

const bytes = fc.uint8Array({ maxLength: 40 })
const _u32 = fc.integer({ min: 0, max: 0xffff_ffff })
const u64 = fc.oneof(
  fc.maxSafeNat(),
  fc.constantFrom(0, 1, 0xffff_ffff, 0x1_0000_0000, Number.MAX_SAFE_INTEGER),
)

const sequence = fc.nat({ max: SEQUENCE_MAX })
const sessionKey = fc.constantFrom(SESSION_KEY, OTHER_KEY)
const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record({
    kind: fc.constant('operation' as const),
    session: u64,
    sessionKey,
    sequence,
    firstOutstanding: u64,
    operation: fc.uint8Array({ minLength: 1, maxLength: 40 }),
  }),
  fc.record({
    kind: fc.constantFrom('openSession' as const, 'closeSession' as const),
    session: u64,
    sessionKey,
    sequence,
    firstOutstanding: u64,
    operation: fc.constant(new Uint8Array(0)),
  }),
)
const outcome: fc.Arbitrary<Outcome> = fc.record({
  status: fc.constantFrom('done' as const, 'expired' as const, 'forgotten' as const),
  body: bytes,
})

/** One line for each codec: how its values are made, written and read. */
interface Codec {
  readonly name: string
  readonly values: fc.Arbitrary<unknown>
  readonly encode: (value: never) => Uint8Array
  readonly decode: (bytes: Uint8Array) => unknown
}

function codec<T>(
  name: string,
  values: fc.Arbitrary<T>,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => unknown,
): Codec {
  return { name, values, encode, decode }
}

const CODECS: Codec[] = [
  codec('command', command, encodeCommand, decodeCommand),
  codec('outcome', outcome, encodeOutcome, decodeOutcome),
  ...KV_CODECS,
  codec(
    'requests',
    fc.array(request, { maxLength: 5 }),
    (requests) => frameOf(requests, writeRequest),
    readRequests,
  ),
  codec(
    'answers',
    fc.array(answer, { maxLength: 5 }),
    (answers) => frameOf(answers, writeAnswer),
    readAnswers,
  ),
]

/** Typed arrays of different buffers compare by content. */
function comparable(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (_key, inner) =>
      inner instanceof Uint8Array ? `bytes:${Buffer.from(inner).toString('hex')}` : inner,
    ),
  )
}

function decodesOrRefuses(decode: (bytes: Uint8Array) => unknown, input: Uint8Array): void {
  try {
    decode(input)
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
  }
}

const roundTrips = suite('protocol round trips')
const hostile = suite('protocol on hostile bytes')

for (const { name, values, encode, decode } of CODECS) {
  roundTrips(name, async () => {
    await fc.assert(
      fc.property(values, (value) => {
        const encoded = encode(value as never)
        assert.equal(comparable(decode(encoded)), comparable(value))
        // The same bytes are decoded from the middle of a larger buffer, which exposes a forgotten
        // byteOffset.
        const shifted = new Uint8Array(encoded.length + 14)
        shifted.fill(0xa5)
        shifted.set(encoded, 7)
        assert.equal(comparable(decode(shifted.subarray(7, 7 + encoded.length))), comparable(value))
      }),
      { numRuns: 200 },
    )
  })

  hostile(`${name}: random bytes`, async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), (input) => decodesOrRefuses(decode, input)),
      { numRuns: 500 },
    )
  })

  hostile(`${name}: mutated, cut and extended bytes`, async () => {
    const mutation = fc.record({ at: fc.nat(), to: fc.nat(255) })
    await fc.assert(
      fc.property(
        values,
        fc.array(mutation, { maxLength: 4 }),
        fc.nat(),
        bytes,
        (value, mutations, cut, tail) => {
          const encoded = encode(value as never)
          const mutated = encoded.slice()
          for (const { at, to } of mutations) {
            if (mutated.length > 0) mutated[at % mutated.length] = to
          }
          decodesOrRefuses(decode, mutated)
          decodesOrRefuses(decode, mutated.subarray(0, cut % (mutated.length + 1)))
          decodesOrRefuses(decode, new Uint8Array([...mutated, ...tail]))
        },
      ),
      { numRuns: 300 },
    )
  })
}

hostile('a keyed command has two whole hashes and an operation', () => {
  const numbers = { session: 0, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding: 0 }
  for (const [bytes, isOne] of [
    [0, false],
    [1, false],
    [64, false],
    [65, true],
  ] as const) {
    const input = encodeCommand({ kind: 'keyed', ...numbers, operation: new Uint8Array(bytes) })
    if (isOne) assert.is(decodeCommand(input).operation.length, bytes)
    else assert.throws(() => decodeCommand(input), /command of kind keyed cannot have an operation/)
  }
})

/** One encoding for one value: what a decoder accepts, the encoder writes again, byte for byte. */
hostile(
  'a command, operation, query, result or list that is accepted has one encoding',
  async () => {
    const canonical: [string, (input: Uint8Array) => Uint8Array][] = [
      ['command', (input) => encodeCommand(decodeCommand(input))],
      ['outcome', (input) => encodeOutcome(decodeOutcome(input))],
      ...KV_CODECS.map(({ name, encode, decode }): (typeof canonical)[number] => {
        return [name, (input) => encode(decode(input))]
      }),
      ['requests', (input) => frameOf(readRequests(input), writeRequest)],
      ['answers', (input) => frameOf(readAnswers(input), writeAnswer)],
    ]
    for (const [name, again] of canonical) {
      const { values, encode } = CODECS.find((one) => one.name === name) as Codec
      await fc.assert(
        fc.property(values, fc.nat(), fc.nat(255), (value, at, to) => {
          const mutated = encode(value as never).slice()
          if (mutated.length > 0) mutated[at % mutated.length] = to
          let repeated: Uint8Array
          try {
            repeated = again(mutated)
          } catch (error) {
            if (!(error instanceof MalformedError)) throw error
            return
          }
          assert.ok(equalBytes(repeated, mutated), `${name}: ${mutated} is read as ${repeated}`)
        }),
        { numRuns: 500 },
      )
    }
  },
)

hostile('a length that promises more than there is allocates nothing', () => {
  const list = new ByteWriter().u8(0).u32(0xffff_ffff).finish()
  assert.throws(
    () => decodeKvList(list),
    (error: Error) => error instanceof MalformedError,
  )
  const frame = new Uint8Array([255, 255, 255, 255, 1])
  assert.throws(
    () => readRequests(frame),
    (error: Error) => error instanceof MalformedError,
  )
})

roundTrips.run()
hostile.run()

const numbers = suite('bytes')

numbers('what a writer has finished is its own, whatever is written next', () => {
  const text = (byte: number, count: number) => new Uint8Array(count).fill(byte)
  const finished: [Uint8Array, Uint8Array][] = []
  // Sizes on both sides of what a writer begins with, and capacities that fit exactly, are too
  // small, and too large.
  for (const [at, count] of [0, 1, 63, 64, 65, 255, 256, 257, 5000, 70_000].entries()) {
    for (const capacity of [0, 64, count, 2 * count]) {
      const writer = new ByteWriter(capacity)
      const nested = new ByteWriter(capacity).raw(text(255 - at, count))
      finished.push([writer.raw(text(at, count)).finish(), text(at, count)])
      finished.push([nested.finish(), text(255 - at, count)])
      assert.is(writer.length, 0)
      finished.push([writer.u8(at).finish(), Uint8Array.of(at)])
    }
  }
  for (const [given, wanted] of finished) assert.ok(equalBytes(given, wanted))
})

numbers('integers at their borders', () => {
  for (const value of [0, 1, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1]) {
    assert.is(new ByteReader(new ByteWriter(0).u64(value).finish()).u64(), value)
  }
  const tooLarge = new Uint8Array([0, 0x20, 0, 0, 0, 0, 0, 0])
  assert.throws(
    () => new ByteReader(tooLarge).u64(),
    (error: Error) => error instanceof MalformedError,
  )
  assert.is(new ByteReader(new ByteWriter(0).u16(0xfffe).finish()).u16(), 0xfffe)
})

numbers('the order of bytes is that of Buffer.compare', async () => {
  await fc.assert(
    fc.property(bytes, bytes, (a, b) => {
      assert.is(Math.sign(compareBytes(a, b)), Buffer.compare(a, b))
      assert.is(equalBytes(a, b), Buffer.compare(a, b) === 0)
    }),
  )
})

numbers('a writer that grows keeps what it holds', async () => {
  await fc.assert(
    fc.property(fc.array(bytes, { maxLength: 20 }), fc.nat(8), (parts, capacityBytes) => {
      const writer = new ByteWriter(capacityBytes)
      for (const part of parts) writer.bytes(part)
      const reader = new ByteReader(writer.finish())
      for (const part of parts) assert.ok(equalBytes(reader.bytes(), part))
      reader.end()
    }),
  )
})

numbers.run()
