/** The links of one node share an uplink with a deep queue, in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Uplink } from '../../../../base/pure/base-delay.ts'
import type { StreamFrame } from '../../../../node/frames.ts'
import { Timeline } from '../../../../node/testing/timeline.ts'
import { decodeBatch, frameBytes, type WireFrame } from '../../../../node/transport/links/codec.ts'
import { SendQueue, WAITING_FRAME_BYTES } from '../../../../node/transport/links/send-queue.ts'
import type { Channel } from '../../../../protocol/secure/channel.ts'

const PIECE = new Uint8Array(64 * 1024)

function frameOf(
  streamId: number,
  event: StreamFrame['event'],
  at = 0,
  body: Uint8Array = PIECE,
): StreamFrame {
  return { type: 'stream', streamId, isOpener: true, event, at, body }
}

class Line {
  readonly timeline = new Timeline()
  /** The bytes of each stream that have arrived. */
  readonly arrived = new Map<number, number>()
  /** Each other frame that has arrived, with the data that came before it. */
  readonly others: { frame: WireFrame; atMs: number; afterBytes: number }[] = []
  readonly #refills = new Map<number, () => void>()
  readonly #uplink = new Uplink()
  #freeMs = 0
  bytesPerMs: number
  rttMs: number

  constructor(megabits: number, rttMs: number) {
    this.bytesPerMs = megabits * 125
    this.rttMs = rttMs
  }

  get bytes(): number {
    return [...this.arrived.values()].reduce((sum, one) => sum + one, 0)
  }

  link(): (frame: WireFrame) => void {
    const { timeline } = this
    const write = (bytes: Uint8Array): boolean => {
      this.#freeMs = Math.max(this.#freeMs, timeline.nowMs) + bytes.length / this.bytesPerMs
      timeline.after(Math.ceil(1000 * (this.#freeMs - timeline.nowMs + this.rttMs)), () => {
        for (const frame of decodeBatch(bytes).frames)
          frame.type === 'ping' ? queue.pongCame(frame.nonce) : this.#receive(frame)
      })
      return true
    }
    const clock = { nowMs: () => timeline.nowMs, later: () => () => {} }
    const queue = new SendQueue({ write, pendingBytes: 0 } as Channel, {
      clock,
      clusterId: () => null,
      batchBytesMax: 1 << 20,
      uplink: this.#uplink,
    })
    const send = (frame: WireFrame) => queue.push([frame], frameBytes(frame) + WAITING_FRAME_BYTES)
    send({ type: 'ping', nonce: 1 })
    this.run(1000)
    return send
  }

  /** Starts endless streams, each with this many bytes under way. */
  stream(send: (frame: WireFrame) => void, count: number, windowBytes = 8 * PIECE.length): void {
    for (let left = count; left > 0; left--) {
      const id = this.#refills.size
      const piece = PIECE.subarray(0, windowBytes)
      let at = 0
      const refill = (): void => {
        for (; at + piece.length <= (this.arrived.get(id) ?? 0) + windowBytes; at += piece.length)
          send(frameOf(id, 'data', at, piece))
      }
      this.#refills.set(id, refill)
      refill()
    }
  }

  /** Returns the share of the line that was used, and the longest queue. */
  run(ms: number): { share: number; queueMs: number } {
    const { timeline, bytes } = this
    let queueMs = 0
    for (let left = ms; left > 0; left -= 10) {
      timeline.runUntil(timeline.nowUs + 10_000)
      queueMs = Math.max(queueMs, this.#freeMs - timeline.nowMs)
    }
    return { share: (this.bytes - bytes) / ms / this.bytesPerMs, queueMs }
  }

  #receive(frame: WireFrame): void {
    if (frame.type !== 'stream' || frame.event !== 'data')
      return void this.others.push({ frame, atMs: this.timeline.nowMs, afterBytes: this.bytes })
    assert.is(frame.at, this.arrived.get(frame.streamId) ?? 0)
    this.arrived.set(frame.streamId, frame.at + frame.body.length)
    this.#refills.get(frame.streamId)?.()
  }
}

for (const [megabits, rttMs, seconds, queueMsMax] of [
  [20, 30, 10, 50],
  [5, 30, 400, 80],
  [20, 150, 10, 90],
  [1000, 0.5, 0.5, 50],
] as const)
  test(`two links fill ${megabits} Mbit/s at ${rttMs} ms for ${seconds} s, with a short queue`, () => {
    const line = new Line(megabits, rttMs)
    for (const send of [line.link(), line.link()]) line.stream(send, 6)
    line.run(100 * rttMs)
    const { share, queueMs } = line.run(1000 * seconds)
    assert.ok(share > 0.9 && queueMs < queueMsMax, `${share} of the line, a queue of ${queueMs} ms`)
    const each = [...line.arrived.values()]
    assert.ok(Math.min(...each) > Math.max(...each) / 3, `${each}`)
  })

test('a small stream and a request pass twelve uploads', () => {
  const line = new Line(20, 30)
  const send = line.link()
  line.stream(send, 12)
  line.run(3000)
  const { nowMs } = line.timeline
  send(frameOf(99, 'open', 0, Buffer.from('raft-p2p/chunks')))
  send(frameOf(99, 'data', 0, PIECE.subarray(0, 30_000)))
  send(frameOf(99, 'end', 30_000, Buffer.of()))
  send({ type: 'forward', requestId: 1, request: 'command', body: PIECE.subarray(0, 1000) })
  line.run(5000)
  assert.equal(
    line.others.map(({ atMs }) => atMs - nowMs < 100),
    [true, true, true],
  )
})

test("behind another's queue and beside writes, streams keep their least rate", () => {
  const line = new Line(20, 20)
  const send = line.link()
  line.rttMs += 200
  line.stream(send, 4)
  for (let step = 0; step < 1000; step++) {
    send({ type: 'forward', requestId: step, request: 'command', body: PIECE.subarray(0, 6000) })
    line.run(20)
  }
  assert.ok(line.bytes / 20 > 150_000 && line.bytes / 20 < 300_000, `${line.bytes / 20} B/s`)
})

test('many small streams leave an upload a share of the line', () => {
  const line = new Line(20, 30)
  const send = line.link()
  line.stream(send, 1)
  line.stream(send, 100, 8192)
  line.run(10_000)
  const share = Number(line.arrived.get(0)) / line.bytes
  assert.ok(share > 0.2 && share < 0.3, `${share}`)
})

test("a leave, and a program's open, stay behind all earlier frames", () => {
  for (const last of [
    frameOf(9, 'open', 0, Buffer.from('mine')),
    { type: 'leave', lane: 'chunks', isAnswer: false } as const,
  ]) {
    const line = new Line(20, 30)
    const send = line.link()
    for (let at = 0; at < 9; at++) send(frameOf(at % 3, 'data', Math.floor(at / 3) * PIECE.length))
    send(last)
    line.run(2000)
    assert.equal(
      line.others.map(({ afterBytes }) => afterBytes),
      [9 * PIECE.length],
    )
  }
})

test('the window follows a slower line at once, and a longer route within three minutes', () => {
  const line = new Line(20, 30)
  line.stream(line.link(), 4)
  line.run(3000)
  line.bytesPerMs /= 4
  line.run(2000)
  assert.ok(line.run(2000).queueMs < 60)
  line.rttMs = 120
  line.run(185_000)
  assert.ok(line.run(5000).share > 0.9)
})

test('a post that is cut for a thin line says in each piece how much is still to come', () => {
  const line = new Line(2, 30)
  const send = line.link()
  for (let left = 7; left >= 0; left--) send(frameOf(1, 'sequel', left * PIECE.length))
  line.run(5000)
  const pieces = line.others.flatMap(({ frame }) => (frame.type === 'stream' ? frame : []))
  assert.ok(pieces.length > 8)
  let leftBytes = 8 * PIECE.length
  for (const { at, body } of pieces) {
    leftBytes -= body.length
    assert.is(at, leftBytes)
  }
  assert.is(leftBytes, 0)
})

test.run()
