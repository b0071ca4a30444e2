/**
 * What two nodes say about themselves once both have proved the topic. Hellos are JSON, bounded and
 * validated.
 */
import { decodeJsonObject, encodeJson } from '../../../base/json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  oneOf,
  optional,
  orNull,
  text,
  URL_CHARS_MAX,
} from '../../../base/pure/shapes.ts'
import { HELLO_BYTES_MAX } from '../../../protocol/secure/channel.ts'
import { FEATURE_LEVEL_FIRST } from '../../members/feature-level.ts'
import { isFeatureLevel, NAME_CHARS_MAX, URLS_MAX } from '../../raft/configuration.ts'
import type { PeerIdentity } from '../../raft/types.ts'

const isHello = objectOf({
  protocol: oneOf([1]),
  storageId: hex(32),
  /** Random per process start: two live copies of one identity differ in it. */
  bootId: hex(16),
  /**
   * Durable counter of starts of this data directory; if a new process does not have a higher one,
   * it runs on a copy of the directory (known-starts.ts).
   */
  bootCounter: integer(0),
  /** Null while blank. */
  clusterId: orNull(hex(32)),
  // Names end up in logs and on terminals.
  name: (value): value is string => text(NAME_CHARS_MAX)(value) && !/\p{Cc}/u.test(value),
  /** The highest feature level that the sender supports (feature-level.ts). */
  featureLevel: isFeatureLevel,
  /** Where the sender can be reached, best first. */
  urls: listOf(isUrl, URLS_MAX),
  /** Whether the sender runs with `--away`. */
  isOftenAway: optional(flag),
  /** The sender's version of raft-p2p, only to be shown. */
  version: optional(text(64)),
})

/** What each side says about itself right after the topic proof. */
export interface Hello extends PeerIdentity, Omit<Checked<typeof isHello>, 'protocol'> {}

/** Encodes the hello without the nodeKey, which Noise has already proved. */
export function encodeHello({ nodeKey: _, name, urls, ...rest }: Hello): Uint8Array {
  const shown = name.replace(/\p{Cc}/gu, '?').slice(0, NAME_CHARS_MAX)
  return encodeJson({ protocol: 1, ...rest, name: shown, urls: urls.slice(0, URLS_MAX) })
}

/** Returns null when the body is not a valid hello. */
export function decodeHello(body: Uint8Array, nodeKey: string): Hello | null {
  if (body.length > HELLO_BYTES_MAX) return null
  // A hello without `featureLevel` is valid, so that its sender is told that it is too old.
  const value = { featureLevel: FEATURE_LEVEL_FIRST, ...decodeJsonObject(body) }
  if (!isHello(value)) return null
  const { protocol, ...hello } = isHello.pick(value)
  return { nodeKey, ...hello }
}

function isUrl(value: unknown): value is string {
  return text(URL_CHARS_MAX)(value) && /^wss?:\/\//.test(value)
}
