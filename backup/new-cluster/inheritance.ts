/**
 * Changes the configuration that a restored or recovered cluster inherits, before it is written.
 */
import { randomBytes } from 'node:crypto'
import { escapeControls } from '../../base/text/escape.ts'
import { lastingName } from '../../node/local/node-restored.ts'
import {
  changedAccess,
  firstAccess,
  revokedAccess,
  topicAdmits,
} from '../../node/members/member-secret.ts'
import type { AccessRecord } from '../../node/raft/types.ts'
import { INVITATION_MS } from '../../node/runtime/member-admin.ts'
import { hashOfInvitation } from '../../node/runtime/member-proof.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { FORMER_LAYOUT_NOTE } from '../../protocol/notes.ts'

export function randomId(): string {
  return randomBytes(16).toString('hex')
}

/** Sets each note to the JSON of its value. Null removes it. */
export function withNotes(old: OldState, changes: Readonly<Record<string, unknown>>): OldState {
  const access = old.record.access ?? firstAccess(randomId)
  const notes = { ...access.notes }
  for (const [name, value] of Object.entries(changes)) {
    if (value === null) delete notes[name]
    else notes[name] = JSON.stringify(value)
  }
  return withAccess(old, { ...access, notes })
}

/**
 * Cancels the invitations of a restored state. One that has been used up or has expired since would
 * otherwise be valid again.
 */
export function withoutInvitations(old: OldState): OldState {
  const { access } = old.record
  return access === undefined ? old : withAccess(old, { ...access, invites: [] })
}

/** Adds an invitation and returns its key, unless the topic alone admits nodes. */
export function withInvitation(old: OldState): [OldState, key: string | null] {
  const given = old.record.access
  const at = { nowMs: old.applied.logTimeMs }
  // Complete a pending revocation first. If it completed later, it would cancel the invitation.
  const access = given?.revoking ? revokedAccess(given, randomId() + randomId(), at) : given
  if (access === undefined || topicAdmits(access)) return [old, null]
  const key = randomId()
  const change = {
    type: 'invite',
    hash: hashOfInvitation(key),
    validMs: INVITATION_MS,
    once: false,
  } as const
  return [withAccess(old, changedAccess(access, change, at) as AccessRecord), key]
}

/**
 * Records the members' zones and capacities by name, for node/local/node-restored.ts. They are
 * stored by member id, and every member gets a new id in the new cluster. Also returns lines that
 * list them.
 */
export function withFormerLayout(old: OldState): [OldState, lines: string[]] {
  const all = old.record.configuration.members.map(({ memberId, name, nodeKey }) => {
    const { zone, capacity } = old.applied.changes?.catalog?.member(memberId) ?? {}
    const settings = { ...(zone && { zone }), ...(capacity !== undefined && { capacity }) }
    const flags = Object.entries(settings)
      .map(([flag, value]) => ` --${flag} ${value}`)
      .join('')
    return { name: lastingName(name, nodeKey), settings, flags }
  })
  const set = all.filter(({ flags }) => flags !== '')
  if (set.length === 0) return [old, []]
  const clear = set.filter(({ name, flags }) =>
    all.every((one) => one.name !== name || one.flags === flags),
  )
  return [
    withNotes(old, {
      [FORMER_LAYOUT_NOTE]: clear.map(({ name, settings }) => ({ name, settings })),
    }),
    [
      "A node with a former member's name or host name gets its layout. Any other needs these flags:",
      ...set.map((one) =>
        escapeControls(
          `  ${one.name}:${one.flags}${clear.includes(one) ? '' : ' (not inherited, because several had this name)'}`,
        ),
      ),
    ],
  ]
}

function withAccess(old: OldState, access: AccessRecord): OldState {
  return { ...old, record: { ...old.record, access } }
}
