/**
 * How two ends of a Noise stream prove to each other that they know the topic, before they exchange
 * anything else. The end that dialled proves first; the other end sends nothing against which a
 * topic could be tested until that proof was right. Four messages:
 *
 *   dialler    share       a point that looks random
 *   responder  share       its own such point
 *   dialler    proof       can be made and checked only with the topic
 *   responder  proof, or `refused`
 *
 * A message is a version, a type and a body of fixed length. The exchange is CPace, because a topic
 * may be a phrase that can be guessed: an attacker on either side can test one guess per
 * connection, and learns nothing for offline guessing. The session id is the hash of the Noise
 * handshake, so that nothing can be relayed into another connection.
 */
import { timingSafeEqual } from 'node:crypto'
import { CPace, type CPaceTags, SHARE_BYTES, TAG_BYTES } from './cpace.ts'

const VERSION = 2
const TYPES = { share: 1, proof: 2, refused: 3 } as const
const BODY_BYTES = { share: SHARE_BYTES, proof: TAG_BYTES, refused: 0 } as const
const CHANNEL = new TextEncoder().encode('raft-p2p link')
const NAMES = { initiator: 'dialler', responder: 'responder' }

export type ProofMessage = {
  readonly type: keyof typeof TYPES
  readonly body: Uint8Array
}

export type ProofStep =
  /** The exchange goes on: send the bytes in `say` to the other end, and wait for its answer. */
  | { readonly outcome: 'wait'; readonly say: Uint8Array }
  /** The other end knows the topic. `say`, if there is one, proves the same to the other end. */
  | { readonly outcome: 'proved'; readonly say: Uint8Array | null }
  | { readonly outcome: 'wrong-topic'; readonly say: Uint8Array | null }
  /**
   * Another protocol version counts as malformed too, so that an unauthenticated peer cannot raise
   * a version alarm.
   */
  | { readonly outcome: 'malformed'; readonly say: null }

const NO_BODY = new Uint8Array()

export class TopicProof {
  readonly #isInitiator: boolean
  readonly #run: () => CPace
  #own: CPace | null = null
  #tags: CPaceTags | null = null

  constructor(how: {
    /** The key of 32 bytes, derived from the topic, that both ends prove to know. */
    readonly capability: Uint8Array
    readonly handshakeHash: Uint8Array
    readonly isInitiator: boolean
  }) {
    const { capability: secret, handshakeHash: session } = how
    this.#isInitiator = how.isInitiator
    this.#run = () =>
      new CPace(
        { secret, channel: CHANNEL, session, names: NAMES },
        how.isInitiator ? 'initiator' : 'responder',
      )
  }

  /**
   * The first message of the dialler. Takes about half a millisecond, as the first call of
   * `receive` does.
   */
  start(): Uint8Array {
    this.#own = this.#run()
    return encodeProofMessage({ type: 'share', body: this.#own.share })
  }

  /** Handles the other end's next message. It may be called again only if the outcome is `wait`. */
  receive(bytes: Uint8Array): ProofStep {
    const message = decodeProofMessage(bytes)
    if (message === null) return { outcome: 'malformed', say: null }
    if (message.type === 'refused' && this.#isInitiator && this.#tags !== null) {
      return { outcome: 'wrong-topic', say: null }
    }
    const wanted = this.#tags === null ? 'share' : 'proof'
    if (message.type !== wanted) return { outcome: 'malformed', say: null }
    return message.type === 'share' ? this.#onShare(message.body) : this.#onProof(message.body)
  }

  #onShare(share: Uint8Array): ProofStep {
    const own = this.#own ?? this.#run()
    this.#tags = own.tags(share)
    if (this.#tags === null) return { outcome: 'malformed', say: null }
    const answer = this.#isInitiator
      ? ({ type: 'proof', body: this.#tags.own } as const)
      : ({ type: 'share', body: own.share } as const)
    return { outcome: 'wait', say: encodeProofMessage(answer) }
  }

  #onProof(proof: Uint8Array): ProofStep {
    const { own, other } = this.#tags as CPaceTags
    const isRight = timingSafeEqual(proof, other)
    if (this.#isInitiator) return { outcome: isRight ? 'proved' : 'wrong-topic', say: null }
    if (!isRight) {
      const refused = encodeProofMessage({ type: 'refused', body: NO_BODY })
      return { outcome: 'wrong-topic', say: refused }
    }
    return { outcome: 'proved', say: encodeProofMessage({ type: 'proof', body: own }) }
  }
}

export function encodeProofMessage({ type, body }: ProofMessage): Uint8Array {
  const bytes = new Uint8Array(2 + body.length)
  bytes.set([VERSION, TYPES[type]])
  bytes.set(body, 2)
  return bytes
}

/** Returns null when the bytes are not a valid proof message. */
export function decodeProofMessage(bytes: Uint8Array): ProofMessage | null {
  if (bytes[0] !== VERSION) return null
  for (const type of ['share', 'proof', 'refused'] as const) {
    if (bytes[1] !== TYPES[type]) continue
    return bytes.length === 2 + BODY_BYTES[type] ? { type, body: bytes.subarray(2) } : null
  }
  return null
}
