/**
 * Decides when to campaign at once instead of waiting for the election timeout (rules 17 to 22). It
 * keeps the evidence that the leader is gone (a closed link or a resignation), the delay before
 * campaigning, the candidate to wait for, and the suspension after repeated leader changes. It
 * counts ticks, and asks for one *wake-up* at a time: a timer in ms that ends the present phase. It
 * must never change a role, and no safety rule may depend on it.
 */
import { mark } from '../../base/pure/marks.ts'
import type { Random } from './random.ts'
import type { Index, PeerId, Term } from './types.ts'

/**
 * The smallest upper bound of the random delay before campaigning. Nodes notice a dead leader a few
 * ms apart, so less would not separate them.
 */
const DELAY_MS_MIN = 10
/** A round of pre-votes or votes lasts at least this long. */
const ROUND_MS_MIN = 30
/**
 * If the same leader is lost again in the same term, the early campaign waits until this long after
 * the previous attempt (rule 18).
 */
const ATTEMPT_INTERVAL_MS = 1000
/**
 * After this many changes of leader within CHANGES_MS fast failover is suspended: campaigning early
 * would only add more.
 */
const CHANGES_MAX = 2
const CHANGES_MS = 10_000
const REST_ELECTIONS = 5
/**
 * A vote needs an fsync, which may be slow. So each round of votes (not pre-votes) lasts twice as
 * long as the last, up to this many doublings.
 */
const DOUBLINGS_MAX = 6
/**
 * A node that voted does not campaign for this many rounds, because the others may still be saving
 * their votes.
 */
const VOTED_ROUNDS = 4

/** The order of candidates: the better log, then the lower id (rule 21). */
export interface CandidateRank {
  readonly lastTerm: Term
  readonly lastIndex: Index
  readonly peer: PeerId
}

export function ranksBelow(one: CandidateRank, other: CandidateRank): boolean {
  if (one.lastTerm !== other.lastTerm) return one.lastTerm < other.lastTerm
  if (one.lastIndex !== other.lastIndex) return one.lastIndex < other.lastIndex
  return one.peer > other.peer
}

/**
 * `waiting`: this node campaigns at the wake-up. `asking`: its round ends at the wake-up.
 * `deferring`: it granted a vote or pre-vote, and does not campaign before the wake-up.
 */
export type Phase = 'idle' | 'waiting' | 'asking' | 'deferring'

interface Evidence {
  /**
   * The leader and term that were lost. Null when there is no leader although none was lost, as in
   * a new cluster.
   */
  readonly lost: { readonly leader: PeerId; readonly term: Term } | null
  /** The old leader, when its last link is closed: it cannot answer. */
  readonly disconnectedLeader: PeerId | null
  readonly untilTick: number
}

export interface FastFailoverOptions {
  readonly electionTicks: number
  readonly tickMs: number
  readonly random: Random
}

export class FastFailover {
  readonly #options: FastFailoverOptions
  #phase: Phase = 'idle'
  /** The reason to campaign early, or null. It expires at `untilTick`. */
  #evidence: Evidence | null = null
  /** The candidate that this node waits for while deferring. */
  #preferred: CandidateRank | null = null
  #tick = 0
  #rttMs = 0
  #wakeInMs: number | null = null
  /**
   * At this tick the wake-up is treated as delivered, so that a caller without timers still works,
   * only more slowly.
   */
  #dueTick = 0
  /**
   * The leadership for which this node last campaigned early, and the tick from which it may do so
   * again.
   */
  #lastAttempt: {
    readonly leader: PeerId
    readonly term: Term
    readonly againTick: number
  } | null = null
  #leadership: { readonly leader: PeerId; readonly term: Term } | null = null
  #changeTicks: readonly number[] = []
  #restUntilTick = 0
  #voteRounds = 0

  constructor(options: FastFailoverOptions) {
    this.#options = options
  }

  get phase(): Phase {
    return this.#phase
  }

  get hasEvidence(): boolean {
    return this.#evidence !== null
  }

  get disconnectedLeader(): PeerId | null {
    return this.#evidence?.disconnectedLeader ?? null
  }

  get preferred(): CandidateRank | null {
    return this.#phase === 'deferring' ? this.#preferred : null
  }

  get #roundMs(): number {
    return Math.max(ROUND_MS_MIN, Math.min(Math.ceil(4 * this.#rttMs), this.#electionMs / 2))
  }

  get #electionMs(): number {
    return this.#options.electionTicks * this.#options.tickMs
  }

  /** Sets the slowest round trip to another voter, by which delays and rounds are scaled. */
  roundTrip(rttMs: number): void {
    this.#rttMs = rttMs
  }

  /** Returns whether the wake-up is due. */
  tick(): boolean {
    this.#tick++
    if (this.#evidence !== null && this.#tick >= this.#evidence.untilTick) {
      mark('failover: no leader was elected in time')
      this.#evidence = null
      if (this.#phase === 'waiting') this.#phase = 'idle'
    }
    return this.#phase !== 'idle' && this.#tick >= this.#dueTick
  }

  /** Ends the present phase and returns it. */
  endPhase(): Phase {
    const ended = this.#phase
    this.#phase = 'idle'
    return ended
  }

  /**
   * Takes the pending wake-up request: its delay in ms, or null if there is no new one. The caller
   * replaces any earlier timer with it.
   */
  takeWake(): number | null {
    const wakeInMs = this.#wakeInMs
    this.#wakeInMs = null
    return wakeInMs
  }

  /**
   * Stops campaigning early, for example because a leader was heard or a candidate got this node's
   * vote.
   */
  reset(): void {
    this.#phase = 'idle'
    this.#evidence = null
    this.#wakeInMs = null
    this.#voteRounds = 0
  }

  /** Counts the changes of leader or term, and suspends fast failover after too many. */
  leaderHeard(leader: PeerId, term: Term): void {
    const before = this.#leadership
    if (before !== null && before.leader === leader && before.term === term) return
    this.#leadership = { leader, term }
    // The first leader after a start is not a change.
    if (before === null) return
    const sinceTick = this.#tick - this.#ticks(CHANGES_MS)
    this.#changeTicks = [...this.#changeTicks.filter((tick) => tick > sinceTick), this.#tick]
    if (this.#changeTicks.length < CHANGES_MAX) return
    this.#changeTicks = []
    this.#restUntilTick = this.#tick + REST_ELECTIONS * this.#options.electionTicks
  }

  /**
   * The leader is lost: plans an early campaign, unless that is suspended. `isDisconnected`: its
   * last link is closed, so it cannot answer.
   */
  leaderLost(leader: PeerId, term: Term, isDisconnected: boolean): void {
    if (this.#tick < this.#restUntilTick)
      return mark('failover: no fast elections after too many changes of leader')
    const last = this.#lastAttempt
    let waitMs = this.#delayMs()
    if (last !== null && last.leader === leader && last.term === term) {
      const ticks = Math.max(0, last.againTick - this.#tick)
      if (ticks > 0) mark('failover: the same leader is lost again')
      waitMs += ticks * this.#options.tickMs
    }
    this.#setEvidence(waitMs, { leader, term }, isDisconnected ? leader : null)
    if (this.#phase !== 'deferring') this.#enter('waiting', waitMs)
  }

  /**
   * There is no leader to wait for: this node campaigns after the usual short delay, or sooner if
   * it had already planned to. Example: it refused a candidate with an older log (rule 21). Does
   * nothing during a round, or while this node defers to a candidate.
   */
  noLeader(): void {
    if (this.#phase === 'asking' || this.#phase === 'deferring') return
    const waitMs = this.#delayMs()
    // Subtract two ticks: `#dueTick` is rounded up and padded, so the timer of the planned wake-up
    // may fire that much earlier.
    const leftMs = (this.#dueTick - this.#tick - 2) * this.#options.tickMs
    if (this.#phase === 'waiting' && leftMs < waitMs) return
    this.#setEvidence(waitMs, this.#evidence?.lost ?? null, this.disconnectedLeader)
    this.#enter('waiting', waitMs)
  }

  preVotesRequested(): void {
    const lost = this.#evidence?.lost ?? null
    if (lost !== null)
      this.#lastAttempt = { ...lost, againTick: this.#tick + this.#ticks(ATTEMPT_INTERVAL_MS) }
    this.#enter('asking', this.#roundMs)
  }

  /** A round of votes began, or needs more time. */
  votesRequested(): void {
    const doublings = Math.min(this.#voteRounds++, DOUBLINGS_MAX)
    this.#enter('asking', this.#roundMs * 2 ** doublings)
  }

  /**
   * A round ended without a winner: try again after a new short random delay, not after an election
   * timeout (rule 20).
   */
  retry(): void {
    mark('failover: a round is repeated')
    this.#enter('waiting', this.#delayMs())
  }

  preVoteGranted(to: CandidateRank): void {
    this.#preferred = to
    this.#enter('deferring', this.#roundMs + this.#delayMs())
  }

  /** This node voted, and drops its own plans to campaign. */
  voteGranted(to: CandidateRank): void {
    this.reset()
    this.#preferred = to
    // Defer for less than an election timeout, so that this node can campaign in time if the
    // candidate fails.
    this.#enter('deferring', Math.min(VOTED_ROUNDS * this.#roundMs, this.#electionMs / 2))
  }

  #enter(phase: Phase, waitMs: number): void {
    this.#phase = phase
    this.#wakeInMs = waitMs
    // Add one tick, because the next tick may come at once.
    this.#dueTick = this.#tick + this.#ticks(waitMs) + 1
  }

  #setEvidence(waitMs: number, lost: Evidence['lost'], disconnectedLeader: PeerId | null): void {
    const untilTick = this.#tick + this.#ticks(waitMs) + this.#options.electionTicks
    this.#evidence = { lost, disconnectedLeader, untilTick }
  }

  #delayMs(): number {
    // A stalled peer can make the measured round trip long. Fast failover must stay faster than the
    // election timer.
    const boundMs = Math.max(
      DELAY_MS_MIN,
      Math.min(Math.ceil(2 * this.#rttMs), this.#electionMs / 4),
    )
    return this.#options.random.below(Math.floor(boundMs) + 1)
  }

  #ticks(ms: number): number {
    return Math.ceil(ms / this.#options.tickMs)
  }
}
