/**
 * Renews leases without a log entry (rules 60 to 62). Pure.
 *
 * The leader answers a renewal once a quorum has it in memory. Only a time entry expires a lease,
 * and each one carries the renewals since the one before. A new leader collects them from a quorum
 * before it appends its first.
 *
 * Example, with a TTL of 3 s. The holder runs on the machine of n1, the leader:
 *
 *   0 s      a renewal goes through the log, which marks the lease as kept
 *   to 60 s  n1 sends each further renewal to n2 and n3, and nothing is written
 *   60 s     n1 loses power. Its last renewal has reached only n3
 *   61.5 s   n2 is elected, and n3 tells it of that renewal. n2 logs it with an age of 1.5 s
 *   63.1 s   the lease expires, as it would have under n1
 */

import { mark } from '../../base/pure/marks.ts'
import type { PeerFrame } from '../frames.ts'
import { voteResult } from '../raft/quorum.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry, EntryId, Index, PeerId, Term } from '../raft/types.ts'
import type { AppliedState, Renewal } from '../state/applied-state.ts'
import type { LogClock, Unlogged } from '../state/log-clock.ts'
import type { Requester } from './answers.ts'
import { RenewalTable } from './renewal-table.ts'

/**
 * With this many leases in the table of unlogged renewals (renewal-table.ts), the next renewal goes
 * through the log, and its time entry records all the others too.
 */
const UNLOGGED_MAX = 1024
const WAITING_MAX = 4096

type RenewalFrame = Extract<PeerFrame, { type: 'renewals' | 'renewalsReply' }>

interface LeaseRenewalsParts {
  readonly raft: Pick<Raft, 'role' | 'term' | 'log' | 'tracker'>
  readonly clock: Pick<LogClock, 'estimateMs' | 'uptimeMs'>
  readonly applied: () => Pick<AppliedState, 'leases'>
  readonly send: (to: PeerId, frame: PeerFrame) => void
  readonly done: (requester: Requester, index: Index, outcome: Uint8Array) => void
  /** An unanswered frame is sent again after this time. */
  readonly resendMs: number
}

interface Follower {
  /**
   * The highest serial number that was sent to this follower; `confirmed` is the highest that it
   * has confirmed. Each is -1 before the first.
   */
  sent: number
  confirmed: number
  sentMs: number
}

/** What a leader knows in one term. */
interface Leading {
  readonly term: Term
  readonly followers: Map<PeerId, Follower>
  /**
   * The serial number of the last renewal. The number 0 stands for a new leader's request for the
   * renewals of earlier terms.
   */
  serial: number
  /** The index of the last time entry that this leader has proposed, or 0. */
  stampIndex: Index
  /**
   * Whether a member has linked since the last time entry. Another one is then due, because a
   * member that has just started learns the time and the renewals from it.
   */
  hasNewLink: boolean
  /**
   * The renewals that the followers have reported are complete from this moment on, given as this
   * node's uptime. Earlier ones may be missing.
   */
  completeFromMs: number
}

export class LeaseRenewals {
  readonly #parts: LeaseRenewalsParts
  readonly #table: RenewalTable
  readonly #linked = new Set<PeerId>()
  #leading: Leading | null = null
  #lastTimeEntry: EntryId = { term: 0, index: 0 }
  /**
   * The renewals that wait for a quorum. Invariant: they belong to the term of `#leading`, and
   * their serial numbers ascend.
   */
  readonly #waiting: {
    readonly serial: number
    readonly requester: Requester
    readonly index: Index
    readonly outcome: Uint8Array
  }[] = []

  constructor(parts: LeaseRenewalsParts) {
    this.#parts = parts
    this.#table = new RenewalTable(() => parts.clock.uptimeMs)
    this.attach()
  }

  /** Lets the state's queries and deadlines see the renewals. Call it for each new state. */
  attach(): void {
    const { applied, clock } = this.#parts
    applied().leases?.useUnlogged((lease) => {
      const ageMs = this.#table.ageMsOf(lease)
      return ageMs === null ? null : clock.estimateMs - ageMs
    })
  }

  /** Returns false if the renewal must go through the log. Otherwise a quorum will confirm it. */
  renew({ lease, outcome }: Renewal, requester: Requester): boolean {
    const { raft, applied, clock } = this.#parts
    const { log, term } = raft
    const leading = this.#lead()
    // Wait until the first time entry of this term is applied, because it may clear a lease's
    // `isKept`, without which a renewal must go through the log (state/kv/leases.ts).
    if (leading === null || this.#lastTimeEntry.term !== term) return false
    if (log.appliedIndex < log.commitIndex) return false
    if (this.#table.size >= UNLOGGED_MAX || this.#waiting.length >= WAITING_MAX) return false
    if (!applied().leases?.mayRenewUnlogged(lease, clock.estimateMs)) return false
    mark('renewals: one stays out of the log')
    const serial = ++leading.serial
    this.#table.add({ lease, index: log.lastIndex, ageMs: 0 }, term, serial)
    this.#waiting.push({ serial, requester, index: log.appliedIndex, outcome })
    return true
  }

  /** As leader, answers the renewals that a quorum has, and sends the others. */
  endTurn(): void {
    const leading = this.#lead()
    if (leading === null || (leading.serial === 0 && this.#hasCollected(leading))) return
    const { raft, clock, done, resendMs } = this.#parts
    const open = this.#waiting.findIndex(({ serial }) => !this.#isConfirmed(leading, serial))
    for (const one of this.#waiting.splice(0, open < 0 ? WAITING_MAX : open))
      done(one.requester, one.index, one.outcome)
    for (const peer of raft.tracker.peers) {
      const { sent, confirmed, sentMs } = followerOf(leading, peer)
      if (confirmed >= leading.serial || !raft.tracker.isHeard(peer)) continue
      if (sent <= confirmed || clock.uptimeMs - sentMs >= resendMs) this.#send(leading, peer)
    }
  }

  /**
   * Sends the peer the renewals that it lacks. Call it before the peer gets a read index, so that
   * its read shows the right TTLs.
   */
  update(peer: PeerId): void {
    const leading = this.#lead()
    if (leading === null || leading.serial === 0) return
    if (followerOf(leading, peer).sent < leading.serial) this.#send(leading, peer)
  }

  unlinked(peer: PeerId): void {
    this.#linked.delete(peer)
  }

  /** Notes a link to the peer. It may be called again for the same link. */
  linked(peer: PeerId): void {
    if (this.#linked.has(peer)) return
    this.#linked.add(peer)
    const leading = this.#lead()
    if (leading === null || !this.#parts.raft.tracker.peers.includes(peer)) return
    leading.followers.delete(peer)
    leading.hasNewLink = true
  }

  receive(from: PeerId, frame: RenewalFrame): void {
    const { raft, clock, send } = this.#parts
    const { term, serial } = frame
    if (term !== raft.term) return
    if (frame.type === 'renewals') {
      for (const renewal of frame.renewals) this.#table.add(renewal, term)
      const renewals = serial === 0 ? this.#table.list(() => true) : []
      return send(from, {
        type: 'renewalsReply',
        term,
        serial,
        completeMs: this.#table.completeMs,
        renewals,
      })
    }
    const leading = this.#lead()
    if (leading === null || serial > leading.serial) return
    const follower = followerOf(leading, from)
    if (!this.#hasCollected(leading)) {
      for (const one of frame.renewals) this.#table.add({ ...one, index: raft.log.lastIndex }, term)
      leading.completeFromMs = Math.max(leading.completeFromMs, clock.uptimeMs - frame.completeMs)
    }
    follower.confirmed = Math.max(follower.confirmed, serial)
  }

  /** Whether the leader should append a time entry although nothing expires. */
  get wantsTimeEntry(): boolean {
    const leading = this.#lead()
    if (leading === null || !this.#hasKeptLeases) return false
    return leading.stampIndex === 0 || leading.hasNewLink || this.#isReconfigured
  }

  /** Returns what the next time entry must carry, or null while this leader does not know that. */
  unlogged(): Unlogged | null {
    const leading = this.#lead()
    if (leading === null || !this.#hasCollected(leading)) return null
    const renewals = this.#table.list(({ index }) => index >= leading.stampIndex)
    if (leading.stampIndex > 0 || !this.#hasKeptLeases) return { renewals, completeMs: null }
    mark('renewals: a new leader logs those that it has collected')
    // The configuration has changed since the last time entry, so the quorum that has answered need
    // not overlap the one that confirmed earlier renewals. Some may be missing.
    if (this.#isReconfigured) return { renewals, completeMs: 0 }
    const othersMs = this.#parts.clock.uptimeMs - leading.completeFromMs
    return { renewals, completeMs: Math.min(this.#table.completeMs, othersMs) }
  }

  /** Notes that a time entry with the result of `unlogged` was proposed. */
  stamped(index: Index): void {
    const leading = this.#lead() as Leading
    leading.stampIndex = index
    leading.hasNewLink = false
  }

  applied({ kind, term, index }: Entry): void {
    if (kind !== 'time') return
    this.#lastTimeEntry = { term, index }
    this.#table.dropBefore(this.#lastTimeEntry)
  }

  /** This node is no longer the leader. Returns every requester that waits. */
  abandon(): Requester[] {
    this.#leading = null
    return this.#waiting.splice(0).map(({ requester }) => requester)
  }

  /** Returns null unless this node leads, and has applied all entries of earlier terms. */
  #lead(): Leading | null {
    const { role, term, log } = this.#parts.raft
    if (role !== 'leader') return null
    if (this.#leading === null && log.termAt(log.appliedIndex) === term) {
      this.#leading = {
        term,
        followers: new Map(),
        serial: 0,
        stampIndex: 0,
        hasNewLink: false,
        completeFromMs: 0,
      }
    }
    return this.#leading?.term === term ? this.#leading : null
  }

  get #hasKeptLeases(): boolean {
    return this.#parts.applied().leases?.hasKept === true
  }

  get #isReconfigured(): boolean {
    return (this.#parts.raft.log.configuration?.index ?? 0) > this.#lastTimeEntry.index
  }

  #hasCollected(leading: Leading): boolean {
    return leading.stampIndex > 0 || !this.#hasKeptLeases || this.#isConfirmed(leading, 0)
  }

  #isConfirmed({ followers }: Leading, serial: number): boolean {
    const { quorum, self } = this.#parts.raft.tracker
    const has = (voter: PeerId): boolean => (followers.get(voter)?.confirmed ?? -1) >= serial
    return voteResult(quorum, (voter) => voter === self || has(voter)) === 'won'
  }

  /** A frame repeats all that the peer has not confirmed, so frames may be lost or reordered. */
  #send(leading: Leading, peer: PeerId): void {
    const { raft, clock, send } = this.#parts
    const { term, serial } = leading
    // A peer is asked for its earlier renewals only once it has an entry of this term on its disk.
    // Otherwise it could answer, restart, and then confirm a renewal of an earlier leader.
    const matchIndex = raft.tracker.progress.get(peer)?.matchIndex ?? 0
    if (serial === 0 && raft.log.termAt(matchIndex) !== term) return
    const follower = followerOf(leading, peer)
    const renewals = this.#table.list(
      (one) => one.term === term && one.serial > Math.max(0, follower.confirmed),
    )
    follower.sent = serial
    follower.sentMs = clock.uptimeMs
    send(peer, { type: 'renewals', term, serial, renewals })
  }
}

function followerOf({ followers }: Leading, peer: PeerId): Follower {
  const follower = followers.get(peer) ?? { sent: -1, confirmed: -1, sentMs: 0 }
  followers.set(peer, follower)
  return follower
}
