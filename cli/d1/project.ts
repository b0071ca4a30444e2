/** Finds out which database a name means to the project in the current folder, as wrangler does. */
import { dirname } from 'node:path'
import { configOf } from '../../functions/build/project/config.ts'
import { hasWranglerFile, wranglerFileIn } from '../../functions/build/project/wrangler-file.ts'

export interface ProjectDatabase {
  readonly project: string | null
  readonly database: string
}

/**
 * `wanted` is a database's name or binding. Returns null unless the nearest project declares it.
 */
export function projectDatabase(wanted: string): ProjectDatabase | null {
  const touch = (): void => {}
  try {
    let folder = process.cwd()
    for (; !hasWranglerFile(folder, touch); folder = dirname(folder))
      if (folder === dirname(folder)) return null
    const { name, databases } = configOf(wranglerFileIn(folder, touch), null)
    const found =
      databases.find(({ database }) => database === wanted) ??
      databases.find(({ binding }) => binding === wanted)
    return found ? { project: name, database: found.database } : null
  } catch {
    // A wrangler file that cannot be read is ignored, because these commands also work without one.
    return null
  }
}
