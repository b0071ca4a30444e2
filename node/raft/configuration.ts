/**
 * The configuration entry: the members, and which of them vote. It is ASCII JSON, because it is
 * rare and every later version must read it. The core decodes it as soon as it is appended (paper,
 * section 6).
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  isObject,
  listOf,
  objectOf,
  optional,
  type Shape,
  text,
  URL_CHARS_MAX,
} from '../../base/pure/shapes.ts'

export const MEMBERS_MAX = 64
/**
 * How many removed members are remembered: enough for years. One that was forgotten comes back as a
 * new member, which is harmless.
 */
export const REMOVED_MAX = 256
export const REASON_CHARS_MAX = 200
export const EARLIER_SECRETS_MAX = 32
export const INVITES_MAX = 64
/**
 * The size limit of an encoded record, which must fit into a snapshot header (snapshot-format.ts).
 * 64 members with all their addresses take half.
 */
export const RECORD_BYTES_MAX = 1_000_000
const FEATURE_LEVEL_MAX = 1000
/**
 * The limits of a member's name and addresses: in the log, in hellos, founding messages and the
 * identity file.
 */
export const NAME_CHARS_MAX = 64
export const URLS_MAX = 16

/**
 * Encodes the record, with its feature level as the `format` field.
 */
export function encodeConfigurationRecord(record: ConfigurationRecord): Uint8Array {
  // A decoded record still has its old `format` field, which must be overwritten.
  const format = record.featureLevel ?? 1
  return encodeAsciiJson(Object.assign({ format }, record, { format }))
}

/**
 * Returns the record of the last configuration in these entries, or else of the snapshot before
 * them. It need not be committed.
 */
export function newestRecord(
  entries: readonly { readonly kind: string; readonly payload: Uint8Array }[],
  snapshot: { readonly configuration: { readonly payload: Uint8Array } } | null,
): ConfigurationRecord | null {
  const newest =
    entries.filter(({ kind }) => kind === 'configuration').at(-1) ?? snapshot?.configuration
  return newest === undefined ? null : decodeConfigurationRecord(newest.payload)
}

/**
 * Caches decoded records: message validation, the log, the state and its snapshots all decode the
 * same payload.
 */
const known = new WeakMap<Uint8Array, ConfigurationRecord>()

/**
 * Returns null when the bytes are not a valid record. The result is cached, so the bytes must not
 * change afterwards.
 */
export function decodeConfigurationRecord(bytes: Uint8Array): ConfigurationRecord | null {
  const before = known.get(bytes)
  if (before !== undefined) return before
  const value = decodeAsciiJson(bytes)
  if (!isRecord(value)) return null
  const { format } = value as { format?: unknown }
  if (format !== 1 && format !== (value.featureLevel ?? 1)) return null
  known.set(bytes, value)
  return value
}

const memberId = integer(1)

const futureMember = {
  nodeKey: hex(64),
  storageId: hex(32),
  /** Printable; unique by convention, not by rule. */
  name: text(NAME_CHARS_MAX),
  /** Where this member's one port can be reached, ws:// or wss://, best first. */
  urls: listOf(text(URL_CHARS_MAX), URLS_MAX),
}
/** A member before it has a memberId. */
export const isFutureMember = objectOf(futureMember)
export const isMember = objectOf({
  ...futureMember,
  memberId,
  /**
   * Whether the member is marked as often away, as a laptop is, and so never
   * votes (members/often-away.ts). While this field is absent, the node's own `--away` may set it.
   */
  isOftenAway: optional(flag),
})
export type Member = Checked<typeof isMember>

const isIds = listOf(memberId, MEMBERS_MAX)

const isConfigurationLike = objectOf({
  voters: isIds,
  votersOutgoing: isIds,
  learners: isIds,
  /** Every member named in a list above, ordered by memberId. */
  members: listOf(isMember, MEMBERS_MAX),
  /** The id the next new member gets. Ids are never reused, so this only grows. */
  nextMemberId: memberId,
})
/**
 * The members and their roles. `votersOutgoing` is empty except in a joint configuration, which
 * needs both majorities for votes, commits and reads (paper, section 6).
 */
export type Configuration = Checked<typeof isConfigurationLike>

function isConfiguration(value: unknown): value is Configuration {
  if (!isConfigurationLike(value)) return false
  const { voters, votersOutgoing, learners, members, nextMemberId } = value
  if ([voters, votersOutgoing, learners].some((ids) => new Set(ids).size < ids.length)) return false
  const named = new Set([...voters, ...votersOutgoing, ...learners])
  const known = new Set(members.map((member) => member.memberId))
  // The core identifies a member by nodeKey and storageId alone, so each such pair must be unique.
  const pairs = new Set(members.map((member) => `${member.nodeKey}.${member.storageId}`))
  return (
    voters.length > 0 &&
    pairs.size === members.length &&
    known.size === members.length &&
    named.size === known.size &&
    [...named].every((id) => known.has(id) && id < nextMemberId) &&
    learners.every((id) => !voters.includes(id))
  )
}

export const isFeatureLevel = integer(1, FEATURE_LEVEL_MAX)

type Settings = Readonly<Record<string, number | string | boolean>>

export function settingsOf({ charsMax }: { readonly charsMax: number }): Shape<Settings> {
  const isText = text(charsMax)
  const isSetting = (value: unknown) => Number.isFinite(value) || flag(value) || isText(value)
  return (value): value is Settings => isObject(value) && Object.values(value).every(isSetting)
}

const isInvite = objectOf({
  /** SHA-256 of the invitation's key, which the invited node holds. */
  hash: hex(64),
  /** The log time at which the invitation expires, in ms. */
  untilMs: integer(0),
  /** Whether the invitation is used up by the first member that joins with it. */
  once: flag,
})

const isNotes: Shape<Readonly<Record<string, string>>> = (value): value is Record<string, string> =>
  isObject(value) && Object.values(value).every((one) => typeof one === 'string')

const isAccess = objectOf({
  /** The JSON texts of protocol/notes.ts, by name. */
  notes: optional(isNotes),
  /** The last epoch that began with a revocation while there were notes. */
  notesRevokedEpoch: optional(integer(1)),
  /**
   * Counts the rotations of the secret, and only grows. In epoch 0 the topic alone grants access.
   */
  epoch: integer(0),
  /** The current secret, chosen at random. */
  secret: hex(64),
  /**
   * The secrets of earlier epochs, newest last. A member that was away recognises the others by
   * them.
   */
  earlier: listOf(hex(64), EARLIER_SECRETS_MAX),
  /** Log time, ms, of the last rotation or new invitation, or 0. */
  changedAtMs: integer(0),
  /** Log time, ms, until which clients may still use the previous epoch, or 0 if they may not. */
  earlierUntilMs: integer(0),
  /**
   * Whether the last rotation was meant to lock out the holders of the old secret. If so, clients
   * are not told the new one.
   */
  revoked: flag,
  invites: listOf(isInvite, INVITES_MAX),
  /**
   * A removal has revoked the secret, or the cluster was founded without one. The secret admits
   * nothing, and the leader renews it once it sends no more entries to a removed member.
   */
  revoking: optional(objectOf({ graceMs: integer(0) })),
  /**
   * The functions still have the keys of `sinceEpoch` or a later
   * epoch, until a node has replaced them (functions/in-node/rekeying.ts). `isRevoked` says whether
   * a rotation since then was a revocation.
   */
  rekeying: optional(objectOf({ sinceEpoch: integer(0), isRevoked: flag })),
})
/**
 * The secret by which members recognise each other, and the invitations (docs/internals/access.md).
 * Consensus does not depend on it.
 */
export type AccessRecord = Checked<typeof isAccess>

const isRecord = objectOf({
  /** Random, made at founding. */
  clusterId: hex(32),
  /**
   * The node keys that founded the cluster, ascending. Never changed: other founding offers are
   * compared with it (F5).
   */
  foundingSet: listOf(hex(64), MEMBERS_MAX),
  /** The replicated settings; names and units as in config.ts. */
  settings: settingsOf({ charsMax: Number.POSITIVE_INFINITY }),
  configuration: isConfiguration,
  /**
   * The storageIds of removed members, newest last: a removed node that comes back is told. Absent
   * when there are none.
   */
  removed: optional(listOf(hex(32), REMOVED_MAX)),
  /** Why this configuration was made; printable ASCII. */
  reason: optional(text(REASON_CHARS_MAX)),
  /**
   * The feature level that all members support (docs/reference/compatibility.md). Defaults to 1,
   * and never decreases.
   */
  featureLevel: optional(isFeatureLevel),
  /** Absent until the founding or the first leader creates it. Never shown, logged or dumped. */
  access: optional(isAccess),
})
/**
 * The payload of a configuration entry. Each one repeats the facts of the founding, so that the
 * newest is enough to know the cluster.
 */
export type ConfigurationRecord = Checked<typeof isRecord>

/** The first configuration of a cluster: member ids 1..N in ascending order of key. */
export function foundingConfiguration(
  founders: readonly Omit<Member, 'memberId'>[],
): Configuration {
  const ordered = [...founders].sort((a, b) => (a.nodeKey < b.nodeKey ? -1 : 1))
  const members = ordered.map((founder, position) => ({
    memberId: position + 1,
    nodeKey: founder.nodeKey,
    storageId: founder.storageId,
    name: founder.name,
    urls: founder.urls,
  }))
  return {
    voters: members.map((member) => member.memberId),
    votersOutgoing: [],
    learners: [],
    members,
    nextMemberId: members.length + 1,
  }
}
