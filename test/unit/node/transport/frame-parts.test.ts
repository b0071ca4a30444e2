/** Large frames in parts: what the queue of a link writes, and what the other end makes of it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeBatch, frameBytes, type WireFrame } from '../../../../node/transport/links/codec.ts'
import { firstPart, type Part, PartJoiner } from '../../../../node/transport/links/frame-parts.ts'
import { SendQueue, WAITING_FRAME_BYTES } from '../../../../node/transport/links/send-queue.ts'
import type { Channel } from '../../../../protocol/secure/channel.ts'

const body = Uint8Array.from({ length: 300_001 }, (_, at) => at % 251)
const LARGE: WireFrame = { type: 'founding', body }
const CHUNK: WireFrame = { type: 'snapshotChunk', checksum: 'a'.repeat(64), offset: 0, bytes: body }
const URGENT: WireFrame = { type: 'report', body: Uint8Array.of(1) }
const SMALL: WireFrame = { type: 'removed' }

/** Pushes the frames one by one, and only then answers the pings. */
function carried(frames: readonly WireFrame[]): {
  types: string[]
  read: WireFrame[]
  sizes: number[]
} {
  const written: WireFrame[] = []
  const sizes: number[] = []
  const write = (bytes: Uint8Array): boolean => {
    sizes.push(bytes.length)
    return written.push(...decodeBatch(bytes).frames) > 0
  }
  const clock = { nowMs: () => 0, later: () => () => {} }
  const queue = new SendQueue({ write, pendingBytes: 0 } as Channel, {
    clock,
    clusterId: () => null,
    batchBytesMax: 1 << 20,
  })
  for (const frame of frames) queue.push([frame], frameBytes(frame) + WAITING_FRAME_BYTES)
  const joiner = new PartJoiner()
  const read: WireFrame[] = []
  // The loop also visits what a pong releases.
  for (const frame of written) {
    if (frame.type === 'ping') queue.pongCame(frame.nonce)
    else read.push(...(frame.type === 'part' ? (joiner.add(frame)?.frames ?? []) : [frame]))
  }
  assert.is(queue.bytes, 0)
  return { types: written.map(({ type }) => type), read, sizes }
}

test('urgent frames pass between the parts, and each lane keeps its order', () => {
  assert.equal(carried([CHUNK, LARGE, SMALL, URGENT]).read, [URGENT, LARGE, SMALL, CHUNK])
})

test('a heartbeat is repeated between data, but not once its sender has resigned', () => {
  const heartbeat: WireFrame = {
    type: 'raft',
    message: { type: 'heartbeat', term: 2, commit: 1, readRound: 0 },
  }
  const resigned: WireFrame = { type: 'raft', message: { type: 'resigned', term: 2 } }
  const { read } = carried([heartbeat, LARGE])
  assert.ok(read.length > 5)
  assert.equal(
    read.filter(({ type }) => type === 'raft'),
    new Array(read.length - 1).fill(heartbeat),
  )
  assert.equal(carried([heartbeat, resigned, LARGE]).read, [heartbeat, resigned, LARGE])
})

test('a wide window joins frames only up to 256 KiB', () => {
  const frame: WireFrame = { type: 'founding', body: body.subarray(0, 60_000) }
  const { read, sizes } = carried(Array(400).fill(frame))
  assert.equal([read.length, Math.floor(Math.max(...sizes) / 60_000)], [400, 4])
})

test('parts that do not fit are malformed', () => {
  const part: Part = { type: 'part', isChunk: false, sizeBytes: 30, body: new Uint8Array(20) }
  const cases: readonly (readonly [Part[], RegExp])[] = [
    [[{ ...part, sizeBytes: 2 ** 32 - 1 }], /too large/],
    [[part, part], /does not fit/],
    [[part, { ...part, sizeBytes: 40 }], /does not fit/],
    [[{ ...part, sizeBytes: 0, body: new Uint8Array() }], /too short/],
    [[firstPart(null, part, false)], /further parts/],
  ]
  for (const [parts, problem] of cases) {
    const joiner = new PartJoiner()
    assert.throws(() => parts.map((one) => joiner.add(one)), problem)
  }
})

test.run()
