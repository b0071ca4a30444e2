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
  hasCopied = false
  /** As a TCP socket with room. Otherwise the chunk itself travels. */
  copies = false
  other: Wire | null = null

  write(chunk: Buffer): boolean {
    const sent = this.copies ? Buffer.from(chunk) : chunk
    this.hasCopied = this.copies
    setImmediate(() => this.other?.emit('data', sent))
    return this.hasRoom
  }
  pause(): void {}
  resume(): void {}
  end(): void {}
  destroy(): void {}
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
  const [near, far] = [new Wire(), new Wire()]
  near.other = far
  far.other = near
  const seen: unknown[] = []
  const [channel, other] = await Promise.all([opened(near, true, seen), opened(far, false, seen)])
  return { near, channel, other, seen }
}

test('they wait, count as pending, and leave in order', async () => {
  const { near, channel, seen } = await linked()
  const write = (mark: number) => channel.write(channel.allocate(100).fill(mark))
  assert.ok(write(1))
  near.hasRoom = false
  assert.equal([2, 3, 4].map(write), [false, false, false])
  assert.is(channel.pendingBytes, 2 * 120)
  near.emit('drain')
  await nextTurn()
  assert.equal([seen, channel.pendingBytes], [[1, 2, 3], 120])
  near.hasRoom = true
  near.emit('drain')
  await nextTurn()
  assert.equal([seen, channel.pendingBytes], [[1, 2, 3, 'drain', 4], 0])
})

test('a large message that the stream keeps is not overwritten by the next ones', async () => {
  const { near, channel, other, seen } = await linked()
  other.trust()
  for (const [mark, copies] of [true, true, false, true, true, false, false].entries()) {
    near.copies = copies
    channel.write(channel.allocate(10_000).fill(mark))
  }
  await nextTurn()
  assert.equal(seen, [0, 1, 2, 3, 4, 5, 6])
})

test('messages that arrive during a pause come later, and none overtakes them', async () => {
  const { near, channel, other, seen } = await linked()
  other.pause()
  channel.write(Uint8Array.of(1))
  await nextTurn()
  assert.equal(seen, [])
  near.other?.prependOnceListener('data', () => other.resume())
  channel.write(Uint8Array.of(2))
  await nextTurn()
  assert.equal(seen, [1, 2])
})

test.run()
