/**
 * Moves leadership to a voter that is much nearer to a majority. Example: n1 and n2 share a LAN,
 * and n3 is 30 ms away. A commit takes 30 ms under n3, and under 1 ms under n1.
 *
 * It compares the leader's best round trip of its whole term with a candidate's present ones. So a
 * busy link never moves leadership, and each move halves the round trip, which rules out a cycle. A
 * transfer is safe at any time, so a wrong report costs only speed.
 */
import type { MemberReport } from '../../protocol/status.ts'
import { majority } from '../raft/quorum.ts'
import { type Member, type MemberId, peerIdOf } from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'
import type { PeerBook } from './peer-book.ts'

/** A smaller gain is not worth an election, and may be the noise of a LAN. */
const GAIN_MS_MIN = 5
/**
 * A candidate must be better for this long. The time doubles after each transfer that has failed.
 */
const STEADY_MS = 20_000

/**
 * Returns the round trip in which this node reaches a majority, or undefined if it reaches none.
 */
export function majorityRttMs(
  { raft }: Replica,
  peers: Pick<PeerBook, 'linkTo'>,
): number | undefined {
  const { voters } = raft.tracker
  return voters
    .flatMap((peer) => (peer === raft.self ? 0 : (peers.linkTo(peer)?.rttMs ?? [])))
    .sort((a, b) => a - b)[majority(voters.length) - 1]
}

export class LeaderPlacement {
  /** The term and the voters that the measurements belong to. */
  #epoch = ''
  #bestMs = Number.POSITIVE_INFINITY
  #steadyMs = STEADY_MS
  #betterSinceMs = new Map<MemberId, number>()
  #chosenTerm = 0

  /** Call it after each own report. Returns the reason if it has begun a transfer. */
  consider(replica: Replica, reports: readonly MemberReport[], nowMs: number): string | null {
    const { raft } = replica
    if (reports.some(({ chosenTerm }) => chosenTerm === raft.term)) this.#chosenTerm = raft.term
    if (raft.role !== 'leader' || this.#chosenTerm === raft.term) return null
    const { members, voters } = raft.tracker.configuration
    this.#enter(`${raft.term} ${voters}`)
    const own = reports.find(({ memberId }) => memberId === replica.memberOf(raft.self)?.memberId)
    this.#bestMs = Math.min(this.#bestMs, own?.majorityRttMs ?? this.#bestMs)
    if (own?.majorityRttMs === undefined) return null
    const better = reports
      .filter((one) => voters.includes(one.memberId) && this.#isBetter(one, own))
      .sort((a, b) => Number(a.majorityRttMs) - Number(b.majorityRttMs))
    const sinceMs = ({ memberId }: MemberReport): number =>
      this.#betterSinceMs.get(memberId) ?? nowMs
    this.#betterSinceMs = new Map(better.map((one) => [one.memberId, sinceMs(one)]))
    const best = better.find((one) => nowMs - sinceMs(one) >= this.#steadyMs)
    if (best === undefined) return null
    const heir = members.find(({ memberId }) => memberId === best.memberId) as Member
    if (!raft.transferLeadership(peerIdOf(heir))) return null
    this.#betterSinceMs.clear()
    this.#steadyMs *= 2
    return `member ${heir.memberId} reaches a majority in ${best.majorityRttMs?.toFixed(1)} ms, and this one in ${this.#bestMs.toFixed(1)} ms: it leads from now on`
  }

  #enter(epoch: string): void {
    if (epoch === this.#epoch) return
    this.#epoch = epoch
    this.#bestMs = Number.POSITIVE_INFINITY
    this.#steadyMs = STEADY_MS
    this.#betterSinceMs.clear()
  }

  /**
   * Whether this voter is a better leader. Besides a shorter round trip, it must have no alarm that
   * the leader lacks, keep up with the log, and reach every member that the leader reaches.
   */
  #isBetter(one: MemberReport, own: MemberReport): boolean {
    const isOwnToo = ({ kind }: { readonly kind: string }): boolean =>
      kind !== 'divergence' && own.alarms.some((alarm) => alarm.kind === kind)
    return (
      2 * (one.majorityRttMs ?? Number.POSITIVE_INFINITY) + GAIN_MS_MIN < this.#bestMs &&
      one.alarms.every(isOwnToo) &&
      !own.behind?.some(({ memberId }) => memberId === one.memberId) &&
      one.missingLinks.every(({ memberId }) =>
        own.missingLinks.some((link) => link.memberId === memberId),
      )
    )
  }
}
