/**
 * Orders the members for a chunk by rendezvous hashing, so that all nodes agree and a change of
 * members moves little. Pure.
 *
 * Weights work as in Pareto sampling (Rosén, 1997): a member's hash, as odds, is divided by the
 * odds that it should hold a chunk. Plain weights would underfill large disks, because a member can
 * hold only one of a chunk's copies. Equal odds give the order of a store without weights.
 */

/** These odds put a member first for practically every chunk. */
const ODDS_MAX = 1e9

export function ranked(
  chunk: string,
  members: readonly number[],
  odds?: ReadonlyMap<number, number>,
): number[] {
  const seed = mix(Number.parseInt(chunk.slice(0, 8), 16) + Number.parseInt(chunk.slice(-4), 16))
  const score = (member: number): number => {
    const hash = mix(seed ^ mix(member))
    return hash / (2 ** 32 - hash) / (odds?.get(member) ?? 1)
  }
  return members.toSorted((a, b) => score(a) - score(b))
}

/** Returns the odds with which members of these positive sizes fill up at the same time. */
export function oddsOf(sizes: ReadonlyMap<number, number>, copies: number): Map<number, number> {
  const all = dataThatFits([...sizes.values()], copies)
  return new Map(
    Array.from(sizes, ([member, size]) => [
      member,
      Math.min(ODDS_MAX, size / Math.max(0, all - size)),
    ]),
  )
}

/**
 * Returns the most data that fits on disks of these sizes, with its copies on distinct disks. For
 * three copies, disks of 12, 12, 4, 4 and 4 take 12, and disks of 100, 2, 2 and 2 take 3.
 */
export function dataThatFits(sizes: readonly number[], copies: number): number {
  const descending = sizes.toSorted((a, b) => b - a)
  // The `large` largest disks take at most one copy each, and the others must take the rest.
  const bounds = Array.from(
    { length: copies },
    (_, large) => descending.slice(large).reduce((sum, size) => sum + size, 0) / (copies - large),
  )
  return Math.min(...bounds)
}

/** This is the finalizer of MurmurHash3. */
function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b)
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2_ae35)
  return (twice ^ (twice >>> 16)) >>> 0
}
