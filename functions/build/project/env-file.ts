/**
 * Reads the format of `.env` and `.dev.vars` as wrangler does, which uses dotenv and dotenv-expand.
 * Those silently drop malformed lines, and so does Node's `parseEnv`. This parser reports each such
 * line instead. No message quotes the file's values, which are secrets.
 */

import { UsageError } from '../../../base/command-error.ts'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'

export interface Assignment {
  /** The file and the line's number, as `PATH:3`. */
  readonly place: string
  readonly key: string
  readonly value: string
  /** Set for a value in single quotes, which is not expanded, unlike in wrangler. */
  readonly isLiteral?: true
}

export interface EnvFile {
  readonly assignments: readonly Assignment[]
  /** The lines that are malformed. */
  readonly errors: readonly string[]
  /** The lines that are valid, but may not mean what they seem to. */
  readonly warnings: readonly string[]
}

const BLANK = /[^\S\n]*(#[^\n]*)?(\n|$)/y
const HEAD = /[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)(?:[^\S\n]*=|:[^\S\n])/y
const QUOTED = /[^\S\n]*((['"`])(?:\\\2|(?!\2).)*\2)[^\S\n]*(?:#[^\n]*)?(?:\n|$)/sy
const BARE = /([^#\n]*)([^\n]*)(?:\n|$)/y
const REFERENCE = /\\\$|\$([A-Za-z_]\w*)|\$\{([^{}:+-]+)(?::?([-+])((?:[^{}]|\{[^{}]*\})*))?\}/g

export function envFileIn(written: string, file: string): EnvFile {
  const text = written.replace(/\r*\n|\r/g, '\n')
  const assignments = new Map<string, Assignment>()
  const errors: string[] = []
  const warnings: string[] = []
  let at = 0
  let line = 1
  const take = (pattern: RegExp): string[] | null => {
    pattern.lastIndex = at
    const match = pattern.exec(text)
    at += match?.[0].length ?? 0
    line += (match?.[0].split('\n').length ?? 1) - 1
    return match
  }
  while (at < text.length) {
    const place = `${file}:${line}`
    if (take(BLANK)) continue
    const [, key] = take(HEAD) ?? []
    const [, raw = '', comment] = (key === undefined ? null : take(QUOTED)) ?? take(BARE) ?? []
    if (key === undefined) {
      errors.push(
        `${place}: a line must be KEY=value, a comment or empty, but this is none of them`,
      )
      continue
    }
    const [, quote, inner] = /^(['"`])(.*)\1$/s.exec(raw.trim()) ?? []
    if (quote === undefined && /^\s*['"`]/.test(raw))
      errors.push(`${place}: a value that begins with a quote must end with it, but this does not`)
    else if (comment?.[0] === '#' && !/\s$/.test(raw))
      errors.push(
        `${place}: the "#" in the value of ${key} would begin a comment. Quote the value, or put a space before the comment`,
      )
    const earlier = assignments.get(key)
    if (earlier) warnings.push(`${place}: ${key} replaces the value of ${earlier.place}`)
    const bare = inner ?? raw.trim()
    const value = quote === '"' ? bare.replaceAll('\\n', '\n').replaceAll('\\r', '\r') : bare
    assignments.set(key, { place, key, value, ...(quote === "'" && { isLiteral: true }) })
  }
  return { assignments: [...assignments.values()], errors, warnings }
}

/**
 * Expands `$X`, `${X}`, `${X:-default}` and `${X:+other}` from the earlier assignments, and never
 * from this machine's environment. `unknown` says what becomes of a reference to any other name.
 */
export function expanded(file: EnvFile, unknown: 'dropped' | 'kept'): EnvFile {
  const values = new Map<string, string>()
  const warnings = new Set(file.warnings)
  const assignments = file.assignments.map(({ place, key, value: given, isLiteral }) => {
    const expand = (text: string): string =>
      text.replace(REFERENCE, (all, plain, name = plain, operator, other) => {
        if (name === undefined) return '$'
        const known = values.get(name)
        if (operator === '+') return known ? expand(other) : ''
        if (operator === '-') return known || expand(other)
        if (known !== undefined) return known
        warnings.add(
          `${place}: ${key} refers with "$" to a name that no earlier line sets, and that part is ${unknown}. For a dollar sign, write \\$, or put the value in single quotes`,
        )
        return unknown === 'kept' ? all : ''
      })
    const value = isLiteral ? given : expand(given)
    if (value.length > INPUT_BYTES_MAX.secret)
      throw new UsageError(`${place}: ${key} expands to over ${INPUT_BYTES_MAX.secret} characters`)
    values.set(key, value)
    return { place, key, value }
  })
  return { ...file, assignments, warnings: [...warnings] }
}
