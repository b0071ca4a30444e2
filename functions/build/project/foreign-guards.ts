/**
 * Finds the files in which other web servers restrict access, such as `.htaccess`. None of them has
 * an effect here, so the deploy stops if one is meant to protect a published file (rule 68).
 */

import { basename, dirname, join } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { denialOf, type Scope, scopesIn } from './htaccess.ts'
import { linesOf, projectText } from './project-text.ts'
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
  const ofApache = new Set(guards.filter((guard) => basename(guard) === HTACCESS))
  const warnings = guards
    .filter((guard) => !ofApache.has(guard))
    .flatMap((guard) => {
      const prefix = guard.slice(0, -basename(guard).length)
      const below = published.filter((name) => name.startsWith(prefix) && name !== guard)
      const paths = below.map((name) => `/${name.slice(prefix.length)}`)
      return checkPlatformFile(join(directory, guard), paths)
    })
  return [...warnings, ...checkHtaccess(directory, ofApache, published)]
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

function checkHtaccess(
  directory: string,
  guards: ReadonlySet<string>,
  published: readonly string[],
): string[] {
  const known = new Map<string, readonly Scope[]>()
  const scopesOf = (folder: string): readonly Scope[] => {
    const guard = join(folder, HTACCESS)
    const scopes = known.get(folder) ?? [
      ...(folder === '.' ? [] : scopesOf(dirname(folder))),
      ...(guards.has(guard) ? scopesIn(join(directory, guard)) : []),
    ]
    known.set(folder, scopes)
    return scopes
  }
  const warnings = new Map<string, string>()
  for (const name of published.filter((one) => !guards.has(one))) {
    const denial = denialOf(basename(name), scopesOf(dirname(name)))
    if (denial === undefined) continue
    const { place } = denial.line
    if (!denial.isBoilerplate) throw unguarded(place, `${HTACCESS} is not supported`, name)
    if (!warnings.has(place))
      warnings.set(place, `${place} has no effect, so ${name} is public: list it in .assetsignore`)
  }
  return [...warnings.values()]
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
export function unguarded(place: string, why: string, exposed = 'the files'): UsageError {
  return new UsageError(
    `${place} restricts access, but ${why}, so ${exposed} would be public`,
    HOW_TO_GUARD,
  )
}
