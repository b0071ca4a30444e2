// long
/**
 * Malformed, oversized and excessive gRPC traffic gets a status, writes nothing, and leaves the
 * node serving.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeEtcdRequest } from '../../../../../protocol/etcd/requests.ts'
import { damaged, damages } from '../../../../fuzz/decoders/mutations.ts'
import { deleteRange, span } from '../../../../support/etcd-requests.ts'
import { http, Wire } from '../../../../support/gateway-lab.ts'
import { framed, type Message } from '../../../../support/grpc.ts'
import { useTurnClock } from '../../../../support/turn-clock.ts'
import { eventually } from '../../../../support/wait.ts'
import { b, b64, closeEtcd, openEtcd } from './lab.ts'

useTurnClock()

const bad = suite('bad input to the etcd API')
bad.after.each(closeEtcd)

const KEY = { key: b('a') }
const MEGABYTE = Buffer.alloc(1_000_000)
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'

/** A field of bytes below 16 KiB. */
const field = (number: number, bytes: Buffer): Buffer =>
  Buffer.concat([
    Buffer.of((number << 3) | 2, (bytes.length & 127) | 128, bytes.length >> 7),
    bytes,
  ])

function nested(depth: number): Buffer {
  return depth === 0 ? field(2, field(2, field(1, b('a')))) : field(2, field(4, nested(depth - 1)))
}

bad('each bad request gets its status', async () => {
  const lab = await openEtcd()
  const rows: [method: string, request: object, code: number, text: string][] = [
    ['KV/Put', framed(Buffer.of(10, 5, 1)), 13, 'error unmarshalling request'],
    ['KV/Put', framed(Buffer.alloc(20, 255)), 13, 'error unmarshalling request'],
    ['Watch/Watch', framed(Buffer.of(10, 5, 1)), 13, 'error unmarshalling request'],
    ['KV/Put', framed(b('short'), 100), 13, 'ended inside a message'],
    ['Lease/LeaseKeepAlive', Buffer.of(0, 0), 13, 'ended inside a message'],
    ['KV/Put', Buffer.alloc(0), 13, 'ended inside a message'],
    ['KV/Put', Buffer.of(1, 0, 0, 0, 0), 12, 'compression'],
    ['KV/Put', framed(b(''), 2 ** 32 - 1), 8, 'larger than max'],
    ['KV/Put', framed(Buffer.alloc(9_000_000)), 8, 'larger than max'],
    ['Watch/Watch', framed(MEGABYTE), 8, 'larger than max'],
    ['Auth/Authenticate', framed(MEGABYTE), 8, 'larger than max'],
    ['KV/Put', { ...KEY, value: Buffer.alloc(1_600_000) }, 3, 'etcdserver: request is too large'],
    ['KV/Txn', framed(nested(40)), 3, 'too many operations'],
    ['KV/Txn', framed(nested(2000)), 3, 'too many operations'],
    ['KV/Txn', framed(Buffer.alloc(4_000_000, Buffer.of(10, 0))), 3, 'too many operations'],
    ['KV/Txn', { success: [{ request_put: KEY }, {}] }, 3, 'key not found'],
    ['KV/Unknown', {}, 12, 'raft-p2p --help'],
  ]
  for (const [method, request, code, text] of rows) {
    const status = await lab.client.call(method, request)
    assert.equal(
      [status.code, status.message.includes(text)],
      [code, true],
      `${method}: ${status.message}`,
    )
  }
  assert.is(
    (await lab.post('kv/txn', `${'{"success":[{"request_txn":'.repeat(5000)}`)).json.code,
    3,
  )
  const [headers] = await once(lab.client.session.request({ ':path': '/v1/status' }), 'response')
  assert.is(headers[':status'], 415)
  assert.equal([lab.service.seen.length, lab.logged], [0, []])
  assert.is((await lab.client.call('KV/Txn', framed(nested(31)))).code, 0)
})

bad('damaged requests get a status, and none is a failure of the node', async () => {
  const lab = await openEtcd()
  const key = b64('a')
  const steps = [
    { request_put: { key, value: key, lease: 1 } },
    { request_range: { key, range_end: 'AA==', limit: 5, sort_target: 2 } },
  ]
  const txn = {
    compare: [{ key, target: 2, mod_revision: 1 }],
    success: steps,
    failure: [{ request_txn: { success: steps } }],
  }
  const binary = lab.client.open('KV/Txn').encode(txn)
  const json = b(JSON.stringify(txn))
  await lab.client.ask('Lease/LeaseGrant', { ID: 1, TTL: 60 })
  const codes = new Set<number>()
  for (const damage of await fc.sample(damages, { seed: 1, numRuns: 300 })) {
    codes.add((await lab.client.call('KV/Txn', damaged(binary, damage))).code)
    codes.add((await lab.client.call('KV/Txn', framed(damaged(binary.subarray(5), damage)))).code)
    const { status } = await http(lab, '/v3/kv/txn', {
      method: 'POST',
      body: damaged(json, damage),
    })
    assert.ok(status < 500)
  }
  assert.equal([codes.has(0), codes.has(13), codes.has(-1), lab.logged], [true, true, false, []])
})

bad(
  'calls beyond the limit of a connection, or beyond its share, are refused; other clients go on',
  async () => {
    for (const limits of [{ inFlightMax: 10 }, { sharedRequestsMax: 10 }]) {
      const lab = await openEtcd({ limits })
      await lab.client.ask('KV/Put', KEY)
      lab.service.holding = true
      const calls = Array.from({ length: 50 }, () => lab.client.call('KV/Range', KEY))
      assert.is((await calls.at(-1))?.message, 'etcdserver: too many requests')
      const held = lab.service.held.length
      const other = lab.connect().call('KV/Range', KEY)
      await eventually('the other client', () => lab.service.held.length > held)
      lab.service.release()
      assert.is((await other).code, 0)
      assert.ok((await Promise.all(calls)).filter(({ code }) => code === 0).length <= 10)
    }
  },
)

bad('large requests of one connection wait for room, and all arrive', async () => {
  const lab = await openEtcd({ limits: { frameBytesMax: 1_100_000 } })
  // These widen the node's window for large writes, so that only the connection's room is short.
  for (let round = 0; round < 6; round++)
    await lab.client.ask('KV/Put', { ...KEY, value: MEGABYTE })
  lab.service.holding = true
  const calls = Array.from({ length: 8 }, () =>
    lab.client.ask('KV/Put', { ...KEY, value: MEGABYTE }),
  )
  await eventually('two writes', () => lab.service.held.length === 2)
  for (let round = 0; round < 50; round++) await lab.client.ask('Maintenance/Status')
  assert.is(lab.service.held.length, 2)
  lab.service.release()
  await Promise.all(calls)
})

bad('a client that reads no response gets only a few made', async () => {
  const lab = await openEtcd()
  await lab.client.ask('KV/Put', { ...KEY, value: MEGABYTE })
  const greedy = lab.connect()
  const reads = lab.service.reads
  const streams = Array.from({ length: 200 }, () => greedy.open('KV/Range').send(KEY))
  for (const { raw } of streams) raw.pause()
  await eventually('the requests', () => lab.service.seen.length >= 200)
  for (let round = 0; round < 20; round++) await lab.client.ask('KV/Range', { key: b('b') })
  assert.ok(lab.service.reads - reads <= 20 + 8, `${lab.service.reads - reads} reads`)
})

bad('a watch that is not read stays behind, delays no other call, and misses nothing', async () => {
  const lab = await openEtcd()
  const stream = lab.client.open('Watch/Watch').send({ create_request: KEY })
  await stream.next()
  stream.raw.pause()
  for (let round = 0; round < 5; round++)
    await lab.client.ask('KV/Put', { ...KEY, value: MEGABYTE })
  assert.is(lab.service.watches.count, 0, 'it has not caught up')
  assert.is((await lab.client.ask('KV/Range', KEY)).kvs[0].version, '5')
  stream.raw.resume()
  for (let version = 1; version <= 5; version++)
    assert.is((await stream.next()).events[0].kv.version, String(version))
})

bad(
  'a request that never arrives is given up, and so is a connection that answers no ping',
  async () => {
    const lab = await openEtcd({ limits: { silenceMsMax: 4000 } })
    const stream = lab.client.open('KV/Put')
    stream.raw.write(framed(b('begun'), 100))
    const wire = new Wire(lab.port)
    wire.send(PREFACE)
    assert.is((await stream.status).code, 4)
    await wire.ended()
  },
)

bad('connections that prove nothing are closed, whichever protocol they begin', async () => {
  const lab = await openEtcd({ limits: { headerTimeoutMs: 300, lingerMs: 50 } })
  const wires = [
    '',
    'P',
    'PRI ',
    PREFACE,
    'PRI /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n',
    'PUT /v1/kv/a HT',
  ].map((text) => {
    const wire = new Wire(lab.port)
    wire.send(text)
    return wire
  })
  await Promise.all(wires.map((wire) => wire.ended()))
  assert.equal(
    wires.map(({ text }) => text.startsWith('HTTP/1.1 408')),
    [true, true, false, false, false, true],
  )
})

bad('a request of HTTP/1.1 that begins like the preface is served', async () => {
  const wire = new Wire((await openEtcd()).port)
  wire.socket.setNoDelay(true)
  for (const part of [
    'P',
    'U',
    'T /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n',
    '1',
  ]) {
    wire.send(part)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await wire.shows(/^HTTP\/1.1 200/)
})

bad('a range of many keys is read in slices of one revision, and is one response', async () => {
  const lab = await openEtcd({ limits: { stepsMax: 1000 } })
  const keys = Array.from({ length: 11_000 }, (_, at) => `k${100_000 + at}`)
  const value = Buffer.alloc(100)
  for (let at = 0; at < keys.length; at += 1000) {
    const success = keys
      .slice(at, at + 1000)
      .map((key) => ({ request_put: { key: b(key), value } }))
    await lab.client.ask('KV/Txn', { success })
  }
  const all = { key: b64('k'), range_end: b64('l') }
  const { json } = await lab.post('kv/range', { ...all, limit: 10_000 })
  assert.equal(
    [json.kvs.length, json.kvs.at(-1).key, json.more, json.count],
    [10_000, b64('k109999'), true, '11000'],
  )
  const { machine } = lab.service
  lab.service.beginLongRead = (query) => {
    const read = machine.beginLongRead(query)
    machine.apply(encodeEtcdRequest(deleteRange(span('k110999'))))
    return read
  }
  const { kvs, more, count, header } = await lab.client.ask('KV/Range', all)
  assert.equal(
    kvs.map(({ key }: Message) => String(key)),
    keys,
  )
  assert.equal([more, count, header.revision, machine.revision], [undefined, '11000', '12', 13])
})

bad('the calls of a client end when its process does', async () => {
  const lab = await openEtcd()
  const socket = connect(lab.port, '127.0.0.1')
  const client = lab.connect({ createConnection: () => socket })
  await client.open('Watch/Watch').send({ create_request: KEY }).next()
  await eventually('the watch', () => lab.service.watches.count === 1)
  socket.destroy()
  await eventually('its end', () => lab.service.watches.count === 0)
})

bad('a connection with an open call counts as a client', async () => {
  const lab = await openEtcd({ limits: { clientsMax: 1 } })
  const stream = lab.client.open('Watch/Watch').send({ create_request: KEY })
  await stream.next()
  const other = lab.connect()
  assert.is((await other.call('KV/Range', KEY)).code, 8)
  assert.is((await lab.post('kv/range')).status, 429)
  assert.is((await http(lab, '/v1/kv/a')).status, 429)
  stream.raw.close(8)
  await eventually(
    'its end',
    () => lab.gateway.clientsShare === 0 && lab.service.watches.count === 0,
  )
  assert.is((await other.call('KV/Range', KEY)).code, 0)
})

bad.run()
