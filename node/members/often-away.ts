/**
 * Plans the change that marks a member as often away, as a laptop is. Such a member never votes, so
 * the same entry passes its vote on. An operator's request and the autopilot share this plan. Pure.
 */
import type { ConfChange } from '../raft/change.ts'
import type { Member } from '../raft/types.ts'

/**
 * `heir` is a learner that can vote at once. Returns null if the member has the only vote, and
 * there is no heir.
 */
export function awayChanges(
  { memberId }: Member,
  voters: readonly Member[],
  heir: Member | undefined,
  isAlive: (member: Member) => boolean,
): ConfChange[] | null {
  const marking: ConfChange = { type: 'away', memberId, isOftenAway: true }
  const rest = voters.filter((one) => one.memberId !== memberId)
  if (rest.length === voters.length) return [marking]
  if (heir !== undefined)
    return [{ type: 'replace', memberId, with: heir.memberId, keep: true }, marking]
  if (rest.length === 0) return null
  return [{ type: 'demote', memberId }, ...toOneVoter(rest, isAlive), marking]
}

/**
 * Demotes one of exactly two voters, because a cluster of two voters stops when either fails. The
 * first live one keeps its vote, as it would if no third member had ever joined. Any other number
 * of voters stays.
 */
export function toOneVoter(
  voters: readonly Member[],
  isAlive: (member: Member) => boolean,
): ConfChange[] {
  const kept = voters.find(isAlive) ?? voters[0]
  const surplus = voters.length === 2 ? voters.filter((one) => one !== kept) : []
  return surplus.map(({ memberId }) => ({ type: 'demote', memberId }))
}
