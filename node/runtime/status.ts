/** Builds the object of `GET /v1/status` (docs/reference/http.md). Reads only. */

import { advice, type Text, withoutStop } from '../../base/pure/advice.ts'
import { lostQuorumText } from '../../diagnosis/lost-disks.ts'
import { unlinkedText } from '../../diagnosis/reach.ts'
import type { LostQuorum } from '../../protocol/status.ts'
import { FEATURE_LEVEL_MIN, featureLevelOf } from '../members/feature-level.ts'
import { awaitsFirstSecret } from '../members/member-secret.ts'
import { type Member, peerIdOf } from '../raft/types.ts'
import type { LeaderView } from '../replica/leader-view.ts'
import type { Replica } from '../replica/replica.ts'
import type { LeaderInfo, MemberStatus, NodeStatus } from '../service.ts'
import type { Link } from '../transport/transport.ts'
import type { MemoryBudget } from './memory-budget.ts'
import type { PeerBook } from './peer-book.ts'

/** The defaults for a node whose consensus core has not started. */
const BLANK = {
  memberId: null,
  role: 'learner',
  term: 0,
  leaderId: null,
  leaderUrl: null,
  commitIndex: 0,
  appliedIndex: 0,
  firstIndex: 0,
  lastIndex: 0,
  snapshotIndex: 0,
  featureLevel: featureLevelOf(null),
  state: null,
  stateHash: null,
  stateHashes: [],
  quorum: { needed: 0, alive: 0 },
  members: [],
  applicants: [],
} as const

type OfReplica = Pick<NodeStatus, keyof typeof BLANK | 'keys' | 'logTimeMs' | 'entriesToReplay'>

/**
 * The status fields that the runtime supplies directly, and the objects from which the others are
 * computed.
 */
export interface StatusParts extends Omit<NodeStatus, keyof OfReplica> {
  readonly ownUrl: string | null
  readonly peers: PeerBook
  readonly budget?: MemoryBudget | undefined
  readonly replica: Replica | null
}

export function buildStatus(parts: StatusParts): NodeStatus {
  const { ownUrl: _, peers: __, budget: ___, replica, ...shown } = parts
  // Object.assign is used because `{ ...a, ...b }` gives every status object a V8 hidden class of
  // its own.
  if (replica !== null) return Object.assign(shown, replicaStatus(parts, replica))
  const quorum = { needed: parts.founding?.need ?? 0, alive: 0 }
  return Object.assign(shown, BLANK, {
    role: parts.clusterId === null ? 'blank' : 'learner',
    quorum,
  } as const)
}

function replicaStatus(parts: StatusParts, replica: Replica): OfReplica {
  const { raft } = replica
  const { leaderId, leaderUrl } = leaderInfo(parts, replica)
  const { view } = replica
  const configuration = replica.committed?.configuration
  const members = configuration?.members ?? []
  const self = members.find((member) => peerIdOf(member) === raft.self)
  const isVoter = raft.tracker.selfIsVoter
  // A node that is not a member itself cannot tell members from applicants.
  const applicants = (self === undefined ? [] : replica.applicants).map((one) => ({
    nodeId: one.nodeKey,
    name: one.name,
    url: one.urls[0] ?? null,
    ...carrierOf(parts, parts.peers.linkTo(peerIdOf(one))),
  }))
  return {
    memberId: self?.memberId ?? null,
    role: isVoter ? raft.role : 'learner',
    term: raft.term,
    leaderId,
    leaderUrl,
    commitIndex: raft.log.commitIndex,
    appliedIndex: raft.log.appliedIndex,
    firstIndex: raft.log.firstIndex,
    lastIndex: raft.log.lastIndex,
    snapshotIndex: raft.log.snapshotIndex,
    featureLevel: featureLevelOf(replica.committed),
    state: replica.quota.size,
    keys: replica.counts?.keys,
    entriesToReplay: replica.entriesToReplay || undefined,
    logTimeMs: replica.estimatedLogTimeMs,
    stateHash: replica.isMidEntry ? (replica.stateHashes.at(-1) ?? null) : replica.stateHash,
    stateHashes: replica.stateHashes,
    quorum: {
      needed: raft.tracker.needed,
      alive: aliveVoters(parts, replica, view),
    },
    members: members.map((member) => memberStatus(parts, replica, member, view)),
    applicants,
  }
}

/** A node whose consensus core has not started. */
interface Blank extends Pick<StatusParts, 'clusterId'> {
  readonly isLoading: boolean
  /** Why other nodes cannot be reached, if that is known. */
  readonly cause: Text | null
  readonly founding: NonNullable<StatusParts['founding']>
}

/**
 * Returns why this node cannot serve clients, or null when it can. `lost` is a lost quorum that a
 * member reported while this node awaits admission.
 */
export function whyNotReady(replica: Replica | Blank, lost: LostQuorum | null = null): Text | null {
  if (lost !== null) return advice`waits for admission. ${withoutStop(lostQuorumText(lost))}`
  if ('isLoading' in replica) {
    if (replica.isLoading) return 'loads its snapshot'
    if (replica.clusterId !== null) return 'waits for admission'
    const { have, need, unlinked, heldBy } = replica.founding
    if (heldBy !== undefined) return `has no cluster yet. ${heldBy.replace(/\.$/, '')}`
    const cause = unlinked === undefined ? replica.cause : unlinkedText(unlinked)
    return advice`waits for founders: ${have} of ${need} are here${cause === null ? '' : advice`. ${cause}`}`
  }
  if (replica.committed === null) {
    const isAdmitted = replica.raft.leader !== null || replica.raft.log.lastIndex > 0
    return isAdmitted ? 'has not caught up yet' : 'waits for admission'
  }
  if (replica.raft.leader === null) return 'knows no leader'
  const { quarantined, alarm } = replica.comparison
  if (quarantined) return alarm ?? 'in quarantine'
  if (!replica.caughtUp) return 'has not caught up yet'
  if (awaitsFirstSecret(replica.committed.access)) return "waits for the cluster's first secret"
  return replica.awaitsLevel
    ? `waits until the leader raises the feature level to ${FEATURE_LEVEL_MIN}: if that lasts, upgrade the leader`
    : null
}

export function leaderInfo(
  parts: Pick<StatusParts, 'ownUrl' | 'peers'>,
  replica: Replica,
): LeaderInfo {
  const { leader, term, self } = replica.raft
  const member = leader === null ? null : replica.memberOf(leader)
  if (member === null) return { leaderId: null, leaderUrl: null, term }
  const leaderUrl = leader === self ? parts.ownUrl : (parts.peers.urlsOf(member)[0] ?? null)
  return { leaderId: member.memberId, leaderUrl, term }
}

/**
 * Counts the voters that are alive, as the leader reports them. Without its report, it counts the
 * voters among this node and its linked peers. An operator looks at the status when the quorum is
 * lost, and "0 alive" would be wrong then.
 */
function aliveVoters(parts: StatusParts, replica: Replica, view: LeaderView | null): number {
  const { members = [], voters = [] } = replica.committed?.configuration ?? {}
  if (view !== null) {
    return view.members.filter((seen) => seen.alive && voters.includes(seen.memberId)).length
  }
  return members.filter((member) => {
    const peer = peerIdOf(member)
    const isHere = peer === replica.raft.self || parts.peers.linkTo(peer) !== null
    return isHere && voters.includes(member.memberId)
  }).length
}

function memberStatus(
  parts: StatusParts,
  replica: Replica,
  member: Member,
  view: LeaderView | null,
): MemberStatus {
  const peer = peerIdOf(member)
  const isSelf = peer === replica.raft.self
  const link = isSelf ? null : parts.peers.linkTo(peer)
  const seen = view?.members.find((other) => other.memberId === member.memberId)
  const learners = replica.committed?.configuration.learners ?? []
  const memory = parts.budget?.memoryOf(member)
  // The leader's view can be a second old, and this node knows its own log better.
  const { commitIndex, stableIndex } = replica.raft.log
  const ownIndex = isSelf ? Math.min(commitIndex, stableIndex) : 0
  return {
    memberId: member.memberId,
    nodeId: member.nodeKey,
    name: member.name,
    url: isSelf ? parts.ownUrl : (parts.peers.urlsOf(member)[0] ?? null),
    role: learners.includes(member.memberId) ? 'learner' : 'voter',
    ...(member.isOftenAway !== undefined && { isOftenAway: member.isOftenAway }),
    isLeader: peer === replica.raft.leader,
    version: isSelf ? parts.version : (link?.hello.version ?? null),
    ...(memory && { memory }),
    matchIndex: seen?.matchIndex ?? null,
    lag:
      view === null || seen === undefined
        ? null
        : Math.max(0, view.lastIndex - Math.max(seen.matchIndex, ownIndex)),
    link: isSelf ? 'self' : link === null ? 'down' : 'direct',
    ...carrierOf(parts, link),
    rttMs: link?.rttMs ?? null,
  }
}

function carrierOf(
  { peers }: StatusParts,
  link: Link | null,
): Pick<MemberStatus, 'carrier' | 'relay'> {
  const key = link?.relayKey ?? null
  const relay = key === null ? null : (peers.identityOfKey(key)?.name ?? key.slice(0, 8))
  return { carrier: link?.carrier ?? null, relay }
}
