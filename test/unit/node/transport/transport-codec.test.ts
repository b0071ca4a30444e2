/**
 * The bytes between nodes: every frame survives the trip, and nothing a peer can send does worse
 * than a MalformedFrame.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  encodeConfigurationRecord,
  foundingConfiguration,
} from '../../../../node/raft/configuration.ts'
import { type Entry, TERM_MAX } from '../../../../node/raft/types.ts'
import {
  BATCH_HEADER_BYTES,
  decodeBatch,
  encodeBatch,
  FRAMES_MAX,
  frameBytes,
  MalformedFrame,
} from '../../../../node/transport/links/codec.ts'
import { clusterId as anyClusterId, wireFrame } from '../../../fuzz/arbitraries.ts'
import { times } from '../../../fuzz/runs.ts'

const codec = suite('transport codec')

const clusterId = fc.option(anyClusterId)

const CONFIGURATION = encodeConfigurationRecord({
  clusterId: 'c'.repeat(32),
  foundingSet: [],
  settings: {},
  configuration: foundingConfiguration([
    { nodeKey: 'a'.repeat(64), storageId: 'b'.repeat(32), name: 'a', urls: [] },
  ]),
})

const batch = fc
  .record({ clusterId, frames: fc.array(wireFrame, { maxLength: 12 }) })
  // fast-check makes objects without a prototype now and then; equality would see the difference.
  .map((made) => structuredClone(made))

/** Either a batch or a MalformedFrame; anything else fails the test. */
function tryDecode(bytes: Uint8Array): ReturnType<typeof decodeBatch> | null {
  try {
    return decodeBatch(bytes)
  } catch (error) {
    if (error instanceof MalformedFrame) return null
    throw error
  }
}

codec('a batch comes back as it was', async () => {
  const seen = new Set<string>()
  await fc.assert(
    fc.property(batch, ({ clusterId, frames }) => {
      const bytes = encodeBatch(clusterId, frames)
      const size = frames.reduce((sum, frame) => sum + frameBytes(frame), BATCH_HEADER_BYTES)
      assert.is(bytes.length, size)
      assert.equal(decodeBatch(bytes), { clusterId, frames })
      for (const frame of frames) {
        seen.add(frame.type === 'raft' ? frame.message.type : frame.type)
      }
    }),
    { numRuns: 500 },
  )
  assert.is(seen.size, 39, `every kind of frame was tried: ${[...seen]}`)
})

codec('a decoded batch stands at any offset of its buffer', async () => {
  await fc.assert(
    fc.property(batch, fc.nat(40), ({ clusterId, frames }, offset) => {
      const bytes = encodeBatch(clusterId, frames)
      const shifted = new Uint8Array(bytes.length + offset + 7).fill(255)
      shifted.set(bytes, offset)
      const view = shifted.subarray(offset, offset + bytes.length)
      assert.equal(decodeBatch(view), { clusterId, frames })
    }),
  )
})

codec('payloads are views of the input: a kept one must not be written to', () => {
  const payload = new Uint8Array([1, 2, 3])
  const bytes = encodeBatch(null, [{ type: 'founding', body: payload }])
  payload[0] = 9
  const [frame] = decodeBatch(bytes).frames
  assert.ok(frame?.type === 'founding')
  assert.equal(frame.body, new Uint8Array([1, 2, 3]), 'encoding copies')
  bytes[bytes.length - 1] = 7
  assert.equal(frame.body, new Uint8Array([1, 2, 7]), 'decoding does not')
})

codec('a clusterId between two others', () => {
  const a = 'ab'.repeat(16)
  const b = `${'00'.repeat(15)}01`
  for (const id of [a, b, null, a, a, b, null]) {
    assert.is(decodeBatch(encodeBatch(id, [])).clusterId, id)
  }
})

codec('random bytes', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 400 }), fc.boolean(), (bytes, hasVersion) => {
      if (hasVersion && bytes.length > 0) bytes[0] = 1
      tryDecode(bytes)
    }),
    { numRuns: times(2000) },
  )
})

codec('mutated batches', async () => {
  const change = fc.record({ at: fc.nat(), byte: fc.nat(255) })
  await fc.assert(
    fc.property(
      batch,
      fc.array(change, { minLength: 1, maxLength: 4 }),
      fc.nat(),
      ({ clusterId, frames }, changes, cut) => {
        const bytes = encodeBatch(clusterId, frames)
        for (const { at, byte } of changes) bytes[at % bytes.length] = byte
        const decoded = tryDecode(bytes)
        // What is accepted is canonical: nothing hides in it that another reader would see
        // differently.
        if (decoded !== null) {
          assert.equal(encodeBatch(decoded.clusterId, decoded.frames), bytes)
        }
        tryDecode(bytes.subarray(0, cut % bytes.length))
      },
    ),
    { numRuns: times(2000) },
  )
})

codec('every truncation of a frame is malformed', async () => {
  await fc.assert(
    fc.property(clusterId, wireFrame, (id, one) => {
      const bytes = encodeBatch(id, [one])
      for (let length = BATCH_HEADER_BYTES + 1; length < bytes.length; length++) {
        assert.is(tryDecode(bytes.subarray(0, length)), null)
      }
    }),
    { numRuns: times(200) },
  )
})

function appendOf(entries: readonly Entry[], term = 5): Uint8Array {
  const message = {
    type: 'append',
    term,
    prevIndex: 10,
    prevTerm: 3,
    commit: 10,
    entries,
  } as const
  return encodeBatch('ab'.repeat(16), [{ type: 'raft', message }])
}

function entry(index: number, term: number): Entry {
  return { index, term, kind: 'command', payload: new Uint8Array([1]) }
}

codec('entries out of order are refused', () => {
  assert.ok(tryDecode(appendOf([entry(11, 3), entry(12, 5)])))
  for (const [what, entries] of [
    ['a gap before the first', [entry(12, 3)]],
    ['an entry at prevIndex', [entry(10, 3)]],
    ['a gap', [entry(11, 3), entry(13, 3)]],
    ['the same index twice', [entry(11, 3), entry(11, 3)]],
    ['a term before prevTerm', [entry(11, 2)]],
    ['a falling term', [entry(11, 4), entry(12, 3)]],
    ['a term after the leader’s', [entry(11, 6)]],
  ] as const) {
    assert.is(tryDecode(appendOf(entries)), null, what)
  }
})

codec('numbers that do not fit, choices that do not exist', () => {
  const bytes = encodeBatch(null, [{ type: 'raft', message: { type: 'timeoutNow', term: 1 } }])
  bytes[BATCH_HEADER_BYTES + 5] = 0x20
  assert.throws(() => decodeBatch(bytes), /larger than 2\^53/)
  const forward = encodeBatch(null, [
    { type: 'forward', requestId: 1, request: 'command', body: new Uint8Array() },
  ])
  forward[forward.length - 1] = 3
  assert.throws(() => decodeBatch(forward), /out of range/)
  for (let type = 0; type < 256; type++) {
    const unknown = new Uint8Array(BATCH_HEADER_BYTES + 5)
    unknown[0] = 1
    unknown[BATCH_HEADER_BYTES] = type
    tryDecode(unknown)
  }
})

codec('another version says so', () => {
  const bytes = encodeBatch(null, [])
  bytes[0] = 2
  try {
    decodeBatch(bytes)
    assert.unreachable()
  } catch (error) {
    assert.instance(error, MalformedFrame)
    assert.is((error as MalformedFrame).reason, 'version')
  }
})

codec('announced counts and lengths allocate nothing', () => {
  const bytes = appendOf([entry(11, 3)])
  const view = new DataView(bytes.buffer)
  const countAt = BATCH_HEADER_BYTES + 5 + 32
  assert.is(view.getUint32(countAt), 1)
  view.setUint32(countAt, 0xffff_ffff)
  assert.throws(() => decodeBatch(bytes), /entries, more than fit into its frame/)
  const long = encodeBatch(null, [{ type: 'ping', nonce: 1 }])
  new DataView(long.buffer).setUint32(BATCH_HEADER_BYTES + 1, 0xffff_ffff)
  assert.throws(() => decodeBatch(long), /longer than its batch/)
})

codec('a batch of countless empty frames is refused', () => {
  const empty = { type: 'hello', body: new Uint8Array() } as const
  assert.is(decodeBatch(encodeBatch(null, Array(FRAMES_MAX).fill(empty))).frames.length, FRAMES_MAX)
  const bytes = encodeBatch(null, Array(FRAMES_MAX + 1).fill(empty))
  assert.throws(() => decodeBatch(bytes), /too many frames/)
})

codec('a term that no election reaches is refused', () => {
  const heartbeat = (term: number): Uint8Array =>
    encodeBatch(null, [
      { type: 'raft', message: { type: 'heartbeat', term, commit: 0, readRound: 0 } },
    ])
  assert.ok(tryDecode(heartbeat(TERM_MAX)))
  assert.is(tryDecode(heartbeat(TERM_MAX + 1)), null)
  assert.is(tryDecode(heartbeat(Number.MAX_SAFE_INTEGER)), null)
})

codec(
  'a configuration entry that is none is refused, before the core would have to stop over it',
  () => {
    const configuration = (payload: Uint8Array): Entry => ({
      ...entry(11, 3),
      kind: 'configuration',
      payload,
    })
    assert.ok(tryDecode(appendOf([configuration(CONFIGURATION)])))
    assert.is(tryDecode(appendOf([configuration(new Uint8Array([123, 125]))])), null)
  },
)

codec.run()
