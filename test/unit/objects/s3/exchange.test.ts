/** Uploads that arrive faster than they are stored leave turns to other clients. */
import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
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
    const request = Object.assign(Readable.from(sent), { complete: true })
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

test.run()
