/**
 * Decides which members should hold a chunk. All nodes agree, because they rank the same members by
 * rendezvous hashing.
 */
import type { Chunk, StoreRecord } from '../catalog/records.ts'
import type { Member } from '../host.ts'

const COPIES = 3

export function copiesWanted(members: readonly Member[]): number {
  return Math.min(COPIES, members.length)
}

/**
 * Orders members by their preference for a chunk. A new or removed member does not change the order
 * of the others.
 */
export function ranked(chunk: string, members: readonly number[]): number[] {
  const seed = mix(Number.parseInt(chunk.slice(0, 8), 16) + Number.parseInt(chunk.slice(-4), 16))
  const score = (member: number): number => mix(seed ^ mix(member))
  return members.toSorted((a, b) => score(a) - score(b))
}

/**
 * A member with a full disk keeps its copies, and gets no new ones. So there may be fewer targets
 * than wanted copies.
 */
export function targetsOf(
  { name, holders }: Chunk,
  members: readonly Member[],
  store: StoreRecord,
): number[] {
  const usable = members
    .map(({ memberId }) => memberId)
    .filter(
      (one) =>
        !store.away.includes(one) &&
        !store.leaving.includes(one) &&
        (holders.includes(one) || !store.full.includes(one)),
    )
  return usable.length <= COPIES ? usable : ranked(name, usable).slice(0, COPIES)
}

export function reachableIds(members: readonly Member[]): number[] {
  return members.filter(({ isReachable }) => isReachable).map(({ memberId }) => memberId)
}

/** This is the finalizer of MurmurHash3. */
function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b)
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2_ae35)
  return (twice ^ (twice >>> 16)) >>> 0
}
