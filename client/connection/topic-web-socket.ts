/**
 * The WebSocket class of a client that knows the topic. It opens an encrypted link to a node, runs
 * the topic proof, and speaks the client protocol inside. The client may dial an address from any
 * source: it sends no request before the node has proved the topic, and an impostor can test only
 * one guess of the topic per connection (topic-proof.ts).
 */

import { WebSocket } from 'ws'
import { CLIENT_PATH, PEER_PATH } from '../../protocol/protocol.ts'
import {
  CLIENT_PROOFS_MAX,
  type ClientRole,
  encodeClientHello,
  isClientWelcome,
  userPrefaceOf,
} from '../../protocol/secure/client-hello.ts'
import { CLIENT_KEY_BYTES, clientProof } from '../../protocol/secure/client-key.ts'
import { NoiseChannel } from '../../protocol/secure/noise-channel.ts'
import { ALIAS_PREFIX, NO_SUCH_TOKEN, NO_SUCH_USER } from '../../protocol/secure/roaming-token.ts'
import { WRONG_TOPIC } from '../../protocol/secure/topic.ts'
import { type ProofStep, TopicProof } from '../../protocol/secure/topic-proof.ts'
import {
  MESSAGE_BYTES_MAX,
  WebSocketByteStream,
} from '../../protocol/secure/web-socket-byte-stream.ts'
import { WebSocketOverChannel } from '../../protocol/secure/web-socket-over-channel.ts'
import { namedUrl } from './addresses.ts'
import type { WebSocketConstructor } from './connection.ts'
import type { NodeFinder } from './node-finder.ts'

export interface TopicAccess {
  /** The link capability: the 32-byte key, derived from the topic, that both ends prove to know. */
  readonly capability: Uint8Array
  /**
   * Set if the client has a token in place of the topic
   * (protocol/secure/roaming-token.ts). The capability is then derived from that token.
   */
  readonly user?: { readonly name: string; readonly token: string }
  readonly isProxy?: boolean
  /**
   * After a rotation of the cluster's secret, a client needs a client key besides the topic
   * (client-key.ts). These are the keys that nodes have sent, the newest first.
   */
  readonly keys?: Uint8Array[]
  readonly role: ClientRole
  readonly operator?: boolean | undefined
  /**
   * The addresses that the user gave. If this field is absent, every address counts as given. A
   * node with another topic causes `unauthorised` only at these. Elsewhere it counts as
   * unreachable, because a learned address may lead to an unrelated machine.
   */
  readonly named?: readonly string[]
  readonly finder?: NodeFinder
}

/**
 * The largest message from the node. One message holds all its answers to this client from one
 * event-loop turn.
 */
const ANSWER_BYTES_MAX = 256 * 1024 * 1024
/** HTTP's 401 in the range of WebSocket codes that is free for applications. */
const CLOSE_UNAUTHORISED = 4401
const CLOSE_ABNORMAL = 1006
const USER_UNANSWERED = 'the node cannot check this token yet: it is not ready'
const NO_LINK_FOR_TOKEN = `${NO_SUCH_TOKEN}. If the node is older than 0.8.0, upgrade it`

export function topicWebSocket(access: TopicAccess): WebSocketConstructor {
  const { keys = [] } = access
  return class extends TopicWebSocket {
    /**
     * Tells the client that it may dial any learned address, because each node proves the topic.
     */
    static readonly provesNodes = true
    static readonly source = access.finder

    constructor(url: string) {
      super(url, access, keys)
    }
  }
}

function directWebSocket(url: string): WebSocket {
  const peerUrl = url.endsWith(CLIENT_PATH) ? url.slice(0, -CLIENT_PATH.length) + PEER_PATH : url
  return new WebSocket(peerUrl, {
    perMessageDeflate: false,
    maxPayload: MESSAGE_BYTES_MAX,
    // The certificate is not checked, because the node authenticates inside TLS by proving the
    // topic.
    rejectUnauthorized: false,
    // The mask stays zero, which saves a pass over the bytes. They are encrypted already.
    generateMask: () => {},
  })
}

class TopicWebSocket {
  binaryType = 'arraybuffer'
  onopen: (() => void) | null = null
  onmessage: ((event: { readonly data: ArrayBuffer }) => void) | null = null
  onerror: ((event: { readonly message: string }) => void) | null = null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null = null
  onprogress: (() => void) | null = null
  readonly #access: TopicAccess
  readonly #keys: Uint8Array[]
  readonly #isNamed: boolean
  /**
   * Whether the connection is hole-punched. A punch leads to the node that has announced itself,
   * whereas a private address may lead to any machine.
   */
  readonly #isPunched: boolean
  #handshakeHash = new Uint8Array()
  readonly #raw: WebSocket
  #channel: NoiseChannel | null = null
  /** Null until the node has let this client in. */
  #socket: WebSocketOverChannel | null = null
  #ended = false
  #isProvingUser = false

  constructor(url: string, access: TopicAccess, keys: Uint8Array[]) {
    this.#access = access
    this.#keys = keys
    this.#isNamed = access.named?.some((one) => namedUrl(one) === url) ?? true
    const punched = access.finder?.punch(url) as WebSocket | null | undefined
    this.#isPunched = Boolean(punched)
    this.#raw = punched ?? directWebSocket(url)
    this.#raw.on('punched', () => this.#advanced())
    this.#raw.on('open', () => this.#connected())
    this.#raw.on('error', ({ message }) => this.onerror?.({ message }))
    this.#raw.on('close', (code, reason) => this.#end(code, reason.toString()))
  }

  get bufferedAmount(): number {
    return this.#socket?.bufferedAmount ?? 0
  }

  get receivedBytes(): number {
    return this.#channel?.receivedBytes ?? 0
  }

  send(frame: Uint8Array): void {
    this.#socket?.send(frame)
  }

  close(code = 1000, reason = ''): void {
    if (this.#socket === null) this.terminate()
    else this.#socket.close(code, reason)
  }

  terminate(): void {
    this.#end(CLOSE_ABNORMAL, '')
  }

  #advanced(): void {
    if (this.#ended) return
    this.#access.finder?.advanced(this)
    this.onprogress?.()
  }

  #connected(): void {
    if (this.#ended) return
    this.#advanced()
    const channel = new NoiseChannel(new WebSocketByteStream(this.#raw), { isInitiator: true })
    this.#channel = channel
    let proof: TopicProof | null = null
    channel.start({
      open: (_nodeKey, handshakeHash) => {
        this.#advanced()
        const { capability, user } = this.#access
        if (user !== undefined) channel.write(userPrefaceOf(user.name))
        this.#isProvingUser = user !== undefined
        this.#handshakeHash = new Uint8Array(handshakeHash)
        proof = new TopicProof({ capability, handshakeHash, isInitiator: true })
        channel.write(proof.start())
      },
      message: (bytes) => {
        this.#isProvingUser = false
        if (proof === null) return this.#await(channel, bytes)
        if (this.#prove(channel, proof.receive(bytes))) proof = null
      },
      drain: () => {},
      broken: (detail) => this.#end(CLOSE_ABNORMAL, detail),
      closed: () => this.#end(CLOSE_ABNORMAL, 'the node closed the connection'),
    })
  }

  /** Handles one step of the topic proof. Returns whether the node has proved the topic. */
  #prove(channel: NoiseChannel, { outcome, say }: ProofStep): boolean {
    this.#advanced()
    if (say !== null) channel.write(say)
    if (outcome === 'wait') return false
    if (outcome === 'proved') {
      channel.trust()
      const proofs = this.#keys.map((key) => clientProof(key, this.#handshakeHash))
      const { role, operator, user, isProxy } = this.#access
      channel.write(encodeClientHello({ role, proofs, operator, isProxy, token: user?.token }))
      return true
    }
    if (outcome !== 'wrong-topic')
      this.#end(CLOSE_ABNORMAL, 'the node there speaks another protocol')
    else if (this.#access.user) {
      this.#access.finder?.tokenRefused()
      this.#end(
        this.#isNamed || this.#isPunched ? CLOSE_UNAUTHORISED : CLOSE_ABNORMAL,
        this.#access.user.name.startsWith(ALIAS_PREFIX) ? NO_LINK_FOR_TOKEN : NO_SUCH_USER,
      )
    } else if (this.#isNamed) this.#end(CLOSE_UNAUTHORISED, WRONG_TOPIC)
    else this.#end(CLOSE_ABNORMAL, 'a machine of another cluster answers there')
    return false
  }

  /**
   * Opens the socket if the message is the node's welcome, which admits this client. Others, such
   * as its hello for peers, are ignored.
   */
  #await(channel: NoiseChannel, bytes: Uint8Array): void {
    if (!isClientWelcome(bytes)) return
    const socket = new WebSocketOverChannel(channel, { messageBytesMax: ANSWER_BYTES_MAX })
    this.#socket = socket
    socket.on('message', ({ buffer, byteOffset, length }: Buffer) => {
      this.onmessage?.({ data: buffer.slice(byteOffset, byteOffset + length) as ArrayBuffer })
    })
    socket.on('key', (key: Uint8Array) => {
      if (key.length !== CLIENT_KEY_BYTES) return
      this.#keys.unshift(key.slice())
      this.#keys.splice(CLIENT_PROOFS_MAX)
    })
    socket.on('close', (code: number, reason: string) => this.#end(code, reason))
    this.#advanced()
    this.#access.finder?.connected(true)
    this.onopen?.()
  }

  #end(code: number, reason: string): void {
    if (this.#ended) return
    this.#ended = true
    this.#access.finder?.ended(this)
    if (this.#socket !== null) this.#access.finder?.connected(false)
    this.#socket?.terminate()
    this.#channel?.close()
    this.#raw.terminate()
    queueMicrotask(() =>
      this.onclose?.({ code, reason: this.#isProvingUser ? USER_UNANSWERED : reason }),
    )
  }
}
