/**
 * Computes the next configuration when members are added, removed, promoted or demoted (paper,
 * section 6; thesis 4.3). reconfiguration.ts decides whether the change may be made now. Every
 * change of the voters passes through a joint configuration, whatever its size, so that there is
 * one rule and no special case (docs/internals/membership.md).
 */

import { mark } from '../../base/pure/marks.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
  MEMBERS_MAX,
  REASON_CHARS_MAX,
  RECORD_BYTES_MAX,
  REMOVED_MAX,
} from './configuration.ts'
import {
  type AccessRecord,
  type Configuration,
  type ConfigurationRecord,
  type Member,
  type MemberId,
  type Newcomer,
  peerIdOf,
} from './types.ts'

export type ConfChange =
  /** Enters as a learner, under the next memberId. */
  | { readonly type: 'add'; readonly member: Newcomer }
  /** A learner becomes a voter. */
  | { readonly type: 'promote'; readonly memberId: MemberId }
  /** A voter becomes a learner. */
  | { readonly type: 'demote'; readonly memberId: MemberId }
  /**
   * Removes a voter or learner. Its storageId is remembered, so that the node is told when it comes
   * back.
   */
  | { readonly type: 'remove'; readonly memberId: MemberId }
  /**
   * The learner `with` replaces the voter `memberId` in one change. With `keep` the old voter
   * becomes a learner; otherwise it is removed.
   */
  | {
      readonly type: 'replace'
      readonly memberId: MemberId
      readonly with: MemberId
      readonly keep: boolean
    }
  /** Marks a learner as often away, or ends that. */
  | { readonly type: 'away'; readonly memberId: MemberId; readonly isOftenAway: boolean }
  | { readonly type: 'rename'; readonly memberId: MemberId; readonly name: string }
  | { readonly type: 'settings'; readonly settings: ConfigurationRecord['settings'] }
  /** Raises the feature level, which never decreases (docs/reference/compatibility.md). */
  | { readonly type: 'featureLevel'; readonly level: number }
  /**
   * Replaces the access record: the secret of the cluster and the invitations. Its epoch must not
   * decrease.
   */
  | { readonly type: 'access'; readonly access: AccessRecord }

export type NextRecord =
  | { readonly ok: true; readonly record: ConfigurationRecord }
  | { readonly ok: false; readonly code: 'bad-request' | 'not-found'; readonly message: string }

interface Draft {
  voters: MemberId[]
  learners: MemberId[]
  members: Member[]
  nextMemberId: MemberId
  settings: ConfigurationRecord['settings']
  featureLevel: number
  access: AccessRecord | undefined
}

type Fault = Exclude<NextRecord, { readonly ok: true }>

/**
 * `record` must not be joint. The result is joint exactly when the set of voters changes;
 * `leaveJoint` gives its successor. The record keeps `reason` as printable ASCII, cut to its limit.
 */
export function nextRecord(
  record: ConfigurationRecord,
  changes: readonly ConfChange[],
  reason: string,
): NextRecord {
  const { configuration, settings } = record
  if (isJoint(configuration)) return refused('bad-request', 'a change is under way')
  if (changes.length === 0) return refused('bad-request', 'there is nothing to change')
  const draft: Draft = {
    voters: [...configuration.voters],
    learners: [...configuration.learners],
    members: [...configuration.members],
    nextMemberId: configuration.nextMemberId,
    settings,
    featureLevel: record.featureLevel ?? 1,
    access: record.access,
  }
  for (const change of changes) {
    const fault = applyChange(draft, change)
    if (fault !== null) return fault
  }
  if (draft.voters.length === 0) {
    const heir = draft.members.find(
      (one) => configuration.learners.includes(one.memberId) && !one.isOftenAway,
    )
    const remedy = heir
      ? `; first give a stand-by a vote with \`raft-p2p members promote ${heir.memberId}\``
      : ''
    return refused('bad-request', `the cluster would have no voter left${remedy}`)
  }
  const away = draft.members.find((one) => one.isOftenAway && draft.voters.includes(one.memberId))
  if (away !== undefined)
    return refused(
      'bad-request',
      `a voter must not be marked as often away, but member ${away.memberId} is; end that with \`raft-p2p members away ${away.memberId} --off\``,
    )
  const before = configuration.voters
  const same =
    before.length === draft.voters.length && before.every((id) => draft.voters.includes(id))
  const next = {
    ...draft,
    voters: ascending(draft.voters),
    votersOutgoing: same ? [] : before,
    learners: ascending(draft.learners),
  }
  const { featureLevel, access } = draft
  const made = {
    ...withConfiguration(record, next, draft.settings, reason),
    // Level 1 is encoded by omitting the field.
    ...(featureLevel > 1 ? { featureLevel } : {}),
    ...(access === undefined ? {} : { access }),
  }
  // A configuration that cannot be decoded, or does not fit into a snapshot header, would crash the
  // nodes. Refuse it before it is appended.
  const payload = encodeConfigurationRecord(made)
  if (payload.length > RECORD_BYTES_MAX) {
    mark('change: the new configuration is too large')
    return refused(
      'bad-request',
      `names, addresses and settings must total at most ${RECORD_BYTES_MAX} bytes, but take ${payload.length}`,
    )
  }
  if (decodeConfigurationRecord(payload) === null) {
    mark('change: the new configuration is not valid')
    return refused('bad-request', 'a name, address, key or setting is not valid')
  }
  return { ok: true, record: made }
}

/**
 * The configuration after a joint one: without `votersOutgoing`, and without members that are in no
 * list any more.
 */
export function leaveJoint(record: ConfigurationRecord): ConfigurationRecord {
  const next = { ...record.configuration, votersOutgoing: [] }
  return withConfiguration(record, next, record.settings, record.reason ?? '')
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0
}

function withConfiguration(
  record: ConfigurationRecord,
  next: Omit<Configuration, 'members'> & { readonly members: readonly Member[] },
  settings: ConfigurationRecord['settings'],
  reason: string,
): ConfigurationRecord {
  const { removed: _before, ...rest } = record
  const { voters, votersOutgoing, learners, nextMemberId } = next
  const named = new Set([...voters, ...votersOutgoing, ...learners])
  const members = next.members.filter((member) => named.has(member.memberId))
  const gone = record.configuration.members
    .filter((member) => !named.has(member.memberId))
    .map((member) => member.storageId)
  // A member that is added again is not remembered as removed.
  const present = new Set(members.map((member) => member.storageId))
  const removed = [...(record.removed ?? []), ...gone]
    .filter((storageId) => !present.has(storageId))
    .slice(-REMOVED_MAX)
  return {
    ...rest,
    settings,
    configuration: { voters, votersOutgoing, learners, members, nextMemberId },
    ...(removed.length > 0 ? { removed } : {}),
    reason: reason.replace(/[^\x20-\x7e]/g, '?').slice(0, REASON_CHARS_MAX),
  }
}

function applyChange(draft: Draft, change: ConfChange): Fault | null {
  switch (change.type) {
    case 'add':
      return add(draft, change.member)
    case 'away':
      return markAway(draft, change)
    case 'rename':
      draft.members = draft.members.map((one) =>
        one.memberId === change.memberId ? { ...one, name: change.name } : one,
      )
      return null
    case 'settings':
      draft.settings = { ...draft.settings, ...change.settings }
      return null
    case 'featureLevel':
      if (change.level <= draft.featureLevel) {
        return refused(
          'bad-request',
          `the feature level must rise above ${draft.featureLevel}, but ${change.level} was requested`,
        )
      }
      draft.featureLevel = change.level
      return null
    case 'access':
      if (change.access.epoch < (draft.access?.epoch ?? 0)) {
        return refused(
          'bad-request',
          `the epoch of the secret must be at least ${draft.access?.epoch}, but is ${change.access.epoch}`,
        )
      }
      draft.access = change.access
      return null
    case 'promote':
      return move(draft, change.memberId, 'learners') ?? put(draft.voters, change.memberId)
    case 'demote':
      return move(draft, change.memberId, 'voters') ?? put(draft.learners, change.memberId)
    case 'remove': {
      const isVoter = draft.voters.includes(change.memberId)
      return move(draft, change.memberId, isVoter ? 'voters' : 'learners')
    }
    case 'replace': {
      const fault = move(draft, change.memberId, 'voters') ?? move(draft, change.with, 'learners')
      if (fault !== null) return fault
      put(draft.voters, change.with)
      return change.keep ? put(draft.learners, change.memberId) : null
    }
  }
}

function add(draft: Draft, member: Newcomer): Fault | null {
  const peer = peerIdOf(member)
  if (draft.members.some((known) => peerIdOf(known) === peer)) {
    return refused('bad-request', `${member.name} is a member already`)
  }
  if (draft.members.length >= MEMBERS_MAX) {
    return refused('bad-request', `a cluster has at most ${MEMBERS_MAX} members`)
  }
  const { invite } = member
  if (invite !== undefined && draft.access !== undefined) {
    const { invites } = draft.access
    const known = invites.find(({ hash }) => hash === invite)
    if (known === undefined)
      return refused(
        'bad-request',
        `the invitation of ${member.name} has expired or was used: create a new one with raft-p2p invite`,
      )
    // The same entry adds the member and uses up a single-use invitation, so that a second node
    // cannot use it.
    if (known.once)
      draft.access = { ...draft.access, invites: invites.filter((one) => one !== known) }
  }
  const { nodeKey, storageId, name, urls } = member
  const marked = member.isOftenAway && { isOftenAway: true }
  const memberId = draft.nextMemberId
  draft.nextMemberId++
  draft.members.push({ memberId, nodeKey, storageId, name, urls, ...marked })
  return put(draft.learners, memberId)
}

function markAway(
  draft: Draft,
  { memberId, isOftenAway }: ConfChange & { type: 'away' },
): Fault | null {
  if (!draft.members.some((one) => one.memberId === memberId))
    return refused('not-found', `there is no member ${memberId}`)
  draft.members = draft.members.map((one) =>
    one.memberId === memberId ? { ...one, isOftenAway } : one,
  )
  return null
}

/** Removes the member from the list `from`. */
function move(draft: Draft, memberId: MemberId, from: 'voters' | 'learners'): Fault | null {
  if (!draft.members.some((member) => member.memberId === memberId)) {
    return refused('not-found', `there is no member ${memberId}`)
  }
  const at = draft[from].indexOf(memberId)
  if (at === -1) {
    const why = from === 'voters' ? 'is a stand-by and has no vote' : 'has a vote already'
    return refused('bad-request', `member ${memberId} ${why}`)
  }
  draft[from].splice(at, 1)
  return null
}

function put(list: MemberId[], memberId: MemberId): null {
  list.push(memberId)
  return null
}

function ascending(ids: readonly MemberId[]): MemberId[] {
  return [...ids].sort((a, b) => a - b)
}

function refused(code: Fault['code'], message: string): Fault {
  return { ok: false, code, message }
}
