/**
 * A link's byte stream shares the event loop: it moves a bounded amount in each turn, and loses
 * nothing by pausing.
 */
import { EventEmitter, once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import type { AddressInfo } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { WebSocketByteStream } from '../../../protocol/secure/web-socket-byte-stream.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from '../../support/network/certificate.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'

const KIB = 1024

async function connected(scheme: string) {
  const server =
    scheme === 'wss'
      ? https.createServer({ cert: CERTIFICATE, key: CERTIFICATE_KEY })
      : http.createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const accepted = once(new WebSocketServer({ server }), 'connection')
  const { port } = server.address() as AddressInfo
  const socket = new WebSocket(`${scheme}://127.0.0.1:${port}`, { ca: CERTIFICATE })
  const [[other]] = await Promise.all([accepted, once(socket, 'open')])
  server.close()
  return { sender: new WebSocketByteStream(socket), receiver: new WebSocketByteStream(other) }
}

/** A WebSocket whose kernel takes everything at once. */
class InstantSocket extends EventEmitter {
  readyState = 1
  isPaused = false
  readonly stream = new WebSocketByteStream(this as never)
  send(_bytes: Buffer, _options: object, sent: () => void) {
    sent()
  }
  pause() {
    this.isPaused = true
  }
  resume() {
    this.isPaused = false
  }
}

for (const scheme of ['ws', 'wss']) {
  test(`${scheme}: a burst arrives whole before the end, and at most 512 KiB in a turn`, async () => {
    const { sender, receiver } = await connected(scheme)
    await nextTurn()
    const sent = seededBytes(8192 * KIB)
    const chunks: Buffer[] = []
    let turnBytes = 0
    let mostBytes = 0
    let isClosed = false
    receiver.on('data', (chunk) => {
      chunks.push(chunk)
      turnBytes += chunk.length
      mostBytes = Math.max(mostBytes, turnBytes)
      // Noise asks for more after each message.
      receiver.resume()
    })
    receiver.on('close', () => {
      isClosed = true
    })
    sender.write(sent)
    sender.end()
    for (; !isClosed; turnBytes = 0) await nextTurn()
    assert.ok(Buffer.concat(chunks).equals(sent))
    assert.ok(mostBytes <= 512 * KIB, `${mostBytes} bytes`)
  })
}

test('the next turn does not resume a stream that its consumer has paused', async () => {
  const socket = new InstantSocket()
  await nextTurn()
  socket.emit('message', Buffer.alloc(256 * KIB))
  socket.stream.pause()
  await nextTurn()
  assert.ok(socket.isPaused)
  socket.stream.resume()
  assert.not.ok(socket.isPaused)
})

test('large writes wait for the next turn after 256 KiB, and small ones cause no wait', async () => {
  const { stream } = new InstantSocket()
  const write = (length: number, kib: number) =>
    Array.from({ length }, () => stream.write(Buffer.alloc(kib * KIB)))
  assert.ok(write(1000, 1).every(Boolean))
  for (let turn = 0; turn < 2; turn++) {
    assert.equal(write(4, 64), [true, true, true, false])
    assert.equal(await Promise.race([once(stream, 'drain'), nextTurn('no drain')]), [])
  }
})

test.run()
