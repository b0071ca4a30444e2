/**
 * Lists the objects that may correspond to a set of local files, and skips the pages of the listing
 * between them. A small folder is thus cheap to compare with a large bucket, and no folder costs
 * more than a full listing.
 *
 * It sorts the local names, and begins each page just before the next name that the pages so far
 * have not reached. So one file costs two pages in a bucket of any size. That needs only the
 * ordinary listing, and works with nodes of every release.
 *
 * If an object were missed, the file would be uploaded again, perhaps under a second Unicode
 * spelling of its name. It would never overwrite an object with another name.
 */
import { packUtf8, unpackUtf8 } from '../../base/pure/utf8.ts'
import { isObjectKey } from '../../protocol/object-names.ts'
import type { FileInfo, FilePage } from '../../protocol/objects.ts'
import { NON_ASCII } from './spellings.ts'

/**
 * Keys are compared as packed UTF-8 (one character for each byte), which sorts as a listing does.
 * This character is greater than every byte of a key.
 */
const ABOVE_ALL = '\xff'

/**
 * Returns the objects by their names below the prefix. It may include objects that were not asked
 * for.
 */
export async function counterpartsOf(
  prefix: string,
  names: readonly string[],
  pageAfter: (key: string) => Promise<FilePage>,
): Promise<Map<string, FileInfo>> {
  const found = new Map<string, FileInfo>()
  const read = async (after: string): Promise<string> => {
    const { files, next } = await pageAfter(after)
    for (const one of files) found.set(one.key.slice(prefix.length), one)
    return next === null ? ABOVE_ALL : packUtf8(next)
  }
  // Always read the first page, so that a missing bucket or grant is an error even for an empty
  // folder.
  let reached = await read('')
  if (reached === ABOVE_ALL) return found
  for (const start of startsOf(prefix, names)) {
    const end = start.endsWith('/') ? start + ABOVE_ALL : start
    while (reached < end) {
      const before = packUtf8(keyBefore(unpackUtf8(start)))
      reached = await read(unpackUtf8(before > reached ? before : reached))
    }
  }
  return found
}

/**
 * Returns the keys to look up and the folders to list in full, packed and sorted. A path segment
 * with non-ASCII characters may be stored in NFC or NFD. So the first such segment is tried in both
 * forms, and if it is a folder, everything below it is listed.
 */
function startsOf(prefix: string, names: readonly string[]): string[] {
  const starts = new Set<string>()
  for (const name of names) {
    const at = name.search(NON_ASCII)
    const part = at === -1 ? name : name.slice(0, name.indexOf('/', at) + 1 || undefined)
    starts.add(part)
    if (at !== -1) starts.add(part.normalize('NFC')).add(part.normalize('NFD'))
  }
  const keys = Array.from(starts, (one) => prefix + one).filter(isObjectKey)
  return keys.map((key) => packUtf8(key)).sort()
}

/** A page begins *after* a key, so this returns one that is just below the wanted key. */
function keyBefore(key: string): string {
  const points = [...key]
  const last = points.pop()?.codePointAt(0) as number
  // The code points just below U+E000 are surrogates, which no key contains, so skip them.
  const lower = points.join('') + String.fromCodePoint(last === 0xe000 ? 0xd7ff : last - 1)
  return isObjectKey(`${lower}\u{10ffff}`) ? `${lower}\u{10ffff}` : lower
}
