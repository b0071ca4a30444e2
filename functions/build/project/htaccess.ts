/**
 * Tells which files Apache would deny to a visitor by the `.htaccess` files above them. In doubt, a
 * file counts as denied (rule 68).
 */

import { type Line, linesOf, projectText } from './project-text.ts'

/** The directives at the top level of a file, or those of one `<Files>` section. */
export interface Scope {
  /** It matches the last name of a path, and is null at the top level. */
  readonly names: RegExp | null
  /**
   * Whether this is the kind of section in which the usual templates deny backups, logs and
   * Apache's own files.
   */
  readonly isBoilerplate: boolean
  readonly lines: Line[]
}

export interface Denial {
  readonly line: Line
  readonly isBoilerplate: boolean
}

const ALLOW = /^Allow\s+from\s+all\b/i
/**
 * Matches a `Require` that restricts reading. Any kind counts, because modules add their own, such
 * as `ldap-group`. `Require not` only bans single visitors, so it does not.
 */
const REQUIRE = /^Require\s+(?!all\s+granted|not\s|method\s.*\bGET\b)\S/i
const FOR_NOBODY = /^(Deny\s+from\s+all|Require\s+all\s+denied)/i
const AUTH_TYPE = /^AuthType\s+(?!none)\S/i
/** Apache has two mechanisms, and each must let the visitor pass. */
const MECHANISMS: readonly { readonly denial: RegExp; grants(has: Has): boolean }[] = [
  { denial: /^Deny\s+from\s+all/i, grants: (has) => has(ALLOW) },
  {
    denial: new RegExp(`${AUTH_TYPE.source}|${REQUIRE.source}`, 'i'),
    grants: (has) => has(/^Require\s+all\s+granted/i) || (has(ALLOW) && has(/^Satisfy\s+any/i)),
  },
]
const NOTHING = /(?!)/

type Has = (directive: RegExp) => boolean

/** Returns the top level first. Throws CommandError. */
export function scopesIn(path: string): Scope[] {
  const lines = linesOf(projectText(path), path)
  const top: Scope = { names: null, isBoilerplate: false, lines: [] }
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
  const isBoilerplate = isExpression || text.startsWith('.ht')
  try {
    const source = isExpression ? text.replace('(?i)', '').replace('(?i:', '(?:') : `^${ofGlob}$`
    return { names: new RegExp(source, 'i'), isBoilerplate, lines: [] }
  } catch {
    return { names: isExpression ? NOTHING : null, isBoilerplate, lines: [] }
  }
}

/**
 * `scopes` are those of the file's folder and of the folders above it, the outermost first. Apache
 * applies all top levels and then the matching sections, and a later one overrides an earlier one.
 */
export function denialOf(name: string, scopes: readonly Scope[]): Denial | undefined {
  const applying = [
    ...scopes.filter(({ names }) => names === null),
    ...scopes.filter(({ names }) => names?.test(name)),
  ]
  const denials = MECHANISMS.flatMap(({ denial, grants }) => {
    let found: Denial[] = []
    for (const { lines, isBoilerplate } of applying) {
      const line = lines.find(({ text }) => denial.test(text))
      if (line !== undefined)
        found.push({ line, isBoilerplate: isBoilerplate && FOR_NOBODY.test(line.text) })
      else if (grants((directive) => lines.some(({ text }) => directive.test(text)))) found = []
    }
    return found
  })
  return denials.find(({ isBoilerplate }) => !isBoilerplate) ?? denials[0]
}
