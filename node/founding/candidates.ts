/** Finds N fully connected nodes that could form a cluster together. Pure. */

export interface Candidate {
  readonly nodeKey: string
  /** The keys of the nodes that this candidate reports a link to. */
  readonly linkedTo: ReadonlySet<string>
}

/**
 * Bounds the search among many badly connected candidates. Among fully connected ones it takes
 * `size` steps.
 */
const STEPS_MAX = 20_000

function linked(a: Candidate, b: Candidate): boolean {
  return a.linkedTo.has(b.nodeKey) && b.linkedTo.has(a.nodeKey)
}

/**
 * Returns the first set of `size` candidates, in the order of keys, that are all linked with each
 * other both ways, or null. `candidates` must be sorted by key. The search backtracks, and gives up
 * after STEPS_MAX steps.
 */
export function firstClique(
  candidates: readonly Candidate[],
  size: number,
): readonly string[] | null {
  let steps = 0
  const taken: Candidate[] = []
  const walk = (from: number): boolean => {
    if (taken.length === size) return true
    for (let at = from; at <= candidates.length - (size - taken.length); at++) {
      if (++steps > STEPS_MAX) return false
      const next = candidates[at] as Candidate
      if (!taken.every((other) => linked(other, next))) continue
      taken.push(next)
      if (walk(at + 1)) return true
      taken.pop()
    }
    return false
  }
  return walk(0) ? taken.map((candidate) => candidate.nodeKey) : null
}

/**
 * The pairs in which at least one reports no link to the other, at most `max`, in the order of
 * keys.
 */
export function unlinkedPairs(
  candidates: readonly Candidate[],
  max: number,
): readonly (readonly [string, string])[] {
  const pairs: (readonly [string, string])[] = []
  for (const [at, a] of candidates.entries()) {
    for (const b of candidates.slice(at + 1)) {
      if (!linked(a, b) && pairs.length < max) pairs.push([a.nodeKey, b.nodeKey])
    }
  }
  return pairs
}
