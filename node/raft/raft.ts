/**
 * The consensus core (Ongaro & Ousterhout, "In Search of an Understandable Consensus Algorithm",
 * extended version; Ongaro's thesis). All inputs arrive as calls, such as step, tick and propose.
 * Effects leave in `ready` and `urgent`. It must never read a clock, draw real randomness, do I/O
 * or know its *driver*, the code that calls it and performs the effects.
 *
 * Only becomeFollower, becomePreCandidate, becomeCandidate and becomeLeader change the role.
 */
import { invariant, unreachable } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { Campaign, type CampaignOptions, type Transitions } from './campaign.ts'
import type { ConfChange } from './change.ts'
import { InvariantChecker } from './checks.ts'
import { Durability } from './durability.ts'
import { Leadership, type LeadershipOptions, NOT_LEADER, type ProposeResult } from './leadership.ts'
import { RaftLog } from './log.ts'
import {
  type Append,
  type AskStable,
  appendRejected,
  type DelegateCommit,
  type Heartbeat,
  type InstallSnapshot,
  type Outgoing,
  type RaftMessage,
} from './messages.ts'
import type { Random } from './random.ts'
import type { Asker } from './read-rounds.ts'
import type { RaftEvent, Ready, ResignReason } from './ready.ts'
import type { ChangeOptions, ChangeOutcome, PlannedChange } from './reconfiguration.ts'
import { type SnapshotAt, Snapshots } from './snapshots.ts'
import { Tracker } from './tracker.ts'
import type { Entry, EntryId, EntryKind, HardState, Index, PeerId, Role, Term } from './types.ts'
import { isTermTooHigh } from './voting.ts'

/** Times are ticks, sizes are payload bytes; the defaults and their reasons are in config.ts. */
export interface RaftOptions extends LeadershipOptions, CampaignOptions {
  readonly self: PeerId
  /** The length of a tick in real time: fast failover counts in ms. */
  readonly tickMs: number
  readonly hardState: HardState | null
  /** The last entry before the log. Default {0, 0}: the log reaches back to the first entry. */
  readonly base?: EntryId
  /** The consecutive entries that follow `base`. */
  readonly entries: readonly Entry[]
  /**
   * The snapshot that the state machine was restored from. The log must hold its last entry, or
   * begin right after it. Default: the state is empty.
   */
  readonly snapshot?: SnapshotAt | null
  readonly random: Random
  /** The limit on the payload bytes of one save. A larger entry is saved alone. */
  readonly saveBytesMax: number
  /**
   * A commit index that no save has carried for this long gets a save of its own. Default: it waits
   * for the next entry.
   */
  readonly commitSaveTicks?: number
  /**
   * Payload bytes of applied entries that stay in memory. Default: all, so that Ready.loads stays
   * empty.
   */
  readonly appliedBytesMax?: number
  /** The most entries handed out for applying in one Ready, or by one `takeCommitted`. */
  readonly applyCountMax: number
}

export class Raft {
  readonly #options: RaftOptions
  readonly #log: RaftLog
  readonly #tracker: Tracker
  readonly #disk: Durability
  readonly #snapshots: Snapshots
  readonly #heartbeatReplies: HeartbeatReplies
  #messages: Outgoing[] = []
  #readsLost: number[] = []
  #outcomes: ChangeOutcome[] = []
  #events: RaftEvent[] = []

  #role: Role = 'follower'
  /** Set exactly while the role is leader. */
  #leadership: Leadership | null = null
  #leader: PeerId | null = null
  #leaderCommit: Index = 0
  /** The furthest commit that the newest leader has delegated to this node (rule 72). */
  #delegated: EntryId = { term: 0, index: 0 }
  /**
   * The last term whose leader resigned. A term never gets a second leader, so later Appends and
   * heartbeats of it are ignored.
   */
  #resignedTerm: Term = 0

  readonly #campaign: Campaign
  readonly #invariants = new InvariantChecker()

  constructor(options: RaftOptions) {
    this.#options = options
    const { base = { term: 0, index: 0 }, entries, snapshot = null } = options
    const commitIndex = Math.min(options.hardState?.commit ?? 0, base.index + entries.length)
    this.#log = new RaftLog({ base, entries, commitIndex, snapshot })
    this.#snapshots = new Snapshots(this.#log, snapshot)
    this.#disk = new Durability({
      hardState: options.hardState,
      log: this.#log,
      electionTicks: options.electionTicks,
      saveBytesMax: options.saveBytesMax,
      commitSaveTicks: options.commitSaveTicks,
    })
    this.#heartbeatReplies = new HeartbeatReplies(options)
    this.#tracker = new Tracker(options.self, options.electionTicks)
    this.#tracker.useConfiguration(this.#log.configuration?.record.configuration ?? null)
    this.#campaign = new Campaign(this, this.#transitions, options)
    this.#campaign.reset()
  }

  get self(): PeerId {
    return this.#options.self
  }

  get role(): Role {
    return this.#role
  }

  get term(): Term {
    return this.#disk.term
  }

  get vote(): PeerId | null {
    return this.#disk.vote
  }

  get leader(): PeerId | null {
    return this.#leader
  }

  get log(): RaftLog {
    return this.#log
  }

  get tracker(): Tracker {
    return this.#tracker
  }

  /** The disk had no space for the last save, and no save has succeeded since. */
  get diskFull(): boolean {
    return this.#disk.full
  }

  /**
   * Whether a save has made no progress for an election timeout. While that lasts, this node
   * neither votes nor leads.
   */
  get saveStuck(): boolean {
    return this.#disk.stuck
  }

  /**
   * As leader: an entry of this term is committed, so that reads and membership changes may start.
   */
  get termCommitted(): boolean {
    return this.#leadership?.termCommitted ?? false
  }

  /**
   * As leader: a change of the members waits for the voters to answer. It is not in the log yet.
   */
  get hasPendingChange(): boolean {
    return this.#leadership?.hasPendingChange ?? false
  }

  /**
   * As follower: the highest commit index that the present leader has named in an Append. It may
   * lie beyond this log.
   */
  get leaderCommit(): Index {
    return this.#leaderCommit
  }

  /**
   * As leader: the highest index whose commit was delegated in this term. A follower may have
   * applied the log up to there before this node has.
   */
  get delegatedIndex(): Index {
    return this.#leadership?.delegatedIndex ?? 0
  }

  /** Ticks since the leader was last heard or the election timer was restarted; 0 on a leader. */
  get ticksSinceLeader(): number {
    return this.#role === 'leader' ? 0 : this.#campaign.elapsed
  }

  /**
   * As leader: whether the last commit, or the last confirmation of reads, did not need this
   * follower. Messages to it may then be delayed.
   */
  isSpare(peer: PeerId, what: 'commit' | 'read'): boolean {
    const progress = this.#tracker.progress.get(peer)
    if (progress?.state !== 'replicate') return false
    return what === 'commit' ? progress.isSpare : progress.isSpareForReads
  }

  // --- inputs ------------------------------------------------------------------------------------

  /**
   * One unit of time. Call it at most once a turn of the event loop: after a stall, messages must
   * be read before the election timer runs out (rule 47).
   */
  tick(): void {
    this.#disk.tick()
    this.#heartbeatReplies.tick()
    this.#campaign.tick()
    if (this.#leadership === null) return
    const reason = this.saveStuck ? 'save-stuck' : this.#leadership.tick()
    if (reason !== null) this.#resign(reason)
  }

  /**
   * A message from another replica. The caller has authenticated `from`; messages do not name their
   * sender.
   */
  step(from: PeerId, message: RaftMessage): void {
    invariant(from !== this.self, 'a message to oneself')
    if (isTermTooHigh(this.term, message.term)) return mark('raft: a term is impossibly high')
    switch (message.type) {
      case 'preVote':
        return this.#campaign.onPreVote(from, message)
      case 'requestVote':
        return this.#campaign.onRequestVote(from, message)
      case 'preVoteResponse':
        if (this.#adoptsLaterTerm(message.term)) return
        return this.#campaign.onPreVoteResponse(from, message)
      case 'voteResponse':
        if (this.#adoptsLaterTerm(message.term)) return
        return this.#campaign.onVoteResponse(from, message)
      case 'appendResponse':
        if (this.#adoptsLaterTerm(message.term) || message.term < this.term) return
        return this.#leadership?.onAppendResponse(from, message)
      case 'heartbeatResponse':
        if (this.#adoptsLaterTerm(message.term) || message.term < this.term) return
        return this.#leadership?.onHeartbeatResponse(from, message)
      case 'stableResponse':
        if (this.#adoptsLaterTerm(message.term) || message.term < this.term) return
        return this.#leadership?.onStableResponse(from, message)
      case 'append':
      case 'heartbeat':
      case 'installSnapshot':
      case 'delegateCommit':
      case 'askStable':
        if (message.term < this.term) {
          // The sender led an older term. Tell it the present term, so that it steps down
          // (rule 24).
          mark('raft: an old leader learns the present term')
          return this.#send(from, appendRejected(this.term, 0, { index: 0, term: 0 }))
        }
        // `resigned` can overtake Appends sent before it. Following this leader again would cost an
        // election timeout.
        if (message.term === this.#resignedTerm) return mark('raft: a resigned leader still sends')
        this.#follow(from, message.term)
        return this.#onLeader(from, message)
      case 'timeoutNow':
        return this.#campaign.onTimeoutNow(from, message)
      case 'resigned':
        if (message.term !== this.term || (this.#leader ?? from) !== from) return
        this.#resignedTerm = message.term
        return this.#campaign.onResigned(from)
      default:
        unreachable(message)
    }
  }

  /**
   * Appends to the leader's log. The entry is committed when it comes back in a Ready with this
   * index *and* term.
   */
  propose(kind: Exclude<EntryKind, 'configuration'>, payload: Uint8Array): ProposeResult {
    if (this.#leadership === null) return { ok: false, reason: 'not-leader' }
    return this.#leadership.propose(kind, payload)
  }

  /**
   * Returns why `propose` would refuse an entry if `bytesBefore` more bytes were appended first, or
   * null.
   */
  proposalRefusal(bytesBefore: number): 'not-leader' | 'transferring' | 'overloaded' | null {
    return this.#leadership === null ? 'not-leader' : this.#leadership.proposalRefusal(bytesBefore)
  }

  /** The configuration that the change would lead to. Nothing is changed. */
  planChange(changes: readonly ConfChange[], options: ChangeOptions): PlannedChange {
    if (this.#leadership === null) return NOT_LEADER
    return this.#leadership.planChange(changes, options)
  }

  /**
   * Changes the members (thesis 4.3). The result arrives in Ready.changes within an election
   * timeout, under the caller's id `ticket`: the id of the new entry, or the reason for refusing.
   * The leader leaves a joint configuration by itself.
   */
  changeConfiguration(
    ticket: number,
    changes: readonly ConfChange[],
    options: ChangeOptions,
  ): void {
    const refused = this.#leadership?.changeConfiguration(ticket, changes, options)
    if (refused === undefined) this.#outcomes.push({ ticket, result: NOT_LEADER })
    else if (refused !== null) this.#outcomes.push(refused)
  }

  /**
   * Asks for an index at which a read is linearizable. Returns false when this node is not the
   * leader. The answer arrives in Ready.reads, or in Ready.readsLost when the leadership ends
   * first.
   */
  readIndex(requestId: number, asker?: Asker): boolean {
    if (this.#leadership === null) return false
    this.#leadership.readIndex(requestId, asker)
    return true
  }

  /**
   * Lets a follower commit this leader's entries up to `index` by itself, once both have synced
   * them (rule 72). Returns false unless this node leads, and forms a quorum with that follower.
   */
  delegateCommit(peer: PeerId, index: Index): boolean {
    return this.#leadership?.delegateCommit(peer, index) ?? false
  }

  /**
   * Begins a transfer (thesis 3.10). Proposals are refused until it ends or an election timeout has
   * passed.
   */
  transferLeadership(target: PeerId): boolean {
    return this.#leadership?.transferTo(target) ?? false
  }

  /**
   * The last link to `peer` closed, and messages on it are lost. `byUs`: this node closed it, which
   * is no evidence that the peer is down.
   */
  linkClosed(peer: PeerId, byUs = false): void {
    this.#leadership?.linkClosed(peer)
    if (!byUs) this.#campaign.linkLost(peer)
  }

  /** Call it when the delay in Ready.wakeInMs has passed. Late and needless calls do no harm. */
  wake(): void {
    this.#campaign.wake()
  }

  /**
   * The cluster was founded a moment ago. It never had a leader, so the first election need not
   * wait for a timeout.
   */
  founded(): void {
    this.#campaign.founded()
  }

  /**
   * The slowest round trip to another voter in ms, or 0 if unknown. It only scales the delays and
   * rounds of an early election.
   */
  roundTrip(rttMs: number): void {
    this.#campaign.roundTrip(rttMs)
  }

  /** Has the next Ready save the commit index without waiting for `commitSaveTicks`. */
  saveCommitIndex(): void {
    this.#disk.hurry()
  }

  /** Reports that the save in flight, from `ready` or `urgent`, is durable. */
  saved(): void {
    this.#disk.saved()
    this.#releaseHeld()
    this.#leadership?.advanceCommit()
    this.#commitDelegated()
  }

  /**
   * Reports that the disk had no space for the save in flight, and none of it is durable. A leader
   * resigns. A later Ready retries the save.
   */
  saveFailed(): void {
    this.#disk.failed()
    this.resign('disk-full')
  }

  /**
   * Reports that the save in flight is making progress, so that it does not count as stuck
   * (rule 40).
   */
  saveProgressed(): void {
    this.#disk.progressed()
  }

  /**
   * Takes the consecutive entries, at least one, that Ready.loads asked for. They are sent to
   * followers and not kept in memory.
   */
  loaded(entries: readonly Entry[]): void {
    const isSame = entries.every((entry) => this.#log.matches(entry))
    invariant(isSame, 'the disk holds other entries than the log')
    this.#leadership?.loaded(entries)
  }

  /** Ends the leadership for a reason that only the driver can see. Does nothing on other roles. */
  resign(reason: ResignReason): void {
    if (this.#role === 'leader') this.#resign(reason)
  }

  /**
   * A snapshot of this node's own state is complete and durable. The log may be compacted up to it.
   */
  snapshotSaved(snapshot: SnapshotAt): void {
    this.#snapshots.saved(snapshot)
  }

  /** Forgets the log up to `index`, which lies at or before the newest snapshot. */
  compactTo(index: Index): void {
    this.#log.compactTo(index)
  }

  /**
   * Installs a snapshot fetched from the leader. If it returns true, the caller must replace its
   * state with the snapshot's; the next save carries the new base, and the answer to the leader
   * waits for it. Returns false when the log has caught up and needs no snapshot.
   */
  installed(snapshot: SnapshotAt): boolean {
    if (!this.#snapshots.install(snapshot)) return false
    invariant(this.#role !== 'leader', 'a leader has every entry that is committed')
    this.#tracker.useConfiguration(snapshot.configuration.record.configuration)
    if (this.#leader !== null) this.#accept(this.#leader, this.term, snapshot.id.index)
    return true
  }

  /**
   * As follower: takes the messages and the save out of the next Ready, because the leader waits
   * for them. A driver may call it before `ready`, so that disk and network work while entries are
   * applied. Returns null in any other role, or when no message waits and all entries are durable.
   */
  urgent(): Pick<Ready, 'messages' | 'save'> | null {
    const isIdle = this.#messages.length === 0 && this.#log.stableIndex === this.#log.lastIndex
    if (this.#role !== 'follower' || isIdle) return null
    this.#invariants.check(this)
    return { messages: this.#messages.splice(0), save: this.#disk.take() }
  }

  /**
   * Returns the effects to perform, and forgets them. Without `takesCommitted`, the driver gets
   * committed entries by `takeCommitted` alone.
   */
  ready(takesCommitted = true): Ready {
    this.#leadership?.sendDue()
    if (this.#leadership?.mustStepDown) this.#stepDownAfterRemoval(this.#leadership)
    this.#log.unload(this.#options.appliedBytesMax ?? Number.POSITIVE_INFINITY)
    this.#invariants.check(this)
    const committed = takesCommitted ? this.takeCommitted() : []
    if (this.#leadership !== null) this.#outcomes.push(...this.#leadership.takeOutcomes())
    const ready: Ready = {
      changes: this.#outcomes,
      save: this.#disk.take(),
      loads: this.#leadership?.loads ?? [],
      messages: this.#messages,
      committed,
      reads: this.#leadership?.takeReads() ?? [],
      readsLost: this.#readsLost,
      offers: this.#snapshots.takeOffers(),
      events: this.#events,
      wakeInMs: this.#campaign.takeWake(),
    }
    this.#messages = []
    this.#readsLost = []
    this.#events = []
    this.#outcomes = []
    return ready
  }

  /**
   * The next committed entries, for a driver that has applied those of the last Ready and has time
   * for more.
   */
  takeCommitted(): Entry[] {
    const committed = this.#log.takeCommitted(this.#options.applyCountMax)
    this.#leadership?.noteCommitted(committed)
    return committed
  }

  // --- changes of role ---------------------------------------------------------------------------

  /**
   * Returns whether the answer has a later term than this node. If so, this node becomes a follower
   * in that term.
   */
  #adoptsLaterTerm(term: Term): boolean {
    if (term <= this.term) return false
    this.#becomeFollower(term, null)
    return true
  }

  #becomeFollower(term: Term, leader: PeerId | null): void {
    if (term > this.term) this.#disk.change(term, null)
    this.#role = 'follower'
    this.#leader = leader
    this.#leaderCommit = 0
    this.#heartbeatReplies.reset()
    if (this.#leadership !== null) {
      const { reads, outcomes } = this.#leadership.end()
      this.#readsLost.push(...reads)
      this.#outcomes.push(...outcomes)
      this.#leadership = null
    }
    this.#campaign.reset()
  }

  #becomePreCandidate(): void {
    invariant(this.#role !== 'leader', 'a leader does not campaign')
    this.#role = 'preCandidate'
    this.#leader = null
    this.#campaign.reset()
    this.#campaign.requestPreVotes()
  }

  #becomeCandidate(transfer: boolean): void {
    invariant(this.#role !== 'leader', 'a leader does not campaign')
    this.#role = 'candidate'
    this.#leader = null
    this.#disk.change(this.term + 1, this.self)
    this.#campaign.reset()
    this.#campaign.requestVotes(transfer)
  }

  #becomeLeader(): void {
    invariant(this.#role === 'candidate', 'only a candidate becomes leader')
    invariant(this.#disk.durable, 'the own vote is not durable')
    this.#role = 'leader'
    this.#leader = this.self
    this.#campaign.electionWon()
    this.#leadership = new Leadership({
      options: this.#options,
      term: this.term,
      log: this.#log,
      tracker: this.#tracker,
      send: (to, message) => this.#send(to, message),
      note: (event) => this.#events.push(event),
      snapshot: () => this.#snapshots.newest,
    })
  }

  /**
   * This leader's removal or demotion is committed: hand over to an up-to-date voter, or else send
   * `resigned` to all members, and step down (paper, section 6; rule 6).
   */
  #stepDownAfterRemoval(leadership: Leadership): void {
    mark('raft: a removed leader steps down')
    if (!leadership.handOver()) return this.#resign('removed')
    this.#events.push({ type: 'resigned', term: this.term, reason: 'removed' })
    this.#becomeFollower(this.term, null)
  }

  #resign(reason: ResignReason): void {
    invariant(this.#role === 'leader', 'only a leader resigns')
    if (reason === 'save-stuck' || reason === 'disk-full')
      mark('raft: a leader resigns because of its disk')
    this.#events.push({ type: 'resigned', term: this.term, reason })
    for (const peer of this.#tracker.peers) this.#send(peer, { type: 'resigned', term: this.term })
    this.#becomeFollower(this.term, null)
  }

  // --- following ---------------------------------------------------------------------------------

  #follow(leader: PeerId, term: Term): void {
    if (term > this.term || this.#role !== 'follower' || this.#leader !== leader) {
      invariant(this.#role !== 'leader' || term > this.term, 'two leaders in one term')
      invariant(
        term > this.term || this.#leader === null || this.#leader === leader,
        'two leaders in one term',
      )
      this.#becomeFollower(term, leader)
    }
    this.#campaign.leaderHeard(leader)
  }

  #onLeader(
    from: PeerId,
    message: Append | Heartbeat | InstallSnapshot | DelegateCommit | AskStable,
  ): void {
    switch (message.type) {
      case 'delegateCommit':
        if (message.term > this.#delegated.term || message.index > this.#delegated.index)
          this.#delegated = { term: message.term, index: message.index }
        return this.#commitDelegated()
      case 'askStable': {
        const { term, readRound } = message
        const { stableIndex } = this.#log
        return this.#send(from, { type: 'stableResponse', term, readRound, stableIndex })
      }
      case 'append':
        return this.#onAppend(from, message)
      case 'heartbeat':
        return this.#onHeartbeat(from, message)
      case 'installSnapshot': {
        const matchIndex = this.#snapshots.consider(from, message)
        if (matchIndex !== null) this.#accept(from, message.term, matchIndex)
      }
    }
  }

  /** Commits the synced entries whose commit the present leader has delegated (rule 72). */
  #commitDelegated(): void {
    const { term } = this.#delegated
    const index = Math.min(this.#delegated.index, this.#log.stableIndex)
    if (index <= this.#log.commitIndex || term !== this.term) return
    // An entry of an earlier term may differ from the leader's at that index, and copies of it
    // commit nothing (rule 3).
    if (this.#log.termAt(index) !== term) return mark('raft: a delegation meets an older entry')
    mark('raft: a follower commits by delegation')
    this.#log.commitTo(index)
  }

  #onAppend(from: PeerId, message: Append): void {
    const { term } = message
    this.#leaderCommit = Math.max(this.#leaderCommit, message.commit)
    if (message.prevIndex < this.#log.commitIndex) {
      mark('raft: an Append begins below the commit index')
      // Every leader's log holds the entries that are committed here, so that there is nothing to
      // compare.
      const known = message.entries.filter((entry) => entry.index > this.#log.commitIndex)
      const prevIndex = this.#log.commitIndex
      if (known.length === 0 || known[0]?.index !== prevIndex + 1) {
        return this.#accept(from, term, prevIndex)
      }
      return this.#merge(from, { ...message, entries: known, prevIndex })
    }
    if (!this.#log.matches({ index: message.prevIndex, term: message.prevTerm })) {
      const index = this.#log.lastIndexNotAfter(message.prevIndex, message.prevTerm)
      const hint = { index, term: this.#log.termAt(index) ?? 0 }
      return this.#send(from, appendRejected(term, message.prevIndex, hint))
    }
    this.#merge(from, message)
  }

  #merge(from: PeerId, message: Append): void {
    const before = this.#log.configuration
    const matchIndex = this.#log.merge(message.entries, message.prevIndex)
    const after = this.#log.configuration
    if (after !== before) this.#tracker.useConfiguration(after?.record.configuration ?? null)
    // Only up to the last entry that this message proved equal. Entries after it may conflict with
    // the leader's (paper, figure 2).
    this.#log.commitTo(Math.min(message.commit, matchIndex))
    this.#accept(from, message.term, matchIndex)
  }

  #accept(from: PeerId, term: Term, matchIndex: Index): void {
    this.#promise(from, { type: 'appendResponse', term, accepted: true, matchIndex }, matchIndex)
  }

  #onHeartbeat(from: PeerId, message: Heartbeat): void {
    // The leader caps `commit` at this node's matchIndex, so the log is known to match up to there.
    this.#log.commitTo(Math.min(message.commit, this.#log.lastIndex))
    const { readRound } = message
    if (!this.#heartbeatReplies.shouldReply(readRound)) return
    // This answer needs no save. It says that this node has voted in no later term, which stays
    // true after a crash. The majority that elected this leader has the term on disk, so that a
    // leader of an older term cannot collect answers from a majority.
    this.#send(from, { type: 'heartbeatResponse', term: this.term, readRound })
  }

  // --- effects -----------------------------------------------------------------------------------

  #send(to: PeerId, message: RaftMessage): void {
    this.#messages.push({ to, message })
  }

  /**
   * Sends a message once the present {term, vote} and the log up to `index` are durable (rule 1).
   */
  #promise(to: PeerId, message: RaftMessage, index: Index): void {
    this.#disk.hold({ to, message }, index)
    this.#releaseHeld()
  }

  #releaseHeld(): void {
    for (const { to, message } of this.#disk.release()) {
      if (to !== this.self) this.#send(to, message)
      else if (message.type === 'voteResponse') this.#campaign.onVoteResponse(this.self, message)
    }
  }

  /** The role changes and effects that the election code (campaign.ts) may ask for. */
  get #transitions(): Transitions {
    return {
      isDurable: () => this.#disk.durable,
      forgetLeader: () => {
        this.#leader = null
      },
      becomeFollower: (term) => this.#becomeFollower(term, null),
      becomePreCandidate: () => this.#becomePreCandidate(),
      becomeCandidate: (transfer) => this.#becomeCandidate(transfer),
      becomeLeader: () => this.#becomeLeader(),
      voteFor: (candidate) => this.#disk.change(this.term, candidate),
      send: (to, message) => this.#send(to, message),
      promise: (to, message) => this.#promise(to, message, 0),
      note: (event) => this.#events.push(event),
    }
  }
}

/**
 * Decides which heartbeats a follower answers. One that starts a new round for linearizable reads
 * is answered at once. Otherwise three answers per election timeout are enough for the leader to
 * see its quorum and lost Appends, and two idle machines sleep longer. The pause is counted in
 * ticks, not in heartbeats: when most heartbeats are lost, each one that arrives is answered.
 */
export class HeartbeatReplies {
  readonly #pauseTicks: number
  /** The read round of the last answer to the current leader, or -1 before the first. */
  #round = -1
  /** Ticks since the last answer. */
  #ticks = 0

  constructor(options: { readonly electionTicks: number }) {
    this.#pauseTicks = Math.floor(options.electionTicks / 3)
  }

  tick(): void {
    this.#ticks++
  }

  /** The leader changed: answer the next heartbeat. */
  reset(): void {
    this.#round = -1
  }

  /** Returns whether to answer this heartbeat. If true, the caller must answer it. */
  shouldReply(readRound: number): boolean {
    if (readRound === this.#round && this.#ticks < this.#pauseTicks) return false
    this.#round = readRound
    this.#ticks = 0
    return true
  }
}
