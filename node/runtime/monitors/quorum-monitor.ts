/**
 * Monitors whether this node has links to a majority of the voters. Once it has lacked them for a
 * while and knows no leader, the alarm `no-quorum` names the missing voters and what to do,
 * requests that need a majority are refused at once, and elections are logged at level debug only.
 * With enough links but no leader for long, it raises `no-leader`. Part of the runtime; it decides
 * nothing about consensus.
 */

import { advice, joined, onMachine, type Text, withoutStop } from '../../../base/pure/advice.ts'
import { mark } from '../../../base/pure/marks.ts'
import { lostQuorumText } from '../../../diagnosis/lost-disks.ts'
import { tickMsFor } from '../../../options/config.ts'
import type { LostQuorum, MemberReport } from '../../../protocol/status.ts'
import { majority, voteResult } from '../../raft/quorum.ts'
import type { PeerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { RuntimeParts } from '../parts.ts'
import type { PeerBook } from '../peer-book.ts'
import type { Alarms } from './alarms.ts'

export type QuorumMonitorOptions = Pick<
  RuntimeParts,
  'electionMs' | 'heartbeatMs' | 'wallClock' | 'log'
>

/**
 * The delay of `no-quorum`, in election timeouts: time for a broken link to return, and for an
 * election, which begins after one to two.
 */
const PATIENCE = 2
/**
 * A longer delay applies until this process first reaches a majority: the other machines may be
 * starting too.
 */
const PATIENCE_AT_START = 5
/**
 * The delay of `no-leader`, in election timeouts. With enough voters, several elections in a row
 * have failed by then.
 */
const PATIENCE_WITHOUT_LEADER = 20

const WHAT_TO_DO = joined([
  'Start them, and check the network between the machines. Only if they are lost for good: stop what still runs and use ',
  advice`\`${onMachine('a survivor', 'recover')}\` on one survivor. It makes a new cluster from the data of that one, and writes that only the others had are lost.`,
])

const IF_STOPPED = 'If a missing node has stopped, restart it.'

const AGAIN = 'Enough voters can be reached again, and an election is under way.'

/** The log events of an election; without a quorum one fails every second. */
const ELECTION_EVENTS: ReadonlySet<string> = new Set([
  'election.started',
  'vote.granted',
  'vote.refused',
  'role.changed',
])

export interface QuorumMonitorParts {
  readonly alarms: Pick<Alarms, 'raise' | 'restate' | 'clear'>
  readonly peers: Pick<PeerBook, 'linkTo'>
  readonly describe: (replica: Replica) => LostQuorum
  readonly reports?: () => readonly MemberReport[]
}

export class QuorumMonitor {
  /**
   * The lost quorum. It is null while this node knows a leader or reaches a majority, and during
   * the delay of `no-quorum`.
   */
  lost: LostQuorum | null = null
  readonly #options: QuorumMonitorOptions
  readonly #alarms: Pick<Alarms, 'raise' | 'restate' | 'clear'>
  readonly #peers: Pick<PeerBook, 'linkTo'>
  readonly #describeLost: QuorumMonitorParts['describe']
  readonly #reports: QuorumMonitorParts['reports']
  readonly #startedAt: Date
  /** When the last link to a peer ended. */
  readonly #lastSeen = new Map<PeerId, Date>()
  /** This process has reached a majority at least once. */
  #wasReached = false
  /** For how many ticks this node has reached too few voters. */
  #ticksWithoutQuorum = 0
  /** When this node began to reach too few voters. */
  #withoutQuorumSince: Date
  /** For how many ticks this node has had links to a majority, but no leader. */
  #ticksLeaderless = 0
  #ticksWithLeader = 0
  #raised: { readonly kind: 'no-quorum' | 'no-leader'; readonly since: Date } | null = null

  constructor(options: QuorumMonitorOptions, shown: QuorumMonitorParts) {
    this.#options = options
    this.#alarms = shown.alarms
    this.#peers = shown.peers
    this.#describeLost = shown.describe
    this.#reports = shown.reports
    this.#startedAt = options.wallClock()
    this.#withoutQuorumSince = this.#startedAt
  }

  linkEnded(peer: PeerId): void {
    this.#lastSeen.set(peer, this.#options.wallClock())
  }

  /**
   * Runs once per tick. `replica` is null while this node is in no cluster. `reach` may know why
   * the missing voters are unreachable.
   */
  tick(replica: Replica | null, reach: { readonly cause: Text | null } | null = null): void {
    if (replica === null || replica.raft.tracker.voters.length === 0) return
    const { leader, tracker, self } = replica.raft
    const reaches = (peer: PeerId): boolean => peer === self || this.#peers.linkTo(peer) !== null
    const isReached = voteResult(tracker.quorum, reaches) === 'won'
    this.#count(isReached, leader !== null)
    if (leader !== null) {
      replica.quorumLost = this.lost = null
      if (++this.#ticksWithLeader % this.#ticksOf(1) === 0)
        replica.failStalled(this.#fullDisks(replica, reaches))
      return this.#clearAlarm()
    }
    const patience = this.#wasReached ? PATIENCE : PATIENCE_AT_START
    const isLost = !isReached && this.#ticksWithoutQuorum >= this.#ticksOf(patience)
    this.lost = isLost ? this.#describeLost(replica) : null
    const disks = this.lost?.lostDisks.length ? lostQuorumText(this.lost) : null
    const cause = isLost ? (disks ?? reach?.cause ?? null) : null
    // The final period is dropped, because the error message goes on with a semicolon and what
    // happened to the request.
    const because = cause === null ? '' : advice`. ${withoutStop(cause)}`
    replica.quorumLost = isLost
      ? joined([this.#shortage(replica, reaches), because])
      : this.#fullDisks(replica, reaches)
    replica.areVotersFull = !isLost && replica.quorumLost !== null
    if (isLost)
      this.#raise(
        'no-quorum',
        disks ??
          advice`${this.#describe(replica, reaches)} ${cause === null ? WHAT_TO_DO : advice`${cause} ${IF_STOPPED}`}`,
        this.#withoutQuorumSince,
      )
    else if (isReached && this.#ticksLeaderless >= this.#ticksOf(PATIENCE_WITHOUT_LEADER)) {
      this.#raise('no-leader', noLeader(this.#options.electionMs), this.#options.wallClock())
    } else if (isReached) this.#alarms.restate('no-quorum', AGAIN)
  }

  /**
   * Returns an event's log level: `debug` for a failing election while `no-quorum` or `no-leader`
   * already reports it, otherwise `level`.
   */
  levelOf<Level>(
    event: string,
    fields: Readonly<Record<string, unknown>>,
    level: Level,
  ): Level | 'debug' {
    if (this.#raised === null || !ELECTION_EVENTS.has(event) || fields.to === 'leader') return level
    return 'debug'
  }

  #ticksOf(elections: number): number {
    const { electionMs, heartbeatMs } = this.#options
    return Math.ceil((elections * electionMs) / tickMsFor(heartbeatMs))
  }

  #count(isReached: boolean, isLed: boolean): void {
    this.#ticksLeaderless = isReached && !isLed ? this.#ticksLeaderless + 1 : 0
    if (isReached) {
      this.#wasReached = true
      this.#ticksWithoutQuorum = 0
    } else if (this.#ticksWithoutQuorum++ === 0 && this.#wasReached)
      this.#withoutQuorumSince = this.#options.wallClock()
  }

  #raise(kind: 'no-quorum' | 'no-leader', detail: Text, since: Date): void {
    if (this.#raised?.kind === kind) return this.#alarms.restate(kind, detail)
    if (kind === 'no-quorum') mark('quorum: too few voters are linked')
    else mark('quorum: enough voters are linked, and none leads')
    if (this.#raised !== null) this.#alarms.clear(this.#raised.kind)
    this.#raised = { kind, since }
    this.#alarms.raise(kind, detail, since)
  }

  /**
   * Called when there is a leader, not when the links are back: only then can the cluster write
   * again.
   */
  #clearAlarm(): void {
    if (this.#raised === null) return
    const { kind, since } = this.#raised
    this.#raised = null
    this.#alarms.clear(kind)
    this.#options.log('info', 'alarm.cleared', { kind, since: since.toISOString() })
  }

  /**
   * Says how many voters this node reaches and needs. In a joint configuration, it does so for each
   * half that lacks its majority.
   */
  #shortage({ raft }: Replica, reaches: (peer: PeerId) => boolean): string {
    const { incoming, outgoing } = raft.tracker.quorum
    return [incoming, outgoing]
      .map((half, at) => ({ half, at, reached: half.filter(reaches).length }))
      .filter(({ half, reached }) => half.length > 0 && reached < majority(half.length))
      .map(({ half, at, reached }) => {
        const which =
          outgoing.length === 0
            ? ''
            : at === 0
              ? ' of the new configuration'
              : ' of the old configuration'
        return `this node reaches ${reached} of ${half.length} voters${which}, and ${majority(half.length)} are needed`
      })
      .join(', and ')
  }

  /** Returns null unless full disks of other voters leave too few that could elect a leader. */
  #fullDisks(replica: Replica, reaches: (peer: PeerId) => boolean): string | null {
    const { tracker, self } = replica.raft
    const reports = this.#reports?.().filter(({ isLogFull }) => isLogFull) ?? []
    const full = tracker.voters.filter((peer) =>
      reports.some(({ memberId }) => memberId === replica.memberOf(peer)?.memberId),
    )
    const votes = (peer: PeerId): boolean => reaches(peer) && !full.includes(peer)
    if (full.every((peer) => peer === self) || voteResult(tracker.quorum, votes) === 'won')
      return null
    return `the disk is full on ${full.map((peer) => replica.memberOf(peer)?.name).join(', ')}`
  }

  #describe(replica: Replica, reaches: (peer: PeerId) => boolean): string {
    const missing = replica.raft.tracker.voters
      .filter((peer) => !reaches(peer))
      .map((peer) => `${replica.memberOf(peer)?.name ?? peer.slice(0, 8)} (${this.#seen(peer)})`)
    const shortage = this.#shortage(replica, reaches)
    const sentence = `${shortage.charAt(0).toUpperCase()}${shortage.slice(1)}: nothing can be written.`
    return `${sentence} Missing: ${missing.join(', ')}.`
  }

  #seen(peer: PeerId): string {
    const at = this.#lastSeen.get(peer)
    return at === undefined
      ? `not seen since this node started at ${shown(this.#startedAt)}`
      : `last seen ${shown(at)}`
  }
}

function noLeader(electionMs: number): string {
  return (
    `Enough voters can be reached, but for ${Math.round((PATIENCE_WITHOUT_LEADER * electionMs) / 1000)} s none has become leader: ` +
    'nothing can be written. Look at the alarms and the log of each voter: a full or slow disk keeps it from leading.'
  )
}

function shown(at: Date): string {
  return at.toISOString().replace(/\.\d+Z$/, 'Z')
}
