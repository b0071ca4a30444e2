/** Uploads that arrive faster than they are stored leave turns to other clients. */
import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TurnQueue } from '../../../../base/turn-queue.ts'
import { S3Exchange } from '../../../../objects/s3/exchange.ts'
import { seededBytes } from '../../../support/seeded-bytes.ts'

test('all bodies together yield to the event loop after 256 KiB', async () => {
  const turns = new TurnQueue()
  let count = 0
  const inFirstTurn = new Promise((resolve) => setImmediate(() => resolve(count)))
  const upload = async () => {
    const sent = Array.from({ length: 20 }, () => seededBytes(64 * 1024))
    const request = Object.assign(Readable.from(sent), { complete: true, headers: {} })
    const exchange = new S3Exchange(request as never, new EventEmitter() as never, false, turns)
    const pieces: Uint8Array[] = []
    for await (const piece of exchange.body()) {
      pieces.push(piece)
      count++
    }
    assert.ok(Buffer.concat(pieces).equals(Buffer.concat(sent)))
  }
  await Promise.all(Array.from({ length: 10 }, upload))
  assert.is(await inFirstTurn, 4)
})

test('a body is whole and counted, however much of it came with the head', async () => {
  const sent = seededBytes(100)
  for (const early of [0, 1, 99, 100]) {
    const headers = { 'content-length': '100' }
    const request = Object.assign(new Readable({ read() {} }), { complete: true, headers })
    request.push(sent.subarray(0, early))
    // A body that is there already does not wait for the stream's end.
    if (early < 100)
      setImmediate(() => [sent.subarray(early), null].map((one) => request.push(one)))
    const exchange = new S3Exchange(
      request as never,
      new EventEmitter() as never,
      false,
      new TurnQueue(),
    )
    assert.ok((await buffer(exchange.body())).equals(sent))
    assert.is(exchange.receivedBytes, 100)
  }
})

test.run()
