/**
 * The configuration in force, in terms of peer ids: which peers vote, and, while this node leads,
 * the progress of each peer.
 */
import { Progress, type WindowLimits } from './progress.ts'
import { agreedIndex, majority, type Quorum, voteResult } from './quorum.ts'
import { type Configuration, type Index, type MemberId, type PeerId, peerIdOf } from './types.ts'

const EMPTY: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  members: [],
  nextMemberId: 1,
}

const NONE: ReadonlySet<PeerId> = new Set()

export class Tracker {
  readonly self: PeerId
  readonly progress = new Map<PeerId, Progress>()
  /** A voter that was silent for this long is not asked to lead. */
  readonly #silentTicksMax: number
  #configuration: Configuration = EMPTY
  #quorum: Quorum = { incoming: [], outgoing: [] }
  /** All other members, voters and learners. */
  #peers: readonly PeerId[] = []
  #selfIsVoter = false

  constructor(self: PeerId, silentTicksMax = Number.POSITIVE_INFINITY) {
    this.self = self
    this.#silentTicksMax = silentTicksMax
  }

  get configuration(): Configuration {
    return this.#configuration
  }

  get peers(): readonly PeerId[] {
    return this.#peers
  }

  get quorum(): Quorum {
    return this.#quorum
  }

  /** All voters, each once. In a joint configuration these are the old and the new ones. */
  get voters(): readonly PeerId[] {
    return [...new Set([...this.#quorum.incoming, ...this.#quorum.outgoing])]
  }

  get selfIsVoter(): boolean {
    return this.#selfIsVoter
  }

  /**
   * The size of a majority of the voters (of the new ones in a joint configuration); `status` shows
   * it as quorum.needed.
   */
  get needed(): number {
    return majority(this.#quorum.incoming.length)
  }

  useConfiguration(configuration: Configuration | null): void {
    this.#configuration = configuration ?? EMPTY
    const byId = new Map<MemberId, PeerId>()
    for (const member of this.#configuration.members) byId.set(member.memberId, peerIdOf(member))
    const peersOf = (ids: readonly MemberId[]): PeerId[] => ids.map((id) => byId.get(id) as PeerId)
    this.#quorum = {
      incoming: peersOf(this.#configuration.voters),
      outgoing: peersOf(this.#configuration.votersOutgoing),
    }
    this.#peers = [...byId.values()].filter((peer) => peer !== this.self)
    this.#selfIsVoter = this.voters.includes(this.self)
  }

  /**
   * Creates a Progress for every peer. With `keep`, as after a membership change, peers keep the
   * one that they have.
   */
  track(options: { lastIndex: Index; window: WindowLimits; keep: boolean }): void {
    const known = new Map(this.progress)
    this.progress.clear()
    for (const peer of this.#peers) {
      const kept = options.keep ? known.get(peer) : undefined
      this.progress.set(
        peer,
        kept ??
          new Progress({ nextIndex: options.lastIndex + 1, active: true, window: options.window }),
      )
    }
  }

  /**
   * The highest index that a quorum has on disk. `selfStableIndex`: what this node has on its own
   * disk.
   */
  agreed(selfStableIndex: Index): Index {
    return agreedIndex(this.#quorum, (voter) =>
      voter === this.self ? selfStableIndex : (this.progress.get(voter)?.matchIndex ?? 0),
    )
  }

  /**
   * Whether a quorum has answered since the last check. This node counts itself if it is a voter.
   */
  quorumActive(): boolean {
    return this.#holds((peer) => this.progress.get(peer)?.active === true)
  }

  quorumAnswered(readRound: number): boolean {
    return this.#holds((peer) => (this.progress.get(peer)?.readRound ?? 0) >= readRound)
  }

  /** Whether this node and the peer together are a quorum. */
  isQuorumWith(peer: PeerId): boolean {
    return this.#holds((voter) => voter === peer)
  }

  /**
   * The voter with the longest matching log, among the other voters that were heard lately and are
   * not in `excluded`.
   */
  furthestVoter(excluded: ReadonlySet<PeerId> = NONE): PeerId | null {
    const [best] = [...this.progress]
      .filter(([peer]) => this.isHeard(peer) && this.voters.includes(peer) && !excluded.has(peer))
      .sort(([, a], [, b]) => b.matchIndex - a.matchIndex)
    return best?.[0] ?? null
  }

  /**
   * Whether the peer has answered lately. `Progress.active` cannot tell: it is false for all peers
   * right after a check of the quorum.
   */
  isHeard(peer: PeerId): boolean {
    return (this.progress.get(peer)?.silentTicks ?? this.#silentTicksMax) < this.#silentTicksMax
  }

  votes(votes: ReadonlyMap<PeerId, boolean>): 'won' | 'lost' | 'pending' {
    return voteResult(this.#quorum, (voter) => votes.get(voter))
  }

  #holds(agrees: (peer: PeerId) => boolean): boolean {
    return (
      voteResult(this.#quorum, (voter) => (voter === this.self ? true : agrees(voter))) === 'won'
    )
  }
}
