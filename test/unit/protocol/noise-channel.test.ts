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
  other: Wire | null = null

  write(chunk: Buffer): boolean {
    setImmediate(() => this.other?.emit('data', chunk))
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

test('they wait, count as pending, and leave in order', async () => {
  const [near, far] = [new Wire(), new Wire()]
  near.other = far
  far.other = near
  const seen: unknown[] = []
  const [channel] = await Promise.all([opened(near, true, seen), opened(far, false, seen)])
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

test.run()
