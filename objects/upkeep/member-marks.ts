/**
 * Keeps the members' marks and records in the catalog up to date. Each node reports its own flags
 * and disks, and the leader the rest.
 *
 * The *marks* are `away` (out of reach for the time `replace-after`), `full` (no free space) and
 * `leaving` (being removed).
 */

import {
  CHUNK_BYTES,
  FAULT_CHARS_MAX,
  KEYS,
  type Mark,
  type MemberRecord,
} from '../../node/state/catalog/records.ts'
import type { MemberSettings } from '../../protocol/objects.ts'
import type { OwnCopies } from '../chunks/own-copies.ts'
import { type Layout, layoutOf, takesChunks } from '../chunks/placement.ts'
import { type Host, propose } from '../host.ts'

/**
 * A member that is still there this long after it was marked as leaving stays: its removal has
 * failed.
 */
const LEAVING_MS_MAX = 60_000
/**
 * Garbage collection waits only this long for a member that the operator has declared as often
 * away, such as a laptop. Until then the garbage takes space, its copies can count as missing, and
 * it can keep another member from leaving.
 */
const OFTEN_AWAY_MS = 5000

/** A smaller change of a disk's size is not reported, because pooled file systems vary in size. */
export const SIZE_TOLERANCE = 0.1
/**
 * A member's mark `full` is cleared only when it has this much free space, because each change of
 * the mark makes repair review all chunks.
 */
const REFILL = { share: 0.01, bytesMin: 4 * CHUNK_BYTES, bytesMax: 1024 ** 3 }

export const REFUSING_MS = 10_000

interface UnreportedFacts {
  readonly initial: MemberSettings
  readonly observed: MemberRecord
  /** Whether any of these facts changes which chunks belong on this node. */
  readonly isPlacing: boolean
}

/** Returns the facts about this node that its record in the catalog does not have yet. */
export function unreportedFacts(
  host: Host,
  { disk, comparedGeneration }: OwnCopies,
  layout: Layout,
): UnreportedFacts {
  const { initial: flags } = host.settings()
  const known = layout.member(layout.self)
  const initial = Object.fromEntries(Object.entries(flags).filter(([name]) => !(name in known)))
  const { diskBytes: before = 0, fault: faultBefore = '' } = known
  const diskBytes = disk.space?.sizeBytes || before
  const isResized = Math.abs(diskBytes - before) > SIZE_TOLERANCE * before
  // After a fault, the disk is reported as working only when repair has checked which of its listed
  // copies are still there.
  const isCompared = comparedGeneration === disk.generation || layout.store.id === ''
  const fault = disk.fault?.slice(0, FAULT_CHARS_MAX) ?? (isCompared ? '' : faultBefore)
  const { isCramped } = host.stateRoom()
  const observed = {
    ...(isResized && { diskBytes }),
    ...(fault !== faultBefore && { fault }),
    ...(isCramped !== (known.isCramped ?? false) && { isCramped }),
  }
  return { initial, observed, isPlacing: isResized || Object.keys(initial).length > 0 }
}

export class MemberMarks {
  readonly #host: Host
  readonly #own: OwnCopies
  /**
   * Since when this node has seen each condition hold without a break. Followers keep track too, so
   * an election loses no time.
   */
  readonly #sinceMs = new Map<string, number>()

  constructor(host: Host, own: OwnCopies) {
    this.#host = host
    this.#own = own
  }

  /** It also runs before the first bucket, when there are no marks yet. */
  async run(): Promise<void> {
    const host = this.#host
    const layout = await host.read((catalog) => layoutOf(catalog, host))
    const { self, members, store } = layout
    const { initial, observed } = unreportedFacts(host, this.#own, layout)
    await this.#describe(self, initial, true)
    await this.#describe(self, observed)
    if (store.id === '') return
    const set = async (member: number, mark: Mark, isSet: boolean): Promise<void> => {
      if (store[mark].includes(member) !== isSet)
        await propose(host, { type: 'mark', member, mark, isSet })
    }
    const { awayMs, goneMs } = host.settings()
    for (const { memberId, isReachable, isOftenAway, isGone = false } of members) {
      const absentMs = this.#lastedMs(`away ${memberId}`, !isReachable)
      const leavingMs = this.#lastedMs(`leaving ${memberId}`, store.leaving.includes(memberId))
      if (!host.view().isLeader) continue
      const isAway = absentMs >= awayMs || (isOftenAway && absentMs >= OFTEN_AWAY_MS)
      if (isReachable || isAway) await set(memberId, 'away', !isReachable)
      if (isGone ? isReachable : absentMs >= goneMs)
        await this.#describe(memberId, { isGone: !isGone })
      if (leavingMs >= LEAVING_MS_MAX) await set(memberId, 'leaving', false)
    }
    await set(self, 'full', await this.#isFull(layout))
  }

  async #isFull(layout: Layout): Promise<boolean> {
    const { self, store } = layout
    const { capacity } = layout.member(self)
    const { space } = this.#own.disk
    const wasFull = store.full.includes(self)
    if (!takesChunks(layout.member(self))) return false
    if (space === null) return wasFull
    // A refused upload frees its chunks at once, so the disk no longer looks full. The mark stays
    // for a while anyway, so that the leader evicts a restore point.
    const isRefusing = this.#host.nowMs() < this.#own.refusedMs + REFUSING_MS
    if (isRefusing && (await this.#host.read((catalog) => catalog.has(KEYS.keptUsage)))) return true
    const leftBytes =
      typeof capacity === 'number'
        ? capacity - (await this.#host.read((catalog) => catalog.bytesOn(self)))
        : space.roomBytes
    const sizeBytes = layout.capacityOf(self) ?? Number.POSITIVE_INFINITY
    const { share, bytesMin, bytesMax } = REFILL
    const refillBytes = Math.min(
      sizeBytes / 2,
      bytesMax,
      Math.max(bytesMin, share * Math.min(sizeBytes, space.sizeBytes)),
    )
    return Math.min(space.roomBytes, leftBytes) < Math.max(CHUNK_BYTES, wasFull ? refillBytes : 0)
  }

  async #describe(member: number, fields: MemberRecord, isInitial = false): Promise<void> {
    if (Object.keys(fields).length === 0) return
    await propose(this.#host, { type: 'describeMembers', members: [member], fields, isInitial })
  }

  #lastedMs(condition: string, holds: boolean): number {
    const nowMs = this.#host.nowMs()
    if (!holds) this.#sinceMs.delete(condition)
    else if (!this.#sinceMs.has(condition)) this.#sinceMs.set(condition, nowMs)
    return nowMs - (this.#sinceMs.get(condition) ?? nowMs)
  }
}
