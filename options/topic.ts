/**
 * The keys, tokens and invites that are derived from a topic (docs/internals/topic.md). The topic
 * is a capability: a machine that knows it can become a member. This file must never log or store
 * the topic, and touches neither disk nor network. A phrase (a topic that a person made up) is
 * stretched with scrypt, and the caller hands in the cache for that.
 */

import { createHmac } from 'node:crypto'
import b4a from 'b4a'
import type { ClientRole } from '../protocol/secure/client-hello.ts'
import {
  deriveKey,
  linkCapabilityOf,
  parseTopic,
  rootKeyOf,
  type StretchCache,
  TOPIC_PREFIX,
} from '../protocol/secure/topic.ts'

export {
  type ParsedTopic,
  parseTopic,
  randomTopic,
  type StretchCache,
  TopicError,
} from '../protocol/secure/topic.ts'

/** The epoch of a new cluster's tokens. */
export const TOKEN_EPOCH_FIRST = 0

/** The masked form of a phrase begins with this. */
export const MASKED_PHRASE = 'phrase-'

export interface DerivedTopic {
  /** 32 bytes. A DHT or another machine on the LAN sees at most this key, never the topic. */
  readonly discoveryKey: Uint8Array
  /**
   * 32 bytes: the key that both ends of a link prove to know. The proof is bound to the link's
   * handshake.
   */
  readonly linkCapability: Uint8Array
  /** 32 bytes: the key from which the S3 secrets of users are derived. */
  readonly s3Key: Uint8Array
  readonly isPhrase: boolean
  /**
   * The masked topic for logs and `status`, enough to recognise a known topic. Guesses of a phrase
   * can be tested against it, at one scrypt run each.
   */
  readonly masked: string
  /**
   * The client token of a role, base64url. From epoch 1 on, the caller must pass the cluster's
   * `secret`.
   */
  tokens(role: ClientRole, epoch: number, secret?: string | null): string
}

/**
 * Returns an invite: the topic, the cluster id and, if given, the key of an expiring invitation. A
 * node that joins with it never founds another cluster.
 */
export function inviteOf(
  topic: string,
  clusterId: string,
  invitation: string | null = null,
): string {
  const invite = `${parseTopic(topic).text}.${clusterId}`
  return invitation === null ? invite : `${invite}.i${invitation}`
}

/** Takes about 0.4 s for a phrase that is not in the cache. Throws TopicError. */
export async function deriveTopic(
  topic: string,
  options: { cache?: StretchCache | null } = {},
): Promise<DerivedTopic> {
  const { text, isPhrase } = parseTopic(topic)
  const root = await rootKeyOf({ text, isPhrase }, options.cache ?? null)
  const discoveryKey = deriveKey(root, 'discovery')
  return {
    discoveryKey,
    linkCapability: linkCapabilityOf(root),
    s3Key: deriveKey(root, 's3'),
    isPhrase,
    masked: isPhrase
      ? `${MASKED_PHRASE}${b4a.toString(discoveryKey, 'hex').slice(0, 8)}`
      : `${text.slice(0, TOPIC_PREFIX.length + 4)}...`,
    tokens: (role, epoch, secret = null) => {
      const key = deriveKey(root, `token/${role}/${epoch}`)
      return toBase64Url(secret === null ? key : createHmac('sha256', key).update(secret).digest())
    },
  }
}

function toBase64Url(bytes: Uint8Array): string {
  return b4a.toString(bytes, 'base64').replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}
