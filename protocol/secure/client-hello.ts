/**
 * How a client that knows the topic introduces itself on a node's link. Both ends prove the topic
 * first. Then a node would send its hello, and a client sends a client hello. The node answers with
 * a welcome, and from then on both speak the client protocol (web-socket-over-channel.ts). Both
 * messages begin with VERSION, which tells them from the frames between nodes, and a type byte.
 */

import { decodeJsonObject, encodeJson } from '../../base/json.ts'

/**
 * The size of the link capability: the key, derived from the topic, that both ends prove to know.
 */
export const CAPABILITY_BYTES = 32

/** What a client may do. Each role includes the rights of those before it. */
export type ClientRole = 'read' | 'write' | 'admin'
/** All roles, from the least to the most privileged. */
export const CLIENT_ROLES: readonly ClientRole[] = ['read', 'write', 'admin']

export interface ClientHello {
  /**
   * The requested role. Knowing the topic entitles a client to any role, and it asks for the least
   * privileged one that it needs.
   */
  readonly role: ClientRole
  /**
   * Proofs of the newest client keys that the client has received, 64 hex digits each. After a
   * cluster has rotated its secret, it requires such a key besides the topic (client-key.ts).
   */
  readonly proofs: readonly string[]
  /**
   * Marks an admin tool, which may use a reserved connection slot at a full node. A node that does
   * not know the field ignores it.
   */
  readonly operator?: boolean | undefined
  /**
   * A roaming token, which a named user can connect with (roaming-token.ts). A client that has one
   * proves the token's hash in place of the topic, and then sends the token here.
   */
  readonly token?: string | undefined
  /**
   * Whether the link carries the streams of `raft-p2p proxy` (protocol/proxy.ts) in place of the
   * client protocol.
   */
  readonly isProxy?: boolean | undefined
}

export const CLIENT_PROOFS_MAX = 4

const VERSION = 2
const TYPES = { hello: 4, welcome: 5, user: 6 } as const
const HELLO_BYTES_MAX = 4096

export const CLIENT_WELCOME: Uint8Array = Uint8Array.of(VERSION, TYPES.welcome)

export function encodeClientHello({
  role,
  proofs,
  operator,
  token,
  isProxy,
}: ClientHello): Uint8Array {
  const json = encodeJson({ role, proofs, operator, token, isProxy })
  const bytes = new Uint8Array(2 + json.length)
  bytes.set([VERSION, TYPES.hello])
  bytes.set(json, 2)
  return bytes
}

/** Whether the other end introduces itself as a client rather than a node. */
export function isClientHello(bytes: Uint8Array): boolean {
  return bytes[0] === VERSION && bytes[1] === TYPES.hello
}

/** Returns null when the bytes are not a valid client hello. */
export function decodeClientHello(bytes: Uint8Array): ClientHello | null {
  if (!isClientHello(bytes) || bytes.length > HELLO_BYTES_MAX) return null
  const { role, proofs, operator, token, isProxy } = decodeJsonObject(bytes.subarray(2)) ?? {}
  const known = CLIENT_ROLES.find((one) => one === role)
  if (known === undefined || !isProofs(proofs)) return null
  return {
    role: known,
    proofs,
    ...(operator === true && { operator }),
    ...(typeof token === 'string' && { token }),
    ...(isProxy === true && { isProxy }),
  }
}

function isProofs(value: unknown): value is readonly string[] {
  if (!Array.isArray(value) || value.length > CLIENT_PROOFS_MAX) return false
  return value.every((proof) => typeof proof === 'string' && /^[0-9a-f]{64}$/.test(proof))
}

/**
 * Encodes the message by which a client with a roaming token names its user, before it proves the
 * token.
 */
export function userPrefaceOf(name: string): Uint8Array {
  return Uint8Array.of(VERSION, TYPES.user, ...new TextEncoder().encode(name))
}

/** Returns the user that such a message names, or null for any other message. */
export function userInPreface(bytes: Uint8Array): string | null {
  const isPreface = bytes[0] === VERSION && bytes[1] === TYPES.user
  return isPreface ? new TextDecoder().decode(bytes.subarray(2)) : null
}

export function isClientWelcome(bytes: Uint8Array): boolean {
  return bytes.length === 2 && bytes.every((byte, i) => byte === CLIENT_WELCOME[i])
}
