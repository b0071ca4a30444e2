/**
 * Decides which members should hold a chunk. All nodes agree, because they rank the same members by
 * rendezvous hashing.
 */
import type { Chunk, StoreRecord } from '../catalog/records.ts'
import type { Member } from '../host.ts'

const COPIES = 3

/** With seven or more voters, the chunk of an app has more copies than others. */
export function copiesWanted(members: readonly Member[], isOfApp = false): number {
  return Math.max(Math.min(COPIES, members.length), isOfApp ? copiesLikeKeys(members) : 0)
}

/**
 * Returns how many copies must be synced before an upload is acknowledged. The chunk of an app must
 * survive as many failures as the keys, unless too few members have room for that.
 *
 *   voters        1  2  3  5  7
 *   a file        1  2  2  2  2
 *   an app        1  2  2  3  4
 */
export function copiesRequired(
  members: readonly Member[],
  { full }: StoreRecord,
  isOfApp: boolean,
): number {
  const majority = Math.floor(copiesWanted(members) / 2) + 1
  if (!isOfApp) return majority
  const [safe, reachable] = [copiesLikeKeys(members), reachableIds(members)]
  // Missing links do not lower the number, because the keys need as many members anyway.
  const withRoom =
    Math.max(safe, reachable.length) - reachable.filter((one) => full.includes(one)).length
  return Math.max(majority, Math.min(safe, withRoom))
}

/** Returns one more than the number of voters that may fail. */
function copiesLikeKeys(members: readonly Member[]): number {
  return Math.ceil(members.filter(({ isVoter }) => isVoter).length / 2)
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
  { name, holders, isOfApp }: Chunk,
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
  const wanted = copiesWanted(members, isOfApp)
  return usable.length <= wanted ? usable : ranked(name, usable).slice(0, wanted)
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
