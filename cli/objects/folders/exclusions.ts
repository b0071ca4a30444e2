/** The patterns of `--exclude`, which have the syntax of `.gitignore`. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import ignore, { type Ignore } from 'ignore'
import { expandHome } from '../../../base/text/read.ts'
import { type Invocation, UsageError } from '../../command.ts'

/** Takes a path within the folder. That of a folder ends with a slash. */
export interface Exclusion {
  (name: string): boolean
  /** The patterns with a slash that no name has matched so far. Such a path is often mistyped. */
  readonly unmatched: ReadonlyMap<string, unknown>
}

const OPTIONS = { ignorecase: false, allowRelativePaths: true }

/** Each of these would match nothing, so the files that it means would be copied. */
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
    // A flag is never a comment: `#recycle` is a folder on many a NAS.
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
 * A shell completes `--exclude` with a path such as `~/album/private`, which matches nothing as a
 * pattern. If it leads into the folder, this returns the patterns for what it names there.
 */
function asPathsIn(folder: string, pattern: string): string[] {
  const [, not = '', given = ''] = /^(!?)(.*)$/s.exec(pattern) ?? []
  if (!given.replace(/\/$/, '').includes('/')) return []
  const path = resolve(expandHome(given))
  // The path itself may be a link within the folder, or lead there through one.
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

/** Follows the links in that part of an absolute path which exists. */
function realOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realOf(dirname(path)), basename(path))
}

/** Throws UsageError if the command has a flag that only a folder can obey. */
export function refuseFolderFlags({ flags }: Invocation, found: string): void {
  const flag = ['exclude', 'skip-links'].find((one) => flags[one] !== undefined)
  if (flag !== undefined) throw new UsageError(`--${flag} is for a folder, but ${found}`)
}
