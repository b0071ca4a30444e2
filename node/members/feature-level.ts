/**
 * What the members of a cluster may use with each other while versions are mixed
 * (docs/reference/compatibility.md). Each build supports every level up to its own. The replicated
 * level says what is in use: the leader raises it once every member supports more. It never falls,
 * because logs and disks then hold what older builds cannot read. Pure.
 *
 * Levels 1 to 7 are released, and so frozen: whatever is new needs level 8. protocol/levels.ts
 * names what the replay of an earlier level does differently.
 */
import type { Raft } from '../raft/raft.ts'
import { type ConfigurationRecord, type Member, peerIdOf } from '../raft/types.ts'

/** The highest feature level that this build supports. */
export const FEATURE_LEVEL = 8
/**
 * The lowest level at which this build serves clients. A peer that supports less gets no link, and
 * a cluster whose data has a lower level is raised to this one first.
 */
export const FEATURE_LEVEL_MIN = 7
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
 * Returns the level to raise to, or null. `supported` returns null for a member without a link.
 * That member counts with FEATURE_LEVEL_MIN, because it cannot come back with less.
 */
export function nextFeatureLevel(
  record: ConfigurationRecord,
  supported: (member: Member) => number | null,
): number | null {
  const levels = record.configuration.members.map((one) => supported(one) ?? FEATURE_LEVEL_MIN)
  const next = Math.min(...levels)
  return next > featureLevelOf(record) ? next : null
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
 * Proposes a higher level once every member supports it. Call it periodically on every node.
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
