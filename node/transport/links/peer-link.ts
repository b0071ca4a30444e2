/**
 * One link from the first byte to the last: the topic proof and hellos over an encrypted channel,
 * then frames. Before the other side has proved that it knows the topic, it must never report a
 * frame, or send more than its key and its part of the proof.
 */

import type { Uplink } from '../../../base/pure/base-delay.ts'
import type { Carrier } from '../../../protocol/carriers.ts'
import type { Channel } from '../../../protocol/secure/channel.ts'
import {
  CLIENT_WELCOME,
  type ClientHello,
  decodeClientHello,
  isClientHello,
  userInPreface,
} from '../../../protocol/secure/client-hello.ts'
import { linkTokenOf } from '../../../protocol/secure/roaming-token.ts'
import type { TopicProof } from '../../../protocol/secure/topic-proof.ts'
import type { Clock } from '../clock.ts'
import type { RelayFrame } from '../relay/relay-frames.ts'
import type { Hello, Link, PeerFrame, RefusalReason } from '../transport.ts'
import {
  type Batch,
  decodeBatch,
  FRAME_BYTES_MAX,
  frameBytes,
  MalformedFrame,
  type WireFrame,
} from './codec.ts'
import { PartJoiner } from './frame-parts.ts'
import type { HandshakeLimit } from './handshake-limit.ts'
import { decodeHello, encodeHello } from './hello.ts'
import { LinkExit, type OrderedLane } from './link-exit.ts'
import { SendQueue, WAITING_FRAME_BYTES } from './send-queue.ts'

/** A peer whose least round trip is this long is not on the same LAN. */
const DISTANT_MS = 8

export interface LinkOptions {
  /** The secret that the topic proof checks: 32 bytes derived from the topic. */
  readonly capability: Uint8Array
  readonly makeProof: MakeProof
  readonly hello: () => Hello
  /** Returns this node's current clusterId. */
  readonly clusterId: () => string | null
  readonly clock: Clock
  /** Whether the cluster has a member with this key, as far as this node knows. */
  readonly isMember: (nodeKey: string) => boolean
  /** The rate limit of topic proofs, shared by all links. */
  readonly exchanges: HandshakeLimit
  readonly uplink: Uplink
  readonly acceptClient: AcceptClient
  /** If set, this node sends no hello, and hangs up on anybody who is not a client. */
  readonly isForClients?: boolean
  /**
   * Called when a dialled node has proved the topic, and has then hung up because it takes only
   * clients.
   */
  readonly declined: (nodeKey: string) => void
  /** Returns what a named user proves in place of the topic, or null if this node cannot tell. */
  readonly capabilityOf?: ((user: string) => Uint8Array | null) | undefined
  readonly handshakeMs: number
  /** The limit of bytes that wait to be handed to the OS. Beyond it `send` refuses. */
  readonly queueBytesMax: number
  /**
   * The size limit of one write, unless a single frame is larger. A high-priority frame, such as a
   * heartbeat, may have to wait for one such write.
   */
  readonly batchBytesMax: number
}

type Proof = Pick<TopicProof, 'start' | 'receive'>
export type MakeProof = (how: ConstructorParameters<typeof TopicProof>[0]) => Proof

/** Takes over a connection whose other end has proved the topic and is a client. */
export type AcceptClient = (channel: Channel, hello: ClientHello, handshakeHash: Uint8Array) => void

export type DialResult = 'linked' | 'failed' | 'refused' | 'self'

/**
 * Says to the operator of the refused node what the reason means, where the reason alone is not
 * clear.
 */
const GOODBYES: Partial<Record<RefusalReason, string>> = {
  version:
    'the cluster uses features that this version of raft-p2p does not know: install a newer one',
  clone:
    'a peer has met another process with the key of this node: one of the two runs on a copy of a data directory',
  'wrong-cluster': 'the other side belongs to another cluster of this topic',
  'not-invited':
    '`start` has created this cluster or its secret was renewed, so the topic alone is not enough: ask for an invitation with `raft-p2p invite`',
  'invitation-ended':
    'this invitation is wrong, used up or expired: ask for another one with `raft-p2p invite`',
}
/**
 * How long a refused link stays open, so that the peer receives the `goodbye` and can tell its
 * operator the reason.
 */
const GOODBYE_MS = 300

/**
 * A link in the stage `leaving` is refused, and stays open only so that the other end can learn
 * why. In the stage `user` the other end has proved only a user's token, and never becomes a peer.
 */
type Stage = 'noise' | 'proof' | 'user' | 'hello' | 'up' | 'leaving' | 'closed'

/** The stages in which the other end has proved the topic, so that frames may be exchanged. */
const PROVED: ReadonlySet<Stage> = new Set(['hello', 'up'])

/** What a link tells the table of links. */
export interface LinkEvents {
  proved(link: PeerLink): void
  helloAccepted(link: PeerLink): void
  helloChanged(link: PeerLink): void
  frame(link: PeerLink, frame: PeerFrame): void
  /** Called for each part of a large frame. */
  part(link: PeerLink): void
  relayFrame(link: PeerLink, frame: RelayFrame): void
  refused(link: PeerLink, reason: RefusalReason, detail: string): void
  oversized(link: PeerLink, frame: PeerFrame['type'], bytes: number): void
  closed(link: PeerLink): void
}

export class PeerLink implements Link {
  readonly linkId: number
  readonly isInitiator: boolean
  /** The address that was dialled; null for an inbound link. */
  readonly url: string | null
  /** The node that was dialled. It is null when any node is accepted, or the link is inbound. */
  readonly expectedKey: string | null
  readonly carrier: Carrier
  readonly relayKey: string | null
  rttMs: number | null = null
  /** When a pong last came. */
  answeredMs: number
  /** When anything last came in. */
  receivedMs: number
  receivedParts = 0
  #receivedBytes = 0
  /** When the peer's first hello arrived. */
  upMs = 0
  /**
   * Whether the connection ended with a reset, by the peer or the network, instead of an orderly
   * close.
   */
  wasReset = false
  /** The other end has refused this node. */
  isRefusedByPeer = false
  readonly exit = new LinkExit(
    (frame) => this.#sendControl(frame),
    () => this.close(),
  )
  readonly #options: LinkOptions
  readonly #events: LinkEvents
  readonly #channel: Channel
  readonly #dialEnded: (result: DialResult, nodeKey: string | null) => void
  #cancelTimer: () => void
  #stage: Stage = 'noise'
  #nodeKey: string | null = null
  #handshakeHash: Uint8Array = new Uint8Array()
  /** Set once Noise has proved the key. */
  #proof: Proof | null = null
  #hasBegunProof = false
  /** The key that a client with a token proves in place of the topic's, or null. */
  #tokenKey: Uint8Array | null = null
  /** Set while the peer's key exchange waits in the HandshakeLimit. */
  #cancelExchange: (() => void) | null = null
  #hello: Hello | null = null
  readonly #queue: SendQueue
  readonly #parts = new PartJoiner()
  #pingNonce = 0
  #lastSampleMs = 0
  /** When each unanswered ping left: on a slow link several are under way. */
  readonly #pingsSent = new Map<number, number>()
  #probes: ((alive: boolean) => void)[] = []

  constructor(parts: {
    linkId: number
    channel: Channel
    isInitiator: boolean
    url: string | null
    expectedKey: string | null
    carrier: Carrier
    relayKey: string | null
    /**
     * Receives the result of the dial. It is called exactly once, whether the link comes up, is
     * refused or fails.
     */
    dialEnded: (result: DialResult, nodeKey: string | null) => void
    options: LinkOptions
    events: LinkEvents
  }) {
    this.linkId = parts.linkId
    this.isInitiator = parts.isInitiator
    this.url = parts.url
    this.carrier = parts.carrier
    this.relayKey = parts.relayKey
    this.expectedKey = parts.expectedKey
    this.#options = parts.options
    this.#events = parts.events
    this.#channel = parts.channel
    this.#queue = new SendQueue(parts.channel, parts.options)
    let reported = false
    this.#dialEnded = (result, nodeKey) => {
      if (!reported) parts.dialEnded(result, nodeKey)
      reported = true
    }
    const { clock, handshakeMs } = parts.options
    this.answeredMs = clock.nowMs()
    this.receivedMs = this.answeredMs
    this.#cancelTimer = clock.later(handshakeMs, () =>
      this.refuse(
        'handshake-timeout',
        `the handshake did not finish within ${handshakeMs} ms (stage: ${this.#stage}): if the other side is one of your nodes, check its load and the network to it`,
      ),
    )
    this.#channel.start({
      open: (nodeKey, handshakeHash) => this.#opened(nodeKey, handshakeHash),
      message: (bytes) => this.#received(bytes),
      drain: () => this.#queue.drained(),
      broken: (detail) => this.refuse('malformed', detail),
      closed: (wasReset) => {
        this.wasReset = wasReset
        if (this.isInitiator && this.#stage === 'hello')
          this.#options.declined(this.#nodeKey as string)
        this.close()
      },
    })
  }

  get isUp(): boolean {
    return this.#stage === 'up'
  }

  get hasHello(): boolean {
    return this.#hello !== null
  }

  get nodeKey(): string | null {
    return this.#nodeKey
  }

  /** The hash of the Noise handshake, which is the same at both ends. */
  get handshakeHash(): Uint8Array {
    return this.#handshakeHash
  }

  /** The peer's hello. It must not be read before `helloAccepted`. */
  get hello(): Hello {
    if (this.#hello === null) throw new Error('bug: a link without hello was shown')
    return this.#hello
  }

  /**
   * Updates `receivedMs` if bytes have arrived since the last call, even those of a message that is
   * not complete yet.
   */
  noteReceived(nowMs: number): void {
    if (this.#channel.receivedBytes !== this.#receivedBytes) this.receivedMs = nowMs
    this.#receivedBytes = this.#channel.receivedBytes
  }

  /** How long the oldest ping has waited for its pong, or 0. */
  get unansweredMs(): number {
    const [sentMs] = this.#pingsSent.values()
    return sentMs === undefined ? 0 : this.#options.clock.nowMs() - sentMs
  }

  get queuedBytes(): number {
    return this.#queue.bytes
  }

  get leastRttMs(): number | null {
    return this.#queue.leastRttMs
  }

  get isDistant(): boolean {
    return (this.leastRttMs ?? 0) >= DISTANT_MS
  }

  get roomBytes(): number {
    return this.#queue.roomBytes
  }

  get sentBytes(): number {
    return this.#queue.sentBytes
  }

  /**
   * When this end last sent anything. After a while of silence it sends a ping, so that it does not
   * look dead to the other end.
   */
  get sentMs(): number {
    return this.#queue.sentMs
  }

  reportDial(result: DialResult): void {
    this.#dialEnded(result, this.#nodeKey)
  }

  /**
   * Returns false, and queues nothing, when the topic is not proved yet, the link is refused or
   * closed, the queue is full, or a frame is too large (which `oversized` reports). The caller must
   * not modify the frames' bytes afterwards.
   */
  send(frames: readonly WireFrame[]): boolean {
    if (!PROVED.has(this.#stage)) return false
    let bytes = 0
    for (const frame of frames) {
      const size = frameBytes(frame)
      if (size > FRAME_BYTES_MAX) {
        this.#events.oversized(this, frame.type as PeerFrame['type'], size)
        return false
      }
      bytes += size + WAITING_FRAME_BYTES
    }
    if (this.queuedBytes + bytes > this.#options.queueBytesMax) return false
    this.#queue.push(frames, bytes)
    return true
  }

  /**
   * Holds back new frames of the send queues that must stay in order (*lanes*), until `release`,
   * while this link takes over from another one.
   */
  hold(): void {
    this.#queue.hold()
  }

  release(lane: OrderedLane): void {
    this.#queue.release(lane)
  }

  ping(): void {
    this.#pingNonce = (this.#pingNonce + 1) >>> 0
    // A pong also removes the entries of all earlier pings, and the link timeout closes a silent
    // link, so this map normally stays small.
    this.#pingsSent.set(this.#pingNonce, this.#options.clock.nowMs())
    this.#sendControl({ type: 'ping', nonce: this.#pingNonce })
  }

  /**
   * Calls back with whether the other end answers a ping that leaves now: false after `timeoutMs`,
   * if that is set, or when the link ends.
   */
  probe(timeoutMs: number | null, answered: (alive: boolean) => void): void {
    if (!this.isUp) return answered(false)
    const finish = (alive: boolean): void => {
      cancel?.()
      this.#probes = this.#probes.filter((other) => other !== finish)
      answered(alive)
    }
    const { clock } = this.#options
    const cancel = timeoutMs === null ? null : clock.later(timeoutMs, () => finish(false))
    this.#probes.push(finish)
    // An answer to an earlier ping proves only that the peer was alive before this probe began.
    this.#pingsSent.clear()
    this.ping()
  }

  /**
   * Sends this node's current hello, for example after its clusterId or addresses have changed. It
   * does nothing before the topic proof.
   */
  sendHello(): void {
    if (!PROVED.has(this.#stage) || this.#options.isForClients) return
    this.#sendControl({ type: 'hello', body: encodeHello(this.#options.hello()) })
  }

  /** Idempotent. What is queued is lost. */
  close(): void {
    if (this.#stage === 'closed') return
    this.#stage = 'closed'
    this.#cancelTimer()
    this.#cancelExchange?.()
    this.#channel.close()
    this.#queue.clear()
    this.#events.closed(this)
    this.#dialEnded('failed', this.#nodeKey)
    const probes = this.#probes
    this.#probes = []
    for (const finish of probes) finish(false)
  }

  /**
   * Reports the refusal and closes the link, soon or at once. Ignores everything that still arrives
   * on it.
   */
  refuse(reason: RefusalReason, detail: string): void {
    if (this.#stage === 'closed' || this.#stage === 'leaving') return
    const isProved = PROVED.has(this.#stage)
    if (isProved) this.#sendControl({ type: 'goodbye', reason })
    const explained =
      reason === 'malformed'
        ? `the other side does not follow the peer protocol: ${detail}. If it is one of your nodes or clients, run the same version of raft-p2p on both sides; otherwise ignore or block it`
        : detail
    this.#closeSoon(reason, explained)
    // Before the topic proof, a malformed message or a timeout closes the connection at once, so
    // that a stranger costs no more time.
    if (!isProved && (reason === 'malformed' || reason === 'handshake-timeout')) this.close()
  }

  #closeSoon(reason: RefusalReason, detail: string): void {
    this.#stage = 'leaving'
    this.#cancelTimer()
    this.#cancelTimer = this.#options.clock.later(GOODBYE_MS, () => this.close())
    const isSelf = this.#nodeKey !== null && this.#nodeKey === this.#options.hello().nodeKey
    this.#dialEnded(isSelf ? 'self' : 'refused', this.#nodeKey)
    this.#events.refused(this, reason, detail)
  }

  // --- receiving ---------------------------------------------------------------------------------

  #opened(nodeKey: string, handshakeHash: Uint8Array): void {
    if (this.#stage !== 'noise') return
    this.#nodeKey = nodeKey
    this.#handshakeHash = handshakeHash
    // Noise's XX pattern accepts any remote key, so the expected key must be checked here.
    if (this.expectedKey !== null && nodeKey !== this.expectedKey) {
      return this.refuse(
        'wrong-key',
        `another node answers there: ${nodeKey.slice(0, 8)}, but the address was dialled for ${this.expectedKey.slice(0, 8)}. If this persists, check that the expected node runs and advertises its own address`,
      )
    }
    this.#stage = 'proof'
    const { capability, makeProof } = this.#options
    this.#proof = makeProof({ capability, handshakeHash, isInitiator: this.isInitiator })
    if (this.#options.isMember(nodeKey)) this.#events.proved(this)
    if (this.isInitiator) this.#channel.write(this.#proof.start())
  }

  #received(bytes: Uint8Array): void {
    if (this.#stage === 'proof') return this.#receivedProof(bytes)
    if (this.#stage === 'user') return this.#handOver(bytes)
    if (!PROVED.has(this.#stage)) return
    if (this.#stage === 'hello' && !this.isInitiator && isClientHello(bytes)) {
      return this.#handOver(bytes)
    }
    if (this.#options.isForClients) return this.close()
    this.receivedMs = this.#options.clock.nowMs()
    try {
      this.#onBatch(decodeBatch(bytes))
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error
      this.refuse(error.reason, error.message)
    }
  }

  #onBatch({ clusterId, frames }: Batch): void {
    for (const frame of frames) {
      this.#onAnyFrame(frame, clusterId)
      // A frame may have closed the link.
      if (!PROVED.has(this.#stage)) return
    }
  }

  /**
   * Before the topic is proved the two ends exchange no frames, because a frame carries the
   * clusterId.
   */
  #receivedProof(bytes: Uint8Array): void {
    if (this.#cancelExchange !== null)
      return this.refuse(
        'malformed',
        'a second message arrived before the topic proof was answered',
      )
    if (this.isInitiator) return this.#prove(bytes)
    const { capabilityOf, makeProof } = this.#options
    const user = this.#hasBegunProof ? null : userInPreface(bytes)
    this.#hasBegunProof = true
    if (user !== null && capabilityOf !== undefined) {
      const capability = capabilityOf(user)
      const handshakeHash = this.#handshakeHash
      if (capability === null)
        return this.refuse('wrong-topic', 'this node does not know that user yet')
      this.#proof = makeProof({ capability, handshakeHash, isInitiator: false })
      this.#tokenKey = capability
      return
    }
    let hasRun = false
    const cancel = this.#options.exchanges.take(
      () => {
        hasRun = true
        this.#cancelExchange = null
        this.#prove(bytes)
      },
      this.#options.isMember(this.#nodeKey as string),
    )
    if (!hasRun) this.#cancelExchange = cancel
  }

  #prove(bytes: Uint8Array): void {
    if (this.#stage !== 'proof' || this.#proof === null) return
    const { outcome, say } = this.#proof.receive(bytes)
    if (say !== null) this.#channel.write(say)
    if (outcome === 'wait') return
    if (outcome === 'wrong-topic') {
      return this.refuse(
        'wrong-topic',
        this.#tokenKey !== null
          ? 'the token of the other side is not valid here'
          : 'the other side does not know this topic: if it belongs to this cluster, give both the same topic',
      )
    }
    if (outcome === 'malformed')
      return this.refuse(outcome, "the other side's proof that it knows the topic is malformed")
    this.#proof = null
    this.#channel.trust()
    this.#stage = this.#tokenKey !== null ? 'user' : 'hello'
    this.#events.proved(this)
    this.sendHello()
  }

  /**
   * The dialler is a client: hands the connection to the gateway, without ever treating it as a
   * link.
   */
  #handOver(bytes: Uint8Array): void {
    const hello = decodeClientHello(bytes)
    // The hello must have the token that was proved. Without one it would have the topic's rights.
    const isProved = (key: Uint8Array): boolean =>
      Buffer.compare(linkTokenOf(hello?.token ?? '').capability, key) === 0
    if (hello === null || (this.#tokenKey !== null && !isProved(this.#tokenKey)))
      return this.refuse('malformed', 'the hello of a client is malformed')
    this.#stage = 'closed'
    this.#cancelTimer()
    this.#channel.write(CLIENT_WELCOME)
    this.#events.closed(this)
    this.#options.acceptClient(this.#channel, hello, this.#handshakeHash)
  }

  #onAnyFrame(frame: WireFrame, clusterId: string | null): void {
    if (frame.type === 'goodbye') {
      this.isRefusedByPeer = true
      return this.#closeSoon(
        frame.reason,
        GOODBYES[frame.reason] ?? 'the other side refused this link',
      )
    }
    if (this.#stage === 'up') return this.#onFrame(frame, clusterId)
    if (frame.type !== 'hello')
      return this.refuse(
        'malformed',
        `a peer's first frame must be its hello, but is ${frame.type}`,
      )
    this.#onHello(frame.body)
  }

  #onHello(body: Uint8Array): void {
    const hello = decodeHello(body, this.#nodeKey as string)
    if (hello === null)
      return this.refuse('malformed', 'the hello, in which a peer introduces itself, is malformed')
    const before = this.#hello
    if (before !== null && !mayFollow(before, hello)) {
      return this.refuse(
        'malformed',
        "a peer's new hello names another process or cluster than its first one on this link",
      )
    }
    this.#hello = hello
    if (before !== null) return this.#events.helloChanged(this)
    this.#stage = 'up'
    this.upMs = this.#options.clock.nowMs()
    this.answeredMs = this.upMs
    this.#cancelTimer()
    this.#events.helloAccepted(this)
  }

  #onFrame(frame: Exclude<WireFrame, { type: 'goodbye' }>, clusterId: string | null): void {
    switch (frame.type) {
      case 'ping':
        return this.#queue.answerPing(frame.nonce)
      case 'pong':
        this.#onPong(frame.nonce)
        return this.#queue.pongCame(frame.nonce)
      case 'part': {
        this.#events.part(this)
        const batch = this.#parts.add(frame)
        return batch === null ? undefined : this.#onBatch(batch)
      }
      case 'hello':
        return this.#onHello(frame.body)
      case 'leave':
        return this.exit.receive(frame)
      case 'neighbours':
      case 'toRelay':
      case 'fromRelay':
        return this.#events.relayFrame(this, frame)
      case 'founding':
        return this.#events.frame(this, frame)
      default: {
        // Cluster traffic is accepted only if both nodes currently belong to the same cluster.
        const own = this.#options.clusterId()
        if (own !== null && clusterId === own) this.#events.frame(this, frame)
      }
    }
  }

  #onPong(nonce: number): void {
    const sentMs = this.#pingsSent.get(nonce)
    if (sentMs === undefined) return
    for (const [earlier] of this.#pingsSent) {
      this.#pingsSent.delete(earlier)
      if (earlier === nonce) break
    }
    const nowMs = this.#options.clock.nowMs()
    this.answeredMs = nowMs
    const sample = nowMs - sentMs
    // A fast answer shows the true round trip. A single slow one may show only that one end was
    // busy for a moment, or that the ping stood behind this link's own data.
    if (this.rttMs === null || sample < this.rttMs) this.rttMs = sample
    else if (this.#queue.isLight)
      this.rttMs += Math.max(0, Math.min(sample, this.#lastSampleMs) - this.rttMs) / 8
    this.#lastSampleMs = sample
    for (const finish of [...this.#probes]) finish(true)
  }

  // --- sending -----------------------------------------------------------------------------------

  /** Sends one of the link's control frames. They are few and small, and bypass the queue limit. */
  #sendControl(frame: WireFrame): void {
    if (PROVED.has(this.#stage)) this.#queue.push([frame], frameBytes(frame) + WAITING_FRAME_BYTES)
  }
}

/**
 * Returns whether `after` is a valid later hello on the same link: it comes from the same process,
 * and a node never changes its cluster.
 */
function mayFollow(before: Hello, after: Hello): boolean {
  return (
    before.storageId === after.storageId &&
    before.bootId === after.bootId &&
    before.bootCounter === after.bootCounter &&
    (before.clusterId === null || before.clusterId === after.clusterId)
  )
}
