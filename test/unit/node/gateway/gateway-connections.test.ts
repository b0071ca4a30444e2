// long
/** Connections that prove nothing, in every form: they never keep a client or a member out. */

import { EventEmitter } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { descriptorLimit } from '../../../../base/descriptor-limit.ts'
import { originOf } from '../../../../base/pure/shares.ts'
import { Connections } from '../../../../node/gateway/connections.ts'
import { connectionSlots } from '../../../../node/gateway/descriptors.ts'
import { PEER_PATH } from '../../../../protocol/protocol.ts'
import { closeLabs, http, type Lab, openLab, TestClient } from '../../../support/gateway-lab.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from '../../../support/network/certificate.ts'
import { eventually } from '../../../support/wait.ts'

const LIMITS = { clientsMax: 6, sparesMax: 20 }
const HEAD = 'Host: localhost\r\n'
const UPGRADE =
  `${HEAD}Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n` +
  'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n'

const connections = suite('connections that prove nothing')
let open: Socket[] = []
connections.after.each(async () => {
  for (const socket of open) socket.destroy()
  open = []
  await closeLabs()
})

/**
 * Opens connections one after the other; each says the same, waits for the answer to a whole
 * request, and says nothing more.
 */
async function flood(
  lab: Pick<Lab, 'port'>,
  { count, says = '', from = '127.0.0.1' }: { count: number; says?: string; from?: string },
): Promise<void> {
  for (let i = 0; i < count; i++) {
    const socket = connect({ host: '127.0.0.1', port: lab.port, localAddress: from })
    open.push(socket)
    socket.on('error', () => {})
    await new Promise<void>((resolve) => {
      const isAnswered = says.includes('\r\n\r\n') && !says.includes(PEER_PATH)
      socket.once('connect', () => socket.write(says, () => isAnswered || resolve()))
      socket.once('data', () => resolve())
      socket.once('close', () => resolve())
    })
  }
}

async function served(lab: Lab): Promise<void> {
  assert.is((await http(lab, '/v1/kv/a', { method: 'PUT', body: 'b' })).status, 200)
  const client = await new TestClient(lab).open()
  assert.is(client.refused, null)
  client.socket.terminate()
}

for (const [what, says] of [
  ['say nothing', ''],
  ['send half a head', `GET /v1/kv HTTP/1.1\r\n${HEAD}X-Slow: `],
  ['ask for nothing that needs a proof, and stay', `GET /healthz HTTP/1.1\r\n${HEAD}\r\n`],
  ['send a wrong token, and stay', `GET /v1/kv HTTP/1.1\r\n${HEAD}Authorization: Bearer x\r\n\r\n`],
  [
    'send a body that never ends, with a wrong token',
    `PUT /v1/kv/a HTTP/1.1\r\n${HEAD}Authorization: Bearer x\r\nContent-Length: 9\r\n\r\na`,
  ],
  ['were admitted once, and rest', `GET /v1/kv HTTP/1.1\r\n${HEAD}\r\n`],
  ['become links that never speak', `GET /v1/peer HTTP/1.1\r\n${UPGRADE}\r\n`],
] as const) {
  connections(`clients and peers get past connections that ${what}`, async () => {
    let peers = 0
    const lab = await openLab({
      limits: LIMITS,
      // As the transport does with a peer that says nothing, for a while.
      onPeerUpgrade: (_request, socket) => {
        peers++
        socket.on('error', () => {})
      },
    })
    await flood(lab, { count: 100, says })
    assert.ok(lab.gateway.clientCount <= LIMITS.clientsMax + LIMITS.sparesMax)
    await served(lab)
    const before = peers
    await flood(lab, { count: 1, says: `GET /v1/peer HTTP/1.1\r\n${UPGRADE}\r\n` })
    await eventually('the peer', () => peers > before)
  })
}

connections('a TLS handshake that never begins counts from the start', async () => {
  const lab = await openLab({ limits: LIMITS, tls: { cert: CERTIFICATE, key: CERTIFICATE_KEY } })
  await flood(lab, { count: 100 })
  await eventually('all are counted', () => lab.gateway.clientCount > 0)
  assert.ok(lab.gateway.clientCount <= LIMITS.clientsMax + LIMITS.sparesMax)
  const client = connectTls({ host: '127.0.0.1', port: lab.port, ca: CERTIFICATE })
  open.push(client)
  let text = ''
  client.on('data', (chunk) => {
    text += chunk
  })
  client.on('error', () => {})
  client.write(`GET /v1/kv HTTP/1.1\r\n${HEAD}\r\n`)
  await eventually('an answer', () => /^HTTP\/1.1 200 /.test(text))
})

connections('a client that is slow to ask loses its slot only to its own address', async () => {
  const lab = await openLab({ limits: LIMITS })
  const slow = connect({ host: '127.0.0.1', port: lab.port })
  open.push(slow)
  let text = ''
  slow.on('data', (chunk) => {
    text += chunk
  })
  await eventually('its connection', () => lab.gateway.clientCount === 1)
  await flood(lab, { count: 200, from: '127.0.0.2' })
  slow.write(`GET /v1/kv HTTP/1.1\r\n${HEAD}\r\n`)
  await eventually('an answer', () => /^HTTP\/1.1 200 /.test(text))
})

connections('a client and a proven peer that are silent keep their slots', async () => {
  const proofs: (() => void)[] = []
  let peerClosed = false
  const lab = await openLab({
    limits: LIMITS,
    onPeerUpgrade: (_request, socket, _head, proved) => {
      proofs.push(proved)
      socket.on('error', () => {})
      socket.on('close', () => {
        peerClosed = true
      })
    },
  })
  const client = await new TestClient(lab).open()
  await flood(lab, { count: 1, says: `GET /v1/peer HTTP/1.1\r\n${UPGRADE}\r\n` })
  const [proved] = await eventually('the peer', () => proofs.length > 0 && proofs)
  proved?.()
  await flood(lab, { count: 100 })
  assert.is(peerClosed, false)
  assert.is(client.closeCode, null)
  assert.is(lab.gateway.clientCount, LIMITS.clientsMax + LIMITS.sparesMax - 1)
})

// --- the order, without sockets ------------------------------------------------------------------

class FakeSocket extends EventEmitter {
  readonly remoteAddress: string
  readonly remotePort: number
  destroyed = false

  constructor(remoteAddress: string, remotePort: number) {
    super()
    this.remoteAddress = remoteAddress
    this.remotePort = remotePort
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    queueMicrotask(() => this.emit('close'))
  }
}

function accept(table: Connections, address: string, port: number): FakeSocket {
  const socket = new FakeSocket(address, port)
  table.accept(socket as unknown as Socket)
  return socket
}

connections('the address with the most silent connections loses its oldest', () => {
  const table = new Connections({ connectionsMax: 6, clientsMax: 2, reservedMax: 0, askedMax: 2 })
  const few = [1, 2].map((port) => accept(table, '10.0.0.1', port))
  const many = [1, 2, 3, 4].map((port) => accept(table, '10.0.0.2', port))
  accept(table, '10.0.0.3', 1)
  accept(table, '10.0.0.4', 1)
  const gone = (sockets: FakeSocket[]) => sockets.map(({ destroyed }) => destroyed)
  assert.equal(gone(few), [false, false])
  assert.equal(gone(many), [true, true, false, false])
  assert.is(table.count, 6)
})

connections('when every slot is in use, a newcomer is turned away', () => {
  const table = new Connections({ connectionsMax: 3, clientsMax: 3, reservedMax: 0, askedMax: 2 })
  const busy = [1, 2, 3].map((port) => accept(table, '10.0.0.1', port))
  for (const socket of busy) assert.is(table.admit(socket as unknown as Socket, 'ordinary'), true)
  assert.is(accept(table, '10.0.0.2', 1).destroyed, true)
  table.rest(busy[1] as unknown as Socket)
  assert.is(accept(table, '10.0.0.2', 2).destroyed, false)
  assert.equal(
    busy.map(({ destroyed }) => destroyed),
    [false, true, false],
  )
})

connections('one machine has one origin, however many addresses its network gives it', () => {
  assert.is(originOf('::ffff:10.0.0.1'), '10.0.0.1')
  assert.is(originOf('2001:db8:1:2:3:4:5:6'), originOf('2001:db8:1:2::9'))
  assert.is(originOf('2001:db8::1'), originOf('2001:db8::2:0:0:1'))
  assert.is(originOf('fe80::1%eth0'), originOf('fe80::2'))
  assert.is.not(originOf('2001:db8:1:2::9'), originOf('2001:db8:1:3::9'))
  assert.is.not(originOf('1::2:3:4:5:6:7'), originOf('1::9:3:4:5:6:7'))
})

connections('the system keeps descriptors for everything else', () => {
  assert.ok(descriptorLimit() >= 256)
  for (const descriptors of [256, 1024, 4096, 1_048_576]) {
    const { clientsMax, sparesMax } = connectionSlots(10_000, descriptors)
    assert.ok(clientsMax + sparesMax <= descriptors - 128, `${descriptors}`)
    assert.ok(clientsMax >= 64 && sparesMax >= 64, `${descriptors}`)
  }
  assert.is(connectionSlots(10_000, 1_048_576).clientsMax, 10_000)
  assert.is(connectionSlots(5, 4096).clientsMax, 5)
})

connections.run()
