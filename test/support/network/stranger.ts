/** Somebody at a node's peer path who says what a test wants. */

import { WebSocket } from 'ws'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { decodeBatch, encodeBatch, type WireFrame } from '../../../node/transport/links/codec.ts'
import { encodeHello } from '../../../node/transport/links/hello.ts'
import type { Hello } from '../../../node/transport/transport.ts'
import { NoiseChannel } from '../../../protocol/secure/noise-channel.ts'
import { TopicProof } from '../../../protocol/secure/topic-proof.ts'
import { WebSocketByteStream } from '../../../protocol/secure/web-socket-byte-stream.ts'
import { eventually } from '../wait.ts'
import { CAPABILITY, newPair, type TestPeer } from './transport-lab.ts'

/** What the end of a test closes. */
export const toClose: (() => void)[] = []

export function closeStrangers(): void {
  for (const close of toClose.splice(0)) close()
}

/** A WebSocket to the node's peer path, with nothing said yet. */
export async function rawSocket(
  peer: TestPeer,
): Promise<{ socket: WebSocket; isClosed: () => boolean }> {
  const socket = new WebSocket(`${peer.url}/v1/peer`, { perMessageDeflate: false })
  let closed = false
  let open = false
  socket.on('error', () => {})
  socket.on('open', () => {
    open = true
  })
  socket.on('close', () => {
    closed = true
  })
  toClose.push(() => socket.terminate())
  await eventually('open', () => open || closed)
  return { socket, isClosed: () => closed }
}

/** Somebody who completes Noise and then says what the test wants. */
export class Stranger {
  /** What came before the proof, and the frames behind it. */
  readonly messages: Uint8Array[] = []
  readonly frames: WireFrame[] = []
  readonly channel: NoiseChannel
  /** While this end proves the topic: the proof, and what is said once it is done. */
  #proof: TopicProof | null = null
  #isProved = false
  #unsaid: Uint8Array[] = []
  hash: Uint8Array | null = null
  isClosed = false

  constructor(socket: WebSocket, isInitiator = true, keyPair = newPair()) {
    this.channel = new NoiseChannel(new WebSocketByteStream(socket), { isInitiator, keyPair })
    this.channel.trust()
    this.channel.start({
      open: (_nodeKey, hash) => {
        this.hash = hash
      },
      message: (bytes) => this.#received(bytes),
      drain: () => {},
      broken: () => {},
      closed: () => {
        this.isClosed = true
      },
    })
    toClose.push(() => this.channel.close())
  }

  static async at(peer: TestPeer): Promise<Stranger> {
    const { socket } = await rawSocket(peer)
    const stranger = new Stranger(socket)
    await eventually('Noise', () => stranger.hash)
    return stranger
  }

  say(...frames: WireFrame[]): void {
    this.write(encodeBatch(null, frames))
  }

  write(bytes: Uint8Array): void {
    if (this.#proof === null) this.channel.write(bytes)
    else this.#unsaid.push(bytes)
  }

  /** What is said from now on leaves behind the proof. */
  prove(): void {
    const handshakeHash = this.hash as Uint8Array
    this.#proof = new TopicProof({ capability: CAPABILITY, handshakeHash, isInitiator: true })
    this.channel.write(this.#proof.start())
  }

  #received(bytes: Uint8Array): void {
    if (this.#isProved) return void this.frames.push(...decodeBatch(bytes).frames)
    this.messages.push(bytes)
    const step = this.#proof?.receive(bytes)
    if (step === undefined) return
    if (step.outcome === 'wait') return void this.channel.write(step.say)
    this.#proof = null
    this.#isProved = step.outcome === 'proved'
    for (const unsaid of this.#unsaid) this.channel.write(unsaid)
    this.#unsaid = []
  }

  hello(changes: Partial<Hello> = {}): WireFrame {
    const hello: Hello = {
      nodeKey: '',
      storageId: '5'.repeat(32),
      bootId: '6'.repeat(16),
      bootCounter: 1,
      clusterId: null,
      name: 'stranger',
      featureLevel: FEATURE_LEVEL,
      urls: [],
      ...changes,
    }
    return { type: 'hello', body: encodeHello(hello) }
  }

  closed(): Promise<unknown> {
    return eventually('the stranger is cut off', () => this.isClosed)
  }
}
