/**
 * Finds a position in a source map (ECMA-426). The runtimes' own readers keep an array for each
 * segment, which for the largest bundle is half of a function's heap. This one keeps the encoded
 * text and a checkpoint (`Mark`) every thousand segments, and decodes from there.
 */

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
const SEGMENTS_PER_MARK = 1000

/** The decoder's state after a segment. All positions count from 0. */
interface Mark {
  offset: number
  line: number
  /** The generated column, the index of the source, and the line and column in that source. */
  fields: number[]
}

export class SourceLookup {
  readonly #sources: readonly string[]
  readonly #mappings: string
  readonly #marks: Mark[] = []

  constructor(json: string) {
    const { sources, mappings } = JSON.parse(json) as { sources: string[]; mappings: string }
    this.#sources = sources
    this.#mappings = mappings
    const mark = { offset: 0, line: 0, fields: [0, 0, 0, 0] }
    for (let count = 0; mark.offset < mappings.length; count++) {
      if (count % SEGMENTS_PER_MARK === 0) this.#marks.push({ ...mark, fields: [...mark.fields] })
      this.#advance(mark)
    }
  }

  /**
   * Returns the original `file:line:column`, or null if that position has no source. Lines and
   * columns count from 1.
   */
  find(line: number, column: number): string | null {
    const isBefore = ({ line: at, fields: [from = 0] }: Mark): boolean =>
      at < line - 1 || (at === line - 1 && from < column)
    // Start one checkpoint earlier, because a checkpoint does not tell whether its own segment has
    // a source.
    const start = this.#marks[Math.max(0, this.#marks.findLastIndex(isBefore) - 1)]
    if (start === undefined) return null
    const mark = { ...start, fields: [...start.fields] }
    let found: string | null = null
    while (mark.offset < this.#mappings.length) {
      const hasSource = this.#advance(mark)
      if (!isBefore(mark)) break
      if (mark.line !== line - 1) continue
      const [, source = 0, row = 0, at = 0] = mark.fields
      found = hasSource ? `${this.#sources[source]}:${row + 1}:${at + 1}` : null
    }
    return found
  }

  /** Reads one segment, and tells whether it has a source. */
  #advance(mark: Mark): boolean {
    const text = this.#mappings
    for (; text[mark.offset] === ';' || text[mark.offset] === ','; mark.offset++) {
      if (text[mark.offset] === ',') continue
      mark.line++
      mark.fields[0] = 0
    }
    let field = 0
    let value = 0
    let shift = 0
    for (; mark.offset < text.length; mark.offset++) {
      if (text[mark.offset] === ';' || text[mark.offset] === ',') break
      const digit = DIGITS.indexOf(text[mark.offset] as string)
      value |= (digit & 31) << shift
      shift += 5
      if (digit & 32) continue
      if (field < 4) (mark.fields[field] as number) += value & 1 ? -(value >>> 1) : value >>> 1
      field++
      value = shift = 0
    }
    return field >= 4
  }
}
