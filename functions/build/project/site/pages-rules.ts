/** Expresses how Pages serves files in the rules that the assets of a Worker have. */

import type { HeaderRule, Manifest, RedirectRule } from '../../../bindings/asset-manifest.ts'
import { RULE_LIMITS } from '../../../bindings/asset-manifest.ts'
import { assetAt } from '../../../bindings/asset-paths.ts'
import { globOf, match, patternOfRule } from '../../../bindings/url-patterns.ts'
import { isPresent, refuseMisnamed } from '../project-text.ts'
import { type Kind, oneOf, TEXTS, tableOf } from '../wrangler-file.ts'

const PATHS: Kind<string[]> = {
  name: 'a list of paths that begin with /',
  has: (one): one is string[] => TEXTS.has(one) && one.every((path) => path[0] === '/'),
}
/** Both `_routes.json` and `run_worker_first` have these limits. */
const ROUTES_MAX = 100
const ROUTE_CHARS_MAX = 100
const DEFAULT_HEADERS: HeaderRule['set'] = [
  ['access-control-allow-origin', '*'],
  ['referrer-policy', 'strict-origin-when-cross-origin'],
  ['x-content-type-options', 'nosniff'],
]

/**
 * Returns `run_worker_first` for this `_routes.json`, or for the rules `included` if there is none.
 * Throws UsageError.
 */
export function workerFirstOf(file: string, included: readonly string[]): string[] {
  if (!isPresent(file)) {
    refuseMisnamed(file)
    return fitted(included, [])
  }
  const table = tableOf(file)
  table.required('version', oneOf(1))
  const include = table.required('include', PATHS)
  if (include.length === 0) throw table.error('include', 'must have a path, but is empty')
  // Such a path matches no request, so the code would not guard the files that it was meant for.
  const slip = include.find((path) => /\s$|\\|,\s*\//.test(path))
  if (slip !== undefined)
    throw table.error('include', `must have paths as in a URL, but has ${JSON.stringify(slip)}`)
  const exclude = table.get('exclude', PATHS) ?? []
  const count = include.length + exclude.length
  if (count <= ROUTES_MAX) return fitted(include, exclude)
  throw table.error('include', `and "exclude" may have ${ROUTES_MAX} paths, but have ${count}`)
}

/**
 * Converts the rules to globs within the limits of `run_worker_first`. A rule of Pages needs up to
 * two globs. If those are too many, the code runs for more paths than the rules say, but never for
 * fewer.
 */
function fitted(include: readonly string[], exclude: readonly string[]): string[] {
  const prefixOf = (rule: string): string =>
    `${rule.replace(/(?<=.)\/?\*?$/, '').slice(0, ROUTE_CHARS_MAX - 1)}*`
  const listOf = (included: readonly string[], excluded: readonly string[]): string[] => [
    ...widest(included.map((one) => (one.length > ROUTE_CHARS_MAX ? prefixOf(one) : one))),
    ...widest(excluded).flatMap((one) => (one.length < ROUTE_CHARS_MAX ? `!${one}` : [])),
  ]
  const lists = [
    listOf(include.flatMap(globsOf), exclude.flatMap(globsOf)),
    listOf(include.flatMap(globsOf), exclude),
    listOf(include.map(prefixOf), exclude),
  ]
  return lists.find(({ length }) => length <= ROUTES_MAX) ?? ['/*']
}

/** In Pages `/a/*` also matches `/a`, and a trailing slash is optional. */
function globsOf(rule: string): string[] {
  const bare = rule.replace(/\/\*?$/, '')
  return [bare, rule.endsWith('*') ? rule : `${bare}/`].filter((one) => one !== '')
}

/** Drops each glob that another covers. */
function widest(all: readonly string[]): string[] {
  const globs = [...new Set(all.map((one) => one.replaceAll(/\*+/g, '*')))]
  return globs.filter(
    (one) => !globs.some((wider) => wider !== one && match(globOf(wider), one) !== null),
  )
}

export function withPagesRules(manifest: Manifest): Manifest {
  return {
    files: manifest.files,
    redirects: [...permanentRedirects(manifest), ...manifest.redirects],
    headers: withDefaults(manifest.headers),
  }
}

/**
 * Pages redirects the other spellings of a page's path with 308. Those that get no rule here are
 * redirected with 307.
 */
function permanentRedirects({ files, redirects }: Manifest): RedirectRule[] {
  const pages = Object.keys(files).filter((one) => /^[\w./~-]+\.html$/.test(one))
  const others = pages.map((page) => page.replace(/\/index\.html$/, '').replace(/\.html$/, '/'))
  const bare = pages.map((page) => page.replace(/\.html$/, ''))
  const own = redirects.map(({ pattern }) => patternOfRule(pattern))
  const rules: RedirectRule[] = []
  for (const path of new Set([...pages, ...others, ...bare])) {
    if (rules.length + redirects.length >= RULE_LIMITS.staticRedirects) break
    if (path === '' || own.some((pattern) => match(pattern, path))) continue
    const found = assetAt(path, 'auto-trailing-slash', (file) => Object.hasOwn(files, file))
    if (found && 'redirect' in found) rules.push({ pattern: path, to: found.redirect, status: 308 })
  }
  return rules
}

/**
 * Adds the headers that Pages sends by default to the project's rule for `/*`, because workerd
 * keeps one rule for a pattern.
 */
function withDefaults(given: readonly HeaderRule[]): readonly HeaderRule[] {
  const isForAll = ({ pattern }: HeaderRule): boolean => pattern === '/*'
  const rules = given.some(isForAll) ? given : [{ pattern: '/*', set: [], unset: [] }, ...given]
  if (rules.length > RULE_LIMITS.headerRules) return given
  const place = rules.findLastIndex(isForAll)
  const decided = rules
    .slice(0, place + 1)
    .flatMap(({ set, unset }) => [...set.map(([name]) => name), ...unset])
    .map((name) => name.toLowerCase())
  const added = DEFAULT_HEADERS.filter(([name]) => !decided.includes(name))
  return rules.map((rule, at) => {
    if (at === place) return { ...rule, set: [...rule.set, ...added] }
    // A later value would otherwise be appended to the default.
    const replaced = added.filter(([name]) => rule.set.some(([own]) => own === name))
    return { ...rule, unset: [...rule.unset, ...replaced.map(([name]) => name)] }
  })
}
