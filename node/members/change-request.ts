/**
 * An operator's request for a change of members, and the leader's answer, as they travel between
 * nodes: ASCII JSON, because they are rare and every later version must read them. Pure; only this
 * file checks the shapes.
 */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  isInteger,
  isObject,
  listOf,
  objectOf,
  oneOf,
  optional,
  type Shape,
  text,
} from '../../base/pure/shapes.ts'
import { NOTE_CHARS_MAX } from '../../protocol/notes.ts'
import { type ErrorBody, errorBody, errorBodyIn } from '../../protocol/protocol.ts'
import type { ChangeResult } from '../../protocol/status.ts'
import { settingsOf } from '../raft/configuration.ts'

/**
 * The admin operations. `transfer` changes no member: `id` names the next leader, which defaults to
 * the most up-to-date voter.
 */
export const CHANGE_OPERATIONS = [
  'add',
  'remove',
  'promote',
  'demote',
  'replace',
  'settings',
  'transfer',
  'access',
  'away',
] as const
export type ChangeOperation = (typeof CHANGE_OPERATIONS)[number]

export type ChangeAnswer =
  | { readonly ok: true; readonly report: ChangeResult }
  | { readonly ok: false; readonly error: ErrorBody }

/** The longest grace period of a secret, and the longest life of an invitation: a year. */
export const ACCESS_MS_MAX = 366 * 24 * 3_600_000

const ID_CHARS_MAX = 128
const REASON_CHARS_MAX = 200
/**
 * The size limit of a request or an answer. The largest request holds two texts of a note: the new
 * one and the expected one.
 */
const BYTES_MAX = 64 * 1024

/** A duration in ms, counted from the time of the change. */
const period = integer(0, ACCESS_MS_MAX)
const isRotation = objectOf({
  type: oneOf(['rotate']),
  /** The new secret, chosen at random. */
  secret: hex(64),
  /** How long clients may still use the previous epoch's secret. */
  graceMs: period,
  revoke: flag,
})
const isInvitation = objectOf({
  type: oneOf(['invite']),
  hash: hex(64),
  validMs: period,
  once: flag,
})
/** Records that the functions have received the keys of this epoch. */
const isRekeyed = objectOf({ type: oneOf(['rekeyed']), epoch: integer(0) })
const isNote = objectOf({
  type: oneOf(['note']),
  name: text(300),
  text: text(NOTE_CHARS_MAX),
  ifText: optional(text(NOTE_CHARS_MAX)),
})
export type AccessChange =
  | Checked<typeof isNote>
  | Checked<typeof isRotation>
  | Checked<typeof isInvitation>
  | Checked<typeof isRekeyed>

const isRequest = objectOf({
  verb: oneOf(CHANGE_OPERATIONS),
  /**
   * The target member: its memberId, name or a unique prefix of its nodeId. For `add`, a node that
   * awaits admission. Optional for `transfer`.
   */
  id: optional(text(ID_CHARS_MAX)),
  /** For `replace`: the learner that becomes a voter instead. */
  with: optional(text(ID_CHARS_MAX)),
  /** For `away`: removes the member's mark as often away (often-away.ts). */
  off: optional(flag),
  settings: optional(settingsOf({ charsMax: ID_CHARS_MAX })),
  /** For `access`: a rotation of the cluster's secret, its completion, an invitation or a note. */
  access: optional(
    (value): value is AccessChange =>
      isRotation(value) || isInvitation(value) || isRekeyed(value) || isNote(value),
  ),
  /**
   * For `remove` and `replace`: the entry that removes the member also revokes the cluster's
   * secret.
   */
  revoke: optional(objectOf({ graceMs: period })),
  /**
   * For `remove`: if two voters and no stand-by would be left, the same change takes the vote of
   * one.
   */
  oneVoter: optional(flag),
  dryRun: optional(flag),
  /** Makes the change conditional: the current configuration must have this log index. */
  ifConfig: optional(integer(0)),
  reason: optional(text(REASON_CHARS_MAX)),
})
export type ChangeRequest = Checked<typeof isRequest>

export function encodeChangeRequest(request: ChangeRequest): Uint8Array {
  return encodeAsciiJson(request)
}

/** Returns null when the bytes are not a valid request. */
export function decodeChangeRequest(bytes: Uint8Array): ChangeRequest | null {
  return bytes.length > BYTES_MAX ? null : parseChangeRequest(decodeAsciiJson(bytes))
}

/**
 * Validates a request from a user or a program, and returns null when it is invalid. Ids may be
 * given as numbers.
 */
export function parseChangeRequest(value: unknown): ChangeRequest | null {
  if (!isObject(value)) return null
  const request: unknown = { ...value, id: idOf(value.id), with: idOf(value.with) }
  if (!isRequest(request) || request.id === '' || request.with === '') return null
  const { verb, id, access, settings } = request
  const hasNoId = verb === 'settings' || verb === 'access'
  if (verb !== 'transfer' && (id === undefined) !== hasNoId) return null
  if ((access !== undefined) !== (verb === 'access')) return null
  if ((settings !== undefined) !== (verb === 'settings')) return null
  if (request.oneVoter !== undefined && verb !== 'remove') return null
  if (request.revoke !== undefined && verb !== 'remove' && verb !== 'replace') return null
  return isRequest.pick(request)
}

function idOf(value: unknown): unknown {
  return isInteger(value, 0) ? String(value) : value
}

const isIds = listOf(integer(0), Number.POSITIVE_INFINITY)
const isReport = objectOf<Omit<ChangeResult, 'losses' | 'revoked'>>({
  configIndex: integer(0),
  changes: listOf(text(BYTES_MAX), Number.POSITIVE_INFINITY),
  dryRun: flag,
  voters: isIds,
  learners: isIds,
})
const isError = objectOf<Pick<ErrorBody, 'code' | 'message' | 'retriable' | 'maybeApplied'>>({
  // Accept any code, because a later version may have more.
  code: text(BYTES_MAX) as Shape<ErrorBody['code']>,
  message: text(BYTES_MAX),
  retriable: flag,
  maybeApplied: flag,
})

export function encodeChangeAnswer(answer: ChangeAnswer): Uint8Array {
  return encodeAsciiJson(answer)
}

/** An answer that cannot be read becomes an `internal` error. */
export function decodeChangeAnswer(bytes: Uint8Array): ChangeAnswer {
  const value = bytes.length > BYTES_MAX ? undefined : decodeAsciiJson(bytes)
  const { ok, report, error: reason } = isObject(value) ? value : {}
  if (ok === true && isReport(report)) return { ok, report: isReport.pick(report) }
  // `errorBodyIn` keeps the commands that the leader's message advises. It returns null for an
  // error code of a later version, and then only the basic fields are kept.
  if (ok === false && isError(reason))
    return { ok, error: errorBodyIn(reason) ?? isError.pick(reason) }
  const error = errorBody(
    'internal',
    advice`the answer of the leader cannot be read; \`${onCluster('members')}\` shows whether the change was made`,
    true,
  )
  return { ok: false, error }
}
