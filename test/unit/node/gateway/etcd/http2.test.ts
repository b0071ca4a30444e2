/**
 * The node's own HTTP/2, judged by Node's client, by the examples of RFC 7541, and by frames that
 * no client should send.
 */
import { once } from 'node:events'
import { connect } from 'node:http2'
import { createServer, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PREFACE } from '../../../../../node/gateway/etcd/http2/frames.ts'
import { encodeHeaders, HeaderDecoder } from '../../../../../node/gateway/etcd/http2/hpack.ts'
import { Http2Session } from '../../../../../node/gateway/etcd/http2/session.ts'
import type { Http2Stream } from '../../../../../node/gateway/etcd/http2/stream.ts'
import { damaged, damages } from '../../../../fuzz/decoders/mutations.ts'

const http2 = suite('HTTP/2')

const DATA = 0
const HEADERS = 1
const RESET = 3
const SETTINGS = 4
const PING = 6
const GOAWAY = 7
const WINDOW = 8
const CONTINUATION = 9
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')
/** POST, http, `/`. */
const POST = '83 86 84'
const turn = () => new Promise(setImmediate)

function frame(type: number, flags: number, id: number, payload: string | Buffer = ''): Buffer {
  const body = typeof payload === 'string' ? hex(payload) : payload
  const head = Buffer.of(0, 0, 0, type, flags, 0, 0, 0, 0)
  head.writeUIntBE(body.length, 0, 3)
  head.writeUInt32BE(id, 5)
  return Buffer.concat([head, body])
}

/** Sends each request's body back, and its header `x` as a trailer. */
function echo(stream: Http2Stream): void {
  stream.respond(encodeHeaders({ ':status': '200' }))
  stream.listener = {
    received(chunk) {
      stream.write(Buffer.from(chunk), () => {})
      stream.allow(65_535)
    },
    ended: () => stream.end(encodeHeaders({ x: stream.headers.get('x') ?? '' })),
    closed() {},
  }
}

/** A session on a socket in memory, after the preface and the settings. */
class Peer {
  readonly got: { type: number; flags: number; id: number; payload: Buffer }[] = []
  readonly bugs: unknown[] = []
  readonly session: Http2Session
  isReading = true
  takeWrite = () => {}
  readonly socket = new Duplex({
    read() {},
    write: (bytes: Buffer, _encoding, done) => {
      for (let at = 0; at < bytes.length; at += 9 + bytes.readUIntBE(at, 3)) {
        const [type = 0, flags = 0] = bytes.subarray(at + 3)
        const payload = bytes.subarray(at + 9, at + 9 + bytes.readUIntBE(at, 3))
        this.got.push({ type, flags, id: bytes.readUInt32BE(at + 5), payload })
      }
      if (this.isReading) done()
      else this.takeWrite = done
    },
  })

  constructor(opened = echo, settings = '') {
    const events = { opened, ended() {}, failed: (error: unknown) => this.bugs.push(error) }
    this.session = new Http2Session(this.socket as Socket, 3, events)
    this.socket.push(Buffer.concat([PREFACE, frame(SETTINGS, 0, 0, settings)]))
  }

  async send(...frames: Buffer[]): Promise<this> {
    this.socket.push(Buffer.concat(frames))
    await turn()
    return this
  }

  of(type: number): Buffer[] {
    return this.got.filter((one) => one.type === type).map(({ payload }) => payload)
  }

  get body(): string {
    return Buffer.concat(this.of(DATA)).toString()
  }

  get errors(): string {
    const resets = this.of(RESET).map((payload) => `reset ${payload.readUInt32BE(0)}`)
    return String([...resets, ...this.of(GOAWAY).map((bytes) => `end ${bytes.readUInt32BE(4)}`)])
  }
}

http2('reads the requests of RFC 7541, appendix C.4', () => {
  const decoder = new HeaderDecoder()
  const fields = [
    '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
    '8286 84be 5886 a8eb 1064 9cbf',
    '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
  ].map((block) => decoder.decode(hex(block)).join(' '))
  assert.equal(fields, [
    ':method,GET :scheme,http :path,/ :authority,www.example.com',
    ':method,GET :scheme,http :path,/ :authority,www.example.com cache-control,no-cache',
    ':method,GET :scheme,https :path,/index.html :authority,www.example.com custom-key,custom-value',
  ])
})

http2(
  "Node's client gets its headers and bodies back, with any window, padding and table",
  async () => {
    const server = createServer({ noDelay: true }, (socket) => {
      new Http2Session(socket, 20, { opened: echo, ended() {}, failed: (bug) => assert.not(bug) })
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(server.address() as { port: number }).port}`
    // The zeros make the Huffman code shorter than the text, so that the client uses it.
    const values = [...Array(256).keys()]
      .filter((code) => code >= 32 && code !== 127)
      .map((code) => `${'0'.repeat(code)}${String.fromCharCode(code)}0`)
    for (const options of [
      { paddingStrategy: 2, settings: { initialWindowSize: 3000, headerTableSize: 0 } },
      { maxDeflateDynamicTableSize: 1000 },
      {},
    ]) {
      const client = connect(url, { peerMaxConcurrentStreams: 20, ...options })
      const calls = [...values, ...values.toReversed()].map(async (x, at) => {
        const body = Buffer.alloc(at % 100 === 0 ? 300_000 : at, x)
        const stream = client.request({ ':method': 'POST', x })
        const [[trailers], chunks] = await Promise.all([
          once(stream, 'trailers'),
          stream.end(body).toArray(),
        ])
        assert.equal([trailers.x, Buffer.concat(chunks).equals(body)], [x, true])
      })
      await Promise.all(calls).finally(() => client.destroy())
    }
    server.close()
  },
)

const WHOLE = Buffer.concat([
  frame(HEADERS, 8 | 32, 1, '02 0000000010 8386 0000'),
  frame(CONTINUATION, 4, 1, '8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff'),
  frame(200, 0, 0, 'abcd'),
  frame(PING, 0, 0, '0102030405060708'),
  frame(DATA, 8, 1, '03 6869 000000'),
  frame(WINDOW, 0, 1, '00000010'),
  frame(HEADERS, 5, 1, '00 0178 0179'),
  frame(HEADERS, 5, 3, `${POST} be`),
])

http2('frames may be padded, continued, unknown and cut anywhere', async () => {
  const peer = new Peer()
  for (const byte of WHOLE) await peer.send(Buffer.of(byte))
  const ended = peer.got.filter(({ type, flags }) => type === HEADERS && flags & 1)
  assert.equal(
    [peer.body, peer.errors, peer.of(PING)[0]?.toString('hex'), ended.map(({ id }) => id)],
    ['hi', '', '0102030405060708', [1, 3]],
  )
})

http2('damaged frames are no failure of the node', async () => {
  const errors = new Set<string>()
  for (const damage of await fc.sample(damages, { seed: 1, numRuns: 1000 })) {
    const peer = await new Peer().send(Buffer.from(damaged(WHOLE, damage)))
    assert.equal(peer.bugs, [])
    errors.add(peer.errors)
  }
  for (const error of ['', 'end 1', 'end 6', 'end 9']) assert.ok(errors.has(error), error)
})

http2('each violation gets the error code of RFC 9113', async () => {
  const open = frame(HEADERS, 4, 1, POST)
  const big = `40 0178 7f 801e ${'61'.repeat(3967)}`
  const rows: [string, ...Buffer[]][] = [
    ['end 1', frame(DATA, 0, 1, '00')],
    ['end 1', frame(HEADERS, 4, 2, POST)],
    ['end 1', frame(HEADERS, 4, 3, POST), open],
    ['end 1', frame(HEADERS, 0, 1, POST), frame(PING, 0, 0, '0000000000000000')],
    ['end 1', open, frame(DATA, 8, 1, '05 00')],
    ['end 3', frame(WINDOW, 0, 0, '7fffffff')],
    ['end 6', open, frame(DATA, 0, 1, Buffer.alloc(16_385))],
    ['end 9', frame(HEADERS, 4, 1, 'be')],
    ['end 9', frame(HEADERS, 4, 1, '3f e21f')],
    ['end 9', frame(HEADERS, 4, 1, '01 84 ffffffff')],
    ['end 9', frame(HEADERS, 4, 1, '01 81 00')],
    ['end 11', frame(HEADERS, 4, 1, `${POST} ${big} bebebebe`)],
    ['end 11', frame(HEADERS, 0, 1), ...Array(4000).fill(frame(CONTINUATION, 0, 1))],
    ['reset 1', frame(HEADERS, 4, 1, '83 86')],
    ['reset 1', frame(HEADERS, 4, 1, `${POST} 84`)],
    ['reset 1', frame(HEADERS, 4, 1, `${POST} 00 0158 00`)],
    ['reset 1', frame(HEADERS, 4, 1, `${POST} 00 0178 010a`)],
    ['reset 3', open, ...Array(4).fill(frame(DATA, 0, 1, Buffer.alloc(16_384)))],
    ['reset 5', frame(HEADERS, 5, 1, POST), frame(DATA, 0, 1)],
    ['reset 7', ...[1, 3, 5, 7].map((id) => frame(HEADERS, 4, id, POST))],
  ]
  for (const [at, [expected, ...frames]] of rows.entries()) {
    const peer = await new Peer(() => {}).send(...frames)
    for (let turns = 0; turns < 10; turns++) await turn()
    assert.equal([at, peer.errors], [at, expected])
    assert.is(peer.socket.writableEnded, expected.startsWith('end'))
  }
})

http2('a response keeps to the windows, and a stream without one holds up no other', async () => {
  const peer = new Peer(echo, '0004 00000002')
  await peer.send(frame(HEADERS, 4, 1, POST), frame(DATA, 1, 1, Buffer.from('abcdef')))
  await peer.send(frame(HEADERS, 4, 3, POST), frame(DATA, 1, 3, Buffer.from('XY')))
  assert.is(peer.body, 'abXY')
  await peer.send(frame(SETTINGS, 0, 0, '0004 00000000'), frame(WINDOW, 0, 1, '00000003'))
  assert.is(peer.body, 'abXYc')
  await peer.send(frame(SETTINGS, 0, 0, '0004 00000010'))
  assert.equal([peer.body, peer.got.at(-1)?.flags], ['abXYcdef', 5])
})

http2(
  'a client that reads nothing is not read, and each byte of a response is accounted for',
  async () => {
    let taken = 0
    const respond = (stream: Http2Stream) =>
      stream.write(Buffer.alloc(5e6), (bytes) => {
        taken += bytes
      })
    const peer = new Peer(respond, '0004 7fffffff')
    await turn()
    peer.isReading = false
    await peer.send(frame(WINDOW, 0, 0, '7fff0000'), frame(HEADERS, 5, 1, POST))
    const pings = Buffer.concat(Array(1000).fill(frame(PING, 0, 0, '0000000000000000')))
    for (let round = 0; round < 20; round++) await peer.send(pings)
    assert.ok(peer.socket.writableLength < 350_000, `${peer.socket.writableLength} bytes`)
    assert.equal([taken, peer.socket.isPaused()], [0, true])
    peer.isReading = true
    peer.takeWrite()
    for (let turns = 0; turns < 100; turns++) await turn()
    assert.equal([taken, peer.of(PING).length], [5e6, 20_000])
  },
)

http2('a flood of opened and reset streams leaves turns to others', async () => {
  let opened = 0
  const ids = Array.from({ length: 5000 }, (_, at) => 2 * at + 1)
  const frames = ids.flatMap((id) => [frame(HEADERS, 4, id, POST), frame(RESET, 0, id, '00000008')])
  await new Peer(() => opened++).send(...frames)
  assert.ok(opened <= 1100, `${opened} streams`)
  for (let turns = 0; turns < 20; turns++) await turn()
  assert.is(opened, 5000)
})

http2('a draining connection finishes its streams, refuses new ones, and ends', async () => {
  const peer = await new Peer().send(frame(HEADERS, 4, 1, POST))
  peer.session.drain()
  await peer.send(frame(HEADERS, 4, 3, POST))
  assert.equal([peer.errors, peer.socket.writableEnded], ['reset 7,end 0', false])
  await peer.send(frame(DATA, 1, 1, Buffer.from('last')))
  assert.equal(
    [peer.body, peer.of(GOAWAY)[0]?.readUInt32BE(0), peer.socket.writableEnded],
    ['last', 1, true],
  )
})

http2('GOAWAY names the fault and what to check', async () => {
  const peer = await new Peer().send(frame(PING, 0, 0, '00'))
  assert.match(String(peer.of(GOAWAY)[0]), /HTTP\/2 traffic: .+ size .+ gRPC library/)
})

http2.run()
