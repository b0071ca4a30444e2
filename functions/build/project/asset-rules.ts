/**
 * The files `_redirects` and `_headers` among the assets. As in wrangler, an invalid line gets a
 * warning and is skipped. But if that would publish what the line hides, the deploy stops (rule
 * 68).
 */

import { UsageError } from '../../../base/command-error.ts'
import type { HeaderRule, RedirectRule } from '../../bindings/asset-manifest.ts'
import { match, patternOfRule } from '../../bindings/url-patterns.ts'
import { mayCover, unguarded } from './foreign-guards.ts'
import { type Line, linesOf } from './project-text.ts'

const STATUSES = [200, 301, 302, 303, 307, 308]
const ADDRESS = /^(\/|https?:\/\/)/
const PASSWORD = /(^|\s)["']?(basic[-_ ]?auth\w*|authorization)["']?(\s*[:=]|\s+\S+:)/i
const NO_PASSWORDS = 'a password in _headers is not supported'
const ROLE = /\sRole=/i
const REFUSAL = /\s40[13]\b/

/** `paths` are those of the published files. Throws UsageError. */
export function redirectRules(
  text: string,
  file: string,
  paths: readonly string[],
  warnings: string[],
): RedirectRule[] {
  const rules: RedirectRule[] = []
  for (const line of linesOf(text, file)) {
    const rule = line.text.replace(/\s#.*/, '').trimEnd()
    // A rewrite may be the only way to reach its target, so a role on the rule (Netlify's `Role=`)
    // protects the target too.
    const guards = (): boolean =>
      rule.split(/\s+/, 2).some((one, at) => (at === 0 || one[0] === '/') && mayCover(one, paths))
    if (ROLE.test(rule) ? guards() : REFUSAL.test(rule) && hiddenBy(rule, paths))
      throw unguarded(line.place, 'roles and the statuses 401 and 403 are not supported')
    try {
      rules.push(redirectOf(rule))
    } catch (error) {
      const { message } = error as Error
      const hidden = isFallback(rule) ? undefined : hiddenBy(rule, paths)
      if (hidden !== undefined) {
        throw new UsageError(
          `${line.place} would hide ${hidden}, but is invalid: ${message}`,
          'Correct or remove the line, or list the file in .assetsignore',
        )
      }
      warnings.push(`${line.place} is skipped: ${message}`)
    }
  }
  return rules
}

function redirectOf(rule: string): RedirectRule {
  const [from = '', to = '', given = '302', extra] = rule.split(/\s+/)
  // Netlify's `!` gives a rule precedence over the files. Here every rule has that anyway.
  const status = Number(given.replace(/!$/, ''))
  if (from[0] !== '/' || !ADDRESS.test(to) || extra !== undefined) {
    throw new Error('a rule must have the form /path /other-path-or-URL [status]')
  }
  if (!STATUSES.includes(status))
    throw new Error(`the status must be one of ${STATUSES.join(', ')}`)
  if (status === 200 && to[0] !== '/') throw new Error('status 200 needs a path, not a URL')
  if (/\/\*$/.test(from) && /^(\/.*)?\/index(\.html)?$/.test(to)) {
    throw new Error(
      'a rule from /* to an index page would redirect without end; set "assets.not_found_handling" to "single-page-application" in the wrangler file instead',
    )
  }
  return { pattern: patternOf(from), to, status }
}

/**
 * Whether a rule would not hide existing files on Netlify either, because it applies only to
 * missing paths, or depends on a query, a country or a language.
 */
function isFallback(rule: string): boolean {
  const isForMissing = /^[^\s*:]*[*:]\S*\s+\S+\s+(200|404|410)$|^\/\*\s+\S+$/.test(rule)
  return isForMissing || /\s[\w-]+=|^\/(\*)?\s/.test(rule)
}

/** Returns a published file that the first word of the rule matches. */
function hiddenBy(rule: string, paths: readonly string[]): string | undefined {
  const [from = ''] = rule.split(/\s/)
  if (/^https?:/.test(from)) return undefined
  const pattern = patternOfRule(from.replaceAll('\\', '/').replace(/^\.?\/?/, '/'))
  const spellings = (path: string): string[] => [path, path.replace(/(index)?\.html$/, '')]
  return paths.find((path) => spellings(path).some((one) => match(pattern, one) !== null))
}

/** `paths` are those of the published files. Throws UsageError. */
export function headerRules(
  text: string,
  file: string,
  paths: readonly string[],
  warnings: string[],
): HeaderRule[] {
  const all: { readonly rule: HeaderRule; readonly line: Line }[] = []
  let open: (typeof all)[number] | null = null
  for (const line of linesOf(text, file)) {
    const isPassword = PASSWORD.test(line.text) && !/^access-control-|^vary\b/i.test(line.text)
    const guarded = open === null || ADDRESS.test(line.text) ? '/*' : open.line.text
    if (isPassword && mayCover(guarded, paths)) throw unguarded(line.place, NO_PASSWORDS)
    const isIndented = open !== null && indentOf(line) > indentOf(open.line)
    const warn = (problem: string): void => void warnings.push(`${line.place} ${problem}`)
    try {
      if (isPassword) throw new Error(NO_PASSWORDS)
      if (ADDRESS.test(line.text)) {
        if (isIndented && isRestOfValue(line.text))
          throw new Error('it seems to continue the header above it, which must be on one line')
        if (isIndented) warn('begins a new rule, although it is indented like a header')
        else if (/\s/.test(line.text)) warn('is taken for one path, although it has a space')
        // If `patternOf` throws, the headers below must not be added to the previous rule.
        open = null
        open = { rule: { pattern: patternOf(line.text), set: [], unset: [] }, line }
        all.push(open)
        continue
      }
      // Nor must the headers below a path that lacks its leading slash.
      if (!isIndented && /^[^\s:!/*.]*[/*.]\S*$/.test(line.text)) open = null
      addHeader(open?.rule, line.text, warn)
    } catch (error) {
      warn(`is skipped: ${(error as Error).message}`)
    }
  }
  for (const { rule, line } of all) {
    if (rule.set.length + rule.unset.length === 0)
      warnings.push(`${line.place} has no effect, because no header follows it`)
  }
  return all.map(({ rule }) => rule)
}

function indentOf({ raw }: Line): number {
  return raw.search(/\S/)
}

/**
 * Whether a line continues a header's value. A Content-Security-Policy lists origins, whereas the
 * line that begins a rule has one URL with a path.
 */
function isRestOfValue(text: string): boolean {
  return /[\s;,]|^https?:\/\/[^/]*$/.test(text)
}

function addHeader(rule: HeaderRule | undefined, text: string, warn: (text: string) => void): void {
  const [, unset, name = unset, value = ''] = /^! +(\S+)$|^([^:\s]+)\s*:\s*(.+)/.exec(text) ?? []
  if (rule === undefined || name === undefined) {
    throw new Error('write a path, and below it lines of "Name: value" or "! Name"')
  }
  const [other] = /[^\t -~]/u.exec(value) ?? []
  if (other !== undefined)
    throw new Error(
      `a header must be ASCII, but has "${other}"; in a URL write ${encodeURI(other)}`,
    )
  // Validate the header now, so that it cannot throw while a response is built.
  new Headers([[name, value]])
  if (/^(data|blob|https?|wss?)$/.test(name))
    warn(`is taken for a header named "${name}", but seems to continue the one above it`)
  else if (/\s#\s/.test(value)) warn('sends its comment as a part of the value')
  else if (
    /^(x-frame-options|content-security-policy|strict-transport-security)$/i.test(name) &&
    /^["']/.test(value)
  )
    warn('sends its quotes as a part of the value, so browsers ignore it')
  if (unset === undefined) rule.set.push([name.toLowerCase(), value])
  else rule.unset.push(name)
}

/** Returns the pattern, percent-encoded like the path of a request. */
function patternOf(text: string): string {
  const [, host = '', path = ''] = /^(?:https?:\/\/([^/]*))?(.*)/.exec(text) ?? []
  if (/[?#]/.test(path)) throw new Error('a pattern cannot match a query or a fragment')
  const pattern = (host && `https://${host}`) + new URL(`http://host${path}`).pathname
  const names = patternOfRule(pattern).flatMap((one) => (typeof one === 'string' ? [] : one.name))
  if (new Set(names).size < names.length) {
    throw new Error('a pattern may use * and each :name only once')
  }
  return pattern
}
