/**
 * The grammar of a topic, and the root key that stands for it (docs/internals/topic.md). The topic
 * is a capability: a node that knows it becomes a member, and a client that knows it may do
 * everything. This file must never log or store it, and touches neither disk nor network. A topic
 * is either generated (a random key with a checksum) or a phrase that a person made up. A phrase is
 * stretched into a key with scrypt, and the caller hands in the cache for that.
 */

import { createHash, createHmac, randomBytes, scrypt } from 'node:crypto'
import b4a from 'b4a'
import z32 from 'z32'
import { advice, joined, keepAdvice, locally, plain, type Text } from '../../base/pure/advice.ts'

export const TOPIC_PREFIX = 'rp1'
const KEY_BYTES = 32
const CHECKSUM_BYTES = 4
/** The length of the key and checksum, 36 bytes, in z-base-32. */
const ENCODED_CHARS = 58
const PHRASE_BYTES_MAX = 128
/** Matches an invite: a topic, a cluster id, and optionally the key of an expiring invitation. */
const INVITE = /^(.+)\.([0-9a-f]{32})(?:\.i([0-9a-f]{32}))?$/is

/**
 * The scrypt parameters must never change, because a phrase would then name another cluster. Each
 * guess costs 128 MiB and about 0.4 s. The salt cannot be random, because the phrase is all that
 * the machines share.
 */
const SCRYPT = { N: 2 ** 17, r: 8, p: 1, maxmem: 256 * 1024 * 1024 } as const
const SCRYPT_SALT = 'raft-p2p/v1/phrase'

/** What a client reports when a node has another topic. */
export const WRONG_TOPIC = 'the node there does not know this topic'

/** The given text is not a valid topic. A command exits with code 2. */
export class TopicError extends Error {
  override readonly name = 'TopicError'
  readonly code = 'usage'

  constructor(message: Text) {
    super(plain(message))
    keepAdvice(this, { message })
  }
}

export interface ParsedTopic {
  /** The topic without the cluster id of an invite; a phrase in Unicode form NFC. A secret. */
  readonly text: string
  /** True when a person made it up, so that others can guess it. */
  readonly isPhrase: boolean
  /** Set by an invite: this node joins that cluster and never founds one. 32 hex digits. */
  readonly clusterId: string | null
  /**
   * The invitation key of an invite, which a cluster requires after its secret was rotated. It has
   * 32 hex digits, and is a secret.
   */
  readonly invitation: string | null
}

/**
 * Where stretched phrases are kept between starts. Its file holds secrets
 * (directory/topic-cache.ts).
 */
export interface StretchCache {
  get(phrase: string): Uint8Array | null
  set(phrase: string, key: Uint8Array): void
}

export function randomTopic(): string {
  const key = randomBytes(KEY_BYTES)
  return TOPIC_PREFIX + z32.encode(b4a.concat([key, checksumOf(key)]))
}

/** Whether the text is a generated topic with its right checksum, as `parseTopic` returns it. */
export function isGenerated(text: string): boolean {
  return decodeGenerated(text) !== null
}

/** Throws TopicError. */
export function parseTopic(text: string): ParsedTopic {
  // A generated topic is trimmed, because a file ends with a line break. In a phrase, white space
  // is significant.
  const trimmed = text.trim()
  const given = trimmed.toLowerCase().startsWith(TOPIC_PREFIX) ? trimmed : text
  const invite = INVITE.exec(given)
  const topic = invite?.[1] ?? given
  if (invite !== null && INVITE.test(topic)) {
    throw new TopicError('the topic ends in two cluster ids: an invite has one. Copy it again')
  }
  const clusterId = invite?.[2]?.toLowerCase() ?? null
  const invitation = invite?.[3]?.toLowerCase() ?? null
  const lower = topic.toLowerCase()
  if (decodeGenerated(lower) !== null)
    return { text: lower, isPhrase: false, clusterId, invitation }
  // The prefix is matched in any case. A mistyped topic must not be taken for a phrase, which would
  // name another cluster.
  if (lower.startsWith(TOPIC_PREFIX)) {
    throw new TopicError(
      joined([
        `the topic starts with ${TOPIC_PREFIX} but its checksum is wrong: a character is missing or mistyped. `,
        advice`Copy it again, or make a new one with: ${locally('topic')}`,
      ]),
    )
  }
  const phrase = topic.normalize('NFC')
  const bytes = b4a.byteLength(phrase)
  if (bytes < 1 || bytes > PHRASE_BYTES_MAX) {
    throw new TopicError(
      advice`a topic must have 1 to ${PHRASE_BYTES_MAX} bytes, not ${bytes}. Make one with: ${locally('topic')}`,
    )
  }
  return { text: phrase, isPhrase: true, clusterId, invitation }
}

/**
 * The key that all others are derived from. Takes about 0.4 s for a phrase that is not in the
 * cache. Throws TopicError.
 */
export async function rootKeyOf(
  { text, isPhrase }: Pick<ParsedTopic, 'text' | 'isPhrase'>,
  cache: StretchCache | null,
): Promise<Uint8Array> {
  const root = isPhrase ? await stretched(text, cache) : decodeGenerated(text)
  if (root === null)
    throw new TopicError(
      advice`the topic is not valid. Copy it again, or make a new one with: ${locally('topic')}`,
    )
  return root
}

/**
 * Derives an independent key for each label. A derived key reveals neither another one nor the
 * root, though guesses of a phrase can be tested against it.
 */
export function deriveKey(root: Uint8Array, label: string): Uint8Array {
  return new Uint8Array(createHmac('sha256', root).update(`raft-p2p/v1/${label}`).digest())
}

/** The key that both ends of a link prove to know (topic-proof.ts). */
export function linkCapabilityOf(root: Uint8Array): Uint8Array {
  return deriveKey(root, 'link')
}

/** Returns the 32 key bytes of a generated topic, or null when the text is not one. */
function decodeGenerated(text: string): Uint8Array | null {
  const encoded = text.slice(TOPIC_PREFIX.length)
  if (!text.startsWith(TOPIC_PREFIX) || encoded.length !== ENCODED_CHARS) return null
  if (![...encoded].every((char) => z32.ALPHABET.includes(char))) return null
  const bytes: Uint8Array = new Uint8Array(z32.decode(encoded)).slice(0, KEY_BYTES + CHECKSUM_BYTES)
  // The last character has two unused bits: only one spelling of a topic is accepted.
  if (z32.encode(b4a.from(bytes)) !== encoded) return null
  const key = bytes.slice(0, KEY_BYTES)
  return b4a.equals(bytes.subarray(KEY_BYTES), checksumOf(key)) ? key : null
}

/** Returns an unkeyed checksum. It detects typing errors, not tampering. */
function checksumOf(key: Uint8Array): Uint8Array {
  const digest = createHash('sha256').update('raft-p2p/v1/checksum').update(key).digest()
  return digest.subarray(0, CHECKSUM_BYTES)
}

async function stretched(phrase: string, cache: StretchCache | null): Promise<Uint8Array> {
  const known = cache?.get(phrase) ?? null
  if (known !== null && known.length === KEY_BYTES) return known
  const key = await new Promise<Uint8Array>((resolve, reject) => {
    scrypt(phrase, SCRYPT_SALT, KEY_BYTES, SCRYPT, (error, derived) => {
      if (error) reject(error)
      else resolve(new Uint8Array(derived))
    })
  })
  cache?.set(phrase, key)
  return key
}
