/** The UDX stream of Bun and Deno against udx-native, in both directions, over bad lines. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WINDOW_BYTES } from '../../../discovery/udx/receiver.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'
import {
  type Kind,
  openEnd,
  type Quality,
  type Stream,
  startRelay,
} from '../../support/udx-line.ts'
import { eventually } from '../../support/wait.ts'

const GOOD: Quality = { mbit: 200, rttMs: 2, bufferMs: 100 }
const closers: (() => unknown)[] = []
test.after.each(async () => {
  for (const close of closers.splice(0)) await close()
})

async function pairOf(other: Kind, quality: Quality): Promise<[Stream, Stream]> {
  const a = await openEnd('own', 1)
  const b = await openEnd(other, 2)
  const relay = await startRelay([a.port, b.port], quality)
  closers.push(a.close, b.close, relay.close)
  // The acknowledgement of the last end can be lost, and an end may also be reset.
  return [a, b].map((end) => end.connect(relay.port).on('error', () => {})) as [Stream, Stream]
}

async function contentOf(stream: Stream): Promise<Buffer> {
  const pieces: Buffer[] = []
  await once(
    stream.on('data', (piece) => pieces.push(piece)),
    'end',
  )
  return Buffer.concat(pieces)
}

for (const other of ['native', 'own'] as const)
  for (const [name, quality, bytes] of [
    ['a good line', GOOD, 2_000_000],
    ['loss', { ...GOOD, lost: 0.05 }, 300_000],
    ['reordering and duplicates', { ...GOOD, late: 0.1, doubled: 0.1 }, 300_000],
    ['a thin line with a small buffer', { mbit: 1, rttMs: 40, bufferMs: 30 }, 60_000],
  ] as const)
    test(`both ends get every byte and the end, with ${other} UDX and ${name}`, async () => {
      const streams = await pairOf(other, quality)
      const sent = [0, 7].map((skipped) => seededBytes(bytes + skipped).subarray(skipped))
      const received = Promise.all(streams.map(contentOf))
      for (const [at, stream] of streams.entries()) {
        for (let start = 0, size = 1; start < bytes; start += size, size *= 3)
          stream.write(sent[at]?.subarray(start, start + size))
        stream.end()
      }
      const [first, second] = await received
      assert.ok(first?.equals(sent[1] as Buffer) && second?.equals(sent[0] as Buffer))
      if (quality === GOOD)
        await eventually('the close', () => streams.every((one) => one.destroyed))
    })

for (const other of ['native', 'own'] as const)
  test(`a reader that pauses holds ${other} UDX back, and then gets all`, async () => {
    const [reader, writer] = await pairOf(other, GOOD)
    writer.end(Buffer.alloc(WINDOW_BYTES + 500_000))
    await eventually('a full window', () => reader.readableLength > WINDOW_BYTES - 3000)
    await sleep(300)
    assert.ok(reader.readableLength <= WINDOW_BYTES)
    assert.is((await contentOf(reader)).length, WINDOW_BYTES + 500_000)
  })

for (const [from, to] of [
  [0, 1],
  [1, 0],
] as const)
  test(`what end ${from} has flushed arrives, and its destroy resets the other`, async () => {
    const streams = await pairOf('native', GOOD)
    let text = ''
    const reset = once(
      streams[to].on('data', (piece) => {
        text += piece
      }),
      'error',
    )
    streams[from].write(Buffer.from('the reason of a refusal'))
    assert.ok(await streams[from].flush())
    streams[from].destroy()
    assert.equal([(await reset)[0].code, text], ['ECONNRESET', 'the reason of a refusal'])
  })

test.run()
