/**
 * Matches names that differ only in Unicode normalisation, such as `é` and `e` with a combining
 * accent. All names are paths within the copied folder, and the name of a folder ends with a slash.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the existing names that have this composed form (NFC). */
export type Spellings = (composed: string) => readonly string[]

export const NON_ASCII = /[^\0-\x7f]/

/**
 * Returns a function that maps the name of a source file to its name at the destination. Two names
 * are equivalent if they have the same composed form. The first rule that fits applies:
 *
 * 1. The name stays if it exists at the destination, or if another source is equivalent to it.
 * 2. If exactly one name at the destination is equivalent, that name is used.
 * 3. The last segment stays, and these rules are applied to the parent folder.
 *
 * The result is always equivalent to the source, and equivalent sources keep their exact names. So
 * two sources never share a destination.
 */
export function matchNames(
  sources: Iterable<string>,
  existing: Spellings,
): (source: string) => string {
  const alike = spellingsAmong(sources)
  const match = (name: string): string => {
    const composed = name.normalize()
    // A name that is ASCII after normalisation is never renamed. The Kelvin sign normalises to `K`,
    // and could collide with an ASCII source, which `alike` does not index.
    if (!NON_ASCII.test(composed)) return name
    const found = existing(composed)
    if (found.includes(name) || alike(composed).length > 1) return name
    if (found.length === 1) return found[0] as string
    const parent = parentOf(name)
    return match(parent) + name.slice(parent.length)
  }
  return match
}

/** Indexes these names, and their parent folders, by composed form. ASCII names are left out. */
export function spellingsAmong(names: Iterable<string>): Spellings {
  const groups = new Map<string, string[]>()
  for (const name of names) {
    let one = name
    while (NON_ASCII.test(one) && addSpelling(groups, one)) one = parentOf(one)
  }
  return (composed) => groups.get(composed) ?? []
}

/**
 * Looks up spellings on the disk. It reads only the folders on the path to a name, each once, and
 * follows no symbolic link.
 */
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

/** Returns false if the name was already indexed. */
function addSpelling(groups: Map<string, string[]>, name: string): boolean {
  const group = groups.getOrInsert(name.normalize(), [])
  if (group.includes(name)) return false
  group.push(name)
  return true
}

function parentOf(name: string): string {
  return name.slice(0, name.slice(0, -1).lastIndexOf('/') + 1)
}
