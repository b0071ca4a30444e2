/**
 * The only driver: performs the effects that founding and replica ask for and feeds the results back. Callbacks, no promises: the
 * simulator drives it too. It must never decide anything about consensus, and never report a save that is not durable.
 *
 * All inputs of one turn of the event loop are taken in first; then, once, the effects are drained: that is the group commit.
 * A follower does not wait for that when its save ends: it answers, and starts the next save (`Raft.urgent`).
 */

import { compacted, type ErrorBody, errorBody, type WatchCursor } from '../../protocol/protocol.ts'
import type { FoundingOptions } from '../founding/founding.ts'
import { AUTOPILOT_ALARMS } from '../members/autopilot.ts'
import {
  beyondThisBuild,
  FEATURE_LEVEL,
  featureLevelOf,
  framesFor,
  raiseFeatureLevel,
} from '../members/feature-level.ts'
import type { ClientAccess } from '../members/member-secret.ts'
import type { Arrival, Meter } from '../metrics/meter.ts'
import type { Readings } from '../metrics/report.ts'
import { LIMITS, tickMsFor } from '../options/config.ts'
import { newestRecord } from '../raft/configuration.ts'
import { Random } from '../raft/random.ts'
import type { Save } from '../raft/ready.ts'
import {
  type ConfigurationRecord,
  type PeerId,
  type PeerIdentity,
  peerIdOf,
  type Term,
} from '../raft/types.ts'
import type { AutopilotDefaults } from '../replica/autopilot-driver.ts'
import type { LeaderView } from '../replica/leader-view.ts'
import { PassingMap } from '../replica/passing-map.ts'
import { Replica, type ReplicaOptions } from '../replica/replica.ts'
import type { UrgentEffects } from '../replica/replica-effects.ts'
import { Watches } from '../replica/watch-history.ts'
import type {
  Alarm,
  Backup,
  CommandRun,
  LeaderInfo,
  NodeStatus,
  Service,
  ServiceAnswer,
  ServiceRequest,
  WatchRead,
} from '../service.ts'
import { backupAfterRead } from '../snapshots/snapshot-backup.ts'
import { type Restored, SnapshotDriver } from '../snapshots/snapshot-driver.ts'
import { AppliedState, type AppliedStateOptions } from '../state/applied-state.ts'
import type { StateMachine } from '../state/machine.ts'
import { refuseNewerData } from '../storage/data-level.ts'
import { type Identity, noteFeatureLevel } from '../storage/identity.ts'
import type { SnapshotStorage } from '../storage/snapshots.ts'
import { type LogStorage, StorageError } from '../storage/storage.ts'
import type { MemberStreams } from '../transport/member-streams.ts'
import type { Link, PeerFrame, Transport, TransportEvents } from '../transport/transport.ts'
import { Admission } from './admission.ts'
import { Alarms } from './alarms.ts'
import { FoundingDriver, type LogStart } from './founding-driver.ts'
import { HeldAppends } from './held-appends.ts'
import { LeaderContact } from './leader-contact.ts'
import { LogLoader } from './log-loader.ts'
import { type Gauges, MemberReports } from './member-reports.ts'
import { MemberVerbs } from './member-verbs.ts'
import { CLOSED_BY_US, MemberMemory, PeerBook } from './peer-book.ts'
import { QuorumWatch } from './quorum-watch.ts'
import { buildStatus, leaderInfo, type StatusParts, whyNotReady } from './status.ts'

export { REMOVED } from './admission.ts'

export interface RuntimeParts {
  readonly identity: Identity
  readonly transport: Transport
  /** `create`: an empty log in place of whatever an unfinished founding left. Throws StorageError. */
  readonly openLog: (how: 'create' | 'open') => LogStorage
  /** Throws StorageError. */
  readonly openSnapshots: () => SnapshotStorage
  /** Between members, for the program around the node. */
  readonly streams?: Pick<MemberStreams, 'receive' | 'linkDown'>
  readonly machine: StateMachine
  /** What the settings of the cluster call the machine. Absent: nothing, as with the key-value store. */
  readonly machineName?: string | null
  readonly founding: Omit<FoundingOptions, 'self' | 'record'>
  readonly urls: () => readonly string[]
  readonly heartbeatMs: number
  readonly electionMs: number
  /** The simulator passes small limits, so that batches split and windows fill. */
  readonly limits?: Partial<RuntimeLimits>
  readonly seed: number
  /** Used where the cluster's settings say nothing. Null: members change only on request. */
  readonly autopilot: AutopilotDefaults | null
  /** Runs `run` when the inputs of this turn are in. */
  readonly defer: (run: () => void) => void
  /** Calls `run` in about `delayMs`, behind everything that has come in by then; the returned function cancels. */
  readonly wakeIn: (delayMs: number, run: () => void) => () => void
  /** Called once a turn before the effects are drained: a tick that is nearly due may ride along. */
  readonly turn: () => void
  /** Monotonic, ms. No rule of consensus depends on it. */
  readonly nowMs: () => number
  readonly wallClock: () => Date
  /** The alarm text about this node's certificate; null when it is valid. Absent without TLS. */
  readonly certificateProblem?: () => string | null
  readonly log: (level: 'debug' | 'info' | 'warn' | 'error', event: string, fields?: object) => void
  /** Ends the process. */
  readonly fatal: (code: string, message: string) => void
  /** The invitation that this node was started with: 32 hex digits. */
  readonly invitation?: string | null
  /** `Runtime.clientAccess` has changed. */
  readonly accessChanged?: () => void
  readonly admin: (name: string, args: unknown) => Promise<unknown>
  readonly shown: Pick<StatusParts, 'version' | 'runtime' | 'topic'>
  /** Both are absent in the simulator, which measures nothing. */
  readonly meter?: Meter
  readonly report?: (readings: Readings) => string
  /** Of the data directory's disk. Null or absent: unknown. */
  readonly freeBytes?: () => number | null
  /** Absent: this node neither sends nor keeps reports. */
  readonly gauges?: Gauges
}

/** Requests that came together. */
interface Asked {
  readonly first: ServiceRequest | undefined
  readonly answer: (position: number, answer: ServiceAnswer) => void
  /** How many have no answer. */
  left: number
  /** Null: they are no writes, or nothing is measured. */
  readonly arrival: Arrival | null
}

export class Runtime implements Service, TransportEvents {
  readonly #parts: RuntimeParts
  readonly #self: PeerIdentity
  readonly #founding: FoundingDriver
  readonly #peers: PeerBook
  readonly #alarms: Alarms
  /** The alarms of the leader's autopilot, while another node leads. */
  readonly #leaderAlarms: Alarms
  #leaderView: LeaderView | null = null
  readonly #admission: Admission
  readonly #members: MemberMemory
  readonly #verbs: MemberVerbs
  /** As clients were last told. */
  #leader: LeaderInfo = { leaderId: null, leaderUrl: null, term: 0 }
  /** What `#leader` was made from; null when an address may have changed since. */
  #leaderSeen: { readonly peer: PeerId | null; readonly term: Term } | null = null
  readonly #leaderListeners = new Set<(leader: LeaderInfo) => void>()
  readonly #quorum: QuorumWatch
  readonly #reports: MemberReports | null
  readonly #startedMs: number
  readonly #limits: RuntimeLimits
  #replica: Replica | null = null
  #logStorage: LogStorage | null = null
  #loader: LogLoader | null = null
  #contact: LeaderContact | null = null
  #snapshots: SnapshotDriver | null = null
  /** By request id. */
  readonly #answers = new PassingMap<number, Asked>()
  #nextRequestId = 1
  readonly #held = new Map<PeerId, HeldAppends>()
  readonly #watches = new Watches()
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
    this.#alarms = new Alarms({
      announce: (alarm: Alarm) => log('error', 'alarm.raised', { ...alarm }),
      now: parts.wallClock,
    })
    this.#leaderAlarms = new Alarms({ announce: () => {}, now: parts.wallClock })
    this.#quorum = new QuorumWatch(parts, { alarms: this.#alarms, peers: this.#peers })
    this.#reports = this.#makeReports()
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
      founded: (storage, first) => {
        this.#becomeMember(storage, first)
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
      failed: (reason) => log('warn', 'identity.not-updated', { reason }),
    })
    this.#verbs = new MemberVerbs({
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
      ownRemoval: this.#verbs.ownRemoval,
      clusterId: () => this.clusterId,
      replica: () => this.#replica,
      send: (to, frames) => this.#sendTo(to, frames),
    })
    const { logCreated } = identity.record
    if (founding.bound?.how === 'joined' && !logCreated) this.#founding.createJoinersLog()
    else if (founding.bound !== null) {
      const storage = parts.openLog('open')
      this.#becomeMember(storage, storage.recovered)
    }
    this.#members.keep()
  }

  /** Null while blank. Read by the simulator's checks. */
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

  /** What clients must prove. */
  get clientAccess(): ClientAccess {
    return this.#admission.clientAccess
  }

  /** The replicated settings, null before there are any. */
  get settings(): Readonly<Record<string, unknown>> | null {
    return this.#replica?.committed?.settings ?? null
  }

  /** This node has a link to every member, so discovery may rest. */
  get meshed(): boolean {
    if (this.#replica === null) return false
    return this.#replica.raft.tracker.peers.every((peer) => this.#peers.linkTo(peer) !== null)
  }

  // --- inputs from the world --------------------------------------------------------------------------------------

  /** How often `tick` wants to be called, ms. */
  get tickMs(): number {
    return tickMsFor(this.#parts.heartbeatMs)
  }

  /** Called every `tickMs`, at most once a turn. */
  tick(elapsedMs: number): void {
    if (this.#closed) return
    this.#founding.tick(elapsedMs)
    this.#replica?.raft.roundTrip(this.#peers.rttMsMax)
    this.#replica?.tick()
    this.#snapshots?.tick()
    this.#loader?.tick()
    this.#admission.tick()
    this.#alarms.tick(this.#parts, this.#replica)
    this.#quorum.tick(this.#replica)
    if (this.#replica !== null) this.#reports?.tick(this.#replica)
    this.#watches.tick(elapsedMs)
    this.#contact?.tick(this.#watches.count > 0)
    // No change can come: the clients go to another node.
    if (this.#contact?.refusal) this.#watches.wakeAll()
    this.#wake()
  }

  /** Every discovery source has searched once; `pendingDials` hints are still being dialled (F9). */
  discoverySwept(pendingDials: number): void {
    this.#founding.discoverySwept(pendingDials)
  }

  linkUp(link: Link): void {
    const { hello } = link
    const { nodeKey, clusterId, name } = hello
    const peer = nodeKey.slice(0, 8)
    this.#parts.log('info', 'link.up', { peer, name, clusterId, carrier: 'direct' })
    this.#alarms.refusals.linked(nodeKey)
    const news = this.#peers.linkUp(link)
    this.#leaderSeen = null
    this.#founding.linkUp(nodeKey, hello)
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
    this.#parts.streams?.linkDown(link.hello)
    if (last) this.#founding.linkDown(nodeKey)
    const peer = peerIdOf(link.hello)
    // A link to the same key may remain and belong to another disk: then this peer is gone.
    if (!last && this.#peers.linkTo(peer) !== null) return
    this.#held.get(peer)?.drop()
    this.#held.delete(peer)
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
      return this.#reports?.hear(this.#replica?.memberOf(peer) ?? null, frame.body)
    } else this.#replica?.receive(peer, frame)
    this.#wake()
  }

  helloChanged(link: Link): void {
    const { nodeKey, clusterId } = link.hello
    if (clusterId !== null) this.#founding.belongs(nodeKey, clusterId)
    this.#admission.consider(link)
    this.#wake()
  }

  refused(info: Parameters<TransportEvents['refused']>[0]): void {
    const { nodeKey, ...fields } = info
    this.#parts.log('warn', 'link.refused', { ...fields, peer: nodeKey?.slice(0, 8) ?? null })
    this.#alarms.refusals.refused(info, this.#parts.nowMs())
  }

  oversized({ frame, bytes }: Parameters<TransportEvents['oversized']>[0]): void {
    const detail = `a ${frame} frame of ${bytes} bytes is larger than a link carries`
    this.#alarms.raise('frame-too-large', `${detail}; if this node led, it stepped down`)
    // The followers would get neither this Append nor the heartbeats with it.
    if (frame === 'raft') this.#replica?.raft.resign('frame-too-large')
    this.#wake()
  }

  // --- Service ------------------------------------------------------------------------------------------------------

  request(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): () => void {
    return this.#ask([request], (_position, given) => answer(given))
  }

  requestAll(
    { commands, decoded, timeoutMs }: CommandRun,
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
    const requestId = this.#nextRequestId++
    const arrival = this.#parts.meter?.asked(requests[0]) ?? null
    this.#answers.set(requestId, { first: requests[0], answer, left: requests.length, arrival })
    const waiting = requests.map((request, at) => replica.request(requestId, request, at))
    this.#wake()
    return () => {
      this.#answers.delete(requestId)
      for (const pending of waiting) replica.cancel(pending)
    }
  }

  readChanges(cursor: WatchCursor): WatchRead | ErrorBody {
    const replica = this.#replica
    if (this.#closed) return errorBody('closing', 'this node is stopping')
    if (replica === null || replica.committed === null) {
      return errorBody('not-founded', this.readiness().reason)
    }
    const { keyHistory, comparison } = replica
    if (keyHistory === null) return errorBody('bad-request', 'this state machine cannot be watched')
    if (comparison.quarantined) {
      return errorBody('no-leader', comparison.alarm ?? 'this node is in quarantine')
    }
    const read = this.#watches.read(keyHistory, cursor)
    if (read === null) return compacted(cursor.from, keyHistory.firstRevision)
    return read.isIdle ? (this.#contact?.refusal ?? read) : read
  }

  awaitChange(cursor: WatchCursor, wake: (from: number) => void): (() => void) | null {
    return this.#watches.wait(cursor, wake)
  }

  status(): NodeStatus {
    const status = buildStatus(this.#statusParts())
    return this.#reports === null ? status : Object.assign(status, { reports: this.#reports.list })
  }

  metrics(): string {
    const writes = [...this.#answers.values()].filter(({ arrival }) => arrival !== null)
    const readings = {
      status: this.status(),
      isReady: this.readiness().ready,
      pendingWrites: writes.reduce((sum, { left }) => sum + left, 0),
      watchers: this.#watches.count,
      links: this.#parts.transport.links.length,
      revision: this.#replica?.keyHistory?.revision ?? null,
      counts: this.#replica?.counts ?? null,
    }
    return this.#parts.report?.(readings) ?? ''
  }

  readiness(): { ready: boolean; reason: string } {
    if (this.#closed) return { ready: false, reason: 'this node is stopping' }
    const blank = { isLoading: this.#snapshots !== null, clusterId: this.clusterId }
    const reason = whyNotReady(this.#replica ?? { ...blank, founding: this.#founding.status })
    return { ready: reason === null, reason: reason ?? 'ok' }
  }

  leader(): LeaderInfo {
    return this.#leader
  }

  onLeaderChange(changed: (leader: LeaderInfo) => void): () => void {
    this.#leaderListeners.add(changed)
    return () => {
      this.#leaderListeners.delete(changed)
    }
  }

  lagMs(): number | null {
    const ticks = this.#replica?.lagTicks ?? null
    return ticks === null ? null : ticks * this.tickMs
  }

  revision(): number {
    return this.#replica?.keyHistory?.revision ?? 0
  }

  timeMoves(): number {
    return this.#replica?.logTime.moves ?? 0
  }

  admin(name: string, args: unknown): Promise<unknown> {
    if (name === 'token')
      return this.#verbs.untilRenewed().then(() => this.#parts.admin(name, args))
    return this.#verbs.run(name, args) ?? this.#parts.admin(name, args)
  }

  backup(answer: (backup: Backup | ErrorBody) => void): () => void {
    const begin = (): (() => void) => {
      this.#wake()
      return this.#snapshots?.backup(answer) ?? (() => {})
    }
    return backupAfterRead((request, given) => this.request(request, given), begin, answer)
  }

  // --- stopping -----------------------------------------------------------------------------------------------------

  /** Asks the best follower to take over. False when there is nothing to hand over. */
  handOver(): boolean {
    if (this.#closed) return false
    const begun = this.#replica?.handOver() ?? false
    this.#wake()
    return begun
  }

  /** After an exception the state may be half changed: nothing of it leaves this node any more. Only `close` may follow. */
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
      this.#watches.wakeAll()
      this.#cancelWake()
    }
    this.#snapshots?.close()
    if (this.#logStorage === null) done()
    else this.#logStorage.close(done)
  }

  // --- driving ------------------------------------------------------------------------------------------------------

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
    // In front of the writes of this turn: the first ones after an upgrade get the corrected behaviour too.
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
      this.#parts.log(this.#quorum.levelOf(event, fields, level), event, fields)
      if (event === 'config.changed') this.#configurationChanged()
      if (event === 'member.regressed') this.#alarms.regressed(fields)
    }
    for (const { requestId, position, answer } of answers) {
      const asked = this.#answers.get(requestId)
      if (asked === undefined) continue
      if (--asked.left === 0) this.#answers.delete(requestId)
      if (asked.arrival !== null) meter?.answered(asked.arrival, answer)
      else if (answer.ok) meter?.served(asked.first)
      asked.answer(position, answer)
    }
    if (replica.keyHistory !== null) this.#watches.applied(replica.keyHistory)
    this.#alarms.show('divergence', replica.comparison.alarm)
    this.#alarms.show('quota', replica.quota.takeAlarm())
    this.#tellLeader(replica)
    if (wakeInMs !== null) this.#wakeReplica(replica, wakeInMs)
    if (more) this.#wake()
  }

  /** A follower's status shows the leader's alarms too. */
  #noteLeaderView(view: LeaderView | null): void {
    if (view === this.#leaderView) return
    this.#leaderView = view
    const alarms = view?.alarms ?? []
    const known = AUTOPILOT_ALARMS.flatMap((kind) => alarms.filter((one) => one.kind === kind))
    this.#leaderAlarms.replace(AUTOPILOT_ALARMS, known)
  }

  /** Runs in every turn, and most turns change nothing here. */
  #tellLeader(replica: Replica): void {
    const { leader: peer, term } = replica.raft
    if (this.#leaderSeen?.peer === peer && this.#leaderSeen.term === term) return
    this.#leaderSeen = { peer, term }
    const before = this.#leader
    const leader = leaderInfo(
      { ownUrl: this.#parts.urls()[0] ?? null, peers: this.#peers },
      replica,
    )
    const { leaderId, leaderUrl } = leader
    if (leaderId === before.leaderId && leaderUrl === before.leaderUrl && term === before.term)
      return
    this.#leader = leader
    for (const listener of this.#leaderListeners) listener(leader)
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
    for (const [peer, list] of frames) this.#heldFor(peer).send(list, replica.raft.isSpare(peer))
    if (save !== null) this.#save(replica, save)
  }

  #heldFor(peer: PeerId): HeldAppends {
    let held = this.#held.get(peer)
    if (held === undefined) {
      held = new HeldAppends(this.#parts, (frames) => {
        if (!this.#closed) this.#sendTo(peer, frames)
      })
      this.#held.set(peer, held)
    }
    return held
  }

  #sendTo(peer: PeerId, frames: readonly PeerFrame[]): void {
    const link = this.#peers.linkTo(peer)
    if (link === null) return
    this.#parts.transport.send(link.hello, framesFor(link.hello.featureLevel, frames))
  }

  #save(replica: Replica, batch: Save): void {
    const done = (error: StorageError | null): void => {
      if (error === null) {
        this.#parts.meter?.saved(batch)
        this.#alarms.clear('disk-full')
        replica.saved()
        this.#snapshots?.saved(batch)
        this.#drainUrgent(replica)
      } else if (error.code === 'disk-full') {
        this.#alarms.raise('disk-full', 'the disk has no room; writes are refused until there is')
        replica.saveFailed()
      } else {
        this.#parts.fatal(error.code, error.message)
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

  // --- membership -----------------------------------------------------------------------------------------------------

  /** The core starts when the snapshot of its log is loaded. Raft messages that arrive before are dropped. */
  #becomeMember(storage: LogStorage, start: LogStart): void {
    const { machine, log } = this.#parts
    this.#logStorage = storage
    if (storage.recovered.tornTailCut) log('warn', 'log.torn-tail-cut', {})
    const files = this.#parts.openSnapshots()
    const record = newestRecord(storage.recovered.entries, files.newest)
    refuseNewerData(featureLevelOf(record), 'The log')
    const otherMachine = this.#otherMachineIn(record)
    if (otherMachine !== null) throw new StorageError('wrong-machine', otherMachine)
    this.#admission.recovered(record)
    const snapshots = new SnapshotDriver({
      storage: files,
      logStorage: storage,
      clusterId: this.clusterId as string,
      limits: this.#limits,
      tickMs: this.tickMs,
      freeBytes: () => this.#parts.freeBytes?.() ?? null,
      restorer: (use) => AppliedState.restorer(appliedOptions(machine, this.#limits), use),
      alarms: this.#alarms,
      send: (to, frames) => this.#sendTo(to, frames),
      wake: () => this.#wake(),
      note: log,
      fatal: this.#parts.fatal,
    })
    this.#snapshots = snapshots
    snapshots.restore((restored) => {
      const { electionMs, heartbeatMs, seed, autopilot } = this.#parts
      const settings = { self: this.#self, machine, electionMs, heartbeatMs, seed, autopilot }
      const options = replicaOptions(settings, this.#limits, start, restored)
      this.#replica = new Replica(options)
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

  /** Why this node must not apply the log of the cluster: its state would be another one. Null: it may. */
  #otherMachineIn(record: ConfigurationRecord | null): string | null {
    const own = this.#parts.machineName ?? null
    const theirs = record?.settings.machine ?? null
    return record === null || theirs === own ? null : anotherMachine(theirs, own)
  }

  #configurationChanged(): void {
    const record = this.#replica?.committed ?? null
    const otherMachine = this.#otherMachineIn(record)
    if (otherMachine !== null) this.#parts.fatal('wrong-machine', otherMachine)
    this.#parts.transport.requireLevel(featureLevelOf(record))
    const tooNew = beyondThisBuild(record)
    if (tooNew !== null) this.#parts.fatal('version', tooNew)
    this.#leaderSeen = null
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
      snapshotBytes: () => this.#snapshots?.progress.bytes ?? 0,
      send: (to, frames) => this.#sendTo(to, frames),
    })
  }

  #statusParts(): StatusParts {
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
      replica: this.#replica,
      snapshot: this.#snapshots?.progress ?? null,
      ...this.#parts.shown,
    }
  }
}

// --- what a replica is made from ------------------------------------------------------------------------------------------

/** The election timeout has at least this many heartbeats, as config.ts demands. Rounding to ticks could leave fewer. */
const HEARTBEATS_MIN = 3

/** Each as in limits.ts. */
export type RuntimeLimits = Record<keyof typeof LIMITS, number> &
  Partial<Record<'sessionTtlMs' | 'keyTtlMs', number>>

export interface ReplicaSettings
  extends Pick<RuntimeParts, 'machine' | 'electionMs' | 'heartbeatMs' | 'seed' | 'autopilot'> {
  readonly self: PeerIdentity
}

export function replicaOptions(
  { self, machine, seed, autopilot, ...flags }: ReplicaSettings,
  limits: RuntimeLimits,
  { hardState, base, entries }: LogStart,
  { snapshot, applied }: Restored,
): ReplicaOptions {
  // The length of a tick follows this node's flag. The number of ticks follows the settings of the cluster.
  const tickMs = tickMsFor(flags.heartbeatMs)
  // If the configuration never commits, wrong times do no harm until the next start.
  const settings =
    newestRecord(entries, null)?.settings ?? snapshot?.configuration.record.settings ?? {}
  const heartbeatMs = positive(settings.heartbeatMs) ?? flags.heartbeatMs
  const electionMs = positive(settings.electionMs) ?? flags.electionMs
  const heartbeatTicks = Math.max(1, Math.round(heartbeatMs / tickMs))
  return {
    raft: {
      self: peerIdOf(self),
      tickMs,
      hardState,
      base: base ?? { term: 0, index: 0 },
      entries,
      snapshot,
      electionTicks: Math.max(Math.ceil(electionMs / tickMs), HEARTBEATS_MIN * heartbeatTicks),
      heartbeatTicks,
      random: new Random(seed),
      window: { messagesMax: limits.inflightAppendsMax, bytesMax: limits.inflightBytesMax },
      appendBytesMax: limits.appendBytesMax,
      saveBytesMax: limits.maxSaveBytes,
      uncommittedBytesMax: limits.unsavedBytesMax,
      appliedBytesMax: limits.appliedBytesMax,
      applyCountMax: limits.applyCountMax,
    },
    applied,
    autopilot,
    tickMs,
    pendingRequestsMax: limits.pendingRequestsMax,
    pendingRequestBytesMax: limits.pendingRequestBytesMax,
    leaderViewTicks: Math.ceil(limits.leaderViewMs / tickMs),
    ...appliedOptions(machine, limits),
  }
}

function anotherMachine(theirs: unknown, own: string | null): string {
  const [cluster, node] = [theirs, own].map((name) =>
    name === null ? 'the key-value store' : `the state machine "${name}"`,
  )
  return (
    `The cluster runs ${cluster}, and this node ${node}. ` +
    'Start it with the same one: --machine FILE, --machine-exec CMD, or `machine` of createNode.'
  )
}

function positive(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) && value > 0 ? value : null
}

export function appliedOptions(machine: StateMachine, limits: RuntimeLimits): AppliedStateOptions {
  const { hashEveryEntries, hashesKept, sessionTtlMs, keyTtlMs } = limits
  return { machine, hashEveryEntries, hashesKept, sessionTtlMs, keyTtlMs }
}
