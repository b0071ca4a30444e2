/**
 * What the members of a cluster may use with each other while versions are mixed
 * (docs/reference/compatibility.md). Each build supports every level up to its own. The replicated
 * level says what is in use: the leader raises it once every member supports more. It never falls,
 * because logs and disks then hold what older builds cannot read. Pure.
 *
 * Levels 1 to 6 are released (0.1.0 to 0.6.0), and so frozen: whatever is new needs level 7. These
 * tables name what each level brings: protocol/kv/operation-table.ts, COMMANDS in
 * protocol/protocol.ts, USER_CHANGE in protocol/users.ts, CHANGES in node/state/catalog/changes.ts,
 * AWAY_LEVEL in raft/change.ts, UNLOGGED_LEVEL in state/log-clock.ts, and LEVELS below.
 */
import type { PeerFrame } from '../frames.ts'
import type { RaftMessage } from '../raft/messages.ts'
import type { Raft } from '../raft/raft.ts'
import { type ConfigurationRecord, type Member, peerIdOf } from '../raft/types.ts'

/** The highest feature level that this build supports. */
export const FEATURE_LEVEL = 7
/** The level assumed for a configuration or a hello that names none. */
export const FEATURE_LEVEL_FIRST = 1

export function featureLevelOf(record: ConfigurationRecord | null): number {
  return record?.featureLevel ?? FEATURE_LEVEL_FIRST
}

/** Returns why this build cannot serve a cluster with this configuration, or null if it can. */
export function beyondThisBuild(
  record: ConfigurationRecord | null,
  own = FEATURE_LEVEL,
): string | null {
  const level = featureLevelOf(record)
  if (level <= own) return null
  return (
    `the cluster uses feature level ${level}, and this version of raft-p2p supports levels up to ${own}: ` +
    'start this node with the version that the other members run'
  )
}

/**
 * Returns the level to raise to, or null. `supported` returns null for a member without a link,
 * whose level is unknown.
 */
export function nextFeatureLevel(
  record: ConfigurationRecord,
  supported: (member: Member) => number | null,
): number | null {
  let next = Number.POSITIVE_INFINITY
  for (const member of record.configuration.members) {
    const level = supported(member)
    if (level === null) return null
    next = Math.min(next, level)
  }
  return Number.isFinite(next) && next > featureLevelOf(record) ? next : null
}

/** The parts of a replica that `raiseFeatureLevel` needs. */
interface RaisingCore {
  readonly committed: ConfigurationRecord | null
  readonly raft: Pick<Raft, 'self' | 'role' | 'termCommitted' | 'changeConfiguration'>
}

/**
 * The request id for a change whose outcome no one waits for: if it is refused, it is proposed
 * again later.
 */
const NO_TICKET = -1

/**
 * Proposes a higher level once every member supports it. Call it periodically on every node. A
 * member without a link blocks the raise.
 */
export function raiseFeatureLevel(
  { committed, raft }: RaisingCore,
  links: {
    linkTo(peer: Raft['self']): { readonly hello: { readonly featureLevel: number } } | null
  },
  own = FEATURE_LEVEL,
): void {
  if (raft.role !== 'leader' || !raft.termCommitted || committed === null) return
  if (featureLevelOf(committed) >= own) return
  if (committed.configuration.votersOutgoing.length > 0) return
  const level = nextFeatureLevel(committed, (member) => {
    const peer = peerIdOf(member)
    return peer === raft.self ? own : (links.linkTo(peer)?.hello.featureLevel ?? null)
  })
  if (level === null) return
  const reason = `every member supports feature level ${level}`
  raft.changeConfiguration(NO_TICKET, [{ type: 'featureLevel', level }], { ifIndex: null, reason })
}

/**
 * The name under which a frame is listed in LEVELS: its type, or the type of the content of a
 * `raft` or `forward` frame.
 */
type FrameName =
  | Exclude<PeerFrame['type'], 'raft' | 'forward'>
  | RaftMessage['type']
  | (PeerFrame & { type: 'forward' })['request']

/**
 * The lowest feature level that can read each frame type. A new frame type gets a row with a new
 * level.
 */
const LEVELS: Readonly<Record<FrameName, number>> = {
  founding: 1,
  forwardReply: 1,
  invitation: 1,
  leaderView: 1,
  memberProof: 1,
  placed: 7,
  reach: 1,
  removed: 1,
  renewals: 5,
  renewalsReply: 5,
  report: 1,
  snapshotChunk: 1,
  snapshotPull: 1,
  stateHash: 1,
  stream: 1,
  append: 1,
  appendResponse: 1,
  askStable: 7,
  delegateCommit: 7,
  heartbeat: 1,
  heartbeatResponse: 1,
  installSnapshot: 1,
  preVote: 1,
  preVoteResponse: 1,
  requestVote: 1,
  resigned: 1,
  stableResponse: 7,
  timeoutNow: 1,
  voteResponse: 1,
  command: 1,
  readIndex: 1,
  change: 1,
}

export const POSTS_LEVEL = 5

export function levelOfFrame(frame: PeerFrame): number {
  if (frame.type === 'raft') return LEVELS[frame.message.type]
  if (frame.type === 'stream' && ['post', 'sequel', 'receipt'].includes(frame.event))
    return POSTS_LEVEL
  return LEVELS[frame.type === 'forward' ? frame.request : frame.type]
}

/**
 * The frames that a peer of this level can read. It would treat any other as malformed and drop the
 * link.
 */
export function framesFor(level: number, frames: readonly PeerFrame[]): readonly PeerFrame[] {
  if (level >= FEATURE_LEVEL) return frames
  return frames.filter((frame) => levelOfFrame(frame) <= level)
}
