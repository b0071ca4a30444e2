/**
 * One member of the replicated state machine: consensus core, state machine, sessions, and the
 * requests that wait. Pure: input in, effects out. It must never know the runtime that drives it,
 * the wall clock, or how frames travel.
 */

import { plainFields, type Text } from '../../base/pure/advice.ts'
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Command } from '../../protocol/protocol.ts'
import type { StateHash } from '../../protocol/status.ts'
import type { ForwardReply, PeerFrame } from '../frames.ts'
import { decodeChangeAnswer } from '../members/change-request.ts'
import { FEATURE_LEVEL_MIN, featureLevelOf } from '../members/feature-level.ts'
import { nextDueMs } from '../members/member-secret.ts'
import { type Applicant, MemberChanges } from '../members/membership.ts'
import type { ConfigurationAt, RaftLog } from '../raft/log.ts'
import { Raft, type RaftOptions } from '../raft/raft.ts'
import type { SnapshotAt } from '../raft/snapshots.ts'
import {
  type ConfigurationRecord,
  type Entry,
  type EntryId,
  type Member,
  type PeerId,
  peerIdOf,
} from '../raft/types.ts'
import {
  AppliedState,
  type AppliedStateOptions,
  type CaptureOptions,
} from '../state/applied-state.ts'
import {
  BATCH_BYTES_MAX,
  bytesInBatch,
  encodeCommandBatch,
  readCommandBatch,
} from '../state/command-batch.ts'
import { LogClock } from '../state/log-clock.ts'
import type { LongRead } from '../state/machine.ts'
import type { MemoryLimit, StateQuota } from '../state/state-quota.ts'
import { Answers, answerOf, failed, type Requester } from './answers.ts'
import { Applier } from './applier.ts'
import { Autopilot, type AutopilotDefaults } from './autopilot-driver.ts'
import { StateComparison } from './divergence.ts'
import { EarlyAnswers } from './early-answers.ts'
import { carriesChange, type Forward, Forwards, HeardForwards, requestsOf } from './forwards.ts'
import { type LeaderView, LeaderViews } from './leader-view.ts'
import { LeaseRenewals } from './lease-renewals.ts'
import { askerOf, askingBody, LinearizableReads } from './linearizable-reads.ts'
import { EffectQueue, type ReplicaEffects, type UrgentEffects } from './replica-effects.ts'
import {
  noteSent,
  type Pending,
  RequestTable,
  type ServiceAnswer,
  type ServiceRequest,
} from './request-table.ts'
import { RoleMonitor } from './role-monitor.ts'
import { Staleness } from './staleness.ts'
import { type Write, WriteIntake } from './write-intake.ts'
import { WritePace } from './write-pace.ts'

/** The applied state at one index, for a snapshot: captured in one turn, written slowly. */
export interface Captured {
  readonly id: EntryId
  /**
   * The configuration in force at `id`. A later configuration must not be used, because it may
   * still be rolled back (rule 35).
   */
  readonly configuration: ConfigurationAt
  /**
   * Returns the encoded state in chunks, so that other work can run between them. Call it only
   * once.
   */
  pieces(): Iterable<Uint8Array>
}

export interface ReplicaOptions extends AppliedStateOptions {
  readonly raft: RaftOptions
  /** The state restored from `raft.snapshot`, or null if nothing is applied yet. */
  readonly applied?: AppliedState | null
  readonly tickMs: number
  /**
   * The monotonic clock, used only to estimate log time. If it is omitted, each tick counts as
   * exactly `tickMs`.
   */
  readonly nowMs?: () => number
  /**
   * Returns how many more bytes the link to a peer should be given now (write-pace.ts), or null.
   */
  readonly roomTo?: (peer: PeerId) => number | null
  /** Whether the peer is beyond the LAN. By default none is. */
  readonly isDistant?: (peer: PeerId) => boolean
  readonly pendingRequestsMax: number
  readonly pendingRequestBytesMax: number
  readonly leaderViewTicks: number
  /** Null disables the autopilot: the members then change only when an operator asks for it. */
  readonly autopilot: AutopilotDefaults | null
  /**
   * What the members' memory allows (runtime/memory-budget.ts). Without it, memory counts as
   * unlimited.
   */
  readonly memory?:
    | {
        limit(stateBytes: number): MemoryLimit | null
        isTooSmall(member: Member, stateBytes: number): boolean
        isAwaited(member: Member, stateBytes: number): boolean
      }
    | undefined
}

const NOTHING = new Uint8Array(0)
const NOT_PROPOSED = { proposals: [], same: false }
/**
 * The delay before a request that got `not-leader` or `closing` is retried, so that two nodes do
 * not exchange it in a busy loop.
 */
const RETRY_TICKS = 2
/** After a write found the state full, no commits are delegated for this many election timeouts. */
const FULL_PAUSE_TIMEOUTS = 10

export class Replica {
  readonly #options: ReplicaOptions
  readonly #raft: Raft
  #applied: AppliedState
  readonly #requests = new RequestTable()
  readonly #writes: WriteIntake
  readonly #earlyAnswers: EarlyAnswers
  readonly #pace: WritePace
  readonly #forwards: Forwards
  readonly #heardForwards = new HeardForwards()
  readonly #reads: LinearizableReads
  readonly #clock: LogClock
  readonly #renewals: LeaseRenewals
  readonly #applier: Applier
  #tick = 0
  /** What was known to be committed before this process began. Stale reads wait for it. */
  readonly #recoveredIndex: number
  /** The last index of the log when this process began. */
  readonly #storedIndex: number
  readonly #roles: RoleMonitor
  readonly #views: LeaderViews
  readonly #staleness: Staleness
  readonly #memberChanges: MemberChanges<Requester>
  readonly #comparison: StateComparison
  readonly #autopilot: Autopilot
  readonly #out = new EffectQueue()
  readonly #answers = new Answers(this.#requests, this.#out)
  /**
   * Why no leader can be elected, judged by the runtime from its links, or null if one can be.
   * While it is set, requests without a leader fail at once.
   */
  quorumLost: Text | null = null
  /** Whether the cause of `quorumLost` is that too many voters have full disks. */
  areVotersFull = false

  constructor(options: ReplicaOptions) {
    this.#options = options
    // Take one entry at a time, so that applying can yield to the event loop after any entry.
    this.#raft = new Raft({ ...options.raft, applyCountMax: 1 })
    this.#recoveredIndex = this.#raft.log.commitIndex
    this.#storedIndex = this.#raft.log.lastIndex
    this.#applied = options.applied ?? new AppliedState(options)
    invariant(this.#applied.index === this.#raft.log.appliedIndex, 'state and log differ in index')
    this.#clock = new LogClock({
      raft: this.#raft,
      nowMs: options.nowMs ?? (() => this.#tick * options.tickMs),
      logTimeMs: () => this.#applied.logTimeMs,
      dueMs: () => {
        if (this.#renewals.wantsTimeEntry) return 0
        const { logTimeMs, leases } = this.#applied
        const leaseDueMs = leases?.dueMsAt(this.#clock.estimateMs) ?? this.#applied.leaseDueMs
        return nextDueMs(this.committed, { logTimeMs, dueMs: this.#applied.dueMsWith(leaseDueMs) })
      },
      // Periodic time entries keep a restart from delaying deadlines. Leases, invitations and grace
      // periods need them; a session may expire late.
      wantsCheckpoints: () => {
        const { logTimeMs, leaseDueMs, leases } = this.#applied
        const dueMs = leases?.areAllRenewed(this.#clock.estimateMs) ? null : leaseDueMs
        return nextDueMs(this.committed, { logTimeMs, dueMs }) !== null
      },
      reportsOutages: () => (this.counts?.leases ?? 0) > 0,
      electionMs: options.raft.electionTicks * options.tickMs,
      // No time entry is made at an outdated level, which could not read all of its fields.
      unlogged: () => (this.awaitsLevel ? null : this.#renewals.unlogged()),
      stamped: (index) => this.#renewals.stamped(index),
    })
    this.#renewals = new LeaseRenewals({
      raft: this.#raft,
      clock: this.#clock,
      applied: () => this.#applied,
      send: (to, frame) => this.#out.send(to, frame),
      done: (requester, index, outcome) => {
        if (this.#comparison.quarantined) this.#redirect(requester)
        else this.#answers.done(requester, index, outcome)
      },
      resendMs: (options.raft.electionTicks * options.tickMs) / 4,
    })
    this.#applier = new Applier({
      raft: this.#raft,
      slicesMax: options.raft.applyCountMax,
      begin: (entry) => this.#applied.applyInSlices(entry, this.#writes.commandsOf(entry)),
      applied: (entry, outcomes) => this.#answerWrites(entry, outcomes),
    })
    this.#earlyAnswers = new EarlyAnswers({
      raft: this.#raft,
      isDistant: options.isDistant ?? (() => false),
      send: (to, frame) => this.#out.send(to, frame),
      answer: (leader, { requestId, position }, index, body) => {
        // The results of a diverged state may be wrong, so this node waits for the leader's.
        if (this.#comparison.quarantined) return
        for (const pending of this.#forwards.take(requestId, position, leader))
          this.#replied(pending, { outcome: 'done', index, body })
      },
      hasEarlierWrite: ({ requestId, position }) =>
        this.#forwards.hasEarlierWrite(requestId, position),
      pauseTicks: FULL_PAUSE_TIMEOUTS * options.raft.electionTicks,
    })
    this.#writes = new WriteIntake({
      raft: this.#raft,
      committed: () => this.committed,
      applied: () => this.#applied,
      retryLater: (requester) => this.#redirect(requester),
      clock: this.#clock,
      renewals: this.#renewals,
      earlyAnswers: this.#earlyAnswers,
      // A state machine without `growth` gets no memory limit, because it could not tell deletes
      // from other writes, and a full state would refuse them too.
      memoryLimit: (stateBytes) =>
        (options.machine.growth && options.memory?.limit(stateBytes)) ?? null,
    })
    this.#pace = new WritePace({
      raft: this.#raft,
      roomTo: options.roomTo ?? (() => null),
      isRenewal: (command) => this.#writes.isRenewal(command),
      bytesMax: options.pendingRequestBytesMax,
    })
    const isTooSmall = (member: Member): boolean =>
      options.memory?.isTooSmall(member, this.#applied.size.bytes) === true
    const { electionTicks, random } = options.raft
    this.#forwards = new Forwards({ patienceTicks: electionTicks, life: random.next() })
    this.#reads = new LinearizableReads({
      raft: this.#raft,
      tell: (requester, index) => {
        this.#renewals.update(requester.peer)
        this.#answers.reply(requester, 'done', index)
      },
      refuse: (requester) => this.#redirect(requester),
      serve: (read) => this.#answerQuery(read),
      prefetch: this.#prefetch,
    })
    const everyTicks = options.leaderViewTicks
    this.#staleness = new Staleness(this.#raft)
    this.#memberChanges = new MemberChanges<Requester>({
      raft: this.#raft,
      committed: () => this.committedAt,
      answer: (requester, answer) => this.#answers.change(requester, answer),
      isTooSmall,
      unfit: () => this.#comparison.odd,
      logTimeMs: () => this.#clock.estimateMs,
      retryLater: (requester) => this.#redirect(requester),
    })
    this.#comparison = new StateComparison({
      raft: this.#raft,
      hashes: () => this.#applied.hashes,
      options: { kept: options.hashesKept, transferTicks: 2 * electionTicks },
      say: (to, report) => this.#out.send(to, { type: 'stateHash', ...report }),
    })
    this.#autopilot = new Autopilot({
      raft: this.#raft,
      options: { defaults: options.autopilot, tickMs: options.tickMs, electionTicks, everyTicks },
      committed: () => this.committedAt,
      changes: this.#memberChanges,
      memoryOf: (member) => {
        if (isTooSmall(member)) return 'short'
        return options.memory?.isAwaited(member, this.#applied.size.bytes) ? 'unknown' : 'enough'
      },
      zoneOf: (member) => this.keyHistory?.catalog?.member(member).zone ?? '',
      decided: (reason) => this.#out.event('autopilot.decided', 'info', { reason }),
    })
    this.#views = new LeaderViews({
      raft: this.#raft,
      options: { everyTicks, patienceTicks: electionTicks },
      autopilot: this.#autopilot,
      send: (to, frame) => this.#out.send(to, frame),
    })
    this.#roles = new RoleMonitor(this.#raft, this.#out, {
      memberOf: (peer) => this.memberOf(peer),
      leadershipEnded: () => this.#leadershipEnded(),
      leaderChanged: () => {
        this.#views.forget(this.#tick)
        this.#requests.retryNow()
        this.#reads.retryUncommitted()
        // Retry the forwarded requests, except changes of the members: those are never sent twice,
        // and a leader that removes itself still answers.
        for (const forward of this.#forwards.takeWhere((one) => !carriesChange(one)))
          this.#retryOrFail(forward)
      },
    })
  }

  // --- state -------------------------------------------------------------------------------------

  get raft(): Raft {
    return this.#raft
  }

  get committed(): ConfigurationRecord | null {
    return this.committedAt?.record ?? null
  }

  /**
   * The newest configuration that is committed and applied; a node adopts its member id from here
   * only (rule 30).
   */
  get committedAt(): ConfigurationAt | null {
    return this.#raft.log.configurationAt(this.#raft.log.appliedIndex)
  }

  /**
   * Whether the applied state is of a level below FEATURE_LEVEL_MIN. Requests then wait until the
   * leader has raised it, so that none is applied by the rules of an earlier release (rule 74).
   */
  get awaitsLevel(): boolean {
    return featureLevelOf(this.committed) < FEATURE_LEVEL_MIN
  }

  memberOf(peer: PeerId): Member | null {
    const members = this.#raft.tracker.configuration.members
    return members.find((member) => peerIdOf(member) === peer) ?? null
  }

  /**
   * This node knows a leader, has applied all that the leader said was committed, and keeps up with
   * it.
   */
  get caughtUp(): boolean {
    const { role, termCommitted, leader, log } = this.#raft
    if (this.#comparison.quarantined) return false
    if (role === 'leader') return termCommitted && log.appliedIndex === log.commitIndex
    return leader !== null && this.#views.caughtUp
  }

  /** How many committed entries from before this process began are not applied yet. */
  get entriesToReplay(): number {
    const { commitIndex, appliedIndex } = this.#raft.log
    return Math.max(0, Math.min(commitIndex, this.#storedIndex) - appliedIndex)
  }

  /** Whether a later configuration was in the log before this process began. */
  isOutdated(configurationIndex: number): boolean {
    return configurationIndex < (this.#raft.log.configurationAt(this.#storedIndex)?.index ?? 0)
  }

  /** How stale a local read may be, in ticks. Null if this node was never up to date. */
  get lagTicks(): number | null {
    return this.#staleness.lagTicks(this.#tick)
  }

  /**
   * What watches read: the last changes of the key-value machine. Null for a machine without a
   * history.
   */
  get keyHistory(): AppliedState['changes'] {
    return this.#applied.changes
  }

  get counts(): AppliedState['counts'] {
    return this.#applied.counts
  }

  get usedShares(): AppliedState['usedShares'] {
    const { bytes, bytesMax } = this.quota.size
    return { ...this.#applied.usedShares, state: bytes / bytesMax }
  }

  /**
   * Whether a large entry is applied in part. Until it is complete, no deferred query, `keyHistory`
   * or `stateHash` may be read.
   */
  get isMidEntry(): boolean {
    return this.#applier.isMidEntry
  }

  /**
   * The hash of the whole applied state: the machine, the sessions, the idempotency keys and log
   * time.
   */
  get stateHash(): StateHash {
    invariant(!this.isMidEntry, 'a state is hashed only between two entries')
    return { index: this.#raft.log.appliedIndex, hash: this.#applied.hash() }
  }

  /** Returns null if the state cannot be read now. */
  beginLongRead(query: Uint8Array): LongRead | null {
    if (this.isMidEntry || this.#comparison.quarantined) return null
    return this.#applied.beginLongRead(query, this.#clock.estimateMs)
  }

  get logTime(): Pick<AppliedState, 'logTimeMs' | 'moves'> {
    return this.#applied
  }

  get estimatedLogTimeMs(): number {
    return this.#clock.estimateMs
  }

  get stateHashes(): readonly StateHash[] {
    return this.#applied.hashes
  }

  get comparison(): Pick<StateComparison, 'quarantined' | 'odd' | 'alarm'> {
    return this.#comparison
  }

  get quota(): Pick<StateQuota, 'size' | 'takeAlarm'> {
    return this.#writes.quota
  }

  /**
   * The leader's view of the members: this node's own as leader, the last one heard as follower.
   */
  get view(): LeaderView | null {
    return this.#views.view
  }

  /** Linked nodes of this cluster that are not members. */
  get applicants(): readonly Applicant[] {
    return this.#memberChanges.applicants
  }

  /** The last term whose leader an operator has chosen through this node. */
  get chosenTerm(): number | undefined {
    return this.#memberChanges.chosenTerm
  }

  // --- inputs ------------------------------------------------------------------------------------

  tick(): void {
    this.#tick++
    this.#raft.tick()
    this.#comparison.tick()
    this.#clock.tick()
    this.#pace.tick()
    this.#earlyAnswers.tick()
    this.#autopilot.tick(this.#tick)
    if (this.#raft.leader === null) this.#answers.forgetFullVoters()
    // Timeouts are checked only at every second tick, which is exact enough for timeouts of
    // seconds.
    if (this.#tick % 2 === 0) {
      for (const pending of this.#requests.expired(this.#tick)) this.#answers.timeOut(pending)
      this.#resendForwards()
    }
    // A read that was sent before this node's disk failed may wait for a delegated entry.
    const isCheckDue = this.#tick % this.#options.raft.electionTicks === 0
    if (isCheckDue && !this.#canSync) this.#reads.retryUncommitted()
  }

  get #canSync(): boolean {
    return !this.#raft.diskFull && !this.#raft.saveStuck
  }

  /**
   * Fails the requests that wait because of full disks (`Answers.failStalled`). `fullVoters` names
   * those disks if they leave no majority.
   */
  failStalled(fullVoters: string | null): void {
    this.#answers.failStalled(fullVoters, this.#raft.diskFull)
  }

  /** A frame from an authenticated peer of this cluster. */
  receive(from: PeerId, frame: PeerFrame): void {
    switch (frame.type) {
      case 'raft':
        return this.#raft.step(from, frame.message)
      case 'forward':
        return this.#onForward(from, frame)
      case 'forwardReply':
        return this.#onForwardReply(from, frame)
      case 'placed':
        return this.#earlyAnswers.placed(from, frame)
      case 'renewals':
      case 'renewalsReply':
        return this.#renewals.receive(from, frame)
      case 'leaderView':
        return this.#views.hear(from, frame)
      case 'stateHash':
        return this.#comparison.hear(from, frame)
      case 'reach':
        return this.#autopilot.heard(from, frame, this.#tick)
      // Other parts of the node handle the rest.
      default:
        return
    }
  }

  /**
   * A node of this cluster has linked. If it is not a member, it becomes an applicant: it waits for
   * admission.
   */
  applicantUp(member: Omit<Applicant, 'sinceTick'>): void {
    this.#memberChanges.applicantUp(member, this.#tick)
    this.#renewals.linked(peerIdOf(member))
  }

  /**
   * The last link to `peer` closed; `byUs`: this node closed it itself, which says nothing about
   * the peer.
   */
  linkClosed(peer: PeerId, byUs = false): void {
    this.#memberChanges.applicantDown(peer)
    this.#heardForwards.forget(peer)
    this.#renewals.unlinked(peer)
    this.#raft.linkClosed(peer, byUs)
    for (const lost of this.#forwards.takeWhere(({ to }) => to === peer)) this.#retryOrFail(lost)
  }

  /**
   * Accepts a request of this node's own clients. The answer carries the same `requestId` and
   * `position`.
   */
  request(requestId: number, request: ServiceRequest, position = 0): Pending {
    const { pendingRequestsMax, pendingRequestBytesMax, tickMs } = this.#options
    const { count, bytes } = this.#requests
    const read =
      request.type === 'command' ? this.#writes.read(request.command, request.decoded) : null
    const command = read !== null && 'kind' in read ? read : null
    const pending: Pending = {
      type: 'own',
      requestId,
      position,
      request,
      command,
      isRenewal: command !== null && this.#writes.isRenewal(command),
      deadline: this.#tick + Math.max(1, Math.ceil(request.timeoutMs / tickMs)),
      isOpen: true,
      dispatched: false,
      hasCopies: false,
      isHeld: false,
      notBefore: 0,
      repeats: 0,
    }
    this.#requests.add(pending)
    const isReplayed = this.#raft.log.appliedIndex >= this.#recoveredIndex
    if (isStaleRead(request) && !this.isMidEntry && isReplayed) this.#answerQuery(pending)
    else if (count >= pendingRequestsMax || bytes >= pendingRequestBytesMax)
      this.#answers.fail(pending, 'overloaded', 'too many requests wait at this node: retry later')
    else if (read !== null && 'code' in read) {
      // A node that is behind may not have applied the cluster's feature level yet, so it answers
      // with a retriable error.
      const isUnsure = read.code === 'unsupported' && !this.caughtUp
      this.#answers.fail(pending, isUnsure ? 'overloaded' : read.code, read.message)
    }
    return pending
  }

  /** The client no longer waits. Its write may still be applied. */
  cancel(pending: Pending): void {
    this.#requests.close(pending)
  }

  saved(): void {
    this.#raft.saved()
  }

  saveFailed(): void {
    this.#raft.saveFailed()
  }

  /** Reports that the save in flight is making progress (Raft.saveProgressed). */
  saveProgressed(): void {
    this.#raft.saveProgressed()
  }

  /**
   * Captures the state for a snapshot. Returns null in the middle of an entry, and in quarantine: a
   * wrong state must not reach other nodes or replace the log.
   */
  capture(options?: CaptureOptions): Captured | null {
    if (this.isMidEntry) return null
    return this.#comparison.quarantined ? null : capture(this.#raft.log, this.#applied, options)
  }

  /**
   * Replaces index and state in one step by a leader's snapshot. Returns false when the snapshot is
   * outdated.
   */
  installed(snapshot: SnapshotAt, applied: AppliedState): boolean {
    invariant(applied.index === snapshot.id.index, 'state and snapshot differ in index')
    if (!this.#raft.installed(snapshot)) return false
    this.#applied = applied
    this.#applier.abandon()
    this.#clock.restart()
    this.#renewals.attach()
    return true
  }

  /**
   * Starts a leadership transfer to the healthy voter with the longest log. Returns whether it
   * started.
   */
  handOver(): boolean {
    return this.#memberChanges.handOver()
  }

  /**
   * As leader, renews the cluster's secret after a member was removed with `--revoke`. Call it
   * periodically.
   */
  completeRevocation(randomId: () => string): void {
    this.#memberChanges.completeRevocation(randomId)
  }

  /** Answers every open request with `closing`, and has the commit index saved. */
  close(): void {
    this.#raft.saveCommitIndex()
    this.#answers.close()
  }

  /**
   * On a follower, returns the messages and the save that the leader is waiting for, or null.
   * Perform them before `drain` spends time applying.
   */
  drainUrgent(): UrgentEffects | null {
    const urgent = this.#raft.urgent()
    if (urgent === null) return null
    for (const { to, message } of urgent.messages) this.#out.send(to, { type: 'raft', message })
    return { frames: this.#out.takeFrames(), save: urgent.save }
  }

  /**
   * Ends a turn: dispatches requests, applies committed entries, and returns the effects. `hasTime`
   * says whether another slice of an entry may be applied; the first one always is. The state never
   * depends on how many a turn applies.
   */
  drain(hasTime: () => boolean = () => true): ReplicaEffects {
    this.#roles.note()
    this.#requests.keepOrder(this.#pace.takeOwn)
    this.#passOn(this.#pace.release())
    this.#dispatch()
    this.#writes.endTurn()
    const mayRelease = this.#pace.endTurn(this.#writes.gatheredBytes)
    const ready = this.#raft.ready(false)
    for (const { to, message } of ready.messages) this.#out.send(to, { type: 'raft', message })
    this.#applier.run(hasTime)
    const renewals = this.#writes.takeEarlyRenewals()
    this.#passOn(renewals, false)
    this.#renewals.endTurn()
    for (const { requestId, index } of ready.reads) this.#reads.confirmed(requestId, index)
    for (const id of ready.readsLost) this.#reads.lost(id)
    // Answer the changes even if this node no longer leads: a leader that removed itself has
    // stepped down, but its change is done.
    for (const outcome of ready.changes) this.#memberChanges.outcome(outcome)
    this.#memberChanges.applied()
    this.#roles.note()
    this.#views.noteApplied()
    this.#staleness.note(this.#tick, this.#views.heard)
    if (!this.isMidEntry) this.#reads.serveDue()
    this.#views.share(this.#tick)
    const alarm = this.#comparison.turn()
    if (alarm !== null) this.#out.event('state.diverged', 'error', plainFields({ detail: alarm }))
    for (const event of ready.events) this.#out.core(event, (peer) => this.memberOf(peer))
    const { appliedIndex, commitIndex } = this.#raft.log
    const more = mayRelease || renewals.length > 0 || appliedIndex < commitIndex
    return this.#out.take(ready, this.#autopilot.takeAlarms(), more)
  }

  // --- sending requests where they can be answered -----------------------------------------------

  #dispatch(): void {
    let due = this.#requests.takeDue(this.#tick)
    if (due.some(({ request }) => isStaleRead(request))) {
      // Stale reads get here only if they arrived while an entry was partly applied, or while the
      // log was replayed. They need no leader, and wait only for that to finish (rule 71).
      this.#reads.wait(
        this.#recoveredIndex,
        due.filter(({ request }) => isStaleRead(request)),
      )
      due = due.filter(({ request }) => !isStaleRead(request))
    }
    if (due.length === 0) return
    const { role } = this.#raft
    const { leader } = this.#comparison
    if (leader === null) {
      for (const pending of due) this.#noLeader(pending)
      return
    }
    if (this.awaitsLevel) {
      for (const pending of due) this.#requests.requeue(pending, this.#tick + 1)
      return
    }
    const reads: Pending[] = []
    const writes: Write[] = []
    for (const pending of due) {
      const { request } = pending
      if (request.type === 'query') reads.push(pending)
      else if (request.type === 'command') {
        const command = pending.command as Command
        const write = { bytes: request.command, command, requester: pending }
        if (this.#pace.offer(write) === 'passes') writes.push(write)
      } else if (role === 'leader') this.#change(pending, request.body)
      else this.#forward(leader, 'change', [pending], request.body)
    }
    this.#passOn(writes)
    // All reads of a turn share one ReadIndex request and one confirmation round.
    if (reads.length === 0) return
    if (role !== 'leader') {
      // With its term, this node may get an index that is not committed yet (rule 73). A node that
      // cannot sync might wait for that for ever, so it leaves the term out.
      const body = this.#canSync ? askingBody(this.#raft.term) : NOTHING
      return this.#forward(leader, 'readIndex', reads, body)
    }
    for (const read of reads) read.dispatched = true
    this.#reads.start(reads)
  }

  /**
   * Puts the writes into the log, or forwards them. The leader may have changed while they waited.
   */
  #passOn(writes: readonly Write[], mayWait = true): void {
    if (writes.length === 0) return
    const { leader } = this.#comparison
    const renewals: Pending[] = []
    const others: Pending[] = []
    for (const { bytes, command, requester } of writes) {
      if (requester.type === 'peer') {
        const refused = this.#leads
          ? this.#writes.gather(bytes, command, requester, mayWait)
          : 'not-leader'
        if (refused !== null) this.#answers.reply(requester, refused)
      } else if (leader === null) this.#noLeader(requester)
      else if (this.#raft.role === 'leader') this.#gather(requester, mayWait)
      else (this.#writes.isRenewal(command) ? renewals : others).push(requester)
    }
    if (leader === null) return
    this.#forwardWrites(leader, others, false)
    this.#forwardWrites(leader, renewals, true)
  }

  get #leads(): boolean {
    return this.#raft.role === 'leader' && !this.#comparison.quarantined
  }

  #noLeader(pending: Pending): void {
    const { diskFull, log } = this.#raft
    if (pending.request.type === 'query' && diskFull && this.#hasEveryCommit) {
      mark('replica: a sole voter with a full disk serves a read')
      return this.#reads.wait(log.appliedIndex, [pending])
    }
    const { quorumLost, areVotersFull } = this
    if (this.#answers.withoutLeader(pending, { diskFull, quorumLost, areVotersFull })) return
    this.#requests.requeue(pending, this.#tick + 1)
  }

  /**
   * Whether this node is the only voter and has applied its whole log. Nothing is committed without
   * that voter's disk, so it can serve reads without being the leader (rule 69).
   */
  get #hasEveryCommit(): boolean {
    const { log, tracker } = this.#raft
    const isSoleVoter = tracker.selfIsVoter && tracker.voters.length === 1
    return (
      isSoleVoter && log.appliedIndex >= Math.max(log.stableIndex, log.configuration?.index ?? 0)
    )
  }

  #gather(pending: Pending, mayWait: boolean): void {
    const bytes = requestBody(pending)
    const refused = this.#writes.gather(bytes, pending.command as Command, pending, mayWait)
    if (refused === null) pending.dispatched = true
    else if (refused === 'not-leader') this.#requests.requeue(pending, this.#tick + RETRY_TICKS)
    else {
      const message = this.#writes.explain(refused, bytes)
      this.#answers.fail(pending, refused, message, pending.dispatched)
    }
  }

  #change(pending: Pending, body: Uint8Array): void {
    pending.dispatched = true
    this.#memberChanges.request(pending, body)
  }

  /** Forwards all writes of an event-loop turn in one frame, or in several if they are large. */
  #forwardWrites(leader: PeerId, writes: readonly Pending[], isUrgent: boolean): void {
    for (let from = 0; from < writes.length;) {
      let size = 0
      let to = from
      while (to < writes.length) {
        size += bytesInBatch(requestBody(writes[to] as Pending))
        if (size > BATCH_BYTES_MAX && to > from) break
        to++
      }
      const batch = writes.slice(from, to)
      this.#forward(leader, 'command', batch, encodeCommandBatch(batch.map(requestBody)), isUrgent)
      from = to
    }
  }

  #forward(
    to: PeerId,
    request: 'command' | 'readIndex' | 'change',
    requests: readonly Pending[],
    body: Uint8Array,
    isUrgent = false,
  ): void {
    for (const pending of requests) noteSent(pending)
    const requestId = this.#forwards.add(to, requests, this.#tick, isUrgent)
    this.#out.send(to, { type: 'forward', requestId, request, body })
  }

  /**
   * A forwarded request that stays without an answer is sent again: frames may be dropped without a
   * closed link.
   */
  #resendForwards(): void {
    for (const lost of this.#forwards.takeWhere(({ againTick }) => againTick <= this.#tick)) {
      mark('replica: a request is forwarded again')
      for (const pending of requestsOf(lost)) pending.repeats++
      this.#retryOrFail(lost)
    }
  }

  /**
   * Handles a lost forward, which the leader may have applied or may still apply. Retries reads and
   * writes, which are safe to repeat, and fails membership changes.
   */
  #retryOrFail(forward: Forward): void {
    for (const pending of requestsOf(forward)) {
      if (pending.request.type !== 'change') this.#requests.requeue(pending, this.#tick)
      else this.#answers.fail(pending, 'timeout', 'no answer from the leader; see `members`', true)
    }
  }

  /**
   * This node cannot serve the request as leader: own requests go back into the queue, and a peer
   * is told to ask another node.
   */
  #redirect(requester: Requester): void {
    if (requester.type === 'peer') this.#answers.reply(requester, 'not-leader')
    else this.#requests.requeue(requester, this.#tick)
  }

  // --- requests of peers -------------------------------------------------------------------------

  #onForward(from: PeerId, frame: PeerFrame & { type: 'forward' }): void {
    const { requestId, request, body } = frame
    if (request !== 'readIndex' && !this.#heardForwards.isNew(from, requestId)) {
      return mark('replica: a copy of a forward is ignored')
    }
    const requester = { type: 'peer', peer: from, requestId, position: 0 } as const
    // A node that does not lead says so; it never forwards a forwarded request (rule 29).
    const leads = this.#leads && !this.awaitsLevel
    if (!leads) mark('replica: a forwarded request reaches a follower')
    if (request === 'command') {
      for (const [position, bytes] of readCommandBatch(body).entries()) {
        const refused = leads
          ? this.#appendForwarded(bytes, { ...requester, position })
          : 'not-leader'
        if (refused !== null) this.#answers.reply({ ...requester, position }, refused)
      }
    } else if (!leads) this.#answers.reply(requester, 'not-leader')
    else if (request === 'readIndex') this.#reads.start([requester], askerOf(from, body))
    else this.#memberChanges.request(requester, body)
  }

  #appendForwarded(bytes: Uint8Array, requester: Requester): ForwardReply['outcome'] | null {
    const command = this.#writes.read(bytes)
    if (!('code' in command)) {
      const fate = this.#pace.offer({ bytes, command, requester })
      if (fate === 'passes') return this.#writes.gather(bytes, command, requester)
      return fate === 'held' ? null : fate
    }
    // The peer has already applied the required feature level and this new leader soon will, so
    // answer with a retriable error.
    return command.code === 'unsupported' ? 'overloaded' : command.code
  }

  #onForwardReply(from: PeerId, frame: PeerFrame & { type: 'forwardReply' }): void {
    for (const reply of frame.replies) {
      const requests = this.#forwards.take(reply.requestId, reply.position, from)
      // The requests were already answered, failed or sent again.
      if (requests.length === 0) mark('replica: a forwarded request is answered late')
      for (const pending of requests) this.#replied(pending, reply)
    }
    this.#earlyAnswers.release()
  }

  #replied(
    pending: Pending,
    { outcome, index, body }: Omit<ForwardReply, 'requestId' | 'position'>,
  ): void {
    if (!pending.isOpen) return
    if (outcome === 'not-leader' || outcome === 'closing') {
      // That node did not run the request, so send it again.
      this.#requests.requeue(pending, this.#tick + RETRY_TICKS)
    } else if (outcome !== 'done') this.#answers.refused(pending, outcome)
    else if (pending.request.type === 'change')
      this.#answers.finishChange(pending, decodeChangeAnswer(body))
    else if (pending.request.type === 'command')
      this.#answers.finish(pending, { ok: true, index, body })
    else this.#reads.wait(index, [pending])
  }

  // --- applying ----------------------------------------------------------------------------------

  #answerWrites(entry: Entry, outcomes: readonly Uint8Array[]): void {
    const { proposals, same } = this.#writes.applied(entry) ?? NOT_PROPOSED
    this.#clock.applied(entry)
    this.#renewals.applied(entry)
    this.#earlyAnswers.applied(entry, outcomes)
    proposals.forEach(({ requesters }, position) => {
      const outcome = outcomes[position]
      // The request must be retried if applying gave no outcome for its command, or if another
      // leader's entry took this index. In the second case the request is not in the log, or is at
      // another index.
      const isLost = !same || outcome === undefined || outcome.length === 0
      for (const requester of requesters) {
        if (isLost || this.#comparison.quarantined) this.#redirect(requester)
        else this.#answers.done(requester, entry.index, outcome)
      }
    })
  }

  #answerQuery(pending: Pending): void {
    const { request } = pending
    if (request.type !== 'query') return
    const read = (query = request.query): ServiceAnswer => this.#read(query)
    const index = this.#raft.log.appliedIndex
    if (!request.isDeferred) return this.#answers.finish(pending, read())
    this.#answers.finish(pending, {
      ok: true,
      index,
      body: NOTHING,
      read,
      prefetch: this.#prefetch,
    })
  }

  readonly #prefetch = (queries: readonly Uint8Array[]): void => {
    this.#applied.prefetchQueries(queries)
  }

  #read(query: Uint8Array): ServiceAnswer {
    const { quarantined, alarm } = this.#comparison
    if (quarantined) return failed('no-leader', alarm ?? 'in quarantine')
    if (this.isMidEntry)
      return failed('overloaded', 'this node is applying a large write: retry later')
    return answerOf(this.#applied, query, this.#clock.estimateMs)
  }

  // --- leadership --------------------------------------------------------------------------------

  /**
   * Retries the writes that this node proposed. The next leader may still commit them, but sessions
   * make a retry safe.
   */
  #leadershipEnded(): void {
    for (const requester of this.#writes.abandon()) this.#redirect(requester)
    for (const requester of this.#renewals.abandon()) this.#redirect(requester)
    this.#memberChanges.leadershipEnded()
  }
}

function isStaleRead(request: ServiceRequest): boolean {
  return request.type === 'query' && request.consistency === 'stale'
}

function requestBody({ request }: Pending): Uint8Array {
  return request.type === 'command' ? request.command : NOTHING
}

/** Captures the applied state by copy-on-write. Returns null when nothing is applied yet. */
export function capture(
  log: RaftLog,
  applied: AppliedState,
  options?: CaptureOptions,
): Captured | null {
  const index = log.appliedIndex
  const term = log.termAt(index)
  const configuration = log.configurationAt(index)
  if (term === undefined || configuration === null) return null
  const captured = applied.capture(options)
  invariant(captured.index === index, 'the state is of another index than the log')
  return {
    id: { term, index },
    configuration,
    pieces: () => captured.pieces(),
  }
}
