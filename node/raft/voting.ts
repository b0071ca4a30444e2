/** Decides whether a node grants its vote (paper 5.2 and 5.4.1, thesis 4.2.3 and 9.6). */
import { type CandidateRank, ranksBelow } from './fast-failover.ts'
import type { RaftLog } from './log.ts'
import type { RequestVote } from './messages.ts'
import type { VoteRefusal } from './ready.ts'
import { type Configuration, type PeerId, peerIdOf, TERM_LEAP_MAX, type Term } from './types.ts'

export interface Voter {
  readonly term: Term
  readonly vote: PeerId | null
  readonly leaderKnown: boolean
  /** This node leads, or heard its leader within an election timeout. */
  readonly leaderAlive: boolean
  readonly log: RaftLog
  /**
   * The candidate that this node backs in the present election, which may be itself, or null.
   * Lower-ranked ones get no pre-vote.
   */
  readonly preferred: CandidateRank | null
  /** While a save is stuck or the disk is full, a vote could not be made durable. */
  readonly saveStuck: boolean
  readonly diskFull: boolean
}

/**
 * The term is too high to come from elections. Adopting it would use up the numbers for later
 * terms: one damaged message must not do that.
 */
export function isTermTooHigh(own: Term, heard: Term): boolean {
  return heard > own + TERM_LEAP_MAX
}

/**
 * Returns the reason to refuse the pre-vote, or null to grant it. A pre-vote promises nothing; it
 * predicts the vote.
 */
export function preVoteRefusal(
  voter: Voter,
  candidate: CandidateRank,
  term: Term,
): VoteRefusal | null {
  if (term < voter.term) return 'lower-term'
  if (voter.leaderAlive) return 'leader-alive'
  if (!voter.log.isUpToDate(candidate.lastTerm, candidate.lastIndex)) return 'log-behind'
  // The lower id wins between equal logs, so that two candidates never block each other (rule 21).
  if (voter.preferred !== null && ranksBelow(candidate, voter.preferred)) return 'other-candidate'
  return unableToSave(voter)
}

/**
 * Returns the reason to refuse the vote, or null to grant it. The voter's term is already at least
 * the candidate's.
 */
export function voteRefusal(
  voter: Voter,
  candidate: PeerId,
  request: RequestVote,
): VoteRefusal | null {
  if (request.term < voter.term) return 'lower-term'
  if (voter.vote !== null && voter.vote !== candidate) return 'already-voted'
  if (voter.vote === null && voter.leaderKnown) return 'leader-alive'
  if (!voter.log.isUpToDate(request.lastTerm, request.lastIndex)) return 'log-behind'
  return unableToSave(voter)
}

function unableToSave(voter: Voter): VoteRefusal | null {
  if (voter.diskFull) return 'disk-full'
  return voter.saveStuck ? 'save-stuck' : null
}

/** Whether the peer is a voter. In a joint configuration, both old and new voters count. */
export function isVoter(configuration: Configuration, peer: PeerId): boolean {
  const { voters, votersOutgoing, members } = configuration
  const member = members.find((one) => peerIdOf(one) === peer)
  if (member === undefined) return false
  return voters.includes(member.memberId) || votersOutgoing.includes(member.memberId)
}
