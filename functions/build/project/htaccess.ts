/**
 * Tells which files Apache would deny to a visitor by the `.htaccess` files above them. In doubt, a
 * file counts as denied (rule 68).
 */

import { type Line, linesOf, projectText } from './project-text.ts'

/** The directives at the top level of a file, or those of one `<Files>` section. */
export interface Scope {
  /** It matches the last name of a path, and is null at the top level. */
  readonly names: RegExp | null
  readonly lines: Line[]
}

/** A line of mod_rewrite or mod_alias that answers some paths with an error. */
export interface Refusal {
  readonly line: Line
  /** `name` is a file's path in the site, and `folder` that of the `.htaccess`, with its slash. */
  readonly covers: (name: string, folder: string) => boolean
}

const ALLOW = /^Allow\s+from\s+all\b/i
/**
 * Matches a `Require` that restricts reading. Any kind counts, because modules add their own, such
 * as `ldap-group`. `Require not` only bans single visitors, so it does not.
 */
const REQUIRE = /^Require\s+(?!all\s+granted|not\s|method\s.*\bGET\b)\S/i
const AUTH_TYPE = /^AuthType\s+(?!none)\S/i
/** Apache has two mechanisms, and each must let the visitor pass. */
const MECHANISMS: readonly { readonly denial: RegExp; grants(has: Has): boolean }[] = [
  { denial: /^Deny\s+from\s+all/i, grants: (has) => has(ALLOW) },
  {
    denial: new RegExp(`${AUTH_TYPE.source}|${REQUIRE.source}`, 'i'),
    grants: (has) => has(/^Require\s+all\s+granted/i) || (has(ALLOW) && has(/^Satisfy\s+any/i)),
  },
]
const OF_VISITOR = /REMOTE_|COOKIE|Authorization/i
const NOTHING = /(?!)/

type Has = (directive: RegExp) => boolean

/** Throws CommandError. */
export function htaccessAt(path: string): { scopes: Scope[]; refusals: Refusal[] } {
  const lines = linesOf(projectText(path), path)
  return { scopes: scopesIn(lines), refusals: refusalsIn(lines) }
}

/** A condition on the visitor, as against robots, leaves the file public for the others. */
function refusalsIn(lines: readonly Line[]): Refusal[] {
  const refusals: Refusal[] = []
  let conditions: string[][] = []
  for (const line of lines) {
    const [directive = '', ...words] = Array.from(
      line.text.matchAll(/"([^"]*)"|(?:\\.|\S)+/g),
      ([all, inner = all]) => inner,
    )
    const [first = '', second = '', flags = ''] = words
    const isError = /^(40[134]|410|gone)$/i.test(first)
    if (/^RewriteCond$/i.test(directive)) conditions.push(words)
    else if (/^RewriteRule$/i.test(directive)) {
      const groups = groupsOf(conditions)
      conditions = []
      if (!/[[,](F|G|forbidden|gone|R=(40[134]|410))[,\]]/i.test(flags)) continue
      const matches = matcherOf(first)
      const covers = (name: string, folder: string): boolean =>
        matches(name.slice(folder.length)) &&
        groups.every((group) => group.some((holds) => holds(`/${name}`)))
      refusals.push({ line, covers })
    } else if (isError && /^RedirectMatch$/i.test(directive)) {
      const matches = matcherOf(second)
      refusals.push({ line, covers: (name) => matches(`/${name}`) })
    } else if (isError && /^Redirect$/i.test(directive))
      refusals.push({ line, covers: (name) => `/${name}/`.startsWith(second.replace(/\/?$/, '/')) })
  }
  return refusals
}

/** Returns the conditions of a rule. One of each group must hold for the path of a file. */
function groupsOf(conditions: readonly string[][]): ((path: string) => boolean)[][] {
  const groups: ((path: string) => boolean)[][] = []
  let isJoined = false
  for (const [subject = '', pattern = '', flags = ''] of conditions) {
    if (!isJoined) groups.push([])
    isJoined = /\bOR\b/i.test(flags)
    groups.at(-1)?.push(conditionOf(subject, pattern))
  }
  return groups
}

function conditionOf(subject: string, pattern: string): (path: string) => boolean {
  if (/^!?-[dfl]$/.test(pattern)) return () => /^(-f|!-[dl])$/.test(pattern)
  const matches = matcherOf(pattern)
  if (/^%\{(REQUEST_URI|(REQUEST|SCRIPT)_FILENAME)\}$/.test(subject)) return matches
  if (subject === '%{THE_REQUEST}')
    return (path) => addressesOf(path).every((one) => matches(`GET ${one} HTTP/1.1`))
  // A rule for all but a few addresses, users or cookies keeps the public out.
  if (subject === 'expr') return () => /(^|\s|!)-R\s/.test(pattern) || OF_VISITOR.test(pattern)
  return () => pattern[0] === '!' && OF_VISITOR.test(subject)
}

/** A page stays public if only the address with its extension is refused. */
function addressesOf(path: string): string[] {
  return [path, path.replace(/((?<=\/)index)?\.html?$/, '')]
}

/** A pattern that JavaScript cannot read matches all. */
function matcherOf(pattern: string): (text: string) => boolean {
  const isNegated = pattern[0] === '!'
  try {
    const expression = expressionOf(pattern.slice(Number(isNegated)))
    return (text) => expression.test(text) !== isNegated
  } catch {
    return () => true
  }
}

function expressionOf(text: string): RegExp {
  return new RegExp(text.replace('(?i)', '').replace('(?i:', '(?:'), 'i')
}

/** Returns the top level first. */
function scopesIn(lines: readonly Line[]): Scope[] {
  const top: Scope = { names: null, lines: [] }
  const scopes = [top]
  const open = [{ scope: top, isForReads: true, isConditional: false }]
  for (const line of lines) {
    const within = open.at(-1) as (typeof open)[number]
    const [, tag, rest = ''] = /^<(\/?\w+)(.*)/s.exec(line.text) ?? []
    const section = tag?.toLowerCase()
    if (section === undefined) {
      const isDenial = MECHANISMS.some(({ denial }) => denial.test(line.text))
      if (within.isForReads && (isDenial || !within.isConditional)) within.scope.lines.push(line)
    } else if (section[0] === '/') {
      if (open.length > 1) open.pop()
    } else if (section.startsWith('files')) {
      const scope = filesScope(section, rest.replace(/>$/, '').trim())
      scopes.push(scope)
      open.push({ ...within, scope })
    } else if (section.startsWith('limit')) {
      const isForReads = /\bGET\b/i.test(rest) === (section === 'limit')
      open.push({ ...within, isForReads: within.isForReads && isForReads })
    } else {
      const isConditional = /^(if|else|elseif|ifdefine|requireall|requirenone)$/.test(section)
      open.push({ ...within, isConditional: within.isConditional || isConditional })
    }
  }
  // `AuthType` only says how to ask for a password. If the file has any `Require`, only the scopes
  // with one are protected.
  const isForAll = !lines.some(({ text }) => /^Require\s/i.test(text))
  return scopes.map((scope) =>
    isForAll || scope.lines.some(({ text }) => REQUIRE.test(text))
      ? scope
      : { ...scope, lines: scope.lines.filter(({ text }) => !AUTH_TYPE.test(text)) },
  )
}

function filesScope(section: string, argument: string): Scope {
  const isExpression = section === 'filesmatch' || argument[0] === '~'
  const text = argument.replace(/^~\s*/, '').replace(/^(["'])(.*)\1$/, '$2')
  const ofGlob = text
    .replaceAll(/[.+^$(){}|\\]/g, '\\$&')
    .replaceAll('[!', '[^')
    .replaceAll('?', '.')
    .replaceAll(/\*+/g, '.*')
  try {
    return { names: expressionOf(isExpression ? text : `^${ofGlob}$`), lines: [] }
  } catch {
    return { names: isExpression ? NOTHING : null, lines: [] }
  }
}

/**
 * `scopes` are those of the file's folder and of the folders above it, the outermost first. Apache
 * applies all top levels and then the matching sections, and a later one overrides an earlier one.
 */
export function denialOf(name: string, scopes: readonly Scope[]): Line | undefined {
  const applying = [
    ...scopes.filter(({ names }) => names === null),
    ...scopes.filter(({ names }) => names?.test(name)),
  ]
  return MECHANISMS.flatMap(({ denial, grants }) => {
    let found: Line[] = []
    for (const { lines } of applying) {
      const line = lines.find(({ text }) => denial.test(text))
      if (line !== undefined) found.push(line)
      else if (grants((directive) => lines.some(({ text }) => directive.test(text)))) found = []
    }
    return found
  })[0]
}
