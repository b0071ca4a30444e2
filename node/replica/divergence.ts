/**
 * Checks that the members' states are equal (rule 13). Every node reports its hashes to the leader.
 * The leader compares those of one index and one HASH_VERSION, and sends the majority's hash to
 * each node that has another. That node compares it with its own and is then in quarantine until it
 * restarts. Its log is still good, so it votes and stores entries, but it serves no reads, and
 * hands over the leadership if it has it. Pure.
 *
 * Only a minority can be in quarantine, because a majority of the voters must agree on the other
 * hash. Without such a majority there is only an alarm.
 */

import { advice, joined, onMachine, onNode, plain, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import type { StateHash } from '../../protocol/status.ts'
import { type Quorum, voteResult } from '../raft/quorum.ts'
import {
  type Configuration,
  type Index,
  type PeerId,
  peerIdOf,
  type Role,
  type Term,
} from '../raft/types.ts'
import { HASH_VERSION } from '../state/hash.ts'

export interface HashReport extends StateHash {
  readonly hashVersion: number
}

export type Verdict =
  /** No hashes differ, but no quorum has reported the same hash yet. */
  | { readonly type: 'open' }
  /** A quorum agrees on one hash; `odd` members have another of the same version. */
  | { readonly type: 'agreed'; readonly agreed: HashReport; readonly odd: readonly PeerId[] }
  /** Hashes differ, and no quorum agrees on one so far. */
  | { readonly type: 'disputed' }

/**
 * Compares the hashes that members reported for one index. Hashes of different versions are not
 * compared (rule 52).
 */
export function judge(reports: ReadonlyMap<PeerId, HashReport>, quorum: Quorum): Verdict {
  const camps = new Map<string, HashReport>()
  for (const report of reports.values()) camps.set(campOf(report), report)
  for (const [camp, agreed] of camps) {
    const votes = (voter: PeerId): boolean | undefined => {
      const report = reports.get(voter)
      return report !== undefined && campOf(report) === camp ? true : undefined
    }
    if (voteResult(quorum, votes) !== 'won') continue
    const odd = [...reports]
      .filter(([, { hashVersion, hash }]) => {
        return hashVersion === agreed.hashVersion && hash !== agreed.hash
      })
      .map(([peer]) => peer)
    return { type: 'agreed', agreed, odd }
  }
  const versions = new Set([...camps.values()].map(({ hashVersion }) => hashVersion))
  return { type: versions.size < camps.size ? 'disputed' : 'open' }
}

function campOf({ hashVersion, hash }: HashReport): string {
  return `${hashVersion} ${hash}`
}

/** What the comparison needs of the core. */
export interface ComparedCore {
  readonly self: PeerId
  readonly role: Role
  readonly leader: PeerId | null
  readonly term: Term
  readonly log: { readonly commitIndex: Index }
  readonly delegatedIndex: Index
  readonly tracker: {
    readonly configuration: Configuration
    readonly quorum: Quorum
    readonly peers: readonly PeerId[]
    furthestVoter(unfit: ReadonlySet<PeerId>): PeerId | null
  }
  transferLeadership(target: PeerId): boolean
}

export interface ComparisonParts {
  readonly raft: ComparedCore
  /** Returns this node's own hashes, in ascending order of index. */
  readonly hashes: () => readonly StateHash[]
  /** Defaults to this build's HASH_VERSION. */
  readonly hashVersion?: number
  readonly options: {
    /**
     * The leader keeps the reports of this many of the newest indexes. Each node keeps as many of
     * its own hashes.
     */
    readonly kept: number
    /** How long to wait for a leadership transfer before trying again. */
    readonly transferTicks: number
  }
  /**
   * A follower sends the leader its hash. The leader sends the quorum's hash to a member that
   * differs.
   */
  readonly say: (to: PeerId, report: HashReport) => void
}

export class StateComparison {
  readonly #parts: ComparisonParts
  readonly #hashVersion: number
  /**
   * The leader and term to which this node has reported its hashes. A new leader needs every report
   * again.
   */
  #reportedTo: { leader: PeerId | null; term: Term } = { leader: null, term: 0 }
  #reportedIndex: Index = 0
  #quarantine: { readonly index: Index; readonly own: string; readonly agreed: string } | null =
    null
  // The following fields are used only while this node leads.
  #reports = new Map<Index, Map<PeerId, HashReport>>()
  /** Indexes with new reports. */
  #unjudged = new Set<Index>()
  /** For each diverged member, the last index at which its hash differed. */
  readonly #odd = new Map<PeerId, Index>()
  #disputed: Index | null = null
  #alarm: Text | null = null
  #transferTicksLeft = 0

  constructor(parts: ComparisonParts) {
    this.#parts = parts
    this.#hashVersion = parts.hashVersion ?? HASH_VERSION
  }

  /**
   * True until the process restarts: a later hash that matches does not prove that the state is
   * correct.
   */
  get quarantined(): boolean {
    return this.#quarantine !== null
  }

  /**
   * The leader that may serve requests. Null when this node leads in quarantine, until it has
   * transferred leadership.
   */
  get leader(): PeerId | null {
    const { leader, self } = this.#parts.raft
    return leader === self && this.quarantined ? null : leader
  }

  /**
   * As leader: members whose state differs from the quorum's. They are not chosen automatically for
   * promotion or as the next leader.
   */
  get odd(): ReadonlySet<PeerId> {
    return new Set(this.#odd.keys())
  }

  /** A sentence for the operator, or null. */
  get alarm(): Text | null {
    return this.#alarm
  }

  /**
   * Reports new hashes and, as leader, compares them. Call it once a turn, after applying. Returns
   * the alarm if it is new.
   */
  turn(): Text | null {
    const { raft, hashes, say } = this.#parts
    const hashVersion = this.#hashVersion
    const { leader } = raft
    this.#resetForNewLeader()
    const noted = hashes()
    const newest = noted.at(-1)?.index ?? 0
    if (leader !== null && newest > this.#reportedIndex) {
      for (const { index, hash } of noted) {
        if (index <= this.#reportedIndex) continue
        if (leader === raft.self) this.#addReport(leader, { index, hash, hashVersion })
        else say(leader, { index, hash, hashVersion })
      }
      this.#reportedIndex = newest
    }
    if (this.#unjudged.size > 0) this.#judge()
    const before = this.#alarm
    this.#alarm = this.#describeAlarm()
    this.#transferIfQuarantined()
    return plain(this.#alarm ?? '') === plain(before ?? '') ? null : this.#alarm
  }

  hear(from: PeerId, report: HashReport): void {
    this.#resetForNewLeader()
    const { role, leader, log, delegatedIndex, tracker } = this.#parts.raft
    if (role !== 'leader') {
      if (from === leader) this.#compareWithOwn(report)
      return
    }
    // Ignore reports for an index that no member can have applied, and reports from nodes that are
    // not members.
    if (report.index <= Math.max(log.commitIndex, delegatedIndex) && tracker.peers.includes(from))
      this.#addReport(from, report)
  }

  tick(): void {
    if (this.#transferTicksLeft > 0) this.#transferTicksLeft--
  }

  /**
   * A leader in quarantine transfers leadership to a voter that has not diverged. It retries,
   * because a transfer may fail.
   */
  #transferIfQuarantined(): void {
    const { raft, options } = this.#parts
    if (!this.quarantined || raft.role !== 'leader' || this.#transferTicksLeft > 0) return
    const heir = raft.tracker.furthestVoter(this.odd)
    if (heir !== null && raft.transferLeadership(heir))
      this.#transferTicksLeft = options.transferTicks
  }

  /**
   * After a change of leader or term, drops the collected reports and verdicts, and makes `turn`
   * report this node's hashes again.
   */
  #resetForNewLeader(): void {
    const { leader, term } = this.#parts.raft
    if (leader === this.#reportedTo.leader && term === this.#reportedTo.term) return
    this.#reportedTo = { leader, term }
    this.#reportedIndex = 0
    this.#reports.clear()
    this.#unjudged.clear()
    this.#odd.clear()
    this.#disputed = null
  }

  #addReport(from: PeerId, report: HashReport): void {
    const { index } = report
    const there = this.#reports.get(index) ?? new Map<PeerId, HashReport>()
    this.#reports.set(index, there.set(from, report))
    this.#unjudged.add(index)
    while (this.#reports.size > this.#parts.options.kept) {
      const oldest = Math.min(...this.#reports.keys())
      this.#reports.delete(oldest)
      this.#unjudged.delete(oldest)
    }
  }

  #judge(): void {
    const { raft, say } = this.#parts
    for (const index of [...this.#unjudged].sort((a, b) => a - b)) {
      const reports = this.#reports.get(index) as Map<PeerId, HashReport>
      const verdict = judge(reports, raft.tracker.quorum)
      this.#note(index, reports, verdict)
      if (verdict.type !== 'agreed') continue
      for (const to of verdict.odd) {
        if (to === raft.self) this.#compareWithOwn(verdict.agreed)
        else say(to, verdict.agreed)
      }
    }
    this.#unjudged.clear()
  }

  #note(index: Index, reports: ReadonlyMap<PeerId, HashReport>, verdict: Verdict): void {
    if (verdict.type === 'open') return
    if (verdict.type === 'disputed') {
      this.#disputed = Math.max(this.#disputed ?? 0, index)
      return
    }
    if (index >= (this.#disputed ?? 0)) this.#disputed = null
    for (const [peer, { hashVersion }] of reports) {
      const found = this.#odd.get(peer) ?? 0
      if (index < found || hashVersion !== verdict.agreed.hashVersion) continue
      if (verdict.odd.includes(peer) && peer !== this.#parts.raft.self) this.#odd.set(peer, index)
      else this.#odd.delete(peer)
    }
  }

  /**
   * Enters quarantine if the majority's hash, as the leader sent it, differs from this node's own
   * for the same index and hash version.
   */
  #compareWithOwn({ index, hashVersion, hash }: HashReport): void {
    const own = this.#parts.hashes().find((noted) => noted.index === index)
    if (own === undefined || own.hash === hash || hashVersion !== this.#hashVersion) return
    mark('divergence: the state of this node is not that of the majority')
    this.#quarantine ??= { index, own: own.hash, agreed: hash }
  }

  #nameOf(peer: PeerId): string {
    const { members } = this.#parts.raft.tracker.configuration
    return members.find((member) => peerIdOf(member) === peer)?.name ?? peer.slice(0, 8)
  }

  #describeAlarm(): Text | null {
    if (this.#quarantine !== null) {
      const { index, own, agreed } = this.#quarantine
      return joined([
        `the state of this node has the hash ${own} at index ${index}, that of the majority ${agreed}: it serves no reads and `,
        advice`does not lead. Start it again; if that does not help, archive its data and join again with \`${onNode('rejoin')}\``,
      ])
    }
    if (this.#odd.size > 0) {
      const found = [...this.#odd].map(([peer, index]) => `${this.#nameOf(peer)} at index ${index}`)
      return advice`the state of ${found.join(', of ')} is not that of the majority: see the alarm there, and \`${onMachine('that member', 'rejoin')}\``
    }
    if (this.#disputed === null) return null
    return `the states of the members differ at index ${this.#disputed}, and no majority agrees on one`
  }
}
