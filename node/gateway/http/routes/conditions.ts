/**
 * ETags are revisions: `"17"`. Conditional requests become conditions of the state machine, checked
 * where the write is applied.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { Condition } from '../../../../protocol/protocol.ts'
import { refuse } from '../../requests/refusal.ts'
import type { RevisionSet } from '../../requests/revision-sets.ts'

export function etagOf(revision: number): string {
  return `"${revision}"`
}

/**
 * `*`, or the revisions that a list of entity tags names (RFC 9110, 8.8.3). A tag that is no
 * revision matches nothing.
 */
type Tags = '*' | readonly number[]

const ABSENT = 0
/**
 * Matches one entity tag of a list and the commas after it. Splitting would fail: a tag may contain
 * commas, and elements may be empty.
 */
const LISTED_TAG = /(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[ \t]*(?:,[ \t,]*|$)/gy

/** The condition of a write. Throws a Refusal for a malformed header. */
export function writeCondition(headers: IncomingHttpHeaders): Condition | RevisionSet {
  const match = wellFormedTags('If-Match', headers['if-match'], 'strong')
  const noneMatch = wellFormedTags('If-None-Match', headers['if-none-match'], 'weak') ?? []
  if (noneMatch === '*') return match === undefined ? { type: 'absent' } : oneOf([])
  if (match !== undefined && match !== '*') {
    return oneOf(match.filter((revision) => !noneMatch.includes(revision)))
  }
  if (noneMatch.length === 0) return { type: match === '*' ? 'exists' : 'none' }
  return { type: 'noneOf', revisions: match === '*' ? [ABSENT, ...noneMatch] : noneMatch }
}

/**
 * Returns the status that the conditional headers give a read of a key at `revision`. A malformed
 * header matches nothing.
 */
export function readStatus(headers: IncomingHttpHeaders, revision: number): 200 | 304 | 412 {
  const { 'if-match': match, 'if-none-match': noneMatch } = headers
  const lists = (tags: Tags | null): boolean => tags === '*' || tags?.includes(revision) === true
  if (match !== undefined && !lists(tagsOf(match, 'strong'))) return 412
  return noneMatch !== undefined && lists(tagsOf(noneMatch, 'weak')) ? 304 : 200
}

function oneOf(revisions: readonly number[]): Condition | RevisionSet {
  // An empty list becomes revision 0. No key is at that revision, so the condition never holds.
  const [revision = 0] = revisions
  return revisions.length > 1 ? { type: 'oneOf', revisions } : { type: 'revision', revision }
}

function wellFormedTags(
  name: string,
  header: string | undefined,
  comparison: 'strong' | 'weak',
): Tags | undefined {
  const tags = header === undefined ? undefined : tagsOf(header, comparison)
  if (tags !== null) return tags
  throw refuse('bad-request', `${name} must be * or a list of ETags in double quotes, such as "17"`)
}

/** Returns null when the header is malformed or empty, as from an empty variable in a script. */
function tagsOf(header: string, comparison: 'strong' | 'weak'): Tags | null {
  if (header.trim() === '*') return '*'
  const list = header.replace(/^[ \t,]+/, '')
  const revisions = new Set<number>()
  let length = 0
  for (const [whole, weak, tag = ''] of list.matchAll(LISTED_TAG)) {
    length += whole.length
    const isRevision = /^[1-9]\d*$/.test(tag) && Number.isSafeInteger(Number(tag))
    if (isRevision && (weak === undefined || comparison === 'weak')) revisions.add(Number(tag))
  }
  return length > 0 && length === list.length ? [...revisions] : null
}
