/**
 * Matches names that differ only in Unicode normalisation, as `é` does from `e` with a combining
 * accent. All names are paths within the copied folder, and that of a folder ends with a slash.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the existing names that have this composed form (NFC). */
export type Spellings = (composed: string) => readonly string[]

export const NON_ASCII = /[^\0-\x7f]/

/**
 * Returns the function that gives a source its name at the destination:
 *
 * 1. Its own, if that exists there, or if another source looks the same.
 * 2. That of the only file there that looks the same.
 * 3. Its own last part, in the folder that these rules give its parent.
 *
 * The result always looks like the source, and sources that look alike keep their bytes. So two
 * sources never share a destination.
 */
export function matchNames(
  sources: Iterable<string>,
  existing: Spellings,
): (source: string) => string {
  const alike = spellingsAmong(sources)
  const match = (name: string): string => {
    const composed = name.normalize()
    // The Kelvin sign is composed as `K`, and `alike` does not know the sources in ASCII.
    if (!NON_ASCII.test(composed)) return name
    const found = existing(composed)
    if (found.includes(name) || alike(composed).length > 1) return name
    if (found.length === 1) return found[0] as string
    const parent = parentOf(name)
    return match(parent) + name.slice(parent.length)
  }
  return match
}

/** It knows the folders above these names too. */
export function spellingsAmong(names: Iterable<string>): Spellings {
  const groups = new Map<string, string[]>()
  for (const name of names) {
    let one = name
    while (NON_ASCII.test(one) && addSpelling(groups, one)) one = parentOf(one)
  }
  return (composed) => groups.get(composed) ?? []
}

/** It reads only the folders on the way to a name, each once, and follows no link. */
export function spellingsOnDisk(root: string): Spellings {
  const groups = new Map<string, string[]>()
  const read = new Set<string>()
  const spellings: Spellings = (composed) => {
    if (composed === '') return ['']
    const parent = parentOf(composed)
    if (!read.has(parent)) {
      read.add(parent)
      for (const folder of spellings(parent))
        for (const name of namesIn(join(root, folder))) addSpelling(groups, folder + name)
    }
    return groups.get(composed) ?? []
  }
  return spellings
}

function namesIn(folder: string): string[] {
  try {
    const entries = readdirSync(folder, { withFileTypes: true })
    return entries.map((one) => (one.isDirectory() ? `${one.name}/` : one.name))
  } catch {
    // A folder may allow writing but not listing. Its files then keep their exact names.
    return []
  }
}

/** Returns false if the name was known. */
function addSpelling(groups: Map<string, string[]>, name: string): boolean {
  const composed = name.normalize()
  const group = groups.get(composed) ?? []
  if (group.includes(name)) return false
  groups.set(composed, [...group, name])
  return true
}

function parentOf(name: string): string {
  return name.slice(0, name.slice(0, -1).lastIndexOf('/') + 1)
}
