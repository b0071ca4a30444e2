/**
 * Finds the migrations of a database. Their names are wrangler's, the paths below `migrations_dir`,
 * so a database that was exported from Cloudflare keeps its history.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import picomatch from 'picomatch'
import { UsageError } from '../../base/command-error.ts'
import type { Database } from '../build/project/workerd-config.ts'
import { isFolder, type Touch } from '../build/project/wrangler-file.ts'

export function migrationNames({
  migrationsDirectory: folder,
  migrationsPattern: pattern,
}: Database): string[] {
  if (pattern?.startsWith('../'))
    throw new UsageError(
      `"migrations_pattern" must begin with "migrations_dir", but leads out of ${folder}`,
    )
  const names =
    pattern === undefined
      ? readdirSync(folder)
          .filter((name) => /^[^.].*\.sql$/i.test(name))
          .sort(new Intl.Collator('en', { numeric: true }).compare)
      : matching(folder, pattern)
  if (names.length > 0) return names
  const isNested = matching(folder, '*/migration.sql').length > 0
  throw new UsageError(
    `${folder} must hold ${pattern ?? '.sql files'}, but has none`,
    isNested
      ? 'For a folder for each migration, set "migrations_pattern" to "FOLDER/*/migration.sql"'
      : undefined,
  )
}

/**
 * Returns the names, or none where `migrationNames` refuses. `touch` first gets each folder in
 * which a new migration may appear, also one that does not exist yet.
 */
export function touchMigrations(database: Database, touch: Touch): string[] {
  const { migrationsDirectory: folder, migrationsPattern: pattern } = database
  touch(folder)
  try {
    const below = pattern === undefined ? [] : readdirSync(folder, { recursive: true })
    for (const path of below.map((one) => join(folder, `${one}`)).filter(isFolder)) touch(path)
    return migrationNames(database)
  } catch {
    return []
  }
}

export function sharesMigrations(one: Database, other: Database): boolean {
  return (
    other.database !== one.database &&
    other.migrationsDirectory === one.migrationsDirectory &&
    other.migrationsPattern === one.migrationsPattern
  )
}

function matching(folder: string, pattern: string): string[] {
  const isMatch = picomatch(pattern)
  const paths = readdirSync(folder, { recursive: true }) as string[]
  return paths
    .filter((path) => isMatch(path) && !isFolder(join(folder, path)))
    .sort((a, b) => (orderOf(a) < orderOf(b) ? -1 : 1))
}

/** In each segment of a path, a leading number decides first. A segment without one comes last. */
function orderOf(path: string): string {
  return path
    .split('/')
    .map((segment) => (/^\d+/.exec(segment)?.[0].padStart(40, '0') ?? '~') + segment)
    .join('\0')
}
