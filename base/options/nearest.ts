/** Finds the known name closest to a misspelt one, for "did you mean" hints. Pure. */

/**
 * Ignores case, `-` and `_`. Tolerates up to two typos (fewer in short names), and a missing or
 * added suffix, as in `ttl` for `ttlMs`.
 */
export function nearestName(name: string, known: readonly string[]): string | undefined {
  const plain = (word: string): string => word.replaceAll(/[-_]/g, '').toLowerCase()
  const given = plain(name).slice(0, 64)
  const near = known.flatMap((one) => {
    const meant = plain(one)
    const stem = plain(one.replace(/Ms$/, ''))
    const typos = distance(given, meant)
    const hasStem = given.startsWith(stem) || (given.length > 2 && meant.startsWith(given))
    return hasStem || typos <= Math.min(2, meant.length / 3) ? [{ one, typos }] : []
  })
  return near.sort((a, b) => a.typos - b.typos)[0]?.one
}

/**
 * Returns the edit distance: the number of insertions, deletions, substitutions and swaps of
 * adjacent letters.
 */
export function distance(from: string, to: string): number {
  let beforeLast: number[] = []
  let last = Array.from({ length: to.length + 1 }, (_, at) => at)
  for (let i = 1; i <= from.length; i++) {
    const row = [i]
    for (let j = 1; j <= to.length; j++) {
      const isSame = from[i - 1] === to[j - 1]
      const isSwapped = from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1]
      row[j] = Math.min(
        (last[j] ?? 0) + 1,
        (row[j - 1] ?? 0) + 1,
        (last[j - 1] ?? 0) + (isSame ? 0 : 1),
        isSwapped ? (beforeLast[j - 2] ?? 0) + 1 : Number.POSITIVE_INFINITY,
      )
    }
    beforeLast = last
    last = row
  }
  return last[to.length] ?? 0
}
