/** The sender and the receiver of a UDX stream over modelled lines, in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodePacket, FLAGS, type Packet, writeHeader } from '../../../discovery/udx/packet.ts'
import { AHEAD_PACKETS_MAX, Receiver, WINDOW_BYTES } from '../../../discovery/udx/receiver.ts'
import { Sender } from '../../../discovery/udx/sender.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { Line, type Quality } from '../../support/udx-line.ts'

const HOME: Quality = { mbit: 20, rttMs: 40, bufferMs: 300 }
/** Each byte of the stream is its position modulo this prime. */
const PERIOD = 251
const BLOCK = Buffer.from(Array.from({ length: 256 * PERIOD }, (_, at) => at % PERIOD))
/** Sequence numbers wrap around early in each run. */
const FIRST_SEQ = 2 ** 32 - 500
const EMPTY = { flags: 0, streamId: 0, seq: 0, windowBytes: WINDOW_BYTES, data: Buffer.alloc(0) }

class Flow {
  nowMs = 0
  receivedBytes = 0
  readonly lines: readonly [Line, Line]
  readonly sender: Sender
  readonly #receiver = new Receiver(FIRST_SEQ)
  readonly #due = new Map<number, (() => void)[]>()

  constructor(quality: Quality, seed = 1, shared = new Line(quality, seed)) {
    this.lines = [shared, new Line(quality, seed + 1)]
    this.sender = new Sender(({ seq, flags, bytes }) => {
      const packet = decodePacket(writeHeader(bytes, { ...EMPTY, flags, seq, ack: 0 })) as Packet
      this.#carry(0, bytes.length, () => this.#arrived(packet))
    }, FIRST_SEQ)
  }

  /** Returns the throughput as a share of the line's. */
  run(ms: number, isWriting = true): number {
    const before = this.receivedBytes
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs++) {
      for (const happen of this.#due.get(this.nowMs) ?? []) happen()
      this.#due.delete(this.nowMs)
      if (isWriting && this.sender.queuedBytes < BLOCK.length) this.sender.write(BLOCK)
      this.sender.send(this.nowMs)
    }
    return (8 * (this.receivedBytes - before)) / ms / (1000 * this.lines[0].quality.mbit)
  }

  #carry(line: 0 | 1, bytes: number, arrive: () => void): void {
    for (const atMs of this.lines[line].carry(this.nowMs, bytes).map(Math.ceil))
      this.#due.set(atMs, [...(this.#due.get(atMs) ?? []), arrive])
  }

  #arrived(packet: Packet): void {
    const receiver = this.#receiver
    receiver.accept(packet, 0)
    const data = receiver.take() ?? EMPTY.data
    for (const at of data.length > 0 ? [0, data.length - 1] : [])
      if (data[at] !== (this.receivedBytes + at) % PERIOD) assert.unreachable('the data is wrong')
    this.receivedBytes += data.length
    const ack = { ...EMPTY, ack: receiver.ack, sacks: receiver.sacks() }
    this.#carry(1, 20, () => this.sender.acknowledged(this.nowMs, ack))
  }
}

for (const [name, quality, shareMin, queueMsMax] of [
  ['a home', HOME, 0.9, 20],
  ['a thin line', { ...HOME, mbit: 0.5, bufferMs: 2000 }, 0.85, 120],
  ['a distant home', { ...HOME, mbit: 5, rttMs: 550, bufferMs: 2000 }, 0.8, 250],
  ['a LAN', { ...HOME, mbit: 30, rttMs: 1 }, 0.9, 15],
  ['a small buffer', { ...HOME, bufferMs: 5 }, 0.85, 5],
  ['2 % loss', { ...HOME, lost: 0.02 }, 0.85, 20],
  ['10 % loss', { ...HOME, lost: 0.1 }, 0.6, 20],
  ['late and doubled packets', { ...HOME, late: 0.02, doubled: 0.02 }, 0.85, 25],
] as const)
  test(`it fills the line and keeps the queue short: ${name}`, () => {
    const flow = new Flow(quality)
    flow.run(25 * quality.rttMs + 2000)
    flow.lines[0].queuedMs.length = 0
    const share = flow.run(15_000)
    const queueMs = flow.lines[0].queueMsAt(0.95)
    assert.ok(share >= shareMin && queueMs <= queueMsMax, `${share} at ${queueMs} ms`)
  })

test('it follows a line that gets thinner, longer and wider, and keeps its speed while idle', () => {
  const flow = new Flow({ ...HOME, mbit: 8 })
  flow.run(3000)
  for (const change of [{ mbit: 1 }, { mbit: 1, rttMs: 200 }, { mbit: 8 }]) {
    for (const line of flow.lines) line.quality = { ...HOME, ...change }
    flow.run(25_000)
    flow.lines[0].queuedMs.length = 0
    const share = flow.run(5000)
    const queueMs = flow.lines[0].queueMsAt(0.95)
    assert.ok(share > 0.8 && queueMs < 100, `${JSON.stringify(change)}: ${share} at ${queueMs} ms`)
  }
  flow.run(60_000, false)
  assert.ok(flow.run(1000) > 0.7)
})

test('two streams share a line', () => {
  const first = new Flow({ ...HOME, mbit: 5 })
  first.run(5000)
  const second = new Flow({ ...HOME, mbit: 5 }, 3, first.lines[0])
  second.nowMs = first.nowMs
  let shares = [0, 0]
  for (let ms = 0; ms < 40_000; ms++)
    shares = [first, second].map((flow, at) => Number(shares[at]) + flow.run(1) / 40_000)
  assert.ok(Math.min(...shares) > 0.25 && first.lines[0].queueMsAt(0.95) < 120, `${shares}`)
})

test('it outlasts a cut of 15 s with few packets, and gives up after a longer one', () => {
  const flow = new Flow({ ...HOME, mbit: 2 })
  const cutFor = (ms: number): number => {
    const [line] = flow.lines
    const { packets, quality } = line
    line.quality = { ...quality, lost: 1 }
    flow.run(ms)
    line.quality = quality
    return line.packets - packets
  }
  flow.run(3000)
  assert.ok(cutFor(15_000) < 60)
  flow.run(5000)
  assert.ok(flow.run(3000) > 0.8)
  assert.not(flow.sender.hasTimedOut)
  cutFor(25_000)
  assert.ok(flow.sender.hasTimedOut)
})

test('hostile packets neither grow the buffers nor break the sender', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const dice = new Dice(seed)
    const receiver = new Receiver(FIRST_SEQ)
    let sent = 0
    const sender = new Sender(() => sent++, FIRST_SEQ)
    sender.write(Buffer.alloc(500_000))
    const near = (seq: number) =>
      (seq + dice.pick([0, 0, 1, -1, dice.between(-9, 9), dice.below(5000), 2 ** 31])) >>> 0
    for (let nowMs = 0; nowMs < 2000; nowMs++) {
      const packet = {
        ...EMPTY,
        flags: FLAGS.data,
        seq: near(receiver.ack),
        ack: near(sender.seq - 5),
        sacks: Array.from({ length: 2 * dice.below(4) }, () => near(sender.seq - 2)),
        windowBytes: dice.pick([0, 2 ** 32 - 1]),
        data: BLOCK.subarray(0, dice.pick([0, 1, 60_000])),
      }
      receiver.accept(packet, 0)
      sender.acknowledged(nowMs, packet)
      assert.ok(sender.send(nowMs) > nowMs)
      const edges = receiver.sacks()
      assert.ok(edges.every((edge) => (edge - receiver.ack) >>> 0 <= AHEAD_PACKETS_MAX))
      assert.ok(receiver.readyBytes <= 2 * WINDOW_BYTES)
    }
    assert.ok(sent < 2000, `seed ${seed}: ${sent}`)
  }
})

test.run()
