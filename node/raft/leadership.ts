/**
 * A node's work as leader, for exactly one term. The object is made when the election is won and
 * dropped when the leadership ends, so that its progress, read rounds and transfer never outlive
 * the term.
 */

import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { ConfChange } from './change.ts'
import { isJoint } from './change.ts'
import { Delegations } from './delegations.ts'
import { PAYLOAD_BYTES_MAX } from './entry-codec.ts'
import { type RaftLog, sliceOf } from './log.ts'
import type { AppendResponse, HeartbeatResponse, RaftMessage, StableResponse } from './messages.ts'
import type { Progress, WindowLimits } from './progress.ts'
import { type Asker, type ReadReady, ReadRounds } from './read-rounds.ts'
import type { RaftEvent, ResignReason } from './ready.ts'
import {
  busy,
  type ChangeOptions,
  type ChangeOutcome,
  type PlannedChange,
  Reconfiguration,
} from './reconfiguration.ts'
import type { SnapshotAt } from './snapshots.ts'
import type { Tracker } from './tracker.ts'
import type { Entry, EntryId, EntryKind, Index, PeerId, Term } from './types.ts'

export interface LeadershipOptions {
  readonly electionTicks: number
  readonly heartbeatTicks: number
  readonly window: WindowLimits
  /** The limit on the payload bytes of one Append. A larger entry is sent alone. */
  readonly appendBytesMax: number
  /** Payload bytes appended here and not yet committed. Above this, proposals are refused. */
  readonly uncommittedBytesMax: number
}

export type ProposeResult =
  | { readonly ok: true; readonly id: EntryId }
  | {
      readonly ok: false
      readonly reason: 'not-leader' | 'overloaded' | 'transferring' | 'too-large'
    }

export const NOT_LEADER = {
  ok: false,
  code: 'not-leader',
  message: 'this node is not the leader',
} as const

/**
 * After this many consecutive rejections of an entry that it had acknowledged, a follower counts as
 * having lost entries.
 */
const REGRESSED_DENIALS = 3
/**
 * A probe is an Append that looks for the index at which the logs match. If its entries would
 * exceed this size, it is sent without them. A probe is repeated after heartbeat responses, and
 * heartbeats overtake a large Append: on a slow link the copies would pile up.
 */
const PROBE_BYTES_MAX = 16 * 1024
const NO_PAYLOAD = new Uint8Array(0)

export class Leadership {
  readonly #options: LeadershipOptions
  readonly #term: Term
  readonly #log: RaftLog
  readonly #tracker: Tracker
  readonly #send: (to: PeerId, message: RaftMessage) => void
  readonly #note: (event: RaftEvent) => void
  readonly #snapshot: () => SnapshotAt | null
  readonly #reads = new ReadRounds()
  readonly #delegations = new Delegations()
  readonly #changes: Reconfiguration
  /**
   * The first index of this term. Earlier entries commit only with it, and reads wait for that
   * (paper 5.4.2, thesis 6.4).
   */
  readonly #noopIndex: Index
  #readsReady: ReadReady[] = []
  #heartbeatElapsed = 0
  /** Ticks since this leader last appended anything. */
  #quietTicks = 0
  /** Ticks since the quorum was last checked. */
  #checkElapsed = 0
  #uncommittedBytes = 0
  #transfer: { readonly target: PeerId; elapsed: number; sent: boolean } | null = null

  constructor(parts: {
    options: LeadershipOptions
    term: Term
    log: RaftLog
    tracker: Tracker
    send: (to: PeerId, message: RaftMessage) => void
    note: (event: RaftEvent) => void
    /** The newest snapshot on this node's disk. */
    snapshot: () => SnapshotAt | null
  }) {
    this.#options = parts.options
    this.#term = parts.term
    this.#log = parts.log
    this.#tracker = parts.tracker
    this.#send = parts.send
    this.#note = parts.note
    this.#changes = new Reconfiguration({
      log: this.#log,
      tracker: this.#tracker,
      electionTicks: this.#options.electionTicks,
      append: (payload) => this.#append('configuration', payload),
    })
    this.#snapshot = parts.snapshot
    this.#tracker.track({
      lastIndex: this.#log.lastIndex,
      window: this.#options.window,
      keep: false,
    })
    // Entries of earlier terms are committed only by an entry of this term (paper 5.4.2, figure 8).
    this.#noopIndex = this.#append('noop', NO_PAYLOAD).index
    this.#broadcastHeartbeat()
  }

  /** An entry of this term is committed, so that reads and membership changes may start. */
  get termCommitted(): boolean {
    return this.#log.commitIndex >= this.#noopIndex
  }

  /**
   * Whether this leader must step down, because a configuration in which it is not a voter is
   * committed. Until then it leads without counting itself in quorums (paper, section 6).
   */
  get mustStepDown(): boolean {
    const present = this.#log.configuration
    // A learner that was elected leads until an entry of its term is committed.
    if (present === null || this.#tracker.selfIsVoter || !this.termCommitted) return false
    return present.index <= this.#log.commitIndex && !isJoint(present.record.configuration)
  }

  /** Returns the reason to step down, or null. */
  tick(): ResignReason | null {
    if (this.#transfer !== null && ++this.#transfer.elapsed >= this.#options.electionTicks) {
      mark('leadership: a transfer ends without a successor')
      this.#transfer = null
    }
    this.#changes.tick()
    for (const progress of this.#tracker.progress.values()) progress.tick()
    if (++this.#checkElapsed >= this.#options.electionTicks) {
      this.#checkElapsed = 0
      if (!this.#tracker.quorumActive()) return 'no-quorum'
      for (const progress of this.#tracker.progress.values()) progress.active = false
    }
    this.#quietTicks++
    if (++this.#heartbeatElapsed < this.#heartbeatTicks) return null
    this.#broadcastHeartbeat()
    // Reads have waited a whole heartbeat interval for a delegated entry. If the followers' disks
    // are full, it is not committed for a long time, and the reads must go on without it.
    for (const peer of this.#reads.awaited(this.#log.commitIndex))
      this.#send(peer, { type: 'askStable', term: this.#term, readRound: this.#reads.round })
    return null
  }

  /**
   * The heartbeat interval. It doubles after an election timeout without a new entry, if four
   * doubled intervals still fit into the shortest election timeout: idle hosts wake up less often,
   * and no follower times out. Reads send their own heartbeats.
   */
  get #heartbeatTicks(): number {
    const { electionTicks, heartbeatTicks } = this.#options
    const isQuiet = this.#quietTicks >= electionTicks && electionTicks >= 8 * heartbeatTicks
    return isQuiet ? 2 * heartbeatTicks : heartbeatTicks
  }

  /**
   * Appends an entry. Configurations go through `changeConfiguration`, which decides when one may
   * be appended.
   */
  propose(kind: Exclude<EntryKind, 'configuration'>, payload: Uint8Array): ProposeResult {
    if (payload.length > PAYLOAD_BYTES_MAX) return { ok: false, reason: 'too-large' }
    const reason = this.proposalRefusal(0)
    return reason === null ? { ok: true, id: this.#append(kind, payload) } : { ok: false, reason }
  }

  /**
   * Returns why a proposal would be refused if `bytesBefore` more bytes were appended first, or
   * null.
   */
  proposalRefusal(bytesBefore: number): 'transferring' | 'overloaded' | null {
    if (this.#transfer !== null) {
      mark('leadership: a proposal during a transfer')
      return 'transferring'
    }
    if (this.#uncommittedBytes + bytesBefore > this.#options.uncommittedBytesMax) {
      mark('leadership: too many uncommitted bytes')
      return 'overloaded'
    }
    return null
  }

  /** The configuration that the change would lead to. Nothing is changed. */
  planChange(changes: readonly ConfChange[], options: ChangeOptions): PlannedChange {
    if (this.#transfer !== null) return busy('the leadership is being transferred')
    // Until an entry of this term is committed, a change by an earlier leader may still be
    // unresolved (rule 5).
    if (!this.termCommitted) return busy('this leader has not committed an entry of its term yet')
    return this.#changes.plan(changes, options)
  }

  /**
   * Returns the refusal, or null if the change has started. Its result then comes from
   * `takeOutcomes` within an election timeout.
   */
  changeConfiguration(
    ticket: number,
    changes: readonly ConfChange[],
    options: ChangeOptions,
  ): ChangeOutcome | null {
    const planned = this.planChange(changes, options)
    if (!planned.ok) return { ticket, result: planned }
    this.#changes.start(ticket, planned.record)
    return null
  }

  takeOutcomes(): ChangeOutcome[] {
    return this.#changes.takeOutcomes()
  }

  get hasPendingChange(): boolean {
    return this.#changes.hasPending
  }

  /**
   * Queues a linearizable read. If the asking voter is in this term and forms a quorum with this
   * node, its request confirms the leader just as an answer to a heartbeat does (rule 59).
   */
  readIndex(requestId: number, asker?: Asker): void {
    const isConfirmed = asker?.term === this.#term && this.#tracker.isQuorumWith(asker.peer)
    if (!isConfirmed || !this.termCommitted) return this.#reads.add(requestId)
    mark('reads: the asking voter completes the quorum')
    const index = Math.max(this.#log.commitIndex, this.#delegations.highest)
    this.#readsReady.push({ requestId, index })
    if (index === this.#log.commitIndex) return
    // With a delegation of its own, the asking voter need not wait for this node's commit.
    mark('reads: the asking voter must see a delegated entry')
    this.delegateCommit(asker.peer, index)
  }

  /** See Raft.delegateCommit. */
  delegateCommit(peer: PeerId, index: Index): boolean {
    if (!this.#tracker.isQuorumWith(peer)) return false
    this.#delegations.want(peer, index)
    return true
  }

  get delegatedIndex(): Index {
    return this.#delegations.highest
  }

  transferTo(target: PeerId): boolean {
    if (!this.#tracker.voters.includes(target) || !this.#tracker.progress.has(target)) return false
    if (this.#changes.hasPending) {
      mark('leadership: a transfer during a change')
      return false
    }
    this.#transfer = { target, elapsed: 0, sent: false }
    this.#tryTransfer()
    return true
  }

  onAppendResponse(from: PeerId, message: AppendResponse): void {
    const progress = this.#heardFrom(from)
    if (progress === null) return
    if (!message.accepted) {
      const retryIndex = this.#log.lastIndexNotAfter(message.hintIndex, message.hintTerm)
      progress.rejected(message.rejectedIndex, retryIndex)
      if (progress.denials === REGRESSED_DENIALS) this.#noteRegressed(from)
      return
    }
    if (message.matchIndex > this.#log.lastIndex) return
    this.#changes.acknowledged(from)
    if (!progress.accepted(message.matchIndex)) return
    this.advanceCommit()
    if (this.#transfer?.target === from) this.#tryTransfer()
  }

  onHeartbeatResponse(from: PeerId, message: HeartbeatResponse): void {
    const progress = this.#heardFrom(from)
    if (progress === null) return
    progress.heartbeatAnswered(this.#log.lastIndex)
    if (message.readRound > progress.readRound && message.readRound <= this.#reads.round) {
      progress.readRound = message.readRound
      this.#confirmReads()
    }
  }

  onStableResponse(from: PeerId, { readRound, stableIndex }: StableResponse): void {
    this.#reads.heardStable(from, readRound, stableIndex)
    this.#confirmReads()
  }

  /**
   * The follower denies entries that it had acknowledged: an older copy of its disk was restored.
   * It may also have forgotten a vote (rule 39).
   */
  #noteRegressed(peer: PeerId): void {
    mark('leadership: a follower has lost what it acknowledged')
    this.#note({ type: 'member.regressed', term: this.#term, member: peer })
  }

  /**
   * The link to a follower closed, and messages in flight are lost. The next Append asks where the
   * follower's log ends.
   */
  linkClosed(peer: PeerId): void {
    const progress = this.#tracker.progress.get(peer)
    progress?.becomeProbe(progress.state === 'probe' ? progress.nextIndex : progress.matchIndex + 1)
  }

  /**
   * Commits what a quorum has on disk, but only up to an entry of the current term. Earlier entries
   * commit with it (paper 5.4.2).
   */
  advanceCommit(): void {
    const agreed = this.#tracker.agreed(this.#log.stableIndex)
    if (agreed <= this.#log.commitIndex || this.#log.termAt(agreed) !== this.#term) return
    this.#log.commitTo(agreed)
    for (const progress of this.#tracker.progress.values()) {
      progress.isSpare = progress.matchIndex < agreed
    }
    this.#confirmReads()
  }

  /**
   * Call it once a turn. Starts a round of heartbeats for waiting reads, and sends each follower
   * what its in-flight window allows.
   */
  sendDue(): void {
    this.#startReadRound()
    this.#changes.leaveCommittedJoint(this.termCommitted && this.#transfer === null)
    for (const [peer, progress] of this.#tracker.progress) this.#replicate(peer, progress)
    this.#delegations.sendDue(this.#log, this.#sendDelegation)
  }

  readonly #sendDelegation = (peer: PeerId, index: Index): void => {
    this.#send(peer, { type: 'delegateCommit', term: this.#term, index })
  }

  /**
   * The next index of each follower whose in-flight window is not full, but whose next entry must
   * be loaded from disk.
   */
  get loads(): Index[] {
    const loads: Index[] = []
    for (const progress of this.#tracker.progress.values()) {
      if (this.#waitsForDisk(progress)) loads.push(progress.nextIndex)
    }
    return loads
  }

  /** Sends these consecutive entries to each follower that waits for one of them. */
  loaded(entries: readonly Entry[]): void {
    const first = (entries[0] as Entry).index
    const to = first + entries.length - 1
    const bytesMax = this.#options.appendBytesMax
    for (const [peer, progress] of this.#tracker.progress) {
      if (progress.nextIndex < first) continue
      while (this.#waitsForDisk(progress) && progress.nextIndex <= to) {
        mark('leadership: entries are sent from the disk')
        const from = progress.nextIndex
        this.#sendEntries(peer, progress, sliceOf(entries, { from, to, bytesMax }))
      }
    }
  }

  #waitsForDisk({ state, paused, nextIndex }: Progress): boolean {
    return state === 'replicate' && !paused && nextIndex <= this.#log.unloadedIndex
  }

  noteCommitted(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.term === this.#term) this.#uncommittedBytes -= entry.payload.length
    }
  }

  takeReads(): ReadReady[] {
    const ready = this.#readsReady
    this.#readsReady = []
    return ready
  }

  /**
   * Ends the leadership. Returns the reads that got no answer, and the outcomes of changes
   * (rule 28).
   */
  end(): { readonly reads: number[]; readonly outcomes: ChangeOutcome[] } {
    this.#tracker.progress.clear()
    const outcomes = this.#changes.end()
    const reads = [...this.takeReads().map((read) => read.requestId), ...this.#reads.abandon()]
    return { reads, outcomes }
  }

  #heardFrom(peer: PeerId): Progress | null {
    const progress = this.#tracker.progress.get(peer)
    if (progress === undefined) return null
    progress.active = true
    progress.silentTicks = 0
    return progress
  }

  #append(kind: EntryKind, payload: Uint8Array): EntryId {
    invariant(payload.length <= PAYLOAD_BYTES_MAX, 'the entry is too large for an Append')
    const term = this.#term
    const index = this.#log.lastIndex + 1
    this.#log.append({ term, index, kind, payload })
    this.#uncommittedBytes += payload.length
    this.#quietTicks = 0
    if (kind === 'configuration') {
      // A configuration is in force from the moment it is appended (paper, section 6).
      const before = new Map(this.#tracker.progress)
      this.#tracker.useConfiguration(this.#log.configuration?.record.configuration ?? null)
      const { lastIndex } = this.#log
      this.#tracker.track({ lastIndex, window: this.#options.window, keep: true })
      this.#changes.configurationAppended(before, index)
      // The heartbeat responses that have arrived may be a quorum of the new configuration. They
      // are not repeated, so check the reads here.
      this.#confirmReads()
    }
    return { term, index }
  }

  #broadcastHeartbeat(): void {
    this.#heartbeatElapsed = 0
    for (const [peer, progress] of this.#tracker.progress) {
      this.#send(peer, {
        type: 'heartbeat',
        term: this.#term,
        commit: Math.min(progress.matchIndex, this.#log.commitIndex),
        readRound: this.#reads.round,
      })
    }
  }

  #replicate(peer: PeerId, progress: Progress): void {
    if (progress.state !== 'snapshot' && progress.nextIndex < this.#log.firstIndex) {
      mark('leadership: a follower is behind the log')
      progress.becomeSnapshot()
    }
    if (progress.state === 'snapshot') {
      if (!progress.paused) this.#offerSnapshot(peer, progress)
      return
    }
    if (progress.state === 'probe') {
      if (!progress.paused) this.#sendAppend(peer, progress)
      return
    }
    while (this.#hasEntriesFor(progress)) {
      this.#sendAppend(peer, progress)
    }
    // Tell an up-to-date follower of the commit at once: its reads and its clients wait for it.
    if (progress.paused) mark('leadership: a window is full')
    const known = Math.min(this.#log.commitIndex, progress.nextIndex - 1)
    if (progress.askAgain) mark('leadership: a follower is asked where it stands')
    if (progress.commitSent < known || progress.askAgain) this.#sendAppend(peer, progress)
  }

  /** Whether the follower's in-flight window is not full, and its next entry is in memory. */
  #hasEntriesFor({ paused, nextIndex }: Progress): boolean {
    return !paused && nextIndex > this.#log.unloadedIndex && nextIndex <= this.#log.lastIndex
  }

  #sendAppend(peer: PeerId, progress: Progress): void {
    const entries = this.#hasEntriesFor(progress)
      ? this.#log.slice(progress.nextIndex, this.#log.lastIndex, this.#options.appendBytesMax)
      : []
    const isTooLarge = progress.state === 'probe' && payloadBytesOf(entries) > PROBE_BYTES_MAX
    this.#sendEntries(peer, progress, isTooLarge ? [] : entries)
  }

  #sendEntries(peer: PeerId, progress: Progress, entries: readonly Entry[]): void {
    const prevIndex = progress.nextIndex - 1
    const prevTerm = this.#log.termAt(prevIndex) as Term
    const commit = this.#log.commitIndex
    this.#send(peer, { type: 'append', term: this.#term, prevIndex, prevTerm, entries, commit })
    const lastIndex = prevIndex + entries.length
    const bytes = payloadBytesOf(entries)
    progress.sent({ lastIndex, count: entries.length, bytes, commit: Math.min(commit, lastIndex) })
  }

  /**
   * Tells the most up-to-date voter to campaign at once. Returns false when no other live voter has
   * the whole log.
   */
  handOver(): boolean {
    const best = this.#tracker.furthestVoter()
    if (best === null) return false
    if (this.#tracker.progress.get(best)?.matchIndex !== this.#log.lastIndex) return false
    this.#send(best, { type: 'timeoutNow', term: this.#term })
    return true
  }

  /**
   * Offers the newest snapshot. Repeated after each heartbeat response until the follower answers:
   * an offer may be lost or outdated.
   */
  #offerSnapshot(peer: PeerId, progress: Progress): void {
    const snapshot = this.#snapshot()
    invariant(snapshot !== null, 'the log was compacted without a snapshot')
    const { id, sizeBytes, checksum } = snapshot
    this.#send(peer, {
      type: 'installSnapshot',
      term: this.#term,
      lastIncludedIndex: id.index,
      lastIncludedTerm: id.term,
      sizeBytes,
      checksum,
    })
    progress.offered()
  }

  #tryTransfer(): void {
    const transfer = this.#transfer
    if (transfer === null || transfer.sent) return
    const progress = this.#tracker.progress.get(transfer.target)
    if (progress?.matchIndex !== this.#log.lastIndex) return
    transfer.sent = true
    this.#send(transfer.target, { type: 'timeoutNow', term: this.#term })
  }

  #startReadRound(): void {
    if (this.#reads.underWay || this.#reads.waitingCount === 0 || !this.termCommitted) return
    const { commitIndex } = this.#log
    this.#reads.start(commitIndex, this.#delegations.above(commitIndex))
    this.#broadcastHeartbeat()
    this.#confirmReads()
  }

  #confirmReads(): void {
    if (!this.#reads.underWay || !this.#tracker.quorumAnswered(this.#reads.round)) return
    if (this.#log.commitIndex < this.#reads.index)
      return mark('reads: a round waits for a delegated entry')
    // `sendDue` starts the next round: reads that arrive later in this turn join it.
    this.#readsReady.push(...this.#reads.confirm())
    for (const progress of this.#tracker.progress.values()) {
      progress.isSpareForReads = progress.readRound < this.#reads.round
    }
  }
}

function payloadBytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.payload.length
  return bytes
}
