// long
/**
 * What a hostile or broken client costs: it meets a limit, the node lives on, and others are
 * served.
 */
import type { Duplex } from 'node:stream'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { READ_LIMITS } from '../../../../node/gateway/requests/read-scheduler.ts'
import { encodeKvQuery } from '../../../../protocol/protocol.ts'
import {
  bytes,
  closeLabs,
  http,
  type Lab,
  openLab,
  TestClient,
  Wire,
} from '../../../support/gateway-lab.ts'
import { seededBytes } from '../../../support/seeded-bytes.ts'
import { rounds } from '../../../support/short-run.ts'
import { useTurnClock } from '../../../support/turn-clock.ts'
import { eventually } from '../../../support/wait.ts'

const ROUNDS = rounds('random frames', { short: 40, long: 100 })

useTurnClock()

const hostile = suite('hostile clients')
hostile.after.each(closeLabs)

async function alive(lab: Lab): Promise<void> {
  const put = await http(lab, '/v1/kv/alive', { method: 'PUT', body: 'yes' })
  assert.is(put.status, 200)
  assert.is((await http(lab, '/v1/kv/alive')).text, 'yes')
}

hostile('heads and bodies that only trickle are cut off', async () => {
  const lab = await openLab({ limits: { headerTimeoutMs: 200, bodyTimeoutMs: 400 } })
  const silent = new Wire(lab.port)
  const head = new Wire(lab.port)
  head.send('GET /v1/kv HTTP/1.1\r\nHost: localhost\r\nX-Slow: ')
  const body = new Wire(lab.port)
  body.send('PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\nabc')
  const trickle = setInterval(() => {
    head.send('x')
    body.send('')
  }, 20)
  await Promise.all([silent.ended(), head.ended(), body.ended()])
  clearInterval(trickle)
  assert.match(body.text, /^HTTP\/1.1 408 /)
  assert.is(lab.service.index, 0)
  await alive(lab)
})

hostile('garbage instead of HTTP', async () => {
  const lab = await openLab()
  for (const garbage of [
    '\x16\x03\x01\x02\x00\x01',
    'GET\r\n\r\n',
    `GET /${'a'.repeat(40_000)} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
    'GET /v1/kv HTTP/1.1\r\n\r\n',
    'GET ftp://localhost/v1/kv HTTP/1.1\r\nHost: localhost\r\n\r\n',
    'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: -1\r\n\r\n',
    'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n',
    'GET /v1/client HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n',
    'GET /v1/client HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n',
  ]) {
    const wire = new Wire(lab.port)
    wire.send(garbage)
    await wire.shows(/^HTTP\/1.1 4\d\d /)
    wire.socket.destroy()
  }
  for (let round = 0; round < ROUNDS / 2; round++) {
    const wire = new Wire(lab.port)
    wire.socket.write(seededBytes(200))
    wire.send('\r\n\r\n')
    await eventually('an answer or the end', () => wire.closed || wire.text !== '')
    wire.socket.destroy()
  }
  await alive(lab)
})

hostile('random and mutated frames', async () => {
  const lab = await openLab()
  const query = encodeKvQuery({ type: 'get', key: bytes('a') })
  const good = [0, 0, 0, 10 + query.length, 2, 0, 0, 0, 1, 0, 0, 0, 0, 0, ...query]
  for (let round = 0; round < ROUNDS; round++) {
    const client = await new TestClient(lab).open()
    const frame = round % 2 === 0 ? new Uint8Array(seededBytes(round)) : new Uint8Array(good)
    if (round % 2 === 1) frame[round % frame.length] = seededBytes(1)[0] as number
    client.socket.send(frame)
    await eventually('an answer or the end', () => {
      const answered = client.answers.some((answer) => answer.type !== 'leader')
      return answered || client.closeCode !== null || frame.length === 0
    })
    client.socket.terminate()
  }
  await alive(lab)
})

hostile('a huge body is not taken in', async () => {
  const lab = await openLab()
  const wire = new Wire(lab.port)
  wire.send('PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n')
  const chunk = `10000\r\n${'x'.repeat(65_536)}\r\n`
  let sent = 0
  while (!wire.closed && sent < 512) {
    sent++
    if (wire.socket.write(chunk)) continue
    await eventually('room, or the end', () => wire.closed || !wire.socket.writableNeedDrain)
  }
  await wire.ended()
  assert.match(wire.text, /^HTTP\/1.1 413 /)
  assert.is(lab.service.index, 0)
  await alive(lab)
})

hostile('whoever sends on after an early answer is not reset before it can be read', async () => {
  const lab = await openLab({ limits: { lingerMs: 5000 } })
  const wire = new Wire(lab.port)
  wire.send('PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3000000\r\n\r\n')
  await wire.shows(/^HTTP\/1.1 413 [\s\S]*too-large/)
  const failure = await new Promise<unknown>((resolve) => {
    wire.socket.write('x'.repeat(3_000_000), (error) => resolve(error ?? null))
  })
  assert.is(failure, null)
  await wire.ended()
})

hostile('more clients than the limit are told so, and peers still get in', async () => {
  let peers = 0
  const lab = await openLab({
    limits: { clientsMax: 5, sparesMax: 3 },
    onPeerUpgrade: (_request, socket: Duplex) => {
      peers++
      socket.destroy()
    },
  })
  const clients = await Promise.all(Array.from({ length: 5 }, () => new TestClient(lab).open()))
  assert.equal(
    clients.map((client) => client.refused),
    [null, null, null, null, null],
  )
  const sixth = await new TestClient(lab).open()
  assert.is(sixth.refused, 429)
  const get = await http(lab, '/v1/kv')
  assert.equal([get.status, get.json.code], [429, 'overloaded'])
  assert.is((await http(lab, '/healthz')).status, 200)
  await new TestClient(lab, { path: '/v1/peer' }).closed()
  assert.is(peers, 1)
  // A connection beyond the spares evicts the oldest one that has proved nothing.
  const idle = Array.from({ length: 3 }, () => new Wire(lab.port))
  await eventually('all connections', () => lab.gateway.clientCount === 8)
  const newest = new Wire(lab.port)
  await eventually('a closed one', () => idle.some((wire) => wire.closed))
  newest.send('GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n')
  await newest.shows(/^HTTP\/1.1 200 /)
  for (const wire of [...idle, newest]) wire.socket.destroy()
  clients[0]?.socket.terminate()
  await eventually('room', () => lab.gateway.clientCount === 4)
  await alive(lab)
})

hostile(
  'a slow reader is not answered from the heap, and gets everything once it reads',
  async () => {
    const lab = await openLab()
    const value = 'v'.repeat(1_000_000)
    await http(lab, '/v1/kv/big', { method: 'PUT', body: value })
    const client = await new TestClient(lab).open()
    client.socket.pause()
    const query = encodeKvQuery({ type: 'get', key: bytes('big') })
    const get = { type: 'query' as const, timeoutMs: 0, consistency: 'stale' as const, query }
    const ids = client.send(...Array.from({ length: 200 }, () => get))
    await eventually('the first answer', () => lab.service.reads > 0)
    // Others are served meanwhile. The system itself takes a few megabytes for a client that does
    // not read.
    for (let i = 0; i < 20; i++) assert.is((await http(lab, '/v1/kv/none')).status, 404)
    const { reads } = lab.service
    assert.ok(reads < 20 + 40, `${reads} reads for a client that takes nothing`)
    client.socket.resume()
    for (const id of ids) assert.is((await client.answerTo(id)).type, 'result')
  },
)

hostile(
  'clients that take nothing, over WebSocket and HTTP, do not keep others from reading',
  async () => {
    const limits = { unreadBytesMax: 8_000_000, stuckMsMax: 100 }
    const lab = await openLab({ limits })
    await http(lab, '/v1/kv/big', { method: 'PUT', body: '\u0001'.repeat(1_000_000) })
    const query = encodeKvQuery({ type: 'get', key: bytes('big') })
    const get = {
      type: 'query' as const,
      timeoutMs: 0,
      consistency: 'linearizable' as const,
      query,
    }
    const clients = await Promise.all(Array.from({ length: 10 }, () => new TestClient(lab).open()))
    for (const client of clients) {
      client.socket.pause()
      client.send(...Array.from({ length: 100 }, () => get))
    }
    const wires = Array.from({ length: 20 }, () => new Wire(lab.port))
    for (const wire of wires) {
      wire.socket.pause()
      wire.send('GET /v1/kv?prefix= HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(20))
    }
    for (let i = 0; i < 10; i++) {
      const got = await http(lab, '/v1/kv/big')
      assert.equal([got.status, got.bytes.length], [200, 1_000_000])
    }
    for (const client of clients) client.socket.terminate()
    for (const wire of wires) wire.socket.destroy()
    await alive(lab)
  },
)

hostile('1,500 reads of a megabyte, confirmed at once, leave each turn to other work', async () => {
  const lab = await openLab()
  const valueBytes = 1_000_000
  await http(lab, '/v1/kv/big', { method: 'PUT', body: 'v'.repeat(valueBytes) })
  const query = encodeKvQuery({ type: 'get', key: bytes('big') })
  const get = { type: 'query' as const, timeoutMs: 0, consistency: 'linearizable' as const, query }
  const clients = await Promise.all(Array.from({ length: 20 }, () => new TestClient(lab).open()))
  lab.service.holding = true
  for (const client of clients) {
    client.socket.pause()
    client.send(...Array.from({ length: 75 }, () => get))
  }
  await eventually('the reads of all clients', () => lab.service.held.length === clients.length)
  lab.service.release()
  const readsByTurn = [lab.service.reads]
  for (let i = 0; i < 50; i++) {
    const before = lab.service.reads
    await new Promise((resolve) => setImmediate(resolve))
    readsByTurn.push(lab.service.reads - before)
  }
  // Between two samples one turn may end and the next one begin. Each may exceed its limit by its
  // last answer.
  const readsMax = 2 * (Math.floor(READ_LIMITS.turnBytesMax / valueBytes) + 1)
  assert.ok(Math.max(...readsByTurn) <= readsMax, `reads by turn: ${readsByTurn}`)
  assert.ok(lab.service.reads >= clients.length, 'every client got an answer')
  for (const client of clients) client.socket.terminate()
})

hostile('a client that never reads is cut off', async () => {
  const lab = await openLab({ limits: { queueBytesMax: 64 * 1024, silenceMsMax: 50 } })
  const client = await new TestClient(lab).open()
  client.socket.pause()
  await eventually('the cut', () => lab.gateway.clientCount === 0)
  client.socket.terminate()
  await alive(lab)
})

hostile('a client that leaves its answers lying is cut off', async () => {
  const lab = await openLab({ limits: { silenceMsMax: 300 } })
  await http(lab, '/v1/kv/big', { method: 'PUT', body: 'v'.repeat(1_000_000) })
  const client = await new TestClient(lab).open()
  client.socket.pause()
  const query = encodeKvQuery({ type: 'get', key: bytes('big') })
  // More than the kernel holds, less than the limit.
  client.send(
    ...Array.from({ length: 14 }, () => ({
      type: 'query' as const,
      timeoutMs: 0,
      consistency: 'stale' as const,
      query,
    })),
  )
  await eventually('the cut', () => lab.gateway.clientCount === 0)
  client.socket.terminate()
})

hostile('too many requests ahead of their answers', async () => {
  const lab = await openLab({ limits: { pipelinedMax: 4 } })
  lab.service.holding = true
  const wire = new Wire(lab.port)
  wire.send('GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(10))
  await eventually('the first request', () => lab.service.held.length === 1)
  lab.service.release()
  await wire.shows(/ 429 /)
  await wire.ended()
  assert.is(wire.text.match(/ 404 /g)?.length, 4)
  await alive(lab)
})

hostile.run()
