/** The patterns of `--exclude`, which have the syntax of `.gitignore`. */
import ignore from 'ignore'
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

/** Throws UsageError. */
export function exclusionOf({ flags }: Pick<Invocation, 'flags'>): Exclusion {
  const patterns = (flags.exclude ?? []) as readonly string[]
  if (patterns.length === 0) return () => false
  const rules = ignore({ ignorecase: false, allowRelativePaths: true })
  for (const pattern of patterns) {
    const [, required] = SLIPS.find(([found]) => found.test(pattern)) ?? []
    if (required)
      throw new UsageError(`--exclude must be ${required}, but is ${JSON.stringify(pattern)}`)
    // A flag is never a comment: `#recycle` is a folder on many a NAS.
    rules.add(pattern.normalize().replace(/^#/, '\\#'))
  }
  return (name) => name !== '' && rules.ignores(name.normalize())
}

/** Throws UsageError if the command has a flag that only a folder can obey. */
export function refuseFolderFlags({ flags }: Invocation, found: string): void {
  const flag = ['exclude', 'skip-links'].find((one) => flags[one] !== undefined)
  if (flag !== undefined) throw new UsageError(`--${flag} is for a folder, but ${found}`)
}
