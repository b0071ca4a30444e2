/**
 * Tells whether a database name or a SQL text would make SQLite open a file. Node 22 has no
 * authorizer callback, so this reads the text. Pure.
 */

const IN_MEMORY =
  /^(:memory:|file::memory:(\?cache=\w+)?|file:[\w.-]*\?(cache=\w+&)?mode=memory(&cache=\w+)?)$/
/**
 * A token is a comment, a quoted text or name, a word, or any other character. A comment or a quote
 * may run to the end of the text.
 */
const TOKEN =
  /--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)|'[^']*'?|"[^"]*"?|`[^`]*`?|\[[^\]]*\]?|[\w$][\w$\x80-\uffff]*|\S/g
const COMMENT = /^(--|\/\*)/

/**
 * Whether a database name refers to a file. The empty name does not count: it means an anonymous
 * temporary database.
 */
export function isFileName(name: string): boolean {
  return name !== '' && !IN_MEMORY.test(name)
}

/** Returns the kind of the first statement that may open a file, or null. */
export function fileStatementIn(sql: string): 'ATTACH' | 'VACUUM INTO' | null {
  if (!/attach|vacuum/i.test(sql)) return null
  const tokens = (sql.match(TOKEN) ?? []).filter((token) => !COMMENT.test(token))
  const is = (at: number, word: string): boolean => tokens[at]?.toUpperCase() === word
  for (let at = 0; at < tokens.length; at++) {
    if (at > 0 && !is(at - 1, ';')) continue
    // The statement is VACUUM [schema] INTO file.
    if (is(at, 'VACUUM') && is(nextKeyword(tokens, at, /^(into|;)$/i), 'INTO')) return 'VACUUM INTO'
    if (!is(at, 'ATTACH')) continue
    // ATTACH accepts any expression as the database name, so allow only a single literal that names
    // no file.
    const nameAt = at + (is(at + 1, 'DATABASE') ? 2 : 1)
    const name = /^(['"])(.*)\1$/.exec(tokens[nameAt] ?? '')?.[2]
    if (name === undefined || isFileName(name) || !is(nameAt + 1, 'AS')) return 'ATTACH'
  }
  return null
}

function nextKeyword(tokens: readonly string[], from: number, wanted: RegExp): number {
  let at = from
  while (at < tokens.length && !wanted.test(tokens[at] as string)) at++
  return at
}
