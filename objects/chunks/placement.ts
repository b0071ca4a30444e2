/**
 * Decides which members should hold a chunk, its *targets*. All nodes agree, because that depends
 * only on the replicated state. Pure.
 *
 * A member is *away* if the leader has not reached it for the time `replace-after`. It is *often
 * away* if the operator has marked it so, as for a laptop (`join --away`, `members away`).
 */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { Chunk, MemberRecord, StoreRecord } from '../../node/state/catalog/records.ts'
import type { ClusterView, Host, Member } from '../host.ts'
import { dataThatFits, oddsOf, ranked } from './ranking.ts'

const COPIES = 3
const NO_STORE: StoreRecord = {
  id: '',
  isHeld: false,
  away: [],
  full: [],
  leaving: [],
  isWeighted: true,
}

/** Each upload needs the layout several times, and it rarely changes. */
const LAST_LAYOUTS = new WeakMap<Catalog, { inputs: readonly unknown[]; layout: Layout }>()

export type PlacedMember = Member & MemberRecord

export function layoutOf(catalog: Catalog, host: Pick<Host, 'view'>): Layout {
  const { self, members } = host.view()
  const store = catalog.store ?? NO_STORE
  const inputs: unknown[] = [self, store]
  for (const one of members) inputs.push(catalog.member(one.memberId), ...Object.values(one))
  const last = LAST_LAYOUTS.get(catalog)
  if (last?.inputs.length === inputs.length && last.inputs.every((one, at) => one === inputs[at]))
    return last.layout
  const placed = members.map((one) => ({ ...catalog.member(one.memberId), ...one }))
  const layout = new Layout(self, placed, store)
  LAST_LAYOUTS.set(catalog, { inputs, layout })
  return layout
}

/**
 * The members with their zones, capacities and conditions, at one moment. A member without a zone
 * might be in the same location as any other, so it never counts as a further zone.
 */
export class Layout {
  readonly self: ClusterView['self']
  readonly members: readonly PlacedMember[]
  readonly store: StoreRecord
  /** The members that are meant to hold chunks, whether or not they can at the moment. */
  readonly storingMembers: readonly number[]
  /** The number of zones that the storing members are in. */
  readonly zoneCount: number
  readonly #byId: ReadonlyMap<number, PlacedMember>
  #odds: ReadonlyMap<number, number> | undefined

  constructor(self: number, members: readonly PlacedMember[], store: StoreRecord) {
    this.self = self
    this.members = members
    this.store = store
    this.#byId = new Map(members.map((one) => [one.memberId, one]))
    this.storingMembers = members
      .filter((one) => takesChunks(one) && !one.isDraining)
      .map(({ memberId }) => memberId)
    this.zoneCount = this.zonesOf(this.storingMembers).size
  }

  /** Two layouts with the same key give each chunk the same targets. */
  get key(): string {
    return JSON.stringify([
      this.store,
      this.copiesWanted(),
      this.copiesWanted(true),
      this.storingMembers,
      this.members.map(({ memberId, zone, fault, isGone, isDraining }) => [
        memberId,
        zone,
        !fault,
        !isGone,
        !isDraining,
        this.capacityOf(memberId),
      ]),
    ])
  }

  /** Returns no fields for a former member. */
  member(id: number): Partial<PlacedMember> {
    return this.#byId.get(id) ?? {}
  }

  /** Returns null until the member has reported the size of its disk. */
  capacityOf(id: number): number | null {
    const { capacity, diskBytes } = this.member(id)
    return typeof capacity === 'number' ? capacity : diskBytes || null
  }

  /**
   * Returns how much data fits if each storing member has the free space `roomOf`, and which
   * members set that limit. The data needs all its copies, and two zones if the cluster has two.
   */
  fitting(roomOf: (id: number) => number): { bytes: number; memberIds: number[] } {
    const { storingMembers } = this
    const ofCopies = dataThatFits(storingMembers.map(roomOf), this.copiesWanted())
    let least = {
      bytes: Math.floor(ofCopies),
      memberIds: storingMembers.filter((one) => roomOf(one) <= ofCopies),
    }
    for (const zone of this.zoneCount < 2 ? [] : this.zonesOf(storingMembers)) {
      const memberIds = storingMembers.filter((one) => (this.member(one).zone || zone) !== zone)
      const bytes = memberIds.reduce((sum, one) => sum + roomOf(one), 0)
      if (bytes < least.bytes) least = { bytes, memberIds }
    }
    return least
  }

  /** How much data fits into the members' capacities and disks, or null while one is unknown. */
  get usableBytes(): number | null {
    if (this.storingMembers.some((one) => this.capacityOf(one) === null)) return null
    const diskOf = (id: number): number => this.member(id).diskBytes || Number.POSITIVE_INFINITY
    return this.fitting((one) => Math.min(this.capacityOf(one) ?? 0, diskOf(one))).bytes
  }

  zonesOf(members: readonly number[]): Set<string> {
    const zones = new Set<string>()
    for (const one of members) {
      const { zone, isOftenAway } = this.member(one)
      if (zone && !isOftenAway) zones.add(zone)
    }
    return zones
  }

  /** Whether the member is known to be in another zone than this node. */
  isFar(id: number): boolean {
    return this.zonesOf([id, this.self]).size > 1
  }

  /** Whether the member's copies can be read: this node reaches it, and its disk works. */
  isSound(id: number): boolean {
    const { isReachable = false, fault } = this.member(id)
    return isReachable && !fault
  }

  /** Whether the member's copies can be read, and may be relied on. */
  counts(id: number): boolean {
    return this.isSound(id) && !this.member(id).isOftenAway
  }

  /** Whether fewer than two copies exist. A copy on a member that is only briefly off counts. */
  hasOneCopy(holders: readonly number[]): boolean {
    const lasts = ({ memberId, fault, isGone, isOftenAway }: PlacedMember): boolean =>
      holders.includes(memberId) && !fault && !isGone && !isOftenAway
    return this.members.filter(lasts).length < 2
  }

  /**
   * The members whose single copy is enough for an upload if no second copy can be made.
   *
   * With one voter, keys can be written without any other member, so files must be too. The copy
   * must be on the voter if that stores files at all, or the file would be unreadable whenever the
   * stand-by is off.
   *
   * With three or more voters of which only two store files, a copy on either is enough, because
   * keys can be written while the other one is down too.
   */
  get soleHolders(): readonly number[] {
    const { soleVoter, storingMembers } = this
    if (soleVoter !== null) return storingMembers.includes(soleVoter) ? [soleVoter] : storingMembers
    const isPair = this.#copiesLikeKeys > 1 && this.copiesWanted() === 2
    return isPair ? storingMembers : []
  }

  get soleVoter(): number | null {
    const [voter, second] = this.members.filter(({ isVoter }) => isVoter)
    return second === undefined ? (voter?.memberId ?? null) : null
  }

  /** Whether an upload of a file can succeed if only these members take its chunks. */
  isEnough(members: readonly number[]): boolean {
    const isSole = this.soleHolders.some((one) => members.includes(one))
    return isSole || members.length >= this.copiesRequired(false)
  }

  /**
   * With seven or more voters, the chunk of an app has more copies than other chunks. Members with
   * a capacity of 0 can lower the number, but members that are being drained never do.
   */
  copiesWanted(isOfApp = false): number {
    const possible = this.members.filter(takesChunks).length
    return Math.min(Math.max(1, possible), Math.max(COPIES, isOfApp ? this.#copiesLikeKeys : 0))
  }

  /**
   * Returns how many copies must be synced before an upload is acknowledged, unless one of
   * `soleHolders` has a copy. The chunk of an app must survive as many failures as the keys, unless
   * too few members can take a copy.
   *
   *   voters        1  2  3  5  7
   *   a file        1  2  2  2  2
   *   an app        1  2  2  3  4
   */
  copiesRequired(isOfApp: boolean): number {
    const majority = Math.floor(this.copiesWanted() / 2) + 1
    if (!isOfApp) return majority
    const safe = this.#copiesLikeKeys
    const reachable = reachableIds(this.members)
    const unable = reachable.filter(
      (one) =>
        this.store.full.includes(one) || !this.isSound(one) || !takesChunks(this.member(one)),
    )
    // Unreachable members do not lower the number, because a write of a key needs that many members
    // too.
    const able = Math.max(safe, reachable.length) - unable.length
    return Math.max(majority, Math.min(safe, able, this.copiesWanted(true)))
  }

  /** Orders members by their preference for a chunk. The best of each zone come first. */
  ranked(chunk: string, members: readonly number[]): number[] {
    if (this.store.isWeighted) this.#odds ??= this.#weigh()
    const order = ranked(chunk, members, this.#odds)
    if (this.zoneCount < 2) return order
    const open = this.zonesOf(order)
    const firsts = order.filter((one) => open.delete(this.member(one).zone ?? ''))
    return [...new Set([...firsts, ...order])]
  }

  /**
   * Returns the members that should hold the chunk. A member that is full or away keeps its copies
   * and gets no new ones, so there may be fewer targets than wanted copies. A holder that is away
   * is replaced at once only if the chunk has just one other copy.
   */
  targetsOf({ name, holders, isOfApp }: Chunk): number[] {
    const { away, full, leaving } = this.store
    const isPresent = (one: number): boolean =>
      this.#byId.has(one) && !away.includes(one) && !this.member(one).fault
    const usable = this.storingMembers.filter((one) => {
      const { fault, isGone } = this.member(one)
      if (fault || isGone || leaving.includes(one)) return false
      if (away.includes(one)) return holders.includes(one) && holders.filter(isPresent).length > 1
      return holders.includes(one) || !full.includes(one)
    })
    const wanted = this.copiesWanted(isOfApp)
    return usable.length <= wanted ? usable : this.ranked(name, usable).slice(0, wanted)
  }

  /** Whether this node's copy is needless, because the targets have all wanted copies and zones. */
  isSurplus({ holders, isOfApp }: Chunk, targets: readonly number[]): boolean {
    const { self, store } = this
    if (store.isHeld || targets.includes(self) || targets.length < this.copiesWanted(isOfApp))
      return false
    // This node has just come back, and will be a target again once the catalog says so.
    const { fault, isGone, isOftenAway, capacity, isDraining } = this.member(self)
    if (fault || isGone || store.away.includes(self)) return false
    // Marking a member as often away must not, by itself, lower the number of copies.
    if (isOftenAway && targets.length < COPIES && capacity !== 0 && !isDraining) return false
    const zones = Math.min(2, this.zoneCount, this.zonesOf([self, ...targets]).size)
    if (zones === 2 && this.zonesOf(targets).size < 2) return false
    return targets.every((one) => holders.includes(one))
  }

  /**
   * The copies that survive as many failures as the keys do: one more than the voters that may
   * fail.
   */
  get #copiesLikeKeys(): number {
    return Math.ceil(this.members.filter(({ isVoter }) => isVoter).length / 2)
  }

  /**
   * Returns the members' weights for `ranked`, as odds (ranking.ts). A member of unknown size
   * counts as the smallest.
   */
  #weigh(): Map<number, number> {
    const known = this.storingMembers.flatMap((one) => this.capacityOf(one) ?? [])
    const assumed = known.length === 0 ? 1 : Math.min(...known)
    return oddsOf(
      new Map(this.storingMembers.map((one) => [one, this.capacityOf(one) ?? assumed])),
      COPIES,
    )
  }
}

export function takesChunks({ capacity, isOftenAway }: Partial<PlacedMember>): boolean {
  return capacity !== 0 && !isOftenAway
}

export function reachableIds(members: readonly Member[]): number[] {
  return members.filter(({ isReachable }) => isReachable).map(({ memberId }) => memberId)
}
