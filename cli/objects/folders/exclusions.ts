/** The patterns of `--exclude`, which have the syntax of `.gitignore`. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import ignore, { type Ignore } from 'ignore'
import { expandHome } from '../../../base/text/read.ts'
import { type Invocation, UsageError } from '../../command.ts'

/**
 * Tests whether a path, relative to the folder, is excluded. The path of a subfolder ends with a
 * slash.
 */
export interface Exclusion {
  (name: string): boolean
  /**
   * The patterns that contain a slash and have not matched anything yet. They get a warning,
   * because such a path is often mistyped.
   */
  readonly unmatched: ReadonlyMap<string, unknown>
}

const OPTIONS = { ignorecase: false, allowRelativePaths: true }

/**
 * Common mistakes in a pattern, each with the form that is required. Such a pattern would match
 * nothing, so the files that the user meant to exclude would be copied.
 */
const SLIPS: readonly (readonly [found: RegExp, required: string])[] = [
  [/^[\s!/]*$|[\r\n]/, 'one pattern such as "*.tmp" or "/cache/"'],
  [/^!?\.\.?(\/|$)/, 'a path within the folder, such as "/cache" for one at its top'],
  [/(?<!\\)\{.*,.*\}/, 'a pattern without {a,b}, so repeat the flag for each choice'],
  [/(?<!\\)(\\\\)*\\$/, 'a pattern in which a character follows each backslash'],
]

/** `folder` is the local side of the copy. Throws UsageError. */
export function exclusionOf({ flags }: Pick<Invocation, 'flags'>, folder: string): Exclusion {
  const patterns = (flags.exclude ?? []) as readonly string[]
  const unmatched = new Map<string, Ignore>()
  if (patterns.length === 0) return Object.assign(() => false, { unmatched })
  const rules = ignore(OPTIONS)
  for (const pattern of patterns) {
    const paths = asPathsIn(folder, pattern)
    const judged = paths.length > 0 ? pattern.replace(/^!?(\.\.?\/)+/, '/') : pattern
    const [, required] = SLIPS.find(([found]) => found.test(judged)) ?? []
    if (required)
      throw new UsageError(`--exclude must be ${required}, but is ${JSON.stringify(pattern)}`)
    // Escape a leading `#`, which begins a comment in .gitignore. `#recycle` is a common folder on
    // a NAS.
    const forms = [pattern.replace(/^#/, '\\#'), ...paths].map((one) => one.normalize())
    rules.add(forms)
    if (pattern.includes('/'))
      unmatched.set(pattern, ignore(OPTIONS).add(forms.map((one) => one.replace(/^!/, ''))))
  }
  const excludes = (given: string): boolean => {
    if (given === '') return false
    const name = given.normalize()
    for (const [pattern, rule] of unmatched) if (rule.ignores(name)) unmatched.delete(pattern)
    return rules.ignores(name)
  }
  return Object.assign(excludes, { unmatched })
}

/**
 * A shell completes `--exclude` to a path such as `~/album/private`, which matches nothing as a
 * pattern. If that path is inside `folder`, this returns equivalent patterns, such as `/private`.
 */
function asPathsIn(folder: string, pattern: string): string[] {
  const [, not = '', given = ''] = /^(!?)(.*)$/s.exec(pattern) ?? []
  if (!given.replace(/\/$/, '').includes('/')) return []
  const path = resolve(expandHome(given))
  // Try the path with and without resolving symbolic links. It may be a link inside the folder, or
  // reach the folder through a link.
  const paths = [path, join(realOf(dirname(path)), basename(path)), realOf(path)]
  const inner = [resolve(folder), realOf(resolve(folder))]
    .flatMap((root) => paths.map((one) => relative(root.normalize(), one.normalize())))
    .find((one) => !/^(\.\.(\/|$)|$)/.test(one))
  if (inner === undefined) return []
  // The name of a file may have characters that are special in a pattern.
  const literal = inner.replaceAll(/[\\*?[\] ]/g, '\\$&')
  const forms = existsSync(path) ? [literal] : [literal, inner]
  return forms.map((one) => `${not}/${one}${given.endsWith('/') ? '/' : ''}`)
}

/** Resolves the symbolic links in an absolute path whose last parts may not exist. */
function realOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realOf(dirname(path)), basename(path))
}

/** Throws UsageError if the command has a flag that applies only to copying a folder. */
export function refuseFolderFlags({ flags }: Invocation, found: string): void {
  const flag = ['exclude', 'skip-links'].find((one) => flags[one] !== undefined)
  if (flag !== undefined) throw new UsageError(`--${flag} is for a folder, but ${found}`)
}
