/** The fast path of a WebSocket against `ws` alone: the same bytes must mean the same. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type AddressInfo, Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { BinaryFrames, useBinaryFrames } from '../../../protocol/secure/binary-frames.ts'

const BYTES_MAX = 70_000
const UPGRADE = {
  method: 'GET',
  headers: {
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  },
} as IncomingMessage

/** Gets its chunks from the test. */
class Wire extends Socket {
  readonly written: Buffer[] = []
  override _read(): void {}
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.written.push(Buffer.from(chunk))
    done()
  }
  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    this.written.push(...chunks.map(({ chunk }) => chunk))
    done()
  }
  override _final(done: () => void): void {
    done()
  }
}

function patterned(length: number): Buffer {
  return Buffer.alloc(length, 'raft-p2p!')
}

function frameOf(first: number, length: number, mask: number[] | null): Buffer {
  const size = Buffer.alloc(length < 126 ? 0 : length < 65_536 ? 2 : 8)
  if (size.length > 0) size.writeUIntBE(length, size.length === 2 ? 0 : 2, Math.min(size.length, 6))
  const code = size.length === 0 ? length : size.length === 2 ? 126 : 127
  const body = patterned(length)
  for (let at = 0; mask?.some(Boolean) && at < length; at++) {
    body[at] = (body[at] as number) ^ (mask[at & 3] as number)
  }
  const head = Buffer.from([first, mask === null ? code : code | 0x80])
  return Buffer.concat([head, size, Buffer.from(mask ?? []), body])
}

const mostly = <T>(usual: T[], rare: T[]) => fc.constantFrom(...usual, ...usual, ...usual, ...rare)
const frames = fc.array(
  fc.tuple(
    // Binary, ping, pong; text, fragments, close, a reserved bit.
    mostly([0x82, 0x82, 0x82, 0x82, 0x89, 0x8a], [0x81, 0x02, 0x80, 0x88, 0xc2]),
    mostly([0, 1, 30, 125], [126, 65_535, 65_536, BYTES_MAX, BYTES_MAX + 1]),
    mostly<number[] | null>(
      [
        [0, 0, 0, 0],
        [1, 128, 0, 255],
      ],
      [null],
    ),
  ),
  { maxLength: 6 },
)

/**
 * What a server makes of the chunks. `pausesAt`: from this chunk on they wait in the socket until
 * it closes.
 */
async function readBy(path: 'ws' | 'messages' | 'stream', chunks: Buffer[], pausesAt: number) {
  const wire = new Wire()
  const seen: unknown[] = []
  const bytes: Buffer[] = []
  const server = new WebSocketServer({ noServer: true, maxPayload: BYTES_MAX })
  const webSocket = await new Promise<WebSocket>((resolve) =>
    server.handleUpgrade(UPGRADE, wire, Buffer.alloc(0), resolve),
  )
  wire.written.length = 0
  const rules = { bytesMax: BYTES_MAX, isByteStream: path === 'stream' }
  if (path !== 'ws') assert.ok(BinaryFrames.of(webSocket, rules))
  webSocket.on('message', (data: Buffer, isBinary) => {
    bytes.push(data)
    seen.push([data.length, isBinary])
  })
  webSocket.on('pong', (data) => seen.push(`pong ${data}`))
  webSocket.on('error', ({ code }: NodeJS.ErrnoException) => seen.push(code))
  const closed = new Promise((resolve) => webSocket.on('close', resolve))
  await nextTurn()
  for (const [at, chunk] of chunks.entries()) {
    if (at === pausesAt) webSocket.pause()
    wire.push(Buffer.from(chunk))
  }
  const answered = Buffer.concat(wire.written)
  wire.destroy().emit('close')
  const code = await closed
  return { seen, common: [code, answered.toString('latin1'), Buffer.concat(bytes).toString()] }
}

test('any frames in any chunks are read as ws reads them', async () => {
  const cuts = fc.array(mostly([1, 2, 3, 7, 40], [5000]), { maxLength: 30 })
  const property = fc.property(frames, cuts, fc.nat(60), async (all, sizes, pausesAt) => {
    let rest = Buffer.concat(all.map((one) => frameOf(...one)))
    const chunks = [...sizes, rest.length].flatMap((size) => {
      const chunk = rest.subarray(0, size)
      rest = rest.subarray(size)
      return chunk.length > 0 ? [chunk] : []
    })
    const expected = await readBy('ws', chunks, pausesAt)
    assert.equal(await readBy('messages', chunks, pausesAt), expected)
    assert.equal((await readBy('stream', chunks, pausesAt)).common, expected.common)
  })
  await fc.assert(property, { seed: 29, numRuns: 100 })
})

test('a message that comes byte by byte is whole', async () => {
  const chunks = [...frameOf(0x82, 3000, [1, 2, 3, 4])].map((byte) => Buffer.from([byte]))
  assert.equal(await readBy('messages', chunks, -1), await readBy('ws', chunks, -1))
})

for (const fast of ['client', 'server']) {
  test(`ws reads what a ${fast} sends, and each send is reported`, async () => {
    const bytesMax = 16 * 1024 * 1024
    const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
    await once(server, 'listening')
    const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'open')])
    const [near, far]: [WebSocket, WebSocket] =
      fast === 'client' ? [client, accepted] : [accepted, client]
    useBinaryFrames(near, { bytesMax })
    far.on('message', (data) => far.send(data))
    // The largest does not fit into the socket, so the one behind it waits too.
    const messages = [0, 125, 126, 4000, 4001, 65_535, 65_536, bytesMax, 7].map(patterned)
    const echoes: Buffer[] = []
    const echoed = new Promise<void>((resolve) => {
      near.on('message', (data: Buffer) => echoes.push(data) === messages.length && resolve())
    })
    const sent = messages.map((one) => new Promise((done) => near.send(one, {}, done)))
    await Promise.all([echoed, ...sent])
    assert.ok(messages.every((one, at) => one.equals(echoes[at] as Buffer)))
    near.close(4000)
    assert.is((await once(near, 'close'))[0], 4000)
    server.close()
  })
}

test('a frame that waits in a full socket keeps its bytes while other sockets send', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  const open = async () => {
    const far = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
    const [[near]] = await Promise.all([once(server, 'connection'), once(far, 'open')])
    useBinaryFrames(near, { bytesMax: BYTES_MAX })
    return { near, far }
  }
  const slow = await open()
  const other = await open()
  const sent: Buffer[] = []
  for (let waiting = 0; waiting < 3;) {
    sent.push(Buffer.alloc(9000, String(sent.length)))
    slow.near.send(sent.at(-1), {})
    if (slow.near.bufferedAmount > 0) waiting++
  }
  other.near.send(Buffer.alloc(9000, 'x'), {})
  const got: Buffer[] = []
  await new Promise((resolve) => {
    slow.far.on('error', resolve)
    slow.far.on('message', (data: Buffer) => got.push(data) === sent.length && resolve(null))
  })
  for (const { far } of [slow, other]) far.terminate()
  server.close()
  assert.ok(Buffer.concat(got).equals(Buffer.concat(sent)))
})

test.run()
