/**
 * Finds the files in which other web servers restrict access, such as `.htaccess`. None of them has
 * an effect here, so a file that Apache would deny stays out. The others stop the deploy if they
 * are meant to protect a published file (rule 68).
 */

import { basename, join, relative } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { denialOf, htaccessAt } from './htaccess.ts'
import { linesOf, projectText } from './project-text.ts'
import type { Secret } from './secret-files.ts'
import { tableOf } from './wrangler-file.ts'

interface Platform {
  /** It matches a line that may restrict access. */
  readonly line: RegExp
  /** Returns the path patterns that this table of the file restricts. */
  readonly patternsOf: (table: Readonly<Record<string, unknown>>) => unknown[]
}

const HTACCESS = '.htaccess'
const PLATFORMS: Readonly<Record<string, Platform>> = {
  'netlify.toml': {
    line: /(^|[{,.]\s*)["']?(Basic-Auth|Role)["']?\s*=/i,
    patternsOf: (table) => [
      ...(hasKey(table.values, 'basic-auth') ? [table.for] : []),
      ...(hasKey(table.conditions, 'role') ? [table.from] : []),
    ],
  },
  'staticwebapp.config.json': {
    line: /"allowedRoles"/,
    patternsOf: ({ route, allowedRoles }) =>
      allowedRoles === undefined || [allowedRoles].flat().includes('anonymous') ? [] : [route],
  },
}

const HOW_TO_GUARD =
  'Check visitors in functions/_middleware.js or in a Worker, or leave the files out with .assetsignore. Then remove the line'

export function isForeignGuard(name: string): boolean {
  return basename(name) === HTACCESS || Object.hasOwn(PLATFORMS, basename(name))
}

/** Both lists have names below `directory`. Returns warnings, and throws CommandError. */
export function checkForeignGuards(
  directory: string,
  guards: readonly string[],
  published: readonly string[],
): string[] {
  return guards
    .filter((guard) => basename(guard) !== HTACCESS)
    .flatMap((guard) => {
      const prefix = guard.slice(0, -basename(guard).length)
      const below = published.filter((name) => name.startsWith(prefix) && name !== guard)
      const paths = below.map((name) => `/${name.slice(prefix.length)}`)
      return checkPlatformFile(join(directory, guard), paths)
    })
}

/** `paths` are those of the published files. Returns warnings, and throws CommandError. */
export function checkPlatformFile(file: string, paths: readonly string[]): string[] {
  const name = basename(file)
  const platform = PLATFORMS[name] as Platform
  const line = linesOf(projectText(file), file).find(({ text }) => platform.line.test(text))
  if (line === undefined) return []
  const patterns = restrictedPatternsIn(file, platform)
  if (patterns.some((pattern) => mayCover(pattern, paths)))
    throw unguarded(line.place, `${name} is not supported`)
  return patterns.length === 0
    ? []
    : [`${file} is not supported, so it does not restrict access to ${patterns.join(', ')}`]
}

function restrictedPatternsIn(file: string, { patternsOf }: Platform): string[] {
  const below = (value: unknown): unknown[] =>
    typeof value === 'object' && value !== null
      ? [...patternsOf(Object(value)), ...Object.values(value).flatMap(below)]
      : []
  try {
    return below(tableOf(file).values).map((one) => (typeof one === 'string' ? one : '/*'))
  } catch {
    // A file that cannot be parsed may be meant for any path.
    return ['/*']
  }
}

function hasKey(table: unknown, key: string): boolean {
  return Object.keys(Object(table)).some((one) => one.toLowerCase() === key)
}

/** Returns the files that an `.htaccess` among the `guards` denies. Throws CommandError. */
export function deniedAmong(
  directory: string,
  guards: readonly string[],
  names: readonly string[],
): Map<string, Secret> {
  const files = guards
    .filter((guard) => basename(guard) === HTACCESS)
    .map((guard) => ({
      folder: guard.slice(0, -HTACCESS.length),
      ...htaccessAt(join(directory, guard)),
    }))
    .sort((a, b) => a.folder.length - b.folder.length)
  const denied = new Map<string, Secret>()
  for (const name of names) {
    const above = files.filter(({ folder }) => name.startsWith(folder))
    const line =
      denialOf(
        basename(name),
        above.flatMap(({ scopes }) => scopes),
      ) ??
      above.flatMap(({ folder, refusals }) =>
        refusals.filter(({ covers }) => covers(name, folder)),
      )[0]?.line
    // A pattern in .assetsignore may be meant for other files, so only the exact name counts.
    if (line)
      denied.set(name, {
        what: `denied by ${relative(directory, line.place)}`,
        certainty: 'likely',
      })
  }
  return denied
}

/**
 * Whether a path pattern of another platform may match one of these paths. The platforms differ in
 * wildcards, letter case and final slashes, so only the text before the first wildcard counts.
 */
export function mayCover(pattern: string, paths: readonly string[]): boolean {
  const path = pattern.replace(/^https?:\/\/[^/]*/, '').replaceAll('\\', '/')
  const [, literal = '', wildcard] = /^\.?\/?([^*:{%?\s]*)(.)?/s.exec(path) ?? []
  const start = `/${literal}`.normalize().toLowerCase().replace(/\/$/, '')
  const isWholeName = wildcard === undefined || literal.endsWith('/')
  return paths.some((one) => {
    const other = one.normalize().toLowerCase()
    return other.startsWith(start) && (!isWholeName || /^($|[/.])/.test(other.slice(start.length)))
  })
}

/** The error never quotes the line, which may hold a password. */
export function unguarded(place: string, why: string): UsageError {
  return new UsageError(
    `${place} restricts access, but ${why}, so the files would be public`,
    HOW_TO_GUARD,
  )
}
