/** An upload that arrives faster than it is stored leaves turns to other clients. */
import { randomBytes } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Exchange } from '../../../../objects/s3/exchange.ts'

test('a body yields to the event loop after 256 KiB', async () => {
  const sent = Array.from({ length: 20 }, () => randomBytes(64 * 1024))
  const request = Object.assign(Readable.from(sent), { complete: true })
  const exchange = new Exchange(request as never, new EventEmitter() as never, false)
  const pieces: Uint8Array[] = []
  const inFirstTurn = new Promise((resolve) => setImmediate(() => resolve(pieces.length)))
  for await (const piece of exchange.body()) pieces.push(piece)
  assert.is(await inFirstTurn, 4)
  assert.ok(Buffer.concat(pieces).equals(Buffer.concat(sent)))
})

test.run()
