/**
 * Each member reports its health to the others: its alarms, links, disk, load and wall clock. So
 * the status of any node shows the faults of all. Its findings decide which alerts are sent, and
 * whether `service restart` may go on. No rule of consensus may depend on a report: it can be
 * stale, and a member may be wrong about itself.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import {
  flag,
  integer,
  listOf,
  objectOf,
  oneOf,
  optional,
  orNull,
  type Shape,
  text,
} from '../../../base/pure/shapes.ts'
import type { CommandSpan } from '../../../protocol/advice.ts'
import { REPORTED_FUNCTIONS_MAX, REPORTED_URL_CHARS_MAX } from '../../../protocol/host-ports.ts'
import { isLaunch, type LastLaunch } from '../../../protocol/launch.ts'
import type {
  Alarm,
  Durations,
  FunctionLoad,
  MemberBehind,
  MissingLink,
} from '../../../protocol/status.ts'
import type { PeerFrame } from '../../frames.ts'
import { AUTOPILOT_ALARMS } from '../../members/autopilot.ts'
import { MEMBERS_MAX } from '../../raft/configuration.ts'
import { type Member, type MemberId, type PeerId, peerIdOf } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { MemberReport } from '../../service.ts'
import type { DialProblem } from '../../transport/transport.ts'
import { majorityRttMs } from '../leader-placement.ts'
import type { PeerBook } from '../peer-book.ts'
import type { Alarms } from './alarms.ts'
import { CatchUp, type CatchUpParts } from './catch-up.ts'

/** A member reports once a second, and less often when it has more than ten peers. */
const PAUSE_MS_MIN = 1000
const PAUSE_MS_PER_PEER = 100
/** A member's report is dropped once it is older than this many reporting intervals. */
const MISSED_MAX = 5
/**
 * A delayed report looks like a clock that is behind, so the offset nearest to zero among this many
 * samples is used.
 */
const CLOCK_SAMPLES = 3
const ALARMS_MAX = 8
const COMMANDS_MAX = 64
const TEXT_CHARS_MAX = 600
const REPORT_BYTES_MAX = 64 * 1024

const amount: Shape<number> = (value): value is number =>
  typeof value === 'number' && value >= 0 && value <= Number.MAX_SAFE_INTEGER
const isDurations = objectOf<Durations>({ count: integer(1), meanMs: amount, p99Ms: amount })
const isSpan = objectOf<CommandSpan>({
  start: integer(0),
  end: integer(0),
  on: text(16) as Shape<CommandSpan['on']>,
})
const isAlarm = objectOf<Alarm>({
  kind: text(64),
  detail: text(TEXT_CHARS_MAX),
  commands: optional(listOf(isSpan, COMMANDS_MAX)),
  since: text(32),
})
const isMissingLink = objectOf<MissingLink>({
  memberId: integer(1),
  forMs: integer(0),
  dial: orNull(oneOf(['refused', 'silent', 'unreachable'])),
  isUnresolved: optional(flag),
})
const isEntryId = objectOf({ term: integer(0), index: integer(0) })
const isBehind = objectOf<MemberBehind>({
  memberId: integer(1),
  bytes: amount,
  bytesPerSecond: amount,
  isLineBusy: flag,
})
const isFunctionLoad = objectOf<FunctionLoad>({
  name: text(64),
  isPrivate: optional(flag),
  requests: amount,
  errors: amount,
  sumMs: amount,
  restarts: amount,
  urls: optional(listOf(text(REPORTED_URL_CHARS_MAX), 2)),
})

/** The receiver adds `memberId` and `clockOffsetMs`. */
export interface SentReport extends Omit<MemberReport, 'memberId' | 'clockOffsetMs'> {
  /** The sender's wall clock, in ms since the Unix epoch. */
  readonly timeMs: number
}

/**
 * The compiler demands a guard for each field of `MemberReport`, because peers drop the others. A
 * new field must be optional, or the reports of older members would be refused.
 */
const isSentReport = objectOf<SentReport>({
  timeMs: integer(0),
  leaderId: orNull(integer(1)),
  appliedIndex: integer(0),
  stalledMs: integer(0),
  lastEntry: optional(isEntryId),
  isLogFull: optional(flag),
  behind: optional(listOf(isBehind, MEMBERS_MAX)),
  missingLinks: listOf(isMissingLink, MEMBERS_MAX),
  alarms: listOf(isAlarm, ALARMS_MAX),
  directory: text(TEXT_CHARS_MAX),
  launch: optional(isLaunch),
  freeBytes: orNull(amount),
  chunkRoomBytes: optional(amount),
  routerAddress: optional(text(64)),
  majorityRttMs: optional(amount),
  chosenTerm: optional(integer(0)),
  memoryBytes: optional(integer(1)),
  servesHttps: optional(flag),
  httpsPort: optional(integer(1, 65_535)),
  hasDnsHook: optional(flag),
  functions: optional(listOf(isFunctionLoad, REPORTED_FUNCTIONS_MAX)),
  clients: integer(0),
  writesPerSecond: amount,
  readsPerSecond: amount,
  fsync: orNull(isDurations),
  commit: orNull(isDurations),
})

/**
 * Returns null when the report is malformed or too large. Drops unknown fields: the status passes
 * the rest on to clients.
 */
export function decodeReport(body: Uint8Array): SentReport | null {
  const report = body.length > REPORT_BYTES_MAX ? null : decodeAsciiJson(body)
  if (!isSentReport(report)) return null
  return {
    ...isSentReport.pick(report),
    ...(report.lastEntry && { lastEntry: isEntryId.pick(report.lastEntry) }),
    ...(isLaunch(report.launch) && { launch: isLaunch.pick(report.launch) }),
    ...(report.behind && { behind: report.behind.map(isBehind.pick) }),
    ...(report.functions && { functions: report.functions.map(isFunctionLoad.pick) }),
    missingLinks: report.missingLinks.map(isMissingLink.pick),
    alarms: report.alarms.map((alarm) => ({
      ...isAlarm.pick(alarm),
      ...(alarm.commands && { commands: alarm.commands.map(isSpan.pick) }),
    })),
    fsync: report.fsync && isDurations.pick(report.fsync),
    commit: report.commit && isDurations.pick(report.commit),
  }
}

/** The fields of a report that come from the host and the features, and not from consensus. */
export type Gauged = Omit<
  SentReport,
  | 'timeMs'
  | 'leaderId'
  | 'appliedIndex'
  | 'stalledMs'
  | 'lastEntry'
  | 'isLogFull'
  | 'behind'
  | 'missingLinks'
  | 'alarms'
>

/** The measurements that only a node on a real host can take. */
export interface Gauges {
  /** Called once for each report. */
  readonly sample: () => Gauged
  readonly dialFailure: (url: string, withinMs: number) => DialProblem | null
}

export interface MemberReportsParts {
  readonly gauges: Gauges
  readonly peers: Pick<PeerBook, 'linkTo' | 'urlsOf'>
  readonly alarms: Pick<Alarms, 'list'>
  readonly nowMs: () => number
  readonly wallClock: () => Date
  /**
   * Returns the bytes so far of the snapshot that is being received, written or sent. A change
   * counts as progress.
   */
  readonly snapshotBytes: () => number
  readonly transferTo: CatchUpParts['transferTo']
  readonly isLogFull: () => boolean
  readonly send: (to: PeerId, frames: readonly PeerFrame[]) => void
}

interface Heard {
  readonly report: SentReport
  readonly atMs: number
  readonly offsetsMs: readonly number[]
}

export class MemberReports {
  readonly #parts: MemberReportsParts
  readonly #catchUp: CatchUp
  /** The newest report of each member, this node included. */
  readonly #heard = new Map<MemberId, Heard>()
  /**
   * How each member was last run. This is kept after its report is dropped, because it says how to
   * start that member again.
   */
  readonly #launches = new Map<MemberId, LastLaunch>()
  #unlinkedSinceMs: ReadonlyMap<MemberId, number> = new Map()
  /** This node's position at the last time that it made progress or had nothing to do. */
  #progress = { appliedIndex: -1, snapshotBytes: 0, parts: 0, atMs: 0 }
  #pauseMs = PAUSE_MS_MIN
  #dueMs = 0

  constructor(parts: MemberReportsParts) {
    this.#parts = parts
    const { peers, transferTo } = parts
    this.#catchUp = new CatchUp({ linkTo: (peer) => peers.linkTo(peer), transferTo })
  }

  get list(): readonly MemberReport[] {
    const reports = [...this.#heard].map(([memberId, { report, offsetsMs }]) => {
      const { timeMs: _, ...shown } = report
      const [smallest = 0] = [...offsetsMs].sort((a, b) => Math.abs(a) - Math.abs(b))
      const clockOffsetMs = offsetsMs.length < CLOCK_SAMPLES ? null : smallest
      return { memberId, clockOffsetMs, ...shown }
    })
    return reports.sort((a, b) => a.memberId - b.memberId)
  }

  get lastLaunches(): readonly LastLaunch[] {
    return [...this.#launches.values()].filter(({ memberId }) => !this.#heard.has(memberId))
  }

  /** Sends this node's report when it is due, and returns whether it was. */
  tick(replica: Replica): boolean {
    const nowMs = this.#parts.nowMs()
    if (nowMs < this.#dueMs) return false
    const members = replica.committed?.configuration.members ?? []
    const self = members.find((member) => peerIdOf(member) === replica.raft.self)
    if (self === undefined) {
      this.#tellShortage(replica, nowMs)
      return false
    }
    const others = members.filter((member) => member !== self)
    this.#pauseMs = Math.max(PAUSE_MS_MIN, PAUSE_MS_PER_PEER * others.length)
    this.#dueMs = nowMs + this.#pauseMs
    this.#noteLinks(others, nowMs)
    const report = this.#ownReport(replica, others, nowMs)
    const offsetsMs = new Array<number>(CLOCK_SAMPLES).fill(0)
    this.#heard.set(self.memberId, { report, atMs: nowMs, offsetsMs })
    const body = encodeAsciiJson(report)
    for (const member of others) this.#parts.send(peerIdOf(member), [{ type: 'report', body }])
    return true
  }

  /**
   * Sends this node's report to the leader alone if it lacks the memory for the snapshot. A new
   * member that cannot load the snapshot knows no other member.
   */
  #tellShortage(replica: Replica, nowMs: number): void {
    const { leader } = replica.raft
    if (leader === null || !this.#parts.alarms.list.some(({ kind }) => kind === 'memory-short'))
      return
    this.#dueMs = nowMs + this.#pauseMs
    const body = encodeAsciiJson(this.#ownReport(replica, [], nowMs))
    this.#parts.send(leader, [{ type: 'report', body }])
  }

  /**
   * Stores a received report. `from` comes from the authenticated link, so no member can report for
   * another one.
   */
  hear(from: Member | null, body: Uint8Array): void {
    const report = from && decodeReport(body)
    if (from === null || report === null) return
    const { peers, nowMs, wallClock } = this.#parts
    const travelMs = (peers.linkTo(peerIdOf(from))?.rttMs ?? 0) / 2
    const offsetMs = report.timeMs + Math.round(travelMs) - wallClock().getTime()
    const earlier = this.#heard.get(from.memberId)?.offsetsMs ?? []
    const offsetsMs = [...earlier, offsetMs].slice(-CLOCK_SAMPLES)
    this.#heard.set(from.memberId, { report, atMs: nowMs(), offsetsMs })
    const { memberId } = from
    const { launch, directory } = report
    if (launch === undefined) this.#launches.delete(memberId)
    else this.#launches.set(memberId, { ...launch, memberId, directory })
  }

  /**
   * Notes which members have no link to this node, and since when. Forgets their reports, and any
   * report that is too old.
   */
  #noteLinks(others: readonly Member[], nowMs: number): void {
    const unlinked = others.filter((one) => this.#parts.peers.linkTo(peerIdOf(one)) === null)
    this.#unlinkedSinceMs = new Map(
      unlinked.map(({ memberId }) => [memberId, this.#unlinkedSinceMs.get(memberId) ?? nowMs]),
    )
    for (const [memberId, { atMs }] of this.#heard) {
      const isOld = nowMs - atMs > MISSED_MAX * this.#pauseMs
      if (isOld || this.#unlinkedSinceMs.has(memberId)) this.#heard.delete(memberId)
    }
    for (const id of this.#launches.keys())
      if (!others.some(({ memberId }) => memberId === id)) this.#launches.delete(id)
  }

  #ownReport(replica: Replica, others: readonly Member[], nowMs: number): SentReport {
    const { gauges, peers, alarms, wallClock } = this.#parts
    const { leader, log } = replica.raft
    const sample = gauges.sample()
    return {
      ...sample,
      directory: sample.directory.slice(0, TEXT_CHARS_MAX),
      timeMs: wallClock().getTime(),
      leaderId: leader === null ? null : (replica.memberOf(leader)?.memberId ?? null),
      appliedIndex: log.appliedIndex,
      stalledMs: this.#stalledMs(replica, nowMs),
      lastEntry: { term: log.lastTerm, index: log.lastIndex },
      isLogFull: this.#parts.isLogFull(),
      majorityRttMs: majorityRttMs(replica, peers),
      chosenTerm: replica.chosenTerm,
      behind: this.#catchUp.sample(replica, nowMs),
      missingLinks: others.flatMap((member) => {
        const sinceMs = this.#unlinkedSinceMs.get(member.memberId)
        if (sinceMs === undefined) return []
        const forMs = Math.round(nowMs - sinceMs)
        const dial = gauges.dialFailure(peers.urlsOf(member)[0] ?? '', forMs)
        // Members of 0.7.0 would refuse a report whose `dial` is 'unresolved', so that
        // cause has a field of its own.
        const cause = dial === 'unresolved' ? { dial: null, isUnresolved: true } : { dial }
        return [{ memberId: member.memberId, forMs, ...cause }]
      }),
      // The alarms of the autopilot (automatic membership changes) are left out: the leader sends
      // them separately, in its LeaderView.
      alarms: alarms.list
        .filter(({ kind }) => !AUTOPILOT_ALARMS.some((one) => one === kind))
        .slice(0, ALARMS_MAX)
        .map((alarm) => ({ ...alarm, detail: alarm.detail.slice(0, TEXT_CHARS_MAX) })),
    }
  }

  #stalledMs({ raft, view }: Replica, nowMs: number): number {
    const { appliedIndex } = raft.log
    const snapshotBytes = this.#parts.snapshotBytes()
    // Each part of a large frame from the leader counts as progress: on a slow link a single large
    // entry takes many seconds.
    const parts = this.#parts.peers.linkTo(raft.leader ?? '')?.receivedParts ?? 0
    const before = this.#progress
    const hasMoved =
      appliedIndex !== before.appliedIndex ||
      snapshotBytes !== before.snapshotBytes ||
      parts > before.parts
    if (hasMoved || appliedIndex >= (view?.commitIndex ?? 0)) {
      this.#progress = { appliedIndex, snapshotBytes, parts, atMs: nowMs }
    } else this.#progress.parts = parts
    return Math.round(nowMs - this.#progress.atMs)
  }
}
