/**
 * The patterns of `_redirects`, `_headers` and `run_worker_first`. A regular expression with
 * several wildcards would backtrack for minutes on one long path, so these match in linear time.
 */

/**
 * A literal text, or a wildcard that matches up to one of the characters in `stops`. A wildcard
 * without such characters may also match nothing.
 */
type Piece = string | { readonly name: string; readonly stops: string }
export type Pattern = readonly Piece[]

const SPLAT = { name: 'splat', stops: '' }

export function globOf(rule: string): Pattern {
  return rule.split(/(\*)/).map((part) => (part === '*' ? SPLAT : part))
}

/**
 * `*` matches anything and is named `splat`; `:name` matches a segment of the path or a label of
 * the host.
 */
export function patternOfRule(rule: string): Pattern {
  const pathAt = rule.startsWith('https://') ? rule.indexOf('/', 'https://'.length) : 0
  let end = 0
  return rule.split(/(\*|:[A-Za-z]\w*)/).map((part, index) => {
    end += part.length
    if (index % 2 === 0) return part
    return part === '*' ? SPLAT : { name: part.slice(1), stops: end <= pathAt ? '/.' : '/' }
  })
}

/** Returns the text of each wildcard, or null. An earlier wildcard takes as much as it can. */
export function match(pattern: Pattern, text: string): Map<string, string> | null {
  if (!text.startsWith(`${pattern[0]}`) || !text.endsWith(`${pattern.at(-1)}`)) return null
  // For each piece and position, this holds where the piece ends if the rest matches too, or -1.
  const ends = pattern.map(() => new Int32Array(text.length + 2).fill(-1))
  for (const [index, piece] of [...pattern.entries()].reverse()) {
    const own = ends[index] as Int32Array
    const next = ends[index + 1]
    const ending = (at: number): number => ((next ? next[at] !== -1 : at === text.length) ? at : -1)
    for (let at = text.length; at >= 0; at--) {
      if (typeof piece === 'string')
        own[at] = text.startsWith(piece, at) ? ending(at + piece.length) : -1
      else if (piece.stops === '') own[at] = Math.max(own[at + 1] as number, ending(at))
      else if (!piece.stops.includes(text[at] ?? ''))
        own[at] = Math.max(own[at + 1] as number, ending(at + 1))
    }
  }
  const found = new Map<string, string>()
  let at = 0
  for (const [index, piece] of pattern.entries()) {
    const end = ends[index]?.[at] ?? -1
    if (end === -1) return null
    if (typeof piece !== 'string') found.set(piece.name, text.slice(at, end))
    at = end
  }
  return found
}
