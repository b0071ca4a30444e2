/**
 * A stranger who knows a list of words meets a node whose topic is one of them. He connects to the
 * node, lures it into dialling him, takes part in the handshake as far as he can, and writes
 * everything down. What he has then must not tell him which word it is.
 */
import { createHmac } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { deriveTopic } from '../../../options/topic.ts'
import { NoiseChannel } from '../../../protocol/secure/noise-channel.ts'
import { WebSocketByteStream } from '../../../protocol/secure/web-socket-byte-stream.ts'
import { newPair, SocketLab } from '../../support/network/transport-lab.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'
import { useTurnClock } from '../../support/turn-clock.ts'
import { eventually } from '../../support/wait.ts'

useTurnClock()

const WORDS = ['margherita', 'pizza toppings', 'quattro stagioni']
const CLUSTER = 'c1'.repeat(16)
const guessing = suite('guessing a phrase')
let lab: SocketLab
let fake: WebSocketServer
guessing.before.each(() => {
  lab = new SocketLab()
  fake = new WebSocketServer({ port: 0, host: '127.0.0.1' })
})
guessing.after.each(async () => {
  fake.close()
  await lab.close()
})

/** Everything that one connection revealed to the attacker. */
class Notes {
  readonly messages: Uint8Array[] = []
  hash = new Uint8Array()
  isClosed = false

  constructor(socket: WebSocket, isInitiator: boolean, answers: readonly Uint8Array[]) {
    const left = [...answers]
    const duplex = new WebSocketByteStream(socket)
    const channel = new NoiseChannel(duplex, { isInitiator, keyPair: newPair() })
    const sayNext = (): void => {
      const next = left.shift()
      if (next !== undefined) channel.write(next)
    }
    channel.start({
      open: (_nodeKey, hash) => {
        this.hash = new Uint8Array(hash)
        if (isInitiator) sayNext()
      },
      message: (bytes) => {
        this.messages.push(bytes)
        sayNext()
      },
      drain: () => {},
      broken: () => {},
      closed: () => {
        this.isClosed = true
      },
    })
  }

  has(part: Uint8Array): boolean {
    return this.messages.some((message) => Buffer.from(message).includes(Buffer.from(part)))
  }
}

/** A keyed hash over data that both ends know is enough for an offline dictionary attack. */
function isConfirmed(capability: Uint8Array, notes: Notes): boolean {
  return ['initiator', 'responder'].some((role) => {
    const mac = createHmac('sha256', capability)
      .update('raft-p2p link proof v1\0')
      .update(role)
      .update(notes.hash)
      .digest()
    return notes.has(mac)
  })
}

guessing('neither a dialler nor a fake node can test a list of words at home', async () => {
  const topics = await Promise.all(WORDS.map((word) => deriveTopic(word)))
  const capability = topics[1]?.linkCapability as Uint8Array
  const limits = { handshakeMs: 400 }
  const victim = (await lab.peer({ capability, clusterId: CLUSTER, limits })).start()
  await eventually('the fake node listens', () => fake.address())

  const share = Buffer.concat([Buffer.from([2, 1]), seededBytes(32)])
  const proof = Buffer.concat([Buffer.from([2, 2]), seededBytes(64)])
  const all: Notes[] = []
  for (const answers of [[], [share], [share, proof]]) {
    const socket = new WebSocket(`${victim.url}/v1/peer`)
    socket.on('error', () => {})
    await eventually('connected', () => socket.readyState === 1)
    all.push(new Notes(socket, true, answers))
  }
  fake.on('connection', (socket) => all.push(new Notes(socket, false, [share, proof])))
  const url = `ws://127.0.0.1:${(fake.address() as AddressInfo).port}`
  victim.transport.hint({ nodeKey: null, url, source: 'test' })
  await eventually('all came to an end', () => {
    return all.length === 4 && all.every((notes) => notes.isClosed)
  })

  for (const notes of all) {
    const confirmed = WORDS.filter((_, i) =>
      isConfirmed(topics[i]?.linkCapability as Uint8Array, notes),
    )
    assert.equal(confirmed, [])
    assert.not(
      notes.has(Buffer.from(CLUSTER, 'hex')),
      'the clusterId is for those who know the topic',
    )
  }
  assert.equal(
    all.map(({ messages }) => messages.length),
    [0, 1, 2, 2],
    'the node said as much as it had to',
  )
})

guessing.run()
