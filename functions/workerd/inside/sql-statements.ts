/** Splits SQL into statements, because workerd limits the whole text of a call to 100 kB. */

/**
 * Matches a comment, a quoted text or name, a word, or any other character. An unclosed quote is
 * left for SQLite to refuse.
 */
const TOKEN =
  /(--[^\r\n]*(?:\r\n?)?|\/\*[\s\S]*?(?:\*\/|$))|'[^']*'|(?:"[^"]*")+|`[^`]*`|\[[^\]]*\]|[\w$\u00c0-\u1fff\u3040-\ufdff]+|\S/g
const TRIGGER = /^(EXPLAIN )?CREATE (TEMP |TEMPORARY )?TRIGGER\b/i

export interface Statement {
  readonly sql: string
  /** Its offset in the script. */
  readonly start: number
}

/**
 * As in `sqlite3_complete`, a trigger ends only with `; END ;`. If the script `isCut` off, only the
 * statements that have ended are yielded.
 */
export function* statementsOf(script: string, isCut = false): Generator<Statement> {
  const text = withEndedComments(script)
  const next = new RegExp(TOKEN)
  let tokens: string[] = []
  let start = 0
  let end = 0
  for (let match = next.exec(text); match !== null; match = next.exec(text)) {
    const { 0: token, 1: comment, index } = match
    if (comment !== undefined) continue
    if (isCut && token.length === 1 && '\'"`['.includes(token)) return
    if (token === ';' && isComplete(tokens)) {
      if (tokens.length > 0) yield { sql: text.slice(start, end), start }
      tokens = []
      continue
    }
    if (tokens.push(token) === 1) start = index
    end = index + token.length
  }
  if (tokens.length > 0 && !isCut) yield { sql: text.slice(start, end), start }
}

/** Returns the tokens without the comments. */
export function tokensOf(statement: string): string[] {
  return [...statement.matchAll(TOKEN)].flatMap(([token, comment]) => (comment ? [] : token))
}

/** SQLite ends a `--` comment only at LF, so a CR that ends one becomes LF. Other CRs stay. */
function withEndedComments(script: string): string {
  if (!/\r(?!\n)/.test(script)) return script
  return script.replace(TOKEN, (token) =>
    token.startsWith('--') ? token.replace(/\r$/, '\n') : token,
  )
}

function isComplete(tokens: readonly string[]): boolean {
  return !TRIGGER.test(tokens.slice(0, 4).join(' ')) || /^;END$/i.test(tokens.slice(-2).join(''))
}
