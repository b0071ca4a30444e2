/**
 * If `leave` would leave two voters, it offers to keep one voter and one stand-by instead. Two
 * voters stop working when either is off.
 */
import { advice, onMachine, type Text } from '../../base/pure/advice.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { type Invocation, switchFlag } from '../command.ts'
import { needsPlan, offer } from '../output/confirm.ts'

export interface VotesAfterLeaving {
  readonly oneVoter: boolean
  /** What the user must know of the members that stay. */
  readonly lines: readonly Text[]
}

/**
 * Decides how the remaining members vote. A script is never asked, and keeps two voters unless it
 * passes `--one-voter`.
 */
export async function votesAfterLeaving(
  invocation: Invocation,
  { members, memberId }: NodeStatus,
): Promise<VotesAfterLeaving> {
  const isWanted = switchFlag(invocation, 'one-voter')
  const steady = members.filter((one) => one.memberId !== memberId && !one.isOftenAway)
  if (steady.length !== 2 || steady.some(({ role }) => role !== 'voter')) {
    const lines = isWanted
      ? ['--one-voter changes nothing, because it needs two voters and no stand-by to be left.']
      : []
    return { oneVoter: false, lines }
  }
  const [voter, standBy] = steady
    .toSorted((a, b) => Number(a.link === 'down') - Number(b.link === 'down'))
    .map(({ name }) => name)
  const off = steady.some(({ link }) => link === 'down') ? ` ${standBy} is off now.` : ''
  const both = `${voter} and ${standBy} both keep their votes, so the cluster stops whenever either is off.${off}`
  const one = `${voter} has the only vote, and acknowledges writes from its own disk. ${standBy} is its stand-by, and may be off.`
  const mayAsk = needsPlan(invocation) && !switchFlag(invocation, 'dry-run')
  const oneVoter =
    isWanted ||
    (mayAsk && (await offer(invocation, `${both} The alternative: ${one}`, 'Keep one voter?')))
  const later = advice`To let only one vote, run on a member: ${onMachine('a member', 'config set max-voters=1')}`
  return { oneVoter, lines: oneVoter ? [one] : [both, later] }
}
