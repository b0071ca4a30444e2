/** The patterns of `--exclude`, which have the syntax of `.gitignore`. */
import { existsSync, realpathSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import ignore from 'ignore'
import { expandHome } from '../../../base/text/read.ts'
import { type Invocation, UsageError } from '../../command.ts'

/** Takes a path within the folder. That of a folder ends with a slash. */
export type Exclusion = (name: string) => boolean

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
  if (patterns.length === 0) return () => false
  const rules = ignore({ ignorecase: false, allowRelativePaths: true })
  for (const pattern of patterns) {
    const paths = asPathsIn(folder, pattern)
    const judged = paths.length > 0 ? pattern.replace(/^!?(\.\.?\/)+/, '/') : pattern
    const [, required] = SLIPS.find(([found]) => found.test(judged)) ?? []
    if (required)
      throw new UsageError(`--exclude must be ${required}, but is ${JSON.stringify(pattern)}`)
    // A flag is never a comment: `#recycle` is a folder on many a NAS.
    rules.add([pattern.replace(/^#/, '\\#'), ...paths].map((one) => one.normalize()))
  }
  return (name) => name !== '' && rules.ignores(name.normalize())
}

/**
 * A shell completes `--exclude` with a path such as `~/album/private`, which matches nothing as a
 * pattern. If it leads into the folder, this returns the patterns for what it names there.
 */
function asPathsIn(folder: string, pattern: string): string[] {
  const [, not = '', given = ''] = /^(!?)(.*)$/s.exec(pattern) ?? []
  if (!given.replace(/\/$/, '').includes('/')) return []
  const path = resolve(expandHome(given))
  const roots = [resolve(folder), ...(existsSync(folder) ? [realpathSync(folder)] : [])]
  const inner = roots
    .map((root) => relative(root, path))
    .find((one) => !/^(\.\.(\/|$)|$)/.test(one))
  if (inner === undefined) return []
  // The name of an existing file may have characters that are special in a pattern.
  const literal = existsSync(path) ? inner.replaceAll(/[\\*?[\] ]/g, '\\$&') : inner
  return [`${not}/${literal}${given.endsWith('/') ? '/' : ''}`]
}

/** Throws UsageError if the command has a flag that only a folder can obey. */
export function refuseFolderFlags({ flags }: Invocation, found: string): void {
  const flag = ['exclude', 'skip-links'].find((one) => flags[one] !== undefined)
  if (flag !== undefined) throw new UsageError(`--${flag} is for a folder, but ${found}`)
}
