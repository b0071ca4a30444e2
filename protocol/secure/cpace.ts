/**
 * CPace, a password-authenticated key exchange (draft-irtf-cfrg-cpace, suite CPACE-X25519-SHA512).
 * Two ends that share a secret, which may be guessable, agree on a key. Nothing on the wire allows
 * an offline dictionary attack. An attacker who takes part in an exchange learns only whether one
 * guess is right.
 *
 * No maintained package offers this exchange for Node, Bun and Deno, so it is built here from
 * X25519, SHA-512 and HMAC of `node:crypto`. `test/unit/protocol/cpace.test.ts` checks it against
 * the draft's test vectors. This file must never return the shared point, which would allow offline
 * guessing.
 */
import {
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  randomBytes,
} from 'node:crypto'

export const SHARE_BYTES = 32
export const TAG_BYTES = 64

export interface CPaceInputs {
  readonly secret: Uint8Array
  /** The channel identifier, which says what the key is for. Both ends must use the same one. */
  readonly channel: Uint8Array
  /** The session id, which is unique for each exchange and known to both ends. */
  readonly session: Uint8Array
  /**
   * The names of the two ends, which are hashed into the key. The initiator sends the first share,
   * the responder the second.
   */
  readonly names: { readonly initiator: string; readonly responder: string }
}

export type CPaceRole = 'initiator' | 'responder'

export interface CPaceTags {
  /** What this end sends to prove that it has the key. */
  readonly own: Uint8Array
  /** What the other end has to send. */
  readonly other: Uint8Array
}

/**
 * One exchange. Pass `scalar` only for the draft's test vectors, because a scalar must never be
 * used twice.
 */
export class CPace {
  /** 32 bytes for the other end. They say nothing about the secret. */
  readonly share: Uint8Array
  readonly #inputs: CPaceInputs
  readonly #role: CPaceRole
  readonly #scalar: Uint8Array

  constructor(inputs: CPaceInputs, role: CPaceRole, scalar: Uint8Array = randomBytes(32)) {
    this.#inputs = inputs
    this.#role = role
    this.#scalar = scalar
    const share = multiply(scalar, generatorOf(inputs))
    if (share === null) throw new Error('bug: the generator has a small order')
    this.share = share
  }

  /**
   * Derives the session key. Returns null for an invalid share, such as a low-order point, which
   * would give the same key for every secret.
   */
  sessionKey(otherShare: Uint8Array): Uint8Array | null {
    if (otherShare.length !== SHARE_BYTES) return null
    const point = multiply(this.#scalar, otherShare)
    if (point === null) return null
    const { session } = this.#inputs
    const { initiator, responder } = this.#messages(otherShare)
    return createHash('sha512')
      .update(withLengths('CPace255_ISK', session, point))
      .update(initiator)
      .update(responder)
      .digest()
  }

  /**
   * The key confirmation of the draft: each end computes a MAC of what it sent, with a key that
   * both have only for the same secret. Returns null for an invalid share.
   */
  tags(otherShare: Uint8Array): CPaceTags | null {
    const key = this.sessionKey(otherShare)
    if (key === null) return null
    const macKey = createHash('sha512')
      .update('CPaceMac')
      .update(this.#inputs.session)
      .update(key)
      .digest()
    const messages = this.#messages(otherShare)
    const tag = (role: CPaceRole): Uint8Array =>
      createHmac('sha512', macKey).update(messages[role]).digest()
    const otherRole = this.#role === 'initiator' ? 'responder' : 'initiator'
    return { own: tag(this.#role), other: tag(otherRole) }
  }

  #messages(otherShare: Uint8Array): Record<CPaceRole, Uint8Array> {
    const { names } = this.#inputs
    const isInitiator = this.#role === 'initiator'
    return {
      initiator: withLengths(isInitiator ? this.share : otherShare, names.initiator),
      responder: withLengths(isInitiator ? otherShare : this.share, names.responder),
    }
  }
}

/** Derives the generator point from the secret, the channel and the session. */
export function generatorOf({ secret, channel, session }: Omit<CPaceInputs, 'names'>): Uint8Array {
  const name = 'CPace255'
  // The secret is padded to fill the first block of the hash, so that the time of hashing does not
  // depend on its length.
  const padding = Math.max(
    0,
    SHA512_BLOCK_BYTES - 1 - withLengths(secret).length - withLengths(name).length,
  )
  const hash = createHash('sha512')
    .update(withLengths(name, secret, new Uint8Array(padding), channel, session))
    .digest()
  return toPoint(hash.subarray(0, 32))
}

const SHA512_BLOCK_BYTES = 128

/** Concatenates the parts, each prefixed with its length in LEB128. */
export function withLengths(...parts: readonly (string | Uint8Array)[]): Uint8Array {
  const all: Uint8Array[] = []
  for (const part of parts) {
    const bytes = Buffer.from(part)
    const length: number[] = []
    let rest = bytes.length
    for (; rest > 127; rest >>>= 7) length.push((rest & 127) | 128)
    all.push(Uint8Array.from([...length, rest]), bytes)
  }
  return Buffer.concat(all)
}

// --- Curve25519 ----------------------------------------------------------------------------------

/** The DER prefix of a 32-byte X25519 private key in PKCS #8 (RFC 8410, section 7). */
const PRIVATE_KEY_HEAD = Buffer.from('302e020100300506032b656e04220420', 'hex')

/**
 * Computes X25519. Returns null when the result is the neutral element, which the runtimes refuse.
 */
export function multiply(scalar: Uint8Array, point: Uint8Array): Uint8Array | null {
  const x = Buffer.from(point).toString('base64url')
  // The private key is imported as DER. As a JWK it would need its public key beside it, and Node
  // 24 compares the two.
  const key = Buffer.concat([PRIVATE_KEY_HEAD, scalar])
  try {
    const product = diffieHellman({
      privateKey: createPrivateKey({ key, format: 'der', type: 'pkcs8' }),
      publicKey: createPublicKey({ key: { kty: 'OKP', crv: 'X25519', x }, format: 'jwk' }),
    })
    return product.some((byte) => byte !== 0) ? product : null
  } catch {
    return null
  }
}

const PRIME = 2n ** 255n - 19n
const CURVE_A = 486662n

/**
 * Elligator 2 (RFC 9380, section 6.7.1), from 32 bytes to the u-coordinate of a point on the curve.
 */
function toPoint(bytes: Uint8Array): Uint8Array {
  const r = fromLittleEndian(bytes) % 2n ** 255n
  const v = mod(-CURVE_A * inverse(mod(1n + 2n * r * r)))
  const square = mod(v * mod(v * v + CURVE_A * v + 1n))
  const u = isSquare(square) ? v : mod(-v - CURVE_A)
  return toLittleEndian(u)
}

// BigInt arithmetic is not constant-time. So each exponentiation is blinded: it works on its input
// times a random number.

function inverse(value: bigint): bigint {
  const blind = randomElement()
  return mod(blind * power(mod(value * blind), PRIME - 2n))
}

function isSquare(value: bigint): boolean {
  const blind = randomElement()
  return power(mod(value * mod(blind * blind)), (PRIME - 1n) / 2n) !== PRIME - 1n
}

function randomElement(): bigint {
  return 1n + mod(fromLittleEndian(randomBytes(40))) / 2n
}

function power(base: bigint, exponent: bigint): bigint {
  let result = 1n
  let square = base
  for (let rest = exponent; rest > 0n; rest >>= 1n) {
    if ((rest & 1n) === 1n) result = mod(result * square)
    square = mod(square * square)
  }
  return result
}

function mod(value: bigint): bigint {
  const rest = value % PRIME
  return rest < 0n ? rest + PRIME : rest
}

function fromLittleEndian(bytes: Uint8Array): bigint {
  return BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`)
}

function toLittleEndian(value: bigint): Uint8Array {
  return Buffer.from(value.toString(16).padStart(64, '0'), 'hex').reverse()
}
