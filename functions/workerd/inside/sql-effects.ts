/** Reads from the text of an SQL statement what it does to tables and to foreign keys. */
import { statementsOf, tokensOf } from './sql-statements.ts'

/** The names are unquoted and in lower case. */
export interface TableUse {
  readonly verb: 'drop' | 'delete' | 'replace' | 'insert' | 'update' | 'create' | null
  /** The table that the statement changes. */
  readonly table: string
  /** The tables from which it copies. */
  readonly sources: readonly string[]
}

const NO_USE: TableUse = { verb: null, table: '', sources: [] }
/** These two match tokens that each follow a NUL, which no statement has. */
const TARGET =
  /\0(?:(drop|create)(?:\0temp\w*)?\0table(?:\0if(?:\0not)?\0exists)?|(delete)\0from|(replace|insert)(?:\0or\0(?!replace)\w+)?\0into|(update)(?:\0or\0\w+)?)(?:\0[^\0]+\0\.)?\0([^\0]+)/
const SOURCE = /\0(?:from|join)(?:\0\()*(?:\0[^\0]+\0\.)?\0([^\0]+)/g

export function tableUseOf(statement: string): TableUse {
  // The many plain INSERTs of a dump neither delete nor copy, and are not worth tokenizing.
  if (!/\b(FROM|DROP|REPLACE)\b/i.test(statement)) return NO_USE
  const text = folded(`\0${tokensOf(statement).join('\0')}`)
  const match = TARGET.exec(text)
  if (match === null || (match.index > 0 && !/^\0(with|insert)\0/.test(text))) return NO_USE
  const verb = match.slice(1, 5).find(Boolean) as TableUse['verb']
  const sources = verb === 'delete' ? [] : [...text.matchAll(SOURCE)].map((one) => unquoted(one[1]))
  return { verb, table: unquoted(match[5]), sources }
}

export function tablesDroppedBy(statements: readonly string[]): string[] {
  return statements.map(tableUseOf).flatMap(({ verb, table }) => (verb === 'drop' ? table : []))
}

/** Returns what a `PRAGMA foreign_keys` sets, and null for any other statement. */
export function keysSetBy(statement: string): boolean | null {
  if (!/^PRAGMA/i.test(statement)) return null
  const text = folded(tokensOf(statement).map(unquoted).join(' '))
  const value = /^pragma (?:\w+ \. )?foreign_keys [=(] (?:\+ )?(\S+)/.exec(text)?.[1]
  // SQLite takes any word that it does not know for OFF.
  return value === undefined ? null : /^(on|yes|true)$/.test(value) || Number(value) > 0
}

/** Whether the SQL turns foreign keys off, and has a statement that could fire their actions. */
export function changesWithoutKeys(script: string): boolean {
  if (!/\b(DROP|DELETE|REPLACE|UPDATE)\b/i.test(script)) return false
  return Array.from(statementsOf(script)).some(({ sql }) => keysSetBy(sql) === false)
}

/** SQLite ignores the case of ASCII letters only. */
export function folded(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
}

function unquoted(token = ''): string {
  const [quote = ''] = token
  return /["'`[]/.test(quote) ? token.slice(1, -1).replaceAll(quote + quote, quote) : token
}
