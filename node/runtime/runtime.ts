/**
 * The only driver of the pure logic: performs the effects that founding and the replica ask for and
 * feeds the results back. Callbacks, no promises: the simulator drives it too. It must never decide
 * anything about consensus, and never report a save that is not durable.
 *
 * All inputs of one turn of the event loop are taken in first; then, once, the effects are drained:
 * that is the group commit. A follower does not wait for the end of the turn when its save
 * completes: it answers the leader and starts the next save at once (`Raft.urgent`).
 */

import { messageIn, plain, plainFields } from '../../base/pure/advice.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { LIMITS, tickMsFor } from '../../options/config.ts'
import { bufferShareOf, mayHold } from '../../options/memory.ts'
import { receivedText } from '../../protocol/advice.ts'
import type { NoteChange } from '../../protocol/notes.ts'
import {
  type ClaimRequest,
  type ClaimStatus,
  compacted,
  type ErrorBody,
  errorBody,
  type WatchCursor,
} from '../../protocol/protocol.ts'
import { AUTOPILOT_ALARMS } from '../members/autopilot.ts'
import { encodeChangeRequest } from '../members/change-request.ts'
import {
  beyondThisBuild,
  FEATURE_LEVEL,
  featureLevelOf,
  raiseFeatureLevel,
} from '../members/feature-level.ts'
import type { ClientAccess } from '../members/member-secret.ts'
import { newestRecord } from '../raft/configuration.ts'
import type { Save } from '../raft/ready.ts'
import { type PeerId, type PeerIdentity, peerIdOf } from '../raft/types.ts'
import { ClaimWaiters } from '../replica/claim-waiters.ts'
import type { LeaderView } from '../replica/leader-view.ts'
import { Replica } from '../replica/replica.ts'
import type { UrgentEffects } from '../replica/replica-effects.ts'
import { Watches } from '../replica/watch-history.ts'
import type {
  Alarm,
  Backup,
  CommandBatch,
  LeaderInfo,
  LongRead,
  NodeStatus,
  Service,
  ServiceAnswer,
  ServiceRequest,
  UserDirectory,
  Watched,
  WatchRead,
  WatchScope,
} from '../service.ts'
import { backupAfterRead, completedBackup } from '../snapshots/snapshot-backup.ts'
import { type PurgeNeed, SnapshotDriver } from '../snapshots/snapshot-driver.ts'
import { AppliedState, type StateRestorer } from '../state/applied-state.ts'
import type { ChangeHistory } from '../state/machine.ts'
import { refuseNewerData } from '../storage/data-level.ts'
import { noteFeatureLevel } from '../storage/identity.ts'
import type { LogStorage } from '../storage/storage.ts'
import type { Link, PeerFrame, Refusal, TransportEvents } from '../transport/transport.ts'
import { Admission } from './admission.ts'
import { FoundingDriver, type LogStart } from './founding-driver.ts'
import { heartbeatIn } from './held-appends.ts'
import { LeaderNews } from './leader-news.ts'
import { LeaderPlacement } from './leader-placement.ts'
import { LogLoader } from './log-loader.ts'
import { MemberAdmin } from './member-admin.ts'
import { MemoryBudget } from './memory-budget.ts'
import { Alarms } from './monitors/alarms.ts'
import { LeaderContact } from './monitors/leader-contact.ts'
import { describeLostQuorum, LostQuorumNews } from './monitors/lost-quorum.ts'
import { MemberReports } from './monitors/member-reports.ts'
import { shortageText } from './monitors/memory-shortage.ts'
import { OwnCopy } from './monitors/own-copy.ts'
import { OwnSuccessor } from './monitors/own-successor.ts'
import { QuorumMonitor } from './monitors/quorum-monitor.ts'
import { ReachMonitor } from './monitors/reach-monitor.ts'
import { OpenRequests } from './open-requests.ts'
import { otherMachineIn } from './other-machine.ts'
import type { RuntimeLimits, RuntimeParts } from './parts.ts'
import { CLOSED_BY_US, MemberMemory, PeerBook } from './peer-book.ts'
import { PeerSender } from './peer-sender.ts'
import { appliedOptions, replicaOptions } from './replica-options.ts'
import { SideFiles } from './side-files.ts'
import { buildStatus, type StatusParts, whyNotReady } from './status.ts'

const NO_NOTES = {}

export class Runtime implements Service, TransportEvents {
  /** How many links have come up since the start. */
  linksMade = 0
  readonly sideFiles: SideFiles
  readonly #parts: RuntimeParts
  readonly #self: PeerIdentity
  readonly #founding: FoundingDriver
  readonly #peers: PeerBook
  readonly #alarms: Alarms
  /**
   * While another node leads, the alarms of its autopilot, which makes the automatic membership
   * changes.
   */
  readonly #leaderAlarms: Alarms
  #leaderView: LeaderView | null = null
  readonly #admission: Admission
  readonly #members: MemberMemory
  readonly #memberAdmin: MemberAdmin
  readonly #leaderNews: LeaderNews
  readonly #quorum: QuorumMonitor
  readonly #quorumNews: LostQuorumNews
  readonly #copy: OwnCopy
  readonly #successor: OwnSuccessor
  readonly #reports: MemberReports | null
  readonly #budget: MemoryBudget | undefined
  readonly #placement = new LeaderPlacement()
  readonly #reach: ReachMonitor | null
  readonly #startedMs: number
  readonly #limits: RuntimeLimits
  #replica: Replica | null = null
  #electionMs: number | undefined
  #logStorage: LogStorage | null = null
  #loader: LogLoader | null = null
  #contact: LeaderContact | null = null
  #snapshots: SnapshotDriver | null = null
  readonly #requests: OpenRequests
  readonly #sender: PeerSender
  readonly #watches = new Watches()
  readonly #claimWaiters = new ClaimWaiters()
  /** The callbacks of `isReadable` that wait for the end of a large entry. */
  readonly #pausedReaders = new Set<() => void>()
  /**
   * The read round of the last heartbeat received. The leader begins a new round to confirm its
   * leadership for linearizable reads.
   */
  #readRound = 0
  #usersSerial = 0
  #usersChanged = (): void => {}
  #isLogFull = false
  #draining = false
  #cancelWake = (): void => {}
  #closed = false

  constructor(parts: RuntimeParts) {
    const { identity, log } = parts
    const { publicKey, storageId, name, founding, members } = identity.record
    this.#parts = parts
    this.#limits = Object.assign({}, LIMITS, parts.limits)
    this.#self = { nodeKey: publicKey, storageId }
    this.#startedMs = parts.nowMs()
    this.#peers = new PeerBook(members)
    this.#sender = new PeerSender(parts, this.#peers, () => this.#closed)
    this.#requests = new OpenRequests(parts.meter)
    this.#leaderNews = new LeaderNews(this.#peers, parts.urls)
    this.#alarms = new Alarms({
      announce: ({ kind, detail, commands, since }: Alarm) =>
        log(
          'error',
          'alarm.raised',
          plainFields({ kind, detail: receivedText(detail, commands), since }),
        ),
      now: parts.wallClock,
    })
    this.#leaderAlarms = new Alarms({ announce: () => {}, now: parts.wallClock })
    this.sideFiles = new SideFiles(parts)
    this.#copy = new OwnCopy({ ...parts, alarms: this.#alarms, sideFiles: this.sideFiles })
    this.#quorum = new QuorumMonitor(parts, {
      alarms: this.#alarms,
      peers: this.#peers,
      describe: (replica) => describeLostQuorum(replica, this.#peers, this.#reports?.list ?? []),
      reports: () => this.#reports?.list ?? [],
    })
    this.#quorumNews = new LostQuorumNews({
      alarms: this.#alarms,
      nowMs: parts.nowMs,
      send: (to, frames) => this.#sender.send(to, frames),
    })
    this.#successor = new OwnSuccessor({ node: parts, peers: this.#peers })
    this.#reports = this.#makeReports()
    this.#budget =
      parts.memory &&
      new MemoryBudget({
        record: () => this.#replica?.committed ?? null,
        reports: () => this.#reports?.list ?? [],
        catalogBytes: () => this.#replica?.keyHistory?.catalog?.table.bytes ?? 0,
        nowMs: parts.nowMs,
      })
    const { surroundings, nowMs } = parts
    const monitored = { name, nowMs, peers: this.#peers, alarms: this.#alarms }
    this.#reach =
      surroundings === undefined ? null : new ReachMonitor({ ...monitored, surroundings })
    this.#founding = new FoundingDriver({
      identity,
      transport: parts.transport,
      peers: this.#peers,
      alarms: this.#alarms,
      options: {
        featureLevel: FEATURE_LEVEL,
        record: founding,
        self: { nodeKey: publicKey, storageId, name, urls: parts.urls },
        ...parts.founding,
      },
      openLog: () => parts.openLog('create'),
      log: parts.log,
      fatal: parts.fatal,
      wake: () => this.#wake(),
      bound: () => this.#admission.showInvitation(),
      founded: (storage, first) => {
        this.#becomeMember(storage, first)
        // The core needs the round-trip time here, because the first election begins before the
        // first tick would pass it on.
        this.#replica?.raft.roundTrip(this.#peers.rttMsMax)
        this.#replica?.raft.founded()
      },
      joined: (storage, first) => this.#becomeMember(storage, first),
    })
    this.#members = new MemberMemory({
      self: this.#self,
      identity,
      transport: parts.transport,
      peers: this.#peers,
      urls: parts.urls,
      sideFiles: this.sideFiles,
    })
    this.#memberAdmin = new MemberAdmin({
      rekey: parts.rekey,
      request: (request, answer) => void this.request(request, answer),
      memberId: () => identity.record.memberId,
      noteLeaving: (leaving) => identity.update({ leaving }),
      config: () => this.#replica?.committedAt ?? null,
      randomId: parts.founding.randomId,
      wakeIn: parts.wakeIn,
    })
    this.#admission = new Admission({
      self: this.#self,
      node: parts,
      alarms: this.#alarms,
      ownRemoval: this.#memberAdmin.ownRemoval,
      clusterId: () => this.clusterId,
      replica: () => this.#replica,
      send: (to, frames) => this.#sender.send(to, frames),
    })
    const { logCreated } = identity.record
    if (founding.bound?.how === 'joined' && !logCreated) this.#founding.createJoinersLog()
    else if (founding.bound !== null) {
      const storage = parts.openLog('open')
      this.#becomeMember(storage, storage.recovered)
    }
    this.#members.keep()
  }

  /**
   * The replica, or null while this node is blank or still opens its log and snapshot. The
   * simulator's checks read it.
   */
  get replica(): Replica | null {
    return this.#replica
  }

  get clusterId(): string | null {
    return this.#parts.identity.record.clusterId
  }

  get term(): number {
    return this.#replica?.raft.term ?? 0
  }

  get isLeader(): boolean {
    return this.#replica?.raft.role === 'leader'
  }

  /** The secrets that clients must prove knowledge of. */
  get clientAccess(): ClientAccess {
    return this.#admission.clientAccess
  }

  get newestRecord(): Admission['newestRecord'] {
    return this.#admission.newestRecord
  }

  /** The replicated settings, null before there are any. */
  get settings(): Readonly<Record<string, unknown>> | null {
    return this.#replica?.committed?.settings ?? null
  }

  /** This node has a link to every member, so discovery may slow down. */
  get meshed(): boolean {
    if (this.#replica === null) return false
    return this.#replica.raft.tracker.peers.every((peer) => this.#peers.linkTo(peer) !== null)
  }

  // --- inputs from the world ---------------------------------------------------------------------

  /** How often `tick` wants to be called, ms. */
  get tickMs(): number {
    return tickMsFor(this.#parts.heartbeatMs)
  }

  /** Called every `tickMs`, at most once a turn. */
  tick(elapsedMs: number): void {
    if (this.#closed) return
    this.#founding.tick(elapsedMs)
    this.#replica?.raft.roundTrip(this.#peers.rttMsMax)
    if (this.#replica !== null && this.#successor.tick(this.#replica)) this.#replica.tick()
    this.#snapshots?.tick()
    this.#loader?.tick()
    this.#admission.tick()
    this.#copy.tick(this.#replica)
    this.sideFiles.tick()
    this.#showDiskFull()
    this.#parts.features?.showAlarms(this.#alarms)
    this.#alarms.tick(this.#parts, this.#replica)
    this.#reach?.tick(this.#replica?.committed?.configuration.members ?? [])
    const cause = this.#alarms.whyUnlinked
    this.#quorum.tick(this.#replica, cause === null ? this.#reach : { cause })
    this.#quorumNews.tick(this.#replica, this.#quorum.lost)
    if (this.#replica !== null && this.#reports?.tick(this.#replica)) {
      this.#reviewMemory(this.#replica)
      const reason = this.#placement.consider(
        this.#replica,
        this.#reports.list,
        this.#parts.nowMs(),
      )
      if (reason !== null) this.#parts.log('info', 'autopilot.decided', { reason })
    }
    const memory = this.#parts.memory?.()
    this.#replica?.keyHistory?.tick?.(elapsedMs, memory && bufferShareOf(memory.bytes))
    this.#stopIfOutgrown()
    this.#watches.tick(elapsedMs)
    this.#claimWaiters.tick(elapsedMs)
    this.#contact?.tick(this.#watches.count + this.#claimWaiters.count > 0)
    // If this node is cut off from the leader, end the long polls and let the clients move to
    // another node.
    if (this.#contact?.refusal) {
      this.#watches.wakeImpatient()
      this.#claimWaiters.wakeAll()
    }
    this.#wake()
  }

  /**
   * On the leader, updates the notes that record the members' memory and the state's limit
   * (memory-budget.ts). A change that fails is made again after this node's next health report.
   */
  #reviewMemory(replica: Replica): void {
    const change = this.#budget?.review(replica.quota.size.bytes)
    const { role, log, term } = replica.raft
    // A leader that still replays its log has only a part of the state, and would underestimate its
    // size.
    if (!change || role !== 'leader' || log.termAt(log.appliedIndex) !== term) return
    const body = encodeChangeRequest({ verb: 'access', access: { type: 'note', ...change } })
    this.request({ type: 'change', body, timeoutMs: this.#limits.leaderViewMs }, () => {})
  }

  /**
   * Stops a learner whose memory the state has outgrown, because the state's limit protects only
   * voters. This gives the operator a reason, which the kernel's OOM killer would not.
   */
  #stopIfOutgrown(): void {
    const memory = this.#parts.memory?.()
    if (memory === undefined || this.#replica?.raft.tracker.selfIsVoter !== false) return
    const bytes = this.#snapshots?.heldBytes ?? 0
    if (!mayHold(memory, bytes))
      this.#parts.fatal(
        'memory',
        `${shortageText('the state', bytes, memory)} Give it more memory.`,
      )
  }

  /**
   * Calls `connect` once the raised boot counter is on disk, since no peer may see it before
   * (rule 39). That is at once, unless the write fails.
   */
  whenStartCounted(connect: () => void): void {
    const { identity } = this.#parts
    this.sideFiles.write('the count of starts', () => {
      if (identity.isStartPending === true) identity.update({})
      connect()
    })
  }

  /**
   * Called once every discovery source has searched. `pendingDials` counts the found addresses
   * still being dialled (founding rule F9).
   */
  discoverySwept(pendingDials: number): void {
    this.#founding.discoverySwept(pendingDials)
    this.#successor.discoverySwept(pendingDials)
  }

  linkUp(link: Link): void {
    const { hello } = link
    const { nodeKey, clusterId, name } = hello
    const peer = nodeKey.slice(0, 8)
    const relay = link.relayKey === null ? {} : { relay: link.relayKey.slice(0, 8) }
    this.#parts.log('info', 'link.up', { peer, name, clusterId, carrier: link.carrier, ...relay })
    this.linksMade++
    this.#alarms.refusals.linked(nodeKey, name)
    const news = this.#peers.linkUp(link)
    this.#founding.linkUp(nodeKey, hello)
    this.#greeted(link, news)
  }

  /** Handles a peer's hello. `news` is true when it names other addresses than the previous one. */
  #greeted(link: Link, news: boolean): void {
    this.#leaderNews.addressesChanged()
    this.#admission.consider(link)
    if (news && this.#replica?.memberOf(peerIdOf(link.hello)) != null) {
      this.#members.remember(this.#replica.committed)
    }
    this.#wake()
  }

  linkDown(link: Link, reason: string, last: boolean): void {
    const { nodeKey, name } = link.hello
    this.#parts.log('info', 'link.down', { peer: nodeKey.slice(0, 8), name, reason, last })
    this.#peers.linkDown(link)
    if (reason === 'moved') return
    this.#parts.streams?.linkDown(link.hello)
    if (last) this.#founding.linkDown(nodeKey)
    const peer = peerIdOf(link.hello)
    // A peer is a node key with a storageId. If only links with the same key and another storageId
    // remain, this peer is gone.
    if (!last && this.#peers.linkTo(peer) !== null) return
    this.#sender.linkDown(peer)
    this.#admission.linkDown(peer)
    this.#quorum.linkEnded(peer)
    this.#replica?.linkClosed(peer, CLOSED_BY_US.has(reason))
    this.#snapshots?.linkClosed(peer)
    this.#wake()
  }

  frame(link: Link, frame: PeerFrame): void {
    if (this.#closed) return
    const peer = this.#peers.peerOf(link)
    this.#contact?.hear(peer)
    if (frame.type === 'founding') this.#founding.receive(link, frame.body)
    else if (!this.#admission.admits(peer, frame)) return
    else if (frame.type === 'snapshotPull' || frame.type === 'snapshotChunk') {
      this.#snapshots?.receive(peer, frame)
    } else if (frame.type === 'stream') {
      this.#parts.streams?.receive(link.hello, frame)
    } else if (frame.type === 'report') {
      this.#copy.heardFrom(link.hello.nodeKey)
      this.#quorumNews.hear(this.#replica, frame.body)
      this.#reports?.hear(this.#replica?.memberOf(peer) ?? null, frame.body)
      return this.#budget?.refresh()
    } else if (this.#replica !== null && this.#receive(this.#replica, peer, frame)) return
    this.#wake()
  }

  /**
   * Passes a frame to the replica. A heartbeat of a new read round is answered at once, because a
   * read waits for it. Returns true only for such a heartbeat, if term and leader are unchanged and
   * no entry waits to be applied. Then no drain is needed.
   */
  #receive(replica: Replica, peer: PeerId, frame: PeerFrame): boolean {
    const { raft } = replica
    const { term, leader } = raft
    replica.receive(peer, frame)
    if (frame.type !== 'raft' || frame.message.type !== 'heartbeat') return false
    if (frame.message.readRound === this.#readRound) return false
    this.#readRound = frame.message.readRound
    if (raft.term !== term || raft.leader !== leader || leader !== peer) return false
    this.#drainUrgent(replica)
    return raft.log.appliedIndex === raft.log.commitIndex
  }

  helloChanged(link: Link): void {
    const { nodeKey, clusterId } = link.hello
    if (clusterId !== null) this.#founding.belongs(nodeKey, clusterId)
    this.#greeted(link, this.#peers.noteUrls(link))
  }

  refused(info: Refusal): void {
    const { nodeKey, ...fields } = info
    this.#parts.log('warn', 'link.refused', { ...fields, peer: nodeKey?.slice(0, 8) ?? null })
    this.#alarms.refusals.refused(info, this.#parts.nowMs())
    this.#reach?.refused(info)
    this.#copy.refused(info)
    this.#successor.refused(info)
  }

  oversized({ frame, bytes }: Parameters<TransportEvents['oversized']>[0]): void {
    const detail = `a ${frame} frame of ${bytes} bytes is larger than a link carries`
    this.#alarms.raise('frame-too-large', `${detail}; if this node led, it stepped down`)
    // A leader steps down, because its followers would get neither the oversized Append nor the
    // heartbeats sent with it.
    if (frame === 'raft') this.#replica?.raft.resign('frame-too-large')
    this.#wake()
  }

  // --- Service -----------------------------------------------------------------------------------

  request(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): () => void {
    return this.#ask([request], (_position, given) => answer(given))
  }

  requestAll(
    { commands, decoded, timeoutMs }: CommandBatch,
    answer: (position: number, answer: ServiceAnswer) => void,
  ): () => void {
    const requests = commands.map((command, at): ServiceRequest => {
      return { type: 'command', command, decoded: decoded?.[at], timeoutMs }
    })
    return this.#ask(requests, answer)
  }

  #ask(
    requests: readonly ServiceRequest[],
    answer: (position: number, answer: ServiceAnswer) => void,
  ): () => void {
    const replica = this.#replica
    if (replica === null || replica.committed === null || this.#closed) {
      const error = this.#closed
        ? errorBody('closing', 'this node is stopping')
        : errorBody('not-founded', this.readiness().reason)
      let wanted = true
      this.#parts.defer(() => {
        for (let at = 0; wanted && at < requests.length; at++) answer(at, { ok: false, error })
      })
      return () => {
        wanted = false
      }
    }
    const cancel = this.#requests.open(replica, requests, answer)
    this.#wake()
    return cancel
  }

  isReadable(resume: () => void): boolean {
    if (this.#closed || this.#replica?.isMidEntry !== true) return true
    this.#pausedReaders.add(resume)
    return false
  }

  #resumeReaders(): void {
    for (const resume of this.#pausedReaders) {
      this.#pausedReaders.delete(resume)
      resume()
    }
  }

  beginLongRead(query: Uint8Array): LongRead | null {
    return this.#replica?.beginLongRead(query) ?? null
  }

  readChanges(cursor: WatchCursor, scope?: WatchScope): WatchRead | ErrorBody {
    const history = this.#history()
    if ('code' in history) return history
    const read = this.#watches.read(history, cursor, scope)
    if (read === null)
      return compacted(cursor.from, history.oldestRevision ?? history.firstRevision)
    return read.isIdle && !scope?.isPatient ? (this.#contact?.refusal ?? read) : read
  }

  awaitChange(
    cursor: WatchCursor,
    wake: (from: number) => void,
    isPatient = false,
  ): (() => void) | null {
    return this.#watches.wait(cursor, wake, isPatient)
  }

  watched(): Watched | null {
    const history = this.#history()
    return 'code' in history ? null : { history, revision: this.#watches.revision }
  }

  readClaim(request: ClaimRequest): ClaimStatus | ErrorBody {
    const history = this.#history()
    if ('code' in history) return history
    // The entry that is being applied may still put the claim or end its lease, so the claim's
    // status is not known yet.
    if (this.#replica?.isMidEntry) return 'waiting'
    const status =
      history.claimStatusOf?.(request) ??
      errorBody(
        'bad-request',
        'this state machine has no locks: they need a cluster that runs the built-in key-value store',
      )
    return status === 'waiting' ? (this.#contact?.refusal ?? status) : status
  }

  awaitClaim(request: ClaimRequest, wake: () => void): (() => void) | null {
    // In the middle of an entry the claim's status is unknown, so the caller asks again right after
    // that entry.
    let isWanted = true
    if (this.isReadable(() => isWanted && wake())) return this.#claimWaiters.wait(request, wake)
    return () => {
      isWanted = false
    }
  }

  #history(): ChangeHistory | ErrorBody {
    const replica = this.#replica
    if (this.#closed) return errorBody('closing', 'this node is stopping')
    if (replica === null || replica.committed === null) {
      return errorBody('not-founded', this.readiness().reason)
    }
    const { keyHistory, comparison } = replica
    if (keyHistory === null)
      return errorBody(
        'bad-request',
        'this state machine cannot be watched: watches and locks need a history of changes, as the built-in key-value store has',
      )
    if (comparison.quarantined) {
      return errorBody('no-leader', comparison.alarm ?? 'this node is in quarantine')
    }
    return keyHistory
  }

  /** Returns the object catalog as far as this node has applied it, or why it must not be read. */
  catalog(): NonNullable<ChangeHistory['catalog']> | ErrorBody {
    const history = this.#history()
    if ('code' in history) return history
    return history.catalog ?? errorBody('no-leader', this.readiness().reason)
  }

  users(): UserDirectory | null {
    return this.#replica?.keyHistory?.users ?? null
  }

  onUsersChange(changed: () => void): void {
    this.#usersChanged = changed
  }

  /**
   * After a change of users, wakes every watch and lock waiter, so that its grant is checked again.
   */
  #noteUsers(): void {
    const serial = this.users()?.serial ?? 0
    if (serial === this.#usersSerial) return
    this.#usersSerial = serial
    this.#usersChanged()
    this.#watches.wakeAll()
    this.#claimWaiters.wakeAll()
  }

  /** Whether a save has failed on a full disk, and none has succeeded since. */
  get isLogFull(): boolean {
    return this.#isLogFull
  }

  status(): NodeStatus {
    const status = buildStatus(this.#statusParts())
    const { networkUsers = [] } = this.#parts
    if (networkUsers.length > 0) Object.assign(status, { networkUsers })
    if (this.#reports !== null) Object.assign(status, { reports: this.#reports.list })
    const lastLaunches = this.#reports?.lastLaunches ?? []
    if (lastLaunches.length > 0) Object.assign(status, { lastLaunches })
    return Object.assign(status, this.#parts.features?.status(status))
  }

  metrics(): string {
    const readings = {
      status: this.status(),
      isReady: this.readiness().ready,
      pendingWrites: this.#requests.pendingWrites,
      watchers: this.#watches.count,
      links: this.#parts.transport.links.map(({ carrier }) => carrier),
      relaying: this.#parts.transport.relaying,
      revision: this.#replica?.keyHistory?.revision ?? null,
      counts: this.#replica?.counts ?? null,
    }
    return this.#parts.report?.(readings) ?? ''
  }

  readiness(): { ready: boolean; reason: string } {
    if (this.#closed) return { ready: false, reason: 'this node is stopping' }
    const blank = { isLoading: this.#snapshots !== null, clusterId: this.clusterId }
    const reason =
      whyNotReady(
        this.#replica ?? {
          ...blank,
          founding: this.#founding.status,
          cause: this.#reach?.cause ?? null,
        },
        this.#quorumNews.heard,
      ) ??
      this.#parts.whyStarting?.() ??
      null
    return { ready: reason === null, reason: plain(reason ?? 'ok') }
  }

  leader(): LeaderInfo {
    return this.#leaderNews.leader
  }

  onLeaderChange(changed: (leader: LeaderInfo) => void): () => void {
    return this.#leaderNews.listen(changed)
  }

  lagMs(): number | null {
    const ticks = this.#replica?.lagTicks ?? null
    return ticks === null ? null : ticks * this.tickMs
  }

  revision(): number {
    if (this.#replica?.isMidEntry) return this.#watches.revision
    return this.#replica?.keyHistory?.revision ?? 0
  }

  timeMoves(): number {
    return this.#replica?.logTime.moves ?? 0
  }

  admin(name: string, args: unknown): Promise<unknown> {
    if (name === 'token')
      return this.#memberAdmin.untilRenewed().then(() => this.#parts.admin(name, args))
    const run = () => this.#memberAdmin.run(name, args) ?? this.#parts.admin(name, args)
    return this.#parts.features?.guard(name, args, run) ?? run()
  }

  /** The committed notes (protocol/notes.ts). */
  get notes(): Readonly<Record<string, string>> {
    return this.#replica?.committed?.access?.notes ?? NO_NOTES
  }

  setNote(change: NoteChange): Promise<void> {
    return this.#memberAdmin.setNote(change)
  }

  noteRekeyed(epoch: number): Promise<void> {
    return this.#memberAdmin.noteRekeyed(epoch)
  }

  backup(answer: (backup: Backup | ErrorBody) => void, isStateOnly = false): () => void {
    const { features } = this.#parts
    if (features && !isStateOnly)
      return completedBackup((given) => this.backup(given, true), features, answer)
    const begin = (): (() => void) => {
      this.#wake()
      return this.#snapshots?.backup(answer) ?? (() => {})
    }
    return backupAfterRead((request, given) => this.request(request, given), begin, answer)
  }

  /** See `SnapshotDriver.purge`. The node must be ready. */
  purge(): () => PurgeNeed {
    const advance = (this.#snapshots as SnapshotDriver).purge()
    return () => {
      this.#wake()
      return advance()
    }
  }

  /** Returns a restorer that only verifies the pieces of a snapshot. */
  stateChecker(): StateRestorer {
    return AppliedState.restorer(appliedOptions(this.#parts.machine, this.#limits), 'check')
  }

  // --- stopping ----------------------------------------------------------------------------------

  /**
   * Asks the voter with the longest log to take over. Returns false when no transfer has begun, as
   * on a node that does not lead.
   */
  handOver(): boolean {
    if (this.#closed) return false
    const begun = this.#replica?.handOver() ?? false
    this.#wake()
    return begun
  }

  /**
   * Stops all output after an exception, which may have left the state half changed. Only `close`
   * may follow.
   */
  halt(): void {
    this.#closed = true
    this.#cancelWake()
  }

  /** Answers the waiting requests, takes no more input, and waits for the save in flight. */
  close(done: () => void): void {
    if (!this.#closed) {
      this.#replica?.close()
      this.#drain()
      this.#closed = true
      this.#resumeReaders()
      this.#watches.wakeAll()
      this.#claimWaiters.wakeAll()
      this.#cancelWake()
    }
    this.#snapshots?.close()
    if (this.#logStorage === null) done()
    else this.#logStorage.close(done)
  }

  // --- driving -----------------------------------------------------------------------------------

  #wake(): void {
    if (this.#draining || this.#closed) return
    this.#draining = true
    this.#parts.defer(this.#turn)
  }

  readonly #turn = (): void => {
    if (!this.#closed) this.#parts.turn()
    this.#draining = false
    if (!this.#closed) this.#drain()
  }

  #drain(): void {
    this.#founding.drain()
    const replica = this.#replica
    if (replica === null) return
    // The feature level is raised before the writes of this turn, so that even the first writes
    // after an upgrade get the new level's behaviour.
    raiseFeatureLevel(replica, this.#peers)
    const { appliedIndex, commitIndex } = replica.raft.log
    if (appliedIndex < commitIndex) this.#drainUrgent(replica)
    const { meter } = this.#parts
    meter?.drainBegins(appliedIndex)
    const untilMs = this.#parts.nowMs() + this.#limits.applyMsMax
    const effects = replica.drain(() => this.#parts.nowMs() < untilMs)
    const { loads, offers, answers, events, alarms, wakeInMs, more } = effects
    meter?.drained(replica.raft.log.appliedIndex, answers.length > 0)
    this.#sendAndSave(replica, effects)
    for (const from of loads) this.#loader?.load(from)
    this.#snapshots?.step(offers)
    if (alarms !== null) this.#alarms.replace(AUTOPILOT_ALARMS, alarms)
    this.#noteLeaderView(replica.raft.role === 'leader' ? null : replica.view)
    for (const { event, level, fields } of events) {
      // Each start replays the earlier configurations, which are not logged again.
      if (event !== 'config.changed' || !replica.isOutdated(Number(fields.index)))
        this.#parts.log(this.#quorum.levelOf(event, fields, level), event, fields)
      if (event === 'config.changed') this.#configurationChanged()
      if (event === 'member.regressed') this.#alarms.regressed(fields)
    }
    this.#requests.answer(answers)
    if (replica.keyHistory !== null && !replica.isMidEntry) {
      this.#claimWaiters.applied(replica.keyHistory)
      this.#watches.applied(replica.keyHistory)
      this.#noteUsers()
      this.#resumeReaders()
    }
    this.#alarms.show('divergence', replica.comparison.alarm)
    this.#alarms.show('quota', replica.quota.takeAlarm())
    this.#leaderNews.tell(replica)
    if (wakeInMs !== null) this.#wakeReplica(replica, wakeInMs)
    if (more) this.#wake()
  }

  /** A follower's status shows the leader's alarms too. */
  #noteLeaderView(view: LeaderView | null): void {
    if (view === this.#leaderView) return
    this.#leaderView = view
    this.#leaderAlarms.replace(AUTOPILOT_ALARMS, view?.alarms ?? [])
  }

  #wakeReplica(replica: Replica, delayMs: number): void {
    this.#cancelWake()
    this.#cancelWake = this.#parts.wakeIn(delayMs, () => {
      if (this.#closed) return
      replica.raft.wake()
      this.#wake()
    })
  }

  #drainUrgent(replica: Replica): void {
    const urgent = this.#closed ? null : replica.drainUrgent()
    if (urgent !== null) this.#sendAndSave(replica, urgent)
  }

  #sendAndSave(replica: Replica, { frames, save }: UrgentEffects): void {
    for (const [peer, list] of frames) {
      const what = heartbeatIn(list) === null ? 'commit' : 'read'
      this.#sender.heldFor(peer).send(list, replica.raft.isSpare(peer, what))
    }
    if (save !== null) this.#save(replica, save)
  }

  #save(replica: Replica, batch: Save): void {
    const done = (error: StorageError | null): void => {
      if (error === null) {
        this.#parts.meter?.saved(batch)
        this.#showDiskFull(false)
        replica.saved()
        this.#snapshots?.saved(batch)
        this.#drainUrgent(replica)
      } else if (error.code === 'disk-full') {
        this.#showDiskFull(true)
        replica.saveFailed()
      } else {
        this.#parts.fatal(error.code, messageIn(error))
        return
      }
      this.#wake()
    }
    try {
      const level = featureLevelOf(replica.raft.log.configuration?.record ?? null)
      noteFeatureLevel(this.#parts.identity, level)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return this.#parts.defer(() => done(error))
    }
    this.#parts.meter?.saveBegins()
    this.#logStorage?.save(batch, done, () => replica.saveProgressed())
  }

  #showDiskFull(isLogFull = this.#isLogFull): void {
    this.#isLogFull = isLogFull
    const ofLog = 'the disk has no room; writes are refused until there is'
    this.#alarms.show('disk-full', isLogFull ? ofLog : this.sideFiles.alarm)
  }

  // --- membership --------------------------------------------------------------------------------

  /**
   * The core starts when the snapshot of its log is loaded. Raft messages that arrive before are
   * dropped.
   */
  #becomeMember(storage: LogStorage, start: LogStart): void {
    const { machine, log } = this.#parts
    this.#logStorage = storage
    if (storage.recovered.tornTailCut) log('warn', 'log.torn-tail-cut', {})
    const files = this.#parts.openSnapshots()
    const record = newestRecord(storage.recovered.entries, files.newest)
    refuseNewerData(featureLevelOf(record), 'The log')
    const otherMachine = otherMachineIn(record, this.#parts.machineName)
    if (otherMachine !== null) throw new StorageError('wrong-machine', otherMachine)
    this.#admission.recovered(record)
    const snapshots = new SnapshotDriver({
      storage: files,
      logStorage: storage,
      clusterId: this.clusterId as string,
      limits: this.#limits,
      tickMs: this.tickMs,
      freeBytes: () => this.#parts.freeBytes?.() ?? null,
      memory: this.#parts.memory,
      restorer: (use) => AppliedState.restorer(appliedOptions(machine, this.#limits), use),
      alarms: this.#alarms,
      send: (to, frames) => this.#sender.send(to, frames),
      wake: () => this.#wake(),
      note: log,
      fatal: this.#parts.fatal,
    })
    this.#snapshots = snapshots
    snapshots.restore((restored) => {
      const { electionMs, heartbeatMs, seed, autopilot } = this.#parts
      const settings = { self: this.#self, machine, electionMs, heartbeatMs, seed, autopilot }
      const options = replicaOptions(settings, this.#limits, start, restored)
      this.#electionMs = options.raft.electionTicks * options.raft.tickMs
      const roomTo = (peer: PeerId) => this.#peers.linkTo(peer)?.roomBytes ?? null
      const isDistant = (peer: PeerId) => this.#peers.linkTo(peer)?.isDistant === true
      const { nowMs } = this.#parts
      this.#replica = new Replica({ ...options, nowMs, memory: this.#budget, roomTo, isDistant })
      const parts = { replica: this.#replica, service: this, peers: this.#peers }
      this.#contact = new LeaderContact(parts, options.raft)
      storage.releaseRecovered()
      this.#loader = new LogLoader({
        raft: this.#replica.raft,
        storage,
        unreadable: (index, error) => snapshots.replaceUnreadable(index, error),
        wake: () => this.#wake(),
      })
      snapshots.attach(this.#replica)
      this.#wake()
    })
  }

  #configurationChanged(): void {
    const record = this.#replica?.committed ?? null
    const otherMachine = otherMachineIn(record, this.#parts.machineName)
    if (otherMachine !== null) this.#parts.fatal('wrong-machine', otherMachine)
    this.#parts.transport.requireLevel(featureLevelOf(record))
    const tooNew = beyondThisBuild(record)
    if (tooNew !== null) this.#parts.fatal('version', tooNew)
    this.#leaderNews.addressesChanged()
    this.#members.remember(record)
    this.#admission.configurationChanged()
  }

  #makeReports(): MemberReports | null {
    const { gauges, nowMs, wallClock } = this.#parts
    if (gauges === undefined) return null
    return new MemberReports({
      gauges,
      nowMs,
      wallClock,
      peers: this.#peers,
      alarms: this.#alarms,
      transferTo: (peer) => this.#snapshots?.transferTo(peer) ?? null,
      isLogFull: () => this.#isLogFull,
      snapshotBytes: () => this.#snapshots?.progress.bytes ?? 0,
      send: (to, frames) => this.#sender.send(to, frames),
    })
  }

  #statusParts(): StatusParts {
    const lostQuorum = this.#quorum.lost ?? this.#quorumNews.heard
    return {
      nodeId: this.#self.nodeKey,
      name: this.#parts.identity.record.name,
      machine: this.#parts.machineName ?? null,
      clusterId: this.clusterId,
      founding: this.clusterId === null ? this.#founding.status : null,
      alarms: [...this.#alarms.list, ...this.#leaderAlarms.list],
      uptimeMs: Math.round(this.#parts.nowMs() - this.#startedMs),
      ownUrl: this.#parts.urls()[0] ?? null,
      peers: this.#peers,
      budget: this.#budget,
      replica: this.#replica,
      snapshot: this.#snapshots?.progress ?? null,
      electionMs: this.#electionMs,
      ...(lostQuorum && { lostQuorum }),
      ...(this.#reach && { network: this.#reach.status }),
      ...this.#parts.shown,
    }
  }
}
