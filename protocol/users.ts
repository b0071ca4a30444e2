/**
 * Named users and roles: their grants, the changes that administrators make to them, and the
 * envelope in which a user's request reaches the state machine. Only a node's own gateway makes
 * these encodings, and it refuses them from clients. Pure.
 */
import { advice, onMachine, plain } from '../base/pure/advice.ts'
import { decodeAsciiJson, encodeAsciiJson } from '../base/pure/ascii-json.ts'
import { type Checked, flag, hex, type Shape, text } from '../base/pure/shapes.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { writeAscii } from './kv/items.ts'
import { ALL_LEVELS, choice, fits, levelOf, list, optional, record } from './schema.ts'

/**
 * The operation codes (first bytes) of a user change, whose body is ASCII JSON, and of an envelope.
 * The operation table must not use these codes.
 */
export const USER_CHANGE_CODE = 23
export const ENVELOPE_CODE = 24
/** The one-byte result of an operation that its user may not run. */
export const DENIED = 255
/** As in etcd, a user with the role of this name may do everything. */
export const ROOT_ROLE = 'root'
/**
 * The prefix of a named user's token. The read, write and admin tokens contain no dot, so none of
 * them starts with it.
 */
export const USER_TOKEN_PREFIX = 'user.'

export const NAME_CHARS_MAX = 128
export const S3_SECRET_CHARS_MAX = 256
export const GRANTS_MAX = 1024
export const ROLES_PER_USER_MAX = 64
export const GRANT_KEY_BYTES_MAX = 4097

/** Thrown for a query that its user may not ask. The message is the same whatever the keys hold. */
export class DeniedError extends Error {
  static readonly TEXT =
    advice`permission denied: each key, prefix and name must be within the grants of this user, and a lease must be its own; an administrator sees the grants with \`${onMachine('a member', 'user list')}\``
  override readonly name = 'DeniedError'
  override readonly message = plain(DeniedError.TEXT)
}

export const isName: Shape<string> = (value): value is string =>
  text(NAME_CHARS_MAX)(value) && /^[^\p{Cc}\p{Surrogate}]+$/u.test(value)

export const S3_SECRET_RULE = `one line of 8 to ${S3_SECRET_CHARS_MAX} characters`
export const isS3Secret: Shape<string> = (value): value is string =>
  text(S3_SECRET_CHARS_MAX)(value) && /^[^\p{Cc}\p{Surrogate}]{8,}$/u.test(value)

/** Keys in grants are strings with one character for each byte. */
const isKey: Shape<string> = (value): value is string =>
  text(GRANT_KEY_BYTES_MAX)(value) && !/[\u0100-\uffff]/.test(value)

export const isGrant = record({
  /** `write` means write-only. Only etcd's API creates such grants. */
  access: [3, choice({ read: 3, write: 3, readwrite: 3 })],
  /**
   * A `prefix` covers the keys, locks, elections, `once` runs and schedules that begin with `key`.
   * A `range` covers only keys. A `bucket` covers the objects whose `BUCKET/KEY` begins with `key`.
   */
  kind: [3, choice({ prefix: 3, range: 3, bucket: 3 })],
  key: [3, isKey],
  /**
   * A range ends as in etcd: '' means only `key`, a zero byte means no end, and anything else is
   * exclusive. The other kinds have ''.
   */
  end: [3, isKey],
})
export type Grant = Checked<typeof isGrant>

/** Each field and each choice has its feature level (schema.ts). */
export const USER_CHANGE = record({
  /**
   * `credentials` replaces the token or password that it names, and readmits a revoked user.
   * `revoke` locks a user out, and keeps its grants. `grant` adds grants and roles, and `ungrant`
   * removes them. Grants match by `kind`, `key` and `end`, so granting again replaces the access.
   */
  action: [3, choice({ add: 3, remove: 3, grant: 3, ungrant: 3, credentials: 3, revoke: 3 })],
  /** A role has only a name and grants. */
  of: [3, choice({ user: 3, role: 3 })],
  name: [3, isName],
  grants: [3, optional(list(isGrant, GRANTS_MAX))],
  roles: [3, optional(list(isName, ROLES_PER_USER_MAX))],
  /** The SHA-256 of the token. */
  tokenHash: [3, optional(hex(64))],
  /** Whether that token is a roaming one (secure/roaming-token.ts). */
  roaming: [5, optional(flag)],
  /** The method, salt and hash of the password, as the gateway has written them. */
  passwordHash: [3, optional(text(256))],
  /**
   * An S3 secret in place of the derived one. Only the action `credentials` sets it, and that
   * action removes it if the field is absent.
   */
  s3Secret: [4, optional(text(S3_SECRET_CHARS_MAX))],
})
export type UserChange = Checked<typeof USER_CHANGE>

/** The result of a change is two bytes: 1, and the index in this list. So add only at the end. */
export const CHANGE_OUTCOMES = [
  'done',
  'user-exists',
  'role-exists',
  'no-user',
  'no-role',
  'not-granted',
  'role-not-granted',
  'too-many',
] as const
export type ChangeOutcome = (typeof CHANGE_OUTCOMES)[number]

export function encodeUserChange(change: UserChange): Uint8Array {
  return new ByteWriter().u8(USER_CHANGE_CODE).raw(encodeAsciiJson(change)).finish()
}

/**
 * Decodes a change as the release of this level does, and returns null if it is malformed there.
 * Fields at the top that the level does not know are dropped.
 */
export function decodeUserChange(operation: Uint8Array, level = ALL_LEVELS): UserChange | null {
  const change = decodeAsciiJson(operation.subarray(1))
  if (operation[0] !== USER_CHANGE_CODE || !fits(USER_CHANGE, change, level)) return null
  return USER_CHANGE.pick(change as UserChange, level)
}

/** Returns the feature level from which the operation may enter the log, or NO_LEVEL. */
export function levelOfUserChange(operation: Uint8Array): number {
  return levelOf(USER_CHANGE, decodeAsciiJson(operation.subarray(1)))
}

/**
 * What a grant covers in the admin API: a prefix; the range from `from` up to but without `to`,
 * where null means no end; or the objects of `NAME`, of `NAME/PREFIX`, or of all buckets whose
 * names begin with `START*`. All are UTF-8 text.
 */
export type GrantedKeys =
  string | { readonly from: string; readonly to: string | null } | { readonly bucket: string }

/** A user as the admin API shows it. */
export interface UserInfo {
  readonly name: string
  readonly isRevoked: boolean
  readonly hasToken: boolean
  /** Set if the user's token, or the last one before a revocation, is a roaming one. */
  readonly roaming?: true
  readonly hasPassword: boolean
  /** Set if its S3 keys end with each rotation of the cluster's secret. */
  readonly rotatesS3Keys?: true
  /** The roles that it was given through etcd's API. */
  readonly roles: readonly string[]
  /**
   * The user's own grants, followed by those of its roles. `role` names the role that a grant comes
   * from.
   */
  readonly grants: readonly {
    readonly access: Grant['access']
    readonly keys: GrantedKeys
    readonly role?: string
  }[]
}

/**
 * A caller's identity, as authenticated by a gateway. The state machine looks up that user's rights
 * when the request runs.
 */
export interface Principal {
  /** The user's name, percent-encoded. */
  readonly key: string
  /**
   * The user's `generation` (the version of its credentials) when its token or password was
   * checked, or BY_NAME or BY_NAME_OR_WRITER.
   */
  readonly generation: number
}

/**
 * The generation of a caller that is known by its certificate or network, and so stays valid when
 * its user gets a new token.
 */
export const BY_NAME = 0
/**
 * Like BY_NAME, but the caller has the write role on all keys if there has never been a user of
 * this name.
 */
export const BY_NAME_OR_WRITER = 1

/**
 * Returns the head of an envelope, which the operation or query follows: u8 code, u16 length of the
 * name, u32 generation, name.
 */
export function envelopeOf({ key, generation }: Principal): Uint8Array {
  const writer = new ByteWriter().u8(ENVELOPE_CODE).u16(key.length).u32(generation)
  writeAscii(writer, key)
  return writer.finish()
}

/**
 * Returns the operation or query inside an envelope. Bytes without an envelope are returned as they
 * are.
 */
export function contentOf(bytes: Uint8Array): Uint8Array {
  return bytes[0] === ENVELOPE_CODE ? bytes.subarray(headBytesOf(bytes)) : bytes
}

/** Returns the length of an envelope's head, or 0 for bytes without an envelope. */
export function headBytesOf(bytes: Uint8Array): number {
  return bytes[0] === ENVELOPE_CODE ? 1 + 2 + 4 + (((bytes[1] ?? 0) << 8) | (bytes[2] ?? 0)) : 0
}

/** Reads the head of an envelope. Throws MalformedError. */
export function principalIn(envelope: Uint8Array): Principal {
  const reader = new ByteReader(envelope, 1)
  const length = reader.u16()
  const generation = reader.u32()
  let key = ''
  for (let at = 0; at < length; at++) key += String.fromCharCode(reader.u8())
  return { key, generation }
}
