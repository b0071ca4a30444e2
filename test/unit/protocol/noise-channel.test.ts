/** What a channel does with messages while the stream below it has no room. */
import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ByteStream, NoiseChannel } from '../../../protocol/secure/noise-channel.ts'

/** As a socket on Bun: what it was given counts as sent, even when it is full. */
class Wire extends EventEmitter implements ByteStream {
  readonly writableLength = 0
  hasRoom = true
  isDestroyed = false
  other: Wire | null = null

  write(chunk: Buffer): boolean {
    if (!this.isDestroyed) setImmediate(() => this.other?.emit('data', chunk))
    return this.hasRoom
  }
  pause(): void {}
  resume(): void {}
  end(): void {}
  destroy(): void {
    this.isDestroyed = true
  }
}

function opened(wire: Wire, isInitiator: boolean, seen: unknown[]): Promise<NoiseChannel> {
  const channel = new NoiseChannel(wire, { isInitiator })
  return new Promise((resolve, reject) => {
    channel.start({
      open: () => resolve(channel),
      message: ([first]) => seen.push(first),
      drain: () => seen.push('drain'),
      broken: reject,
      closed: reject,
    })
  })
}

async function linked() {
  const near = new Wire()
  const far = new Wire()
  near.other = far
  far.other = near
  const seen: unknown[] = []
  const [channel, other] = await Promise.all([opened(near, true, seen), opened(far, false, seen)])
  return { near, channel, other, seen }
}

/** Noise hands a message over in a microtask, and the wire delivers it a turn later. */
async function delivered(): Promise<void> {
  await nextTurn()
  await nextTurn()
}

test('they wait, count as pending, and leave in order', async () => {
  const { near, channel, other, seen } = await linked()
  other.trust()
  const write = (mark: number) => channel.write(channel.allocate(10_000).fill(mark))
  assert.ok(write(1))
  await delivered()
  near.hasRoom = false
  assert.equal([2, 3, 4].map(write), [true, false, false])
  await delivered()
  assert.is(channel.pendingBytes, 2 * 10_020)
  near.emit('drain')
  await delivered()
  assert.equal([seen, channel.pendingBytes], [[1, 2, 3], 10_020])
  near.hasRoom = true
  near.emit('drain')
  await delivered()
  assert.equal([seen, channel.pendingBytes], [[1, 2, 3, 'drain', 4], 0])
})

test('what is written right before a close still leaves', async () => {
  const { near, channel, seen } = await linked()
  for (const mark of [1, 2]) channel.write(Uint8Array.of(mark))
  channel.close()
  await delivered()
  assert.equal([seen, near.isDestroyed], [[1, 2], true])
})

test('messages that arrive during a pause come later, and none overtakes them', async () => {
  const { near, channel, other, seen } = await linked()
  other.pause()
  channel.write(Uint8Array.of(1))
  await delivered()
  assert.equal(seen, [])
  near.other?.prependOnceListener('data', () => other.resume())
  channel.write(Uint8Array.of(2))
  await delivered()
  assert.equal(seen, [1, 2])
})

test.run()
