/**
 * The secret that the members share, and how the replicated configuration changes it
 * (docs/internals/access.md). Pure; the caller gives the randomness.
 */

import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { NOTES_BYTES_MAX, type NoteChange } from '../../protocol/notes.ts'
import { EARLIER_SECRETS_MAX, INVITES_MAX } from '../raft/configuration.ts'
import type { Raft } from '../raft/raft.ts'
import type { AccessRecord, ConfigurationRecord } from '../raft/types.ts'
import type { AccessChange } from './change-request.ts'

/**
 * The request id for a change whose outcome no one waits for: if it is refused, it is proposed
 * again.
 */
const NO_TICKET = -1

/** Returns a random secret of 64 hex digits. `randomId` must return 32 hex digits. */
export function newSecret(randomId: () => string): string {
  return randomId() + randomId()
}

/**
 * Makes the leader propose the secret of epoch 0 if there is none. In that epoch the topic alone
 * still grants access. Call it periodically on every node.
 */
export function makeFirstSecret(
  raft: Pick<Raft, 'role' | 'termCommitted' | 'log' | 'changeConfiguration'>,
  randomId: () => string,
): void {
  if (raft.role !== 'leader' || !raft.termCommitted) return
  const { record } = raft.log.configuration ?? {}
  if (record === undefined || record.access !== undefined) return
  if (record.configuration.votersOutgoing.length > 0) return
  const access = firstAccess(randomId)
  const reason = 'a secret for the members'
  raft.changeConfiguration(NO_TICKET, [{ type: 'access', access }], { ifIndex: null, reason })
}

export function firstAccess(randomId: () => string): AccessRecord {
  return {
    epoch: 0,
    secret: newSecret(randomId),
    earlier: [],
    changedAtMs: 0,
    earlierUntilMs: 0,
    revoked: false,
    invites: [],
  }
}

const NO_SECRET = '0'.repeat(64)

/**
 * The access record in the first entry of a cluster that the topic alone never opens. Everybody
 * with the topic can read that entry, so it has no secret. It is marked as revoked instead: nothing
 * is admitted until the first leader has made a secret, whenever a crash comes.
 */
export const INVITE_ONLY_ACCESS: AccessRecord = {
  ...firstAccess(() => ''),
  secret: NO_SECRET,
  revoking: { graceMs: 0 },
}

/** Whether the cluster was founded with INVITE_ONLY_ACCESS, and has no secret yet. */
export function awaitsFirstSecret(access: AccessRecord | undefined): boolean {
  return access?.secret === NO_SECRET
}

/** Whether the topic alone admits nodes and clients, so that no invitation or token is needed. */
export function topicAdmits(access: AccessRecord | undefined): boolean {
  return access === undefined || (access.epoch === 0 && access.revoking === undefined)
}

type Moment = { readonly nowMs: number }

/** Returns the record after a change, or why the change is refused. `nowMs` is log time. */
export function changedAccess(
  access: AccessRecord,
  change: AccessChange,
  { nowMs }: Moment,
): AccessRecord | string {
  if (change.type === 'note') return { ...access, notes: notesAfter(access, change) }
  const { rekeying, ...rekeyed } = access
  if (change.type === 'rekeyed')
    return rekeying && change.epoch === access.epoch ? rekeyed : 'another change has come first'
  const invites = access.invites.filter(({ untilMs }) => untilMs > nowMs)
  if (change.type === 'invite') {
    if (invites.length >= INVITES_MAX)
      return `at most ${INVITES_MAX} invitations can be open at a time: wait until one is used or expires`
    const { hash, validMs, once } = change
    const made = { hash, untilMs: nowMs + validMs, once }
    return { ...access, changedAtMs: nowMs, invites: [...invites, made] }
  }
  const { secret, graceMs, revoke } = change
  const notesRevokedEpoch = revoke && access.notes ? access.epoch + 1 : access.notesRevokedEpoch
  return {
    epoch: access.epoch + 1,
    secret,
    earlier: [...access.earlier, access.secret].slice(-EARLIER_SECRETS_MAX),
    changedAtMs: nowMs,
    earlierUntilMs: graceMs === 0 ? 0 : nowMs + graceMs,
    revoked: revoke,
    // A revocation cancels all invitations, because an untrusted party may hold one.
    invites: revoke ? [] : invites,
    ...(access.notes && { notes: access.notes }),
    ...(notesRevokedEpoch !== undefined && { notesRevokedEpoch }),
    rekeying: {
      sinceEpoch: rekeying?.sinceEpoch ?? access.epoch,
      isRevoked: revoke || rekeying?.isRevoked === true,
    },
  }
}

/** Returns why a note may not be changed, or null. */
export function noteRefusal(
  access: AccessRecord,
  change: NoteChange,
): readonly ['compare-failed' | 'quota', string] | null {
  const { name, ifText } = change
  if (ifText !== undefined && ifText !== (access.notes?.[name] ?? ''))
    return ['compare-failed', `"${name}" was changed meanwhile: try again`]
  const { length } = encodeAsciiJson(notesAfter(access, change))
  return length > NOTES_BYTES_MAX
    ? [
        'quota',
        `domains and their certificates may take ${NOTES_BYTES_MAX} bytes, but would take ${length}`,
      ]
    : null
}

function notesAfter(
  { notes = {} }: AccessRecord,
  { name, text }: NoteChange,
): Record<string, string> {
  const { [name]: _, ...others } = notes
  return text === '' ? others : { ...others, [name]: text }
}

/**
 * Completes the revocation that a removal or the founding began (`access.revoking`): returns the
 * record of the next epoch, with `secret`.
 */
export function revokedAccess(access: AccessRecord, secret: string, at: Moment): AccessRecord {
  const { revoking, ...rest } = access
  // A first secret has no predecessor, whose proofs or signatures would have to stay valid.
  if (awaitsFirstSecret(access)) return { ...rest, epoch: 1, secret, revoked: true }
  const graceMs = revoking?.graceMs ?? 0
  return changedAccess(
    access,
    { type: 'rotate', secret, graceMs, revoke: true },
    at,
  ) as AccessRecord
}

/**
 * Returns the log time at which the next time entry is due, or null: the earliest of
 * `applied.dueMs` and the ends of invitations and of the grace period. A time entry is also due
 * right after a rotation or an invitation. Without it the applied log time could stay far behind.
 * After a restart of all nodes the leader would count from that old time, and the invitation or
 * grace period would last too long.
 */
export function nextDueMs(
  record: ConfigurationRecord | null,
  applied: { readonly logTimeMs: number; readonly dueMs: number | null },
): number | null {
  const { changedAtMs = 0, earlierUntilMs = 0, invites = [] } = record?.access ?? {}
  const ends = [changedAtMs, earlierUntilMs, ...invites.map(({ untilMs }) => untilMs)]
  const next = Math.min(
    applied.dueMs ?? Number.POSITIVE_INFINITY,
    ...ends.filter((ms) => ms > applied.logTimeMs),
  )
  return next === Number.POSITIVE_INFINITY ? null : next
}

/** `secret` is null for epoch 0, in which the topic alone grants access. */
export interface Epoch {
  readonly epoch: number
  readonly secret: string | null
}

/** Returns the epochs whose secrets are still known, oldest first. The last is the present one. */
export function knownEpochs(access: AccessRecord | undefined): Epoch[] {
  const secrets = access === undefined ? [] : [...access.earlier, access.secret]
  const first = (access?.epoch ?? 0) + 1 - secrets.length
  const later = secrets.map((secret, at) => ({ epoch: first + at, secret }))
  return [{ epoch: 0, secret: null }, ...later.filter(({ epoch }) => epoch > 0)]
}

/** The secrets that clients may authenticate with. */
export interface ClientAccess {
  readonly present: Epoch
  /** The previous epoch during its grace period, otherwise null. */
  readonly earlier: Epoch | null
  readonly revoked: boolean
}

export function clientAccess(access: AccessRecord | undefined, logTimeMs: number): ClientAccess {
  if (access === undefined || access.epoch === 0) {
    return { present: { epoch: 0, secret: null }, earlier: null, revoked: false }
  }
  const { epoch, secret, earlier, earlierUntilMs, revoked } = access
  const before = { epoch: epoch - 1, secret: epoch === 1 ? null : (earlier.at(-1) ?? null) }
  return {
    present: { epoch, secret },
    earlier: earlierUntilMs > logTimeMs ? before : null,
    revoked,
  }
}
