/**
 * Opens streams to nodes by key, with HyperDHT's hole punching. Each link has a stream
 * of its own, and whoever wants the link dials. Hyperswarm's dialling is not used for links: it
 * keeps one stream for each pair, replaces a fresh one when both ends dial, and needs 15 s to
 * notice a dead one. An open stream may never carry a byte, so only the link's handshake shows that
 * it works.
 */
import type { Duplex } from 'node:stream'
import b4a from 'b4a'
import type { HyperDhtClass, HyperDhtNode, KeyPair, SwarmStream } from './hyperdht-types.ts'
import type { NatFinding } from './nat.ts'
import { SwarmSocket } from './swarm-socket.ts'

/**
 * The time limit for a punch that both ends have agreed on. Guessing a random port takes 5 s on
 * average, and HyperDHT gives up after 35 s.
 */
const PUNCH_MS = 40_000
/**
 * A punch goes on when its dial is aborted, because the other node goes on too. The stream is then
 * kept this long for the next dial.
 */
const SPARE_MS = 8000
/**
 * The back-off after a failed punch. It doubles up to a cap, which is lower for a client because a
 * user waits. A dial during it fails at once.
 */
const PAUSE_MS = { first: 125, nodeMax: 30_000, clientMax: 2000 }
/**
 * A node that has not answered for `after` is absent, and each dial of it wastes a DHT query. The
 * pause is then twice the absence, up to a cap. A returning node dials the other nodes itself, and
 * its changed record in the DHT ends the pause. A client's cap is lower, because nobody dials a
 * client.
 */
const ABSENT_MS = { after: 20_000, nodeMax: 5 * 60_000, clientMax: 30_000 }
/**
 * A back-off is forgotten if no dial followed it for this long, because the node must have been
 * linked meanwhile.
 */
const OUTDATED_MS = 60_000
/**
 * HyperDHT punches only after replies from this many DHT nodes have revealed the local NAT type.
 */
const WITNESSES_MIN = 3
/** The limit of concurrent punches: anybody who knows the discovery key can announce keys. */
const PUNCHES_MAX = 16
const FIREWALL_RANDOM = 3
/** HyperDHT's errors that come only after the other node has answered. */
const ANSWERED = /^(HOLEPUNCH_|REMOTE_|CANNOT_HOLEPUNCH)/

/** Receives the stream, or null on failure. It is called once, asynchronously. */
export type Punched = (socket: Duplex | null) => void

export interface PunchesOptions {
  readonly node: HyperDhtNode
  readonly keyPair: KeyPair
  readonly isClient: boolean
  /** The time limit for finding the node in the DHT and agreeing on a punch. */
  readonly agreeMs: number
  nat(): NatFinding
  /**
   * Reports that the remote node has answered, so it is running, whether or not the punch succeeds.
   */
  answered(nodeKey: string): void
}

interface Attempt {
  readonly stream: SwarmStream
  phase: 'asking' | 'punching' | 'open'
  timer: ReturnType<typeof setTimeout> | undefined
  waiting: Punched | null
  hasAnswered: boolean
}

interface Pause {
  readonly ms: number
  readonly endMs: number
  /** When the node last answered, or else when the first dial failed. */
  readonly silentSinceMs: number
}

export class Punches {
  readonly #options: PunchesOptions
  readonly #attempts = new Map<string, Attempt>()
  readonly #pauses = new Map<string, Pause>()
  #guessingEndMs = 0

  constructor(options: PunchesOptions) {
    this.#options = options
    const { node, isClient, nat } = options
    // A node must allow two port-guessing punches at once, because a client that has given up
    // leaves one running for 35 s.
    if (!isClient) node._randomPunchLimit = 2
    const usual = node.remoteAddress.bind(node)
    // With too few DHT nodes for a real punch, both ends pretend to be directly reachable. Both
    // then send at once, which opens routers that keep ports.
    node.remoteAddress = () => {
      const { kind, address, witnesses } = nat()
      const port = node.address()?.port
      const claims = kind === 'keeps-ports' && witnesses.length < WITNESSES_MIN
      return claims && address !== null && port !== undefined ? { host: address, port } : usual()
    }
  }

  /** A punch through a router with random ports began so recently that it may still succeed. */
  get isGuessingPorts(): boolean {
    return performance.now() < this.#guessingEndMs
  }

  /** Whether the first dial of some node is still under way. */
  get hasFirstAttempt(): boolean {
    return [...this.#attempts.keys()].some((nodeKey) => !this.#pauses.has(nodeKey))
  }

  /** Opens a stream to the node. The returned function aborts the dial, which then yields null. */
  dial(nodeKey: string, punched: Punched): () => void {
    const attempt = this.#attempts.get(nodeKey) ?? this.#start(nodeKey)
    if (attempt === null) return failSoon(punched)
    tell(attempt, null)
    attempt.waiting = punched
    if (attempt.phase === 'open') this.#handOver(nodeKey, attempt)
    return () => {
      if (attempt.waiting === punched) tell(attempt, null)
    }
  }

  /** Resets the back-off for one node, or for all if none is given. */
  forget(nodeKey?: string): void {
    if (nodeKey === undefined) this.#pauses.clear()
    else this.#pauses.delete(nodeKey)
  }

  /** Aborts all attempts. Streams that were already handed to a dial stay open. */
  close(): void {
    for (const [nodeKey, attempt] of this.#attempts) this.#fail(nodeKey, attempt)
  }

  #start(nodeKey: string): Attempt | null {
    const { node, isClient } = this.#options
    const answered = (): void => {
      attempt.hasAnswered = true
      this.#options.answered(nodeKey)
    }
    const isPaused = performance.now() < (this.#pauses.get(nodeKey)?.endMs ?? 0)
    if (isPaused || this.#attempts.size >= PUNCHES_MAX || node.destroyed) return null
    const reach = (phase: Attempt['phase'], limitMs: number): void => {
      if (this.#attempts.get(nodeKey) !== attempt) return
      if (phase !== 'asking') answered()
      attempt.phase = phase
      clearTimeout(attempt.timer)
      attempt.timer = setTimeout(() => this.#fail(nodeKey, attempt), limitMs)
      if (phase === 'open' && attempt.waiting !== null) this.#handOver(nodeKey, attempt)
    }
    const holepunch = (theirs: number, own: number): boolean => {
      if ([theirs, own].includes(FIREWALL_RANDOM))
        this.#guessingEndMs = performance.now() + PUNCH_MS
      reach('punching', PUNCH_MS)
      return true
    }
    // The node's Hyperswarm keeps one stream for each key, and a client may need several at once.
    const keyPair = isClient ? (node.constructor as HyperDhtClass).keyPair() : this.#options.keyPair
    const stream = node.connect(b4a.from(nodeKey, 'hex'), { keyPair, holepunch })
    const attempt: Attempt = {
      stream,
      phase: 'asking',
      timer: undefined,
      waiting: null,
      hasAnswered: false,
    }
    this.#attempts.set(nodeKey, attempt)
    reach('asking', this.#options.agreeMs)
    stream.on('open', () => reach('open', SPARE_MS))
    stream.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (ANSWERED.test(code ?? '')) answered()
    })
    stream.on('close', () => this.#fail(nodeKey, attempt))
    return attempt
  }

  #handOver(nodeKey: string, attempt: Attempt): void {
    this.#remove(nodeKey, attempt)
    this.#pauses.delete(nodeKey)
    tell(attempt, new SwarmSocket(attempt.stream))
  }

  #fail(nodeKey: string, attempt: Attempt): void {
    if (!this.#remove(nodeKey, attempt)) return
    attempt.stream.destroy()
    const nowMs = performance.now()
    const known = this.#pauses.get(nodeKey)
    const last = known !== undefined && nowMs - known.endMs < OUTDATED_MS ? known : undefined
    const silentSinceMs = attempt.hasAnswered ? nowMs : (last?.silentSinceMs ?? nowMs)
    const cap = this.#options.isClient ? 'clientMax' : 'nodeMax'
    const ms =
      nowMs - silentSinceMs >= ABSENT_MS.after
        ? Math.min(ABSENT_MS[cap], 2 * (nowMs - silentSinceMs))
        : Math.min(PAUSE_MS[cap], Math.max(PAUSE_MS.first, 2 * (last?.ms ?? 0)))
    this.#pauses.set(nodeKey, { ms, endMs: nowMs + ms, silentSinceMs })
    tell(attempt, null)
  }

  #remove(nodeKey: string, attempt: Attempt): boolean {
    clearTimeout(attempt.timer)
    return this.#attempts.get(nodeKey) === attempt && this.#attempts.delete(nodeKey)
  }
}

/** Fails a dial that cannot even begin, asynchronously. */
export function failSoon(punched: Punched): () => void {
  queueMicrotask(() => punched(null))
  return () => {}
}

function tell(attempt: Attempt, socket: Duplex | null): void {
  const { waiting } = attempt
  attempt.waiting = null
  if (waiting !== null) queueMicrotask(() => waiting(socket))
}
