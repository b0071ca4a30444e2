/**
 * The rules of founding, F2 to F8 (docs/internals/founding.md): given everything known, how the
 * durable record may change. One pure function on plain data, so that a test can try every
 * interleaving. It must never end a pledge because of time or lost links: only another disk's
 * record can do that.
 *
 * A disk is a pair of nodeKey and storageId. Its record holds its pledge, the highest round of
 * offers that it has answered, and its cluster. An offer is dead once its cluster can never be
 * founded, and live until then.
 */

import { mark } from '../../base/pure/marks.ts'
import type { AccessRecord, PeerIdentity } from '../raft/types.ts'
import {
  type Bound,
  type Founder,
  type FoundingRecord,
  foundersOf,
  type KnownRecord,
  makeOffer,
  type Offer,
  ROUND_MAX,
  type Settings,
  sameDisk,
  sameOffer,
  sameRecord,
} from './record.ts'

/** A linked peer said that it belongs to a cluster, in its hello or by a Raft frame. */
export interface MembershipClaim extends PeerIdentity {
  readonly clusterId: string
}

export interface Proposal {
  /** The id of the new cluster, if the offer is made. */
  readonly clusterId: string
  readonly founders: readonly Founder[]
  readonly settings: Settings
  /** The feature level that all founders support. Defaults to 1. */
  readonly featureLevel?: number
  readonly access?: AccessRecord | undefined
}

export interface View {
  readonly self: PeerIdentity
  /** The number of founders (`--expect`). Ignored when `founders` is set. */
  readonly expect: number
  /** `--founders`, ascending, or null. */
  readonly founders: readonly string[] | null
  readonly mayFound: boolean
  /** The only cluster that an invited node may join. */
  readonly inviteClusterId: string | null
  /**
   * The newest known record of each other disk. A copy of this node's own record may be among them,
   * to detect a rollback (F8).
   */
  readonly others: readonly KnownRecord[]
  /** The disks that this node is linked to. */
  readonly reachable: readonly PeerIdentity[]
  readonly claims: readonly MembershipClaim[]
  /** The offer that the timers (F9, F10) and links allow this node to make, or null. */
  readonly proposal: Proposal | null
}

export type Decision =
  | { readonly rule: 'none' }
  /** Save `record`, then send it to all peers. */
  | { readonly rule: 'F2' | 'F3' | 'F4' | 'F5' | 'F7'; readonly record: FoundingRecord }
  /** Write the log from offer.entry1, and only then save boundRecord(). */
  | { readonly rule: 'F6'; readonly offer: Offer }
  /** Stop the process. */
  | { readonly rule: 'F8'; readonly detail: string }

const NONE: Decision = { rule: 'none' }

export function decide(own: FoundingRecord, view: View): Decision {
  const contradiction = findContradiction(own, view)
  if (contradiction !== null) return { rule: 'F8', detail: contradiction }
  if (own.bound !== null) return NONE
  const evidence = evidenceOf(own, view)
  if (own.pledge !== null) {
    if (mayFoundNow(own.pledge, evidence, view)) return { rule: 'F6', offer: own.pledge }
    if (isDead(own.pledge, evidence)) return drop(own)
    return refuse(own, evidence, view)
  }
  const joined = join(own, view)
  if (joined !== NONE) return joined
  const pledged = pledge(own, evidence, view)
  if (pledged !== NONE) return pledged
  const refused = refuse(own, evidence, view)
  if (refused !== NONE) return refused
  return offer(own, evidence, view)
}

/** F6, last step: the record to save when the log with entry 1 is durable. */
export function boundRecord(own: FoundingRecord): FoundingRecord {
  if (own.pledge === null || own.bound !== null)
    throw new Error('bug: only a node that has pledged, and has no cluster yet, can found one')
  const bound: Bound = {
    clusterId: own.pledge.clusterId,
    foundingSet: foundersOf(own.pledge).map((founder) => founder.nodeKey),
    how: 'founded',
  }
  return { ...own, seq: own.seq + 1, bound }
}

/** All known records, this node's own included: its refusals count as well. */
function evidenceOf(own: FoundingRecord, view: View): readonly KnownRecord[] {
  const others = view.others.filter((known) => !sameDisk(known, view.self))
  const { nodeKey, storageId } = view.self
  return [...others, { nodeKey, storageId, record: own }]
}

function isFounder(offer: Offer, disk: PeerIdentity): boolean {
  return foundersOf(offer).some((founder) => sameDisk(founder, disk))
}

/**
 * Whether the record shows that its disk pledged to the offer, or belongs to the offer's cluster.
 * This stays true until the offer is dead.
 */
function holds(record: FoundingRecord, offer: Offer): boolean {
  return record.bound?.clusterId === offer.clusterId || sameOffer(record.pledge, offer)
}

export function hasPledged(
  disk: PeerIdentity,
  offer: Offer,
  evidence: readonly KnownRecord[],
): boolean {
  return evidence.some((known) => sameDisk(known, disk) && holds(known.record, offer))
}

/**
 * Whether the record shows that its disk does not hold the offer and never will again. Once true,
 * it stays true.
 */
function refuses(record: FoundingRecord, offer: Offer): boolean {
  if (record.bound !== null) return record.bound.clusterId !== offer.clusterId
  return record.floor >= offer.round && !sameOffer(record.pledge, offer)
}

/** Whether the offered cluster can never be founded. Once true, it stays true. */
export function isDead(offer: Offer, evidence: readonly KnownRecord[]): boolean {
  const founders = foundersOf(offer)
  return evidence.some((known) => {
    const { bound } = known.record
    if (refuses(known.record, offer) && isFounder(offer, known)) return true
    if (bound === null || bound.clusterId === offer.clusterId) return false
    return founders.some((founder) => bound.foundingSet.includes(founder.nodeKey))
  })
}

function isFounded(offer: Offer, evidence: readonly KnownRecord[]): boolean {
  return evidence.some((known) => known.record.bound?.clusterId === offer.clusterId)
}

/** F6: all founders have pledged, or one of them has founded the cluster already. */
function mayFoundNow(offer: Offer, evidence: readonly KnownRecord[], view: View): boolean {
  return (
    foundersOf(offer).every((founder) => hasPledged(founder, offer, evidence)) ||
    isFounded(offer, evidence) ||
    view.claims.some((claim) => claim.clusterId === offer.clusterId && isFounder(offer, claim))
  )
}

/**
 * F5: drops a dead pledge. Only another disk's record can cause this, because this node's own
 * record holds the offer and so does not refuse it.
 */
function drop(own: FoundingRecord): Decision {
  mark('founding: a dead pledge is dropped (F5)')
  return { rule: 'F5', record: { ...own, seq: own.seq + 1, pledge: null } }
}

/**
 * F8. Returns the proof that this data directory was rolled back or cloned, or null. A copy of its
 * own record that is newer than itself is such a proof.
 */
function findContradiction(own: FoundingRecord, view: View): string | null {
  for (const known of view.others) {
    const { record } = known
    if (sameDisk(known, view.self)) {
      if (record.seq > own.seq || (record.seq === own.seq && !sameRecord(record, own))) {
        return `a peer holds record ${record.seq} of this directory, which itself is at ${own.seq}`
      }
    }
    const { pledge } = record
    if (pledge === null || holds(own, pledge) || !isFounder(pledge, view.self)) continue
    const allPledged = foundersOf(pledge).every((disk) => hasPledged(disk, pledge, view.others))
    if (allPledged || isFounded(pledge, view.others)) {
      return `this directory pledged to found cluster ${pledge.clusterId}, but does not hold the pledge`
    }
  }
  return null
}

/** The ids of all clusters that other disks' records name, or that peers said they belong to. */
export function visibleClusters(view: Pick<View, 'claims' | 'others'>): readonly string[] {
  const ids = new Set(view.claims.map((claim) => claim.clusterId))
  for (const known of view.others) {
    if (known.record.bound !== null) ids.add(known.record.bound.clusterId)
  }
  return [...ids].sort()
}

/**
 * The cluster that a blank node joins, or the reason to wait. Between two clusters only the
 * operator can choose. A node whose key is among the founders must first learn which disk founded:
 * if it was this one, its directory was rolled back (F8).
 */
export function joinable(
  view: View,
):
  | { readonly bound: Bound }
  | { readonly waits: 'none' | 'two-clusters' | 'no-record' | 'my-key' } {
  const visible = visibleClusters(view)
  const wanted = view.inviteClusterId ?? visible[0]
  if (wanted === undefined || !visible.includes(wanted)) return { waits: 'none' }
  if (view.inviteClusterId === null && visible.length > 1) return { waits: 'two-clusters' }
  const records = view.others.filter((known) => known.record.bound?.clusterId === wanted)
  const foundingSet = records[0]?.record.bound?.foundingSet
  if (foundingSet === undefined) return { waits: 'no-record' }
  const offerSeen = records.some((known) => known.record.pledge?.clusterId === wanted)
  if (foundingSet.includes(view.self.nodeKey) && !offerSeen) return { waits: 'my-key' }
  return { bound: { clusterId: wanted, foundingSet, how: 'joined' } }
}

/** F7. The node is bound first, and asks for admission when that is durable. */
function join(own: FoundingRecord, view: View): Decision {
  const target = joinable(view)
  if (!('bound' in target)) return NONE
  mark('founding: a late node is bound (F7)')
  return { rule: 'F7', record: { ...own, seq: own.seq + 1, bound: target.bound } }
}

/** Whether the set has the size and the founders that this node was started with. */
function matchesOptions(keys: readonly string[], view: View): boolean {
  if (view.founders === null) return keys.length === view.expect
  const { founders } = view
  return keys.length === founders.length && keys.every((key, at) => key === founders[at])
}

function mayPledge(offer: Offer, view: View): boolean {
  const keys = foundersOf(offer).map((founder) => founder.nodeKey)
  return view.mayFound && visibleClusters(view).length === 0 && matchesOptions(keys, view)
}

/**
 * Live offers that name this node, and that it neither holds nor has refused. All nodes sort them
 * in the same order.
 */
function openOffers(
  own: FoundingRecord,
  evidence: readonly KnownRecord[],
  view: View,
): readonly Offer[] {
  const open: Offer[] = []
  for (const { record } of evidence) {
    const seen = record.pledge
    if (seen === null || seen.round <= own.floor || !isFounder(seen, view.self)) continue
    if (open.some((other) => sameOffer(other, seen)) || isDead(seen, evidence)) continue
    open.push(seen)
  }
  return open.sort((a, b) => a.round - b.round || (a.proposer < b.proposer ? -1 : 1))
}

/** F3: pledges the first open offer that this node may accept. */
function pledge(own: FoundingRecord, evidence: readonly KnownRecord[], view: View): Decision {
  const chosen = openOffers(own, evidence, view).find((open) => mayPledge(open, view))
  if (chosen === undefined) return NONE
  mark('founding: an offer is pledged (F3)')
  const record = { ...own, seq: own.seq + 1, floor: chosen.round, pledge: chosen }
  return { rule: 'F3', record }
}

/**
 * F4. Refuses at once, because the nodes that pledged the offer wait for this answer. Call it only
 * when no open offer may be pledged. This node's own pledge stays.
 */
function refuse(own: FoundingRecord, evidence: readonly KnownRecord[], view: View): Decision {
  const open = openOffers(own, evidence, view)[0]
  if (open === undefined) return NONE
  mark('founding: an offer is refused (F4)')
  return { rule: 'F4', record: { ...own, seq: own.seq + 1, floor: open.round } }
}

/**
 * F2: makes an offer. It makes none while any linked peer's record is unknown, or holds a pledge to
 * a live offer (guard G in the docs): a pledged peer would have to refuse.
 */
function offer(own: FoundingRecord, evidence: readonly KnownRecord[], view: View): Decision {
  const { proposal } = view
  if (proposal === null || !view.mayFound || visibleClusters(view).length > 0) return NONE
  const keys = proposal.founders.map((founder) => founder.nodeKey).sort()
  if (!matchesOptions(keys, view) || keys[0] !== view.self.nodeKey) return NONE
  let floor = 0
  for (const founder of proposal.founders) {
    const record = evidence.find((known) => sameDisk(known, founder))?.record
    if (record === undefined || record.pledge !== null || record.bound !== null) return NONE
    floor = Math.max(floor, record.floor)
  }
  for (const peer of view.reachable) {
    const record = evidence.find((known) => sameDisk(known, peer))?.record
    if (record === undefined) return NONE
    if (record.pledge !== null && !isDead(record.pledge, evidence)) {
      mark('founding: an offer waits for the pledge of a linked node (G)')
      return NONE
    }
  }
  if (floor >= ROUND_MAX) return NONE
  const made = makeOffer({ ...proposal, round: floor + 1 })
  return { rule: 'F2', record: { ...own, seq: own.seq + 1, floor: made.round, pledge: made } }
}
