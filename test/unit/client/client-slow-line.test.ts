// long
/**
 * When a value takes longer to transfer than the silence timeout, the client keeps its connection
 * and sends the value once.
 */
import { once } from 'node:events'
import { type AddressInfo, connect as connectSocket, createServer, type Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connectTo } from '../../../client/connect-to.ts'
import { PATIENT, SINGLE } from '../../../client/connection/call.ts'
import { topicWebSocket } from '../../../client/connection/topic-web-socket.ts'
import { type Client, type ConnectOptions, connect } from '../../../client/node.ts'
import type { AcceptClient } from '../../../node/transport/links/peer-link.ts'
import { createTransport } from '../../../node/transport/web-socket-transport.ts'
import { FILES_OPERATION } from '../../../protocol/objects.ts'
import { closeLabs, type Lab, openLab } from '../../support/gateway-lab.ts'
import { CAPABILITY, TestPeer } from '../../support/network/transport-lab.ts'
import { StandInCluster } from '../../support/stand-in-cluster.ts'
import { useTurnClock } from '../../support/turn-clock.ts'

useTurnClock()

const DELAY_MS = 100
const BYTES_PER_MS = 180
const PACKET_BYTES = 8192
const VALUE = 'v'.repeat(900_000)

test.after(closeLabs)

/** Accepts everything at once, as a socket's buffer does. Other traffic adds `queuedMs`. */
function carry(from: Socket, to: Socket, line: { readonly queuedMs: number }): void {
  let freeMs = 0
  let last: Promise<unknown> = Promise.resolve()
  from.on('error', () => {}).on('close', () => to.destroy())
  from.on('data', (chunk: Buffer) => {
    for (let at = 0; at < chunk.length; at += PACKET_BYTES) {
      const packet = chunk.subarray(at, at + PACKET_BYTES)
      freeMs = Math.max(freeMs, performance.now()) + packet.length / BYTES_PER_MS
      const due = new Promise((resolve) =>
        setTimeout(resolve, freeMs + DELAY_MS + line.queuedMs - performance.now()),
      )
      last = Promise.all([last, due]).then(() => to.write(packet))
    }
  })
}

async function openLine(port: number) {
  const seen = { connections: 0, queuedMs: 0 }
  const line = createServer((near) => {
    const far = connectSocket(port, '127.0.0.1')
    seen.connections++
    carry(near, far, seen)
    carry(far, near, seen)
  }).listen(0, '127.0.0.1')
  await once(line, 'listening')
  return { line, seen, url: `ws://127.0.0.1:${(line.address() as AddressInfo).port}` }
}

/** Returns how many connections a put and a get took. */
async function connectionsOf(port: number, options: ConnectOptions): Promise<number> {
  const { line, seen, url } = await openLine(port)
  const db = await connect(url, { ...options, followLeader: false, timeoutMs: 25_000 })
  try {
    await db.put('large', VALUE)
    assert.ok((await db.get('large')) === VALUE)
    return seen.connections
  } finally {
    db.close()
    line.close()
  }
}

test('with a token and with the topic', async () => {
  const lab: Lab = await openLab({
    onPeerUpgrade: (...upgrade) => peer.transport.handleUpgrade(...upgrade),
  })
  const acceptClient: AcceptClient = (channel, hello) => lab.gateway.accept(channel, hello, 0)
  const peer = new TestPeer(`ws://127.0.0.1:${lab.port}`, { acceptClient }, createTransport).start()
  const WebSocket = topicWebSocket({ capability: CAPABILITY, role: 'write' })
  const counts = Promise.all([{}, { WebSocket }].map((options) => connectionsOf(lab.port, options)))
  assert.equal(await counts.finally(() => peer.close()), [1, 1])
})

test('a read alone, by a client that would look for the token of a local node', async () => {
  const lab = await openLab()
  const writer = await connect(`ws://127.0.0.1:${lab.port}`)
  await writer.put('large', VALUE).finally(() => writer.close())
  const { line, seen, url } = await openLine(lab.port)
  const local = { passAt: async () => null, onlyWithPass: [] }
  const db = await connectTo(url, { followLeader: false, timeoutMs: 15_000 }, local)
  try {
    assert.ok((await db.get('large')) === VALUE)
    assert.is(seen.connections, 1)
  } finally {
    db.close()
    line.close()
  }
})

test('a lock outlasts bulk writes, reads and watches on its own connection', async () => {
  const lab = await openLab()
  const near = await connect(`ws://127.0.0.1:${lab.port}`)
  const keys = Array.from({ length: 30 }, (_, at) => `bulk/${at}`)
  const items = keys.map((key) => ({ key, value: 'v'.repeat(40_000) }))
  const loads: Record<string, (db: Client) => Promise<unknown>> = {
    writes: (db) => db.putMany(items),
    reads: (db) => Promise.all(keys.map((key) => db.get(key))),
    async watch(db) {
      let left = keys.length
      for await (const _ of db.watch('bulk/', { from: 1 })) if (--left === 0) return
    },
  }
  await near.putMany(items).finally(() => near.close())
  const lasted = Object.entries(loads).map(async ([name, load]) => {
    const { line, url } = await openLine(lab.port)
    const db = await connect(url, { followLeader: false, timeoutMs: 25_000 })
    const work = ({ signal }: { signal: AbortSignal }) => load(db).then(() => !signal.aborted)
    const hasLasted = await db.lock(name, work, { ttlMs: 5000 }).catch(() => false)
    db.close()
    line.close()
    return [name, hasLasted]
  })
  assert.equal(Object.fromEntries(await Promise.all(lasted)), {
    writes: true,
    reads: true,
    watch: true,
  })
})

test("a command's timeout counts from the last answer to an earlier call", async () => {
  const lab = await openLab()
  const { line, url } = await openLine(lab.port)
  const options = { followLeader: false, timeoutMs: 2000, [PATIENT]: true }
  const db = await connect(url, options)
  const items = Array.from({ length: 20 }, (_, at) => ({
    key: `k${at}`,
    value: 'v'.repeat(40_000),
  }))
  try {
    assert.is((await db.putMany(items)).length, items.length)
    const late = await db.put('large', VALUE).catch(({ code }) => code)
    assert.is(late, 'timeout')
  } finally {
    db.close()
    line.close()
  }
})

test('a transfer outwaits a full line, but still gives up a frozen node', async () => {
  const cluster = await StandInCluster.start(1)
  const node = cluster.node(1)
  const { line, seen, url } = await openLine(Number(new URL(node.url).port))
  const db = await connect(url, { followLeader: false, timeoutMs: 40_000 })
  const ask = (options: object) => db.admin(FILES_OPERATION, Buffer.from('{}'), options)
  try {
    seen.queuedMs = 3500
    await ask({ [SINGLE]: true })
    seen.queuedMs = 2200
    await ask({})
    assert.is(seen.connections, 1)
    node.silent = true
    assert.is(await ask({ [SINGLE]: true }).catch(({ code }) => code), 'unreachable')
  } finally {
    db.close()
    line.close()
    await cluster.stop()
  }
})

test.run()
