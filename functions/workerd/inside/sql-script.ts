/**
 * Adapts a script, such as the output of `sqlite3 .dump`, to the one transaction that it runs in.
 */
import { keysSetBy } from './sql-effects.ts'
import { type Statement, statementsOf } from './sql-statements.ts'

const BEGIN = /^BEGIN(\s+(DEFERRED|IMMEDIATE|EXCLUSIVE))?(\s+TRANSACTION)?$/i
const COMMIT = /^(COMMIT|END)(\s+TRANSACTION)?$/i
/** A dump also sets up the tables of SQLite and workerd themselves, which D1 does not allow. */
const INTERNAL =
  /^(PRAGMA writable_schema|ANALYZE sqlite_|CREATE TABLE (IF NOT EXISTS )?"?(sqlite_sequence|_cf_)|INSERT INTO "?(sqlite_stat\d|_cf_))/i
/** Matches each quoted text, so that a `unistr(` inside one is left alone. */
const QUOTED = /"[^"]*"|(\bunistr\()?((?:'[^']*')+)/g

export function stepsOf(script: string): Statement[] {
  const all = [...statementsOf(script)]
  const last = all.findLast(({ sql }) => BEGIN.test(sql) || COMMIT.test(sql))
  if (last && BEGIN.test(last.sql))
    throw errorAt(
      script,
      last,
      'this BEGIN has no COMMIT, so the SQL is cut off or ends in a ROLLBACK',
    )
  const isDump = keysSetBy(all[0]?.sql ?? '') === false && BEGIN.test(all[1]?.sql ?? '')
  const steps = all.filter(
    ({ sql }) => !BEGIN.test(sql) && !COMMIT.test(sql) && !(isDump && INTERNAL.test(sql)),
  )
  return isDump ? steps.map(withoutUnistr) : steps
}

/** Names the line of the statement, or that of the offset in SQLite's message. */
export function errorAt(script: string, { sql, start }: Statement, message: string): Error {
  const offset = Number(/ at offset (\d+)/.exec(message)?.[1] ?? 0)
  const before =
    script.slice(0, start) +
    new TextDecoder().decode(new TextEncoder().encode(sql).subarray(0, offset))
  return new Error(
    `line ${before.split(/\r\n?|\n/).length}: ${message.replace(/ at offset \d+/, '')}`,
  )
}

/** From version 3.50, sqlite3 writes control characters through `unistr`, which D1 lacks. */
function withoutUnistr(statement: Statement): Statement {
  if (!statement.sql.includes('unistr(')) return statement
  const unescaped = (text: string): string =>
    text.replace(/\\(?:\\|u(00[01][0-9a-f]))/gi, (_, code) =>
      code ? String.fromCharCode(Number.parseInt(code, 16)) : '\\',
    )
  return {
    ...statement,
    sql: statement.sql.replace(QUOTED, (all, call, text) => (call ? `(${unescaped(text)}` : all)),
  }
}
