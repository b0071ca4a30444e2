/** Clients that know the topic: the client protocol inside a node's link, without a token. */
import { type AddressInfo, connect as connectSocket, createServer, type Socket } from 'node:net'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { topicWebSocket } from '../../../client/connection/topic-web-socket.ts'
import { type Client, type ConnectOptions, connect, setConfig } from '../../../client/node.ts'
import { clientTokens, epochOfClient } from '../../../node/gateway/access/client-tokens.ts'
import type { GatewayOptions } from '../../../node/gateway/gateway.ts'
import type { ClientAccess } from '../../../node/members/member-secret.ts'
import type { AcceptClient } from '../../../node/transport/links/peer-link.ts'
import {
  createTransport,
  type WebSocketTransport,
} from '../../../node/transport/web-socket-transport.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { encodeKvQuery, writeRequest } from '../../../protocol/protocol.ts'
import type { Channel, ChannelEvents } from '../../../protocol/secure/channel.ts'
import { WebSocketOverChannel } from '../../../protocol/secure/web-socket-over-channel.ts'
import { closeLabs, type Lab, openLab, TOKENS } from '../../support/gateway-lab.ts'
import { CAPABILITY, TestPeer } from '../../support/network/transport-lab.ts'
import { StandInCluster } from '../../support/stand-in-cluster.ts'
import { useTurnClock } from '../../support/turn-clock.ts'
import { eventually } from '../../support/wait.ts'

useTurnClock()

const OTHER = new Uint8Array(32).fill(8)
const topics = suite('clients with the topic')
const toClose: (() => unknown)[] = []
topics.after.each(async () => {
  for (const close of toClose.splice(0)) await close()
  await closeLabs()
})

/** A gateway with the transport of production behind it, as a node has them. */
async function openNode(
  capability = CAPABILITY,
  limits: GatewayOptions['limits'] = {},
  access: () => ClientAccess = () => ({ present: FIRST, earlier: null, revoked: false }),
  start = (peer: TestPeer<WebSocketTransport>): unknown => peer.start(),
): Promise<Lab & { readonly url: string; readonly peer: TestPeer }> {
  const lab: Lab = await openLab({
    requireToken: true,
    limits,
    onPeerUpgrade: (request, socket, head) => peer.transport.handleUpgrade(request, socket, head),
  })
  const url = `ws://127.0.0.1:${lab.port}`
  const acceptClient: AcceptClient = (channel, hello, hash) =>
    lab.gateway.accept(channel, hello, epochOfClient(access(), hello.proofs, hash))
  const peer = new TestPeer(url, { capability, acceptClient }, createTransport)
  start(peer)
  toClose.push(() => peer.close())
  return { ...lab, url, peer }
}

async function open(...given: Parameters<typeof connect>): Promise<Client> {
  const client = await connect(...given)
  toClose.push(() => client.close())
  return client
}

async function refusal(call: Promise<unknown>): Promise<string> {
  try {
    await call
  } catch (error) {
    return (error as { code: string }).code
  }
  return 'none'
}

const RENEWED = { present: { epoch: 1, secret: 'a'.repeat(64) }, revoked: false } as const
const FIRST = { epoch: 0, secret: null }

topics('a node whose start is not counted yet serves clients, and greets no peer', async () => {
  // It has no events, so one that is reported throws.
  const { url, peer } = await openNode(CAPABILITY, {}, undefined, ({ transport }) =>
    transport.startForClients({} as never),
  )
  const other = new TestPeer('ws://127.0.0.1:1', {}, createTransport).start()
  toClose.push(() => other.close())
  other.transport.hint({ nodeKey: peer.nodeKey, url, source: 'test' })
  await (await open([url], { topic: CAPABILITY })).put('a', '1')
  await eventually('the end of the dial', () => other.transport.pendingDials === 0)
  assert.equal([other.told, peer.transport.links], [[], []])
  assert.ok(other.transport.isLinkWithheld(peer.nodeKey))
  peer.start()
  await eventually('the link', () => other.linkTo(peer))
})

topics(
  'a client that is connected while the secret is renewed goes on, also on new links',
  async () => {
    let access: ClientAccess = { present: FIRST, earlier: null, revoked: false }
    const { gateway, url } = await openNode(CAPABILITY, {}, () => access)
    const renew = (next: ClientAccess): void => {
      access = next
      gateway.renewTokens(clientTokens({ tokens: (role, epoch) => `${role}${epoch}` }, next))
    }
    renew(access)
    const client = await open([url], { topic: CAPABILITY })
    renew({ ...RENEWED, earlier: null })
    await client.put('a', '1')
    // The same keys open another connection of this client, and the topic alone opens none.
    renew({ present: { epoch: 2, secret: 'b'.repeat(64) }, earlier: null, revoked: false })
    await client.put('a', '2')
    assert.is(await refusal(connect([url], { topic: CAPABILITY })), 'unauthorised')
    renew({ present: { epoch: 3, secret: 'c'.repeat(64) }, earlier: null, revoked: true })
    assert.is(await refusal(client.get('a')), 'unauthorised')
  },
)

topics('reads and writes, large ones too, and is no peer', async () => {
  const { url, peer } = await openNode()
  const db = await open(url, { topic: CAPABILITY })
  const large = 'x'.repeat(1024 * 1024)
  for (const key of ['a', 'b', 'c']) await db.put(key, large)
  const values = await Promise.all(['a', 'b', 'c'].map((key) => db.get(key)))
  assert.equal(
    values.map((value) => value?.length),
    [large.length, large.length, large.length],
  )
  assert.equal([peer.transport.links.length, peer.told.length], [0, 0])
  assert.is((await db.status()).clusterId !== null, true)
})

topics('a role is as much as the client asked for', async () => {
  const { url } = await openNode()
  const reader = await open(url, { topic: CAPABILITY, role: 'read' })
  assert.is(await reader.get('a'), null)
  assert.is(await refusal(reader.put('a', 'b')), 'unauthorised')
  const writer = await open(url, { topic: CAPABILITY })
  await writer.put('a', 'b')
  assert.is(await refusal(setConfig(writer, {})), 'unauthorised')
  const admin = await open(url, { topic: CAPABILITY, role: 'admin' })
  assert.is.not(await refusal(setConfig(admin, {})), 'unauthorised')
})

topics('a node of another topic is refused, and a real one beside it is found', async () => {
  const stranger = await openNode(OTHER)
  const real = await openNode()
  assert.is(await refusal(connect(stranger.url, { topic: CAPABILITY })), 'unauthorised')
  const db = await open([stranger.url, real.url], { topic: CAPABILITY })
  await db.put('a', 'b')
  assert.is(real.service.index > 0, true)
  assert.is(stranger.service.index, 0)
})

/** A client that speaks frames by hand, over the socket class that the library uses. */
async function openRaw(url: string): Promise<{ socket: RawSocket; closes: number[] }> {
  const Socket = topicWebSocket({ capability: CAPABILITY, role: 'write' })
  const socket = new Socket(`${url}/v1/client`) as unknown as RawSocket
  const closes: number[] = []
  let isOpen = false
  socket.onopen = () => {
    isOpen = true
  }
  socket.onclose = ({ code }) => closes.push(code)
  toClose.push(() => socket.terminate())
  await eventually('the node lets the client in', () => isOpen || undefined)
  return { socket, closes }
}

interface RawSocket {
  onopen: () => void
  onclose: (event: { code: number }) => void
  send(frame: Uint8Array): void
  terminate(): void
}

topics('the whole state as a file, part by part, for admins alone', async () => {
  const { url, service } = await openNode()
  const bytes = new Uint8Array(3_000_000).map((_, at) => at % 251)
  service.backupBytes = bytes
  const writer = await open(url, { topic: CAPABILITY })
  assert.is(await refusal(writer.snapshot()), 'unauthorised')
  const admin = await open(url, { topic: CAPABILITY, role: 'admin' })
  const snapshot = await admin.snapshot()
  const parts: Uint8Array[] = []
  for await (const part of snapshot.chunks) parts.push(part)
  assert.ok(Buffer.concat(parts).equals(bytes))
  assert.equal([snapshot.sizeBytes, snapshot.index], [bytes.length, 7])
  await admin.snapshot()
  await admin.snapshot()
  assert.is(service.backupsOpen, 1, 'the earlier one is closed')
  for (const offset of [-1, 0.5, 3_000_001, null]) {
    assert.is(await refusal(admin.admin('snapshot.read', { offset })), 'bad-request')
  }
  admin.close()
  await eventually('closed', () => service.backupsOpen === 0)
  const other = await open(url, { topic: CAPABILITY, role: 'admin' })
  assert.is(await refusal(other.admin('snapshot.read', { offset: 0 })), 'bad-request')
})

topics('a malformed frame and a frame that is too large end a client', async () => {
  const { url } = await openNode(CAPABILITY, { frameBytesMax: 3 * 1024 * 1024 })
  const malformed = await openRaw(url)
  const large = await openRaw(url)
  malformed.socket.send(new Uint8Array(9))
  large.socket.send(new Uint8Array(3 * 1024 * 1024 + 1))
  assert.is(await eventually('the end', () => malformed.closes[0]), 1002)
  assert.is(await eventually('the end', () => large.closes[0]), 1009)
})

topics('a client that reads nothing is cut off, and no other', async () => {
  const limits = { silenceMsMax: 500, queueBytesMax: 256 * 1024 }
  const { url, gateway } = await openNode(CAPABILITY, limits)
  const db = await open(url, { topic: CAPABILITY })
  await db.put('a', 'x'.repeat(200_000))
  const upstreams: Socket[] = []
  const proxy = createServer((socket) => {
    const upstream = connectSocket(Number(new URL(url).port), '127.0.0.1')
    for (const one of [socket, upstream]) one.on('error', () => {})
    upstream.on('close', () => socket.destroy())
    socket.pipe(upstream).pipe(socket)
    upstreams.push(upstream)
  })
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  toClose.push(() => proxy.close())
  const { port } = proxy.address() as AddressInfo
  const reader = await openRaw(`ws://127.0.0.1:${port}`)
  const good = await openRaw(url)
  const query = encodeKvQuery({ type: 'get', key: new TextEncoder().encode('a') })
  const ask = (): void => {
    const writer = new ByteWriter()
    const request = {
      type: 'query',
      requestId: 1,
      timeoutMs: 0,
      consistency: 'stale',
      query,
    } as const
    writeRequest(writer, request)
    reader.socket.send(writer.finish())
  }
  assert.is(gateway.clientCount, 3)
  // The client stops reading from its socket.
  upstreams[0]?.unpipe().pause()
  for (let i = 0; i < 200; i++) ask()
  await eventually('the cut', () => gateway.clientCount === 2)
  assert.equal(good.closes, [])
  assert.is(await db.get('b'), null)
})

topics('a stopping node answers what is pending and says goodbye', async () => {
  const { url, gateway, service } = await openNode()
  const db = await open(url, { topic: CAPABILITY, timeoutMs: 300 })
  await db.put('a', 'b')
  const { closes } = await openRaw(url)
  service.holding = true
  const pending = refusal(db.put('a', 'c'))
  await eventually('the write is there', () => service.held.length > 0 || undefined)
  await gateway.close()
  assert.is(await eventually('goodbye', () => closes[0]), 1001)
  assert.is.not(await pending, 'none')
  assert.is(service.cancelled, 1)
})

topics(
  'whatever comes through a channel, its socket ends at most once and throws nothing',
  async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 9 }), (messages) => {
        let events: ChannelEvents | null = null
        const channel: Channel = {
          start: (given) => {
            events = given
          },
          write: () => true,
          pendingBytes: 0,
          receivedBytes: 0,
          trust() {},
          pause() {},
          resume() {},
          close() {},
        }
        const socket = new WebSocketOverChannel(channel, { messageBytesMax: 300 })
        socket.on('message', (message: Buffer) => assert.ok(message.length <= 300))
        for (const message of messages) (events as ChannelEvents | null)?.message(message)
        socket.terminate()
      }),
    )
  },
)

topics('there is a limit to such clients too', async () => {
  const { url } = await openNode(CAPABILITY, { clientsMax: 2 })
  const first = [await openRaw(url), await openRaw(url)]
  const third = await openRaw(url)
  assert.is(await eventually('turned away', () => third.closes[0]), 1013)
  assert.equal(
    first.flatMap(({ closes }) => closes),
    [],
  )
})

topics('a full node says overloaded, and keeps its reserve for the present epoch', async () => {
  let access: ClientAccess = { present: FIRST, earlier: null, revoked: false }
  const { url, gateway } = await openNode(
    CAPABILITY,
    { clientsMax: 1, reservedMax: 4 },
    () => access,
  )
  const topic = CAPABILITY
  const refused = (options: ConnectOptions): Promise<string> =>
    refusal(open(url, { topic, timeoutMs: 700, ...options }))
  await open(url, { topic })
  const ordinary = await refused({})
  await open(url, { topic, role: 'admin' })
  await open(url, { topic, role: 'admin' })
  assert.equal([ordinary, await refused({ role: 'admin' })], ['overloaded', 'overloaded'])
  await open(url, { topic, role: 'read', operator: true })
  access = { ...RENEWED, earlier: FIRST }
  gateway.renewTokens(clientTokens({ tokens: (role, epoch) => `${role}${epoch}` }, access))
  assert.is(await refused({ role: 'admin', operator: true }), 'overloaded')
})

topics('a leader that only a node names gets neither token nor requests', async () => {
  const told = await StandInCluster.start(1)
  toClose.push(() => told.stop())
  const leaderUrl = told.node(1).url
  const { url, service } = await openNode()
  const clients = [
    await open(url, { token: TOKENS.admin }),
    await open(url, { topic: CAPABILITY, role: 'admin' }),
  ]
  service.elect({ leaderId: 9, leaderUrl, term: 4 })
  for (const db of clients) {
    await eventually('the client has heard', () => db.leader()?.leaderId === 9 || undefined)
    for (let i = 0; i < 20; i++) await db.put('a', 'b')
  }
  assert.equal([told.node(1).offered, told.node(1).requests], [[], []])
})

topics.run()
