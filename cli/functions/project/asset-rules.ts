/**
 * The files `_redirects` and `_headers` among the assets. As in wrangler, an invalid line gets a
 * warning and is skipped.
 */
import type { HeaderRule, RedirectRule } from '../../../functions/bindings/asset-manifest.ts'
import { patternOfRule } from '../../../functions/bindings/url-patterns.ts'

const STATUSES = [200, 301, 302, 303, 307, 308]
const ADDRESS = /^(\/|https?:\/\/)/

export function redirectRules(text: string, file: string, warnings: string[]): RedirectRule[] {
  const rules: RedirectRule[] = []
  eachLine(text, file, warnings, (line) => {
    const [from = '', to = '', given = '302', extra] = line.replace(/\s+#.*/, '').split(/\s+/)
    const status = Number(given)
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
    rules.push({ pattern: patternOf(from), to, status })
  })
  return rules
}

export function headerRules(text: string, file: string, warnings: string[]): HeaderRule[] {
  const rules: HeaderRule[] = []
  let rule: HeaderRule | null = null
  eachLine(text, file, warnings, (line) => {
    if (ADDRESS.test(line)) {
      // Reset `rule` first: if `patternOf` throws, the header lines that follow in the file must
      // not be added to the previous rule.
      rule = null
      rule = { pattern: patternOf(line), set: [], unset: [] }
      rules.push(rule)
      return
    }
    const [, unset, name = unset, value = ''] = /^! +(\S+)$|^([^:\s]+)\s*:\s*(.+)/.exec(line) ?? []
    if (rule === null || name === undefined) {
      throw new Error('write a path, and below it lines of "Name: value" or "! Name"')
    }
    // Validate the header now, so that it cannot throw while a response is built.
    new Headers([[name, value]])
    if (unset === undefined) rule.set.push([name.toLowerCase(), value])
    else rule.unset.push(name)
  })
  return rules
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

function eachLine(
  text: string,
  file: string,
  warnings: string[],
  take: (line: string) => void,
): void {
  for (const [at, raw] of text.split('\n').entries()) {
    const line = raw.trim()
    if (line === '' || line[0] === '#') continue
    try {
      take(line)
    } catch (error) {
      warnings.push(`${file}:${at + 1} is skipped: ${(error as Error).message}`)
    }
  }
}
