/**
 * Elections: the election timer, and pre-votes and votes, asked for and granted (paper 5.2 and
 * 5.4.1; thesis 3.10, 4.2.3 and 9.6). Decides when to ask for a role change. raft.ts makes the
 * change.
 */

import { mark } from '../../base/pure/marks.ts'
import type { CoreView } from './checks.ts'
import { type CandidateRank, FastFailover, type FastFailoverOptions } from './fast-failover.ts'
import type {
  PreVote,
  PreVoteResponse,
  RaftMessage,
  RequestVote,
  TimeoutNow,
  VoteResponse,
} from './messages.ts'
import type { Random } from './random.ts'
import type { RaftEvent, VoteRefusal } from './ready.ts'
import { type PeerId, peerIdOf, type Term } from './types.ts'
import { isVoter, preVoteRefusal, type Voter, voteRefusal } from './voting.ts'

/** The state of the Raft core that elections depend on. */
export interface CampaignView extends CoreView {
  readonly saveStuck: boolean
  readonly diskFull: boolean
}

/** The changes and effects that a campaign may ask for. */
export interface Transitions {
  /** Whether the current {term, vote} is on disk. */
  isDurable(): boolean
  forgetLeader(): void
  becomeFollower(term: Term): void
  becomePreCandidate(): void
  becomeCandidate(transfer: boolean): void
  becomeLeader(): void
  voteFor(candidate: PeerId): void
  send(to: PeerId, message: RaftMessage): void
  /** Sends `message` once the present {term, vote} is durable. */
  promise(to: PeerId, message: RaftMessage): void
  note(event: RaftEvent): void
}

export interface CampaignOptions extends FastFailoverOptions {
  /**
   * Always uses a random election timeout, instead of staggering by id after a silent leader. For
   * tests that choose each timeout.
   */
  readonly drawsEveryWait?: boolean
}

export class Campaign {
  readonly #core: CampaignView
  readonly #transitions: Transitions
  readonly #options: CampaignOptions
  readonly #votes = new Map<PeerId, boolean>()
  readonly #timer: ElectionTimer
  readonly #fast: FastFailover
  /**
   * Whether this node refused a pre-vote because the candidate's log was behind. It may then
   * campaign even as a learner. Example: n1 is a learner in the newest log, which only n1 has. In
   * n2's older log n1 is still a voter, and n2 needs its vote, so only n1 can win. n1 needs the
   * votes of the voters in its own configuration, does not count itself, and hands over once its
   * log is committed.
   */
  #refusedStaleCandidate = false
  /** In this round another node answered that it still hears the leader. */
  #leaderReportedAlive = false

  constructor(core: CampaignView, transitions: Transitions, options: CampaignOptions) {
    this.#core = core
    this.#transitions = transitions
    this.#options = options
    this.#timer = new ElectionTimer(options)
    this.#fast = new FastFailover(options)
  }

  /** Ticks since the leader was heard, a vote was granted or the role changed. */
  get elapsed(): number {
    return this.#timer.elapsed
  }

  /** The role changed: forget the votes, and restart the election timer. */
  reset(): void {
    const { tracker } = this.#core
    this.#votes.clear()
    const alone = tracker.selfIsVoter && tracker.voters.length === 1
    // A lone voter campaigns at the next tick, unless its vote is still being saved: another
    // election would restart that save.
    this.#timer.reset(alone && this.#transitions.isDurable())
  }

  leaderHeard(leader: PeerId): void {
    this.#refusedStaleCandidate = false
    this.#timer.elapsed = 0
    this.#fast.reset()
    this.#fast.leaderHeard(leader, this.#core.term)
  }

  electionWon(): void {
    this.#votes.clear()
    this.leaderHeard(this.#core.self)
  }

  /**
   * The cluster was founded a moment ago, so campaign after a short delay instead of an election
   * timeout.
   */
  founded(): void {
    if (this.#mayCampaign) this.#fast.noLeader()
  }

  roundTrip(rttMs: number): void {
    this.#fast.roundTrip(rttMs)
  }

  takeWake(): number | null {
    return this.#fast.takeWake()
  }

  /**
   * Advances the timers. On a leader, only the tick count of fast-failover.ts advances: the
   * election timer stands still.
   */
  tick(): void {
    const isDue = this.#fast.tick()
    if (this.#core.role === 'leader') return
    if (isDue) this.wake()
    this.#timer.elapsed++
    if (this.#timer.elapsed === this.#options.electionTicks) this.#staggerTimeout()
    if (this.#timer.expired) this.#timedOut()
  }

  /**
   * When the leader is silent, sets this node's timeout by its position among the voters, so that
   * they campaign one after another. The order is by peer id and starts after the leader's, so that
   * two nodes that often stall cannot keep passing the leadership to each other. It ignores the
   * logs: a node that refuses a candidate with a worse log campaigns without waiting for its turn
   * (rule 21).
   */
  #staggerTimeout(): void {
    const { leader, self, tracker } = this.#core
    if (leader === null || this.#options.drawsEveryWait) return
    const ring = [...new Set([leader, self, ...tracker.voters])].sort()
    const distance = (ring.indexOf(self) - ring.indexOf(leader) + ring.length) % ring.length
    this.#timer.stagger(distance - 1)
  }

  wake(): void {
    const ended = this.#fast.endPhase()
    if (ended === 'asking') this.#endRound()
    else if (ended === 'waiting' || this.#fast.hasEvidence) this.#campaignEarly()
  }

  /**
   * The leader resigned. This counts as a closed link, except that the old leader can still vote
   * (rule 22).
   */
  onResigned(from: PeerId): void {
    if (this.#core.leader !== from) return
    mark('raft: the leader resigned')
    this.#leaderLost(from, false)
  }

  /**
   * The last link to `peer` closed, and this node did not close it. If `peer` was the leader, this
   * node may campaign early (rule 17).
   */
  linkLost(peer: PeerId): void {
    if (this.#core.leader !== peer || this.#core.role === 'leader') return
    mark('raft: the last link to the leader is lost')
    this.#leaderLost(peer, true)
  }

  /**
   * Forgets the leader, and plans an early campaign if possible. It must forget even without a
   * campaign, to be free to vote for another node.
   */
  #leaderLost(leader: PeerId, isDisconnected: boolean): void {
    this.#transitions.forgetLeader()
    if (!this.#mayCampaign) return
    // Example: n1 and n2 are the only voters, and n1 is gone. n2 cannot win until n1 returns, so
    // let the election timer decide when to try.
    const cannotWin =
      isDisconnected && this.#core.tracker.votes(new Map([[leader, false]])) === 'lost'
    if (cannotWin) return mark('failover: no majority without the disconnected leader')
    this.#fast.leaderLost(leader, this.#core.term, isDisconnected)
  }

  #campaignEarly(): void {
    if (this.#core.role === 'leader' || this.#leaderAlive || !this.#mayCampaign) return
    this.#transitions.becomePreCandidate()
  }

  /**
   * A round of votes or pre-votes ended without a winner. With evidence that the leader is gone,
   * such as its closed link, the next round follows soon. Otherwise the election timer starts it.
   */
  #endRound(): void {
    const { role, self, term } = this.#core
    if (!this.#fast.hasEvidence || role === 'leader') return
    if (this.#leaderReportedAlive) return this.#abandonRound()
    // This node's own vote is still being saved. A new term would restart that save.
    if (role === 'candidate' && this.#votes.get(self) !== true) return this.#fast.votesRequested()
    if (role === 'preCandidate') this.#transitions.becomeFollower(term)
    this.#fast.retry()
  }

  /**
   * Stops campaigning early, because another node still hears the leader. No retry is needed: if
   * the leader is really gone, each voter campaigns when it notices, and by the time the last one
   * does, no voter refuses on account of that leader.
   */
  #abandonRound(): void {
    mark('raft: other voters still hear the leader that this node lost')
    const { role, term } = this.#core
    if (role === 'preCandidate') this.#transitions.becomeFollower(term)
    this.#fast.reset()
  }

  #timedOut(): void {
    // This node granted a pre-vote. Let that candidate finish first.
    if (this.#fast.phase === 'deferring') return
    if (!this.#mayCampaign) {
      // This node may not campaign, but the leader is silent, so forget it and be free to vote.
      mark('raft: a node may not campaign')
      this.#timer.hold()
      return this.#transitions.forgetLeader()
    }
    this.#transitions.becomePreCandidate()
  }

  get #mayCampaign(): boolean {
    const { tracker, saveStuck, diskFull } = this.#core
    return (tracker.selfIsVoter || this.#mayLeadWithoutVote) && !saveStuck && !diskFull
  }

  /**
   * Whether this node may campaign although it is not a voter. Example (thesis 4.2.2): n1 led,
   * appended the entry that removes n1, and crashed. Only n1 has that entry, so that n1 refuses its
   * vote to n2, whose log is shorter. n1 must lead until the entry is committed. It does not count
   * its own vote.
   */
  get #mayLeadWithoutVote(): boolean {
    const { log, self, tracker } = this.#core
    if (
      this.#refusedStaleCandidate &&
      tracker.configuration.members.some((one) => peerIdOf(one) === self)
    ) {
      mark('raft: only a learner may be able to win')
      return true
    }
    const present = log.configuration
    if (present === null || present.index <= log.commitIndex) return false
    const before = log.configurationAt(present.index - 1)
    return before !== null && isVoter(before.record.configuration, self)
  }

  // --- asking ------------------------------------------------------------------------------------

  requestPreVotes(): void {
    const { self, term, log } = this.#core
    this.#fast.preVotesRequested()
    this.#leaderReportedAlive = false
    this.#countDisconnectedLeader()
    this.#transitions.note({ type: 'election.started', term: term + 1, preVote: true })
    const { lastIndex, lastTerm } = log
    this.#sendToVoters({ type: 'preVote', term, lastIndex, lastTerm })
    this.#votes.set(self, true)
    this.#countVotes()
  }

  /** Call it after this node's own vote is in the hard state. */
  requestVotes(transfer: boolean): void {
    const { self, term, log } = this.#core
    this.#fast.votesRequested()
    this.#leaderReportedAlive = false
    this.#countDisconnectedLeader()
    this.#transitions.note({ type: 'election.started', term, preVote: false })
    const { lastIndex, lastTerm } = log
    // RequestVote leaves while the own vote is being saved. The own vote counts only after its
    // fsync (rule 44).
    this.#sendToVoters({ type: 'requestVote', term, lastIndex, lastTerm, transfer })
    this.#transitions.promise(self, { type: 'voteResponse', term, granted: true })
  }

  /** Counts the old leader as a refusal if its link is closed. A later answer replaces it. */
  #countDisconnectedLeader(): void {
    const { disconnectedLeader } = this.#fast
    if (disconnectedLeader !== null) this.#votes.set(disconnectedLeader, false)
  }

  #sendToVoters(message: PreVote | RequestVote): void {
    const { self, tracker } = this.#core
    for (const voter of tracker.voters) if (voter !== self) this.#transitions.send(voter, message)
  }

  onPreVoteResponse(from: PeerId, message: PreVoteResponse): void {
    if (this.#core.role !== 'preCandidate' || message.askedTerm !== this.#core.term) return
    if (message.leaderAlive) this.#leaderReportedAlive = true
    this.#votes.set(from, message.granted)
    this.#countVotes()
  }

  onVoteResponse(from: PeerId, message: VoteResponse): void {
    if (this.#core.role !== 'candidate' || message.term !== this.#core.term) return
    this.#votes.set(from, message.granted)
    this.#countVotes()
  }

  #countVotes(): void {
    const { self, role, term, tracker } = this.#core
    const result = tracker.votes(this.#votes)
    if (result === 'pending') return
    // Without its own vote on disk it must not lead, even with a majority of the others: after a
    // crash it could win the same term again with another log (rule 46).
    if (result === 'won' && this.#votes.get(self) !== true) {
      return mark('raft: a candidate wins before its own vote is saved')
    }
    if (result === 'lost') {
      this.#transitions.becomeFollower(term)
      this.#fast.endPhase()
      return this.#endRound()
    }
    if (role === 'preCandidate') this.#transitions.becomeCandidate(false)
    else this.#transitions.becomeLeader()
  }

  onTimeoutNow(from: PeerId, message: TimeoutNow): void {
    // Obey only the leader that this node follows now: a TimeoutNow of an aborted transfer may
    // arrive late (rule 25).
    if (message.term !== this.#core.term || this.#core.leader !== from) {
      return mark('raft: a late TimeoutNow is ignored')
    }
    if (this.#core.role === 'follower' && this.#mayCampaign) this.#transitions.becomeCandidate(true)
  }

  // --- granting ----------------------------------------------------------------------------------

  /**
   * Whether this node leads, or heard its leader within an election timeout. It then refuses votes,
   * except for a transfer (thesis 4.2.3 and 9.6).
   */
  get #leaderAlive(): boolean {
    const { role, leader } = this.#core
    if (role === 'leader') return true
    return leader !== null && this.#timer.elapsed < this.#options.electionTicks
  }

  onPreVote(from: PeerId, message: PreVote): void {
    const candidate = { lastTerm: message.lastTerm, lastIndex: message.lastIndex, peer: from }
    const refusal = preVoteRefusal(this.#voter, candidate, message.term)
    if (refusal === null) this.#yieldTo(candidate)
    else this.#noteRefusal(from, message.term + 1, refusal)
    if (refusal === 'log-behind') this.#refusedStaleCandidate = true
    const isFollower = this.#core.role === 'follower'
    if (refusal === 'log-behind' && isFollower && this.#mayCampaign) this.#fast.noLeader()
    // A pre-vote promises nothing, so that the answer needs no save.
    this.#transitions.send(from, {
      type: 'preVoteResponse',
      term: this.#core.term,
      askedTerm: message.term,
      granted: refusal === null,
      leaderAlive: refusal === 'leader-alive',
    })
  }

  /** This node granted a pre-vote: give that candidate time before campaigning again. */
  #yieldTo(candidate: CandidateRank): void {
    const { role, term } = this.#core
    if (role === 'candidate') return
    if (role === 'preCandidate') {
      mark('raft: a pre-candidate yields to a better one')
      this.#transitions.becomeFollower(term)
    }
    this.#fast.preVoteGranted(candidate)
  }

  onRequestVote(from: PeerId, message: RequestVote): void {
    if (message.term > this.#core.term) {
      // Ignore the request without an answer: a refusal with this node's lower term would tell the
      // candidate nothing.
      if (this.#leaderAlive && !message.transfer) {
        mark('raft: a candidate asks for a vote while a leader is alive')
        return this.#noteRefusal(from, message.term, 'leader-alive')
      }
      this.#transitions.becomeFollower(message.term)
    }
    const { term } = this.#core
    const refusal = voteRefusal(this.#voter, from, message)
    if (refusal === null) {
      if (this.#core.vote === null) this.#transitions.voteFor(from)
      this.#timer.elapsed = 0
      const { lastTerm, lastIndex } = message
      this.#fast.voteGranted({ lastTerm, lastIndex, peer: from })
      this.#transitions.note({ type: 'vote.granted', term, candidate: from })
    } else {
      this.#noteRefusal(from, message.term, refusal)
    }
    this.#transitions.promise(from, { type: 'voteResponse', term, granted: refusal === null })
  }

  get #voter(): Voter {
    const { self, role, term, vote, leader, log, saveStuck, diskFull } = this.#core
    const { lastTerm, lastIndex } = log
    const isAsking = role !== 'follower' && this.#fast.phase === 'asking'
    return {
      term,
      vote,
      leaderKnown: leader !== null,
      leaderAlive: this.#leaderAlive,
      log,
      preferred: isAsking ? { lastTerm, lastIndex, peer: self } : this.#fast.preferred,
      saveStuck,
      diskFull,
    }
  }

  #noteRefusal(candidate: PeerId, term: Term, reason: VoteRefusal): void {
    this.#transitions.note({ type: 'vote.refused', term, candidate, reason })
  }
}

/**
 * The election timeout (paper 5.2). Each `reset` draws a new random timeout, so that split votes
 * are rare; `stagger` can replace it.
 */
class ElectionTimer {
  readonly #electionTicks: number
  readonly #random: Random
  /** Ticks since the leader was heard or the election began. */
  elapsed = 0
  #timeout = 0

  constructor(options: { readonly electionTicks: number; readonly random: Random }) {
    this.#electionTicks = options.electionTicks
    this.#random = options.random
  }

  get expired(): boolean {
    return this.elapsed >= this.#timeout
  }

  /**
   * Restarts the timer. `alone`: this node is the only voter, so the timer expires at the next
   * tick.
   */
  reset(alone: boolean): void {
    this.elapsed = 0
    this.#timeout = alone ? 1 : this.#electionTicks + this.#random.below(this.#electionTicks)
  }

  /**
   * Staggers the timeouts by position. The first follower waits an extra tenth of an election
   * timeout, because the others tick at other moments and must have given up on the leader too.
   * Each later one waits two tenths more, up to twice the timeout in all.
   */
  stagger(position: number): void {
    const ticks = this.#electionTicks
    this.#timeout = ticks + Math.min(Math.ceil(ticks / 10) * (1 + 2 * position), ticks - 1)
  }

  /** Keeps the timer expired, for a node that may not campaign. */
  hold(): void {
    this.elapsed = this.#timeout
  }
}
