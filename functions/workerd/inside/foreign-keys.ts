/**
 * Runs inside workerd, and makes `PRAGMA foreign_keys=OFF` work in a script. SQLite ignores that
 * pragma within a transaction, so the DROP TABLE of a table rebuild would fire ON DELETE CASCADE.
 * The pragma is therefore set around the whole transaction.
 */
import type { Sql, State } from 'workerd-d1'
import { quotedName } from './sql-dump.ts'
import { folded, keysSetBy, type TableUse, tablesDroppedBy, tableUseOf } from './sql-effects.ts'

/** A foreign key with an ON DELETE action. The names of the tables are in lower case. */
interface Action {
  readonly child: string
  readonly column: string
  readonly parent: string
  readonly onDelete: string
}

/**
 * `dry-run` is rolled back. `batch` is an app's own SQL. D1 ignores the pragma, so a batch that
 * fails without foreign keys runs again with them, unless a DROP TABLE would then fire an action.
 */
type Kind = 'script' | 'dry-run' | 'batch'

class OrphanError extends Error {}

/** Must be called before each statement, with its index. It throws if that must not run. */
export type Guard = (at: number) => void

/**
 * Runs `work`, which executes `statements`, in one transaction. Other requests wait while
 * the foreign keys are off.
 */
export async function transact<T>(
  state: State,
  statements: readonly string[],
  kind: Kind,
  work: (guard: Guard) => T,
): Promise<T> {
  const { sql } = state.storage
  const isDryRun = kind === 'dry-run'
  const attempt = (script: Script): T =>
    inTransaction(state, isDryRun, () => {
      // A dry run has no commit, at which SQLite would check the deferred foreign keys.
      const before = script.isEnforced && !isDryRun ? null : orphansIn(sql)
      const result = work((at) => script.guard(at))
      if (before !== null) refuseNewOrphans(before, orphansIn(sql))
      return result
    })
  const withKeys = new Script(sql, statements, true, kind === 'batch')
  if (!statements.some((one) => keysSetBy(one) === false)) return attempt(withKeys)
  const withoutKeys = async (): Promise<T> => {
    const script = new Script(sql, statements, false, false)
    await setEnforced(state, false)
    let failure: unknown
    try {
      return attempt(script)
    } catch (error) {
      const mayNeedKeys =
        kind === 'batch' || (error instanceof OrphanError && script.hasUpdatedWithKeys)
      if (!mayNeedKeys && !script.needsOtherMode) throw error
      if (!script.needsOtherMode) failure = error
    } finally {
      // A reset opens the database anew, with foreign keys.
      await setEnforced(state, true).catch((error) => state.abort(error.message))
    }
    // The script has failed without foreign keys, or relies on a cascade, so it is tried with them.
    // That succeeds if none of its statements needs them off.
    try {
      return attempt(withKeys)
    } catch (error) {
      throw failure ?? error
    }
  }
  // The callback must not reject, because workerd would then reset the object.
  const [end] = await state.blockConcurrencyWhile(() => Promise.allSettled([withoutKeys()]))
  if (end.status === 'rejected') throw end.reason
  return end.value
}

function inTransaction<T>({ storage }: State, isDryRun: boolean, work: () => T): T {
  if (!isDryRun) return storage.transactionSync(work)
  const results: T[] = []
  try {
    storage.transactionSync(() => {
      results.push(work())
      throw new Error('a dry run is rolled back')
    })
  } catch (error) {
    if (results.length === 0) throw error
  }
  return results[0] as T
}

/** After a write, workerd keeps a transaction of its own open, in which the pragma does nothing. */
async function setEnforced({ storage }: State, isOn: boolean): Promise<void> {
  const pragma = `PRAGMA foreign_keys=${isOn ? 'ON' : 'OFF'}`
  await storage.sync()
  storage.sql.exec(pragma)
  if (Number(rowsOf(storage.sql, 'PRAGMA foreign_keys')[0]) !== Number(isOn))
    throw new Error(`${pragma} has had no effect, because a transaction is still open`)
}

/**
 * Follows one attempt to run a script. It refuses a statement whose ON DELETE actions would differ
 * from what the script's pragmas ask for.
 */
class Script {
  readonly isEnforced: boolean
  needsOtherMode = false
  /** Whether the script may rely on an ON UPDATE action. */
  hasUpdatedWithKeys = false
  readonly #sql: Sql
  readonly #statements: readonly string[]
  /** Whether a DELETE or a REPLACE may fire actions although the pragma is off. */
  readonly #mayCascade: boolean
  #dropped: ReadonlySet<string> | undefined
  /** The setting that the script's pragmas have asked for so far. */
  #isWanted = true
  /** The tables whose rows a statement has copied into another table. */
  readonly #copied = new Set<string>()
  #actions: readonly Action[] | null = null

  constructor(sql: Sql, statements: readonly string[], isEnforced: boolean, mayCascade: boolean) {
    this.#sql = sql
    this.#statements = statements
    this.isEnforced = isEnforced
    this.#mayCascade = mayCascade
  }

  guard(at: number): void {
    const statement = this.#statements[at] ?? ''
    this.#isWanted = keysSetBy(statement) ?? this.#isWanted
    this.hasUpdatedWithKeys ||= this.#isWanted && /^(?!CREATE)[\s\S]*\bUPDATE\b/i.test(statement)
    const { verb, table, sources } = tableUseOf(statement)
    for (const source of sources) if (source !== table) this.#copied.add(source)
    const isRebuild = verb === 'drop' && this.#copied.delete(table)
    // Drizzle turns foreign keys on again after the first of several table rebuilds in a file. So a
    // rebuild always counts as wanting them off, whatever the pragmas say.
    const isOtherMode = this.isEnforced !== (this.#isWanted && !isRebuild)
    if (isOtherMode && this.#isGuarded(verb, table, at))
      this.#refuseActions(table, at, isRebuild && this.#isWanted)
    if (/^(CREATE|ALTER|DROP)/i.test(statement)) this.#actions = null
  }

  /**
   * Whether the statement's ON DELETE actions must be checked. A rebuild may empty its table before
   * it drops it, or copy the rows away and back. The rows of child tables must survive that too.
   */
  #isGuarded(verb: TableUse['verb'], table: string, at: number): boolean {
    if (verb !== 'delete' && verb !== 'replace') return verb === 'drop'
    if (!this.#mayCascade) return true
    this.#dropped ??= new Set(tablesDroppedBy(this.#statements))
    const refills = (use: TableUse): boolean => use.table === table && use.sources.length > 0
    return (
      this.#dropped.has(table) ||
      (this.#copied.has(table) &&
        this.#statements
          .slice(at + 1)
          .map(tableUseOf)
          .some(refills))
    )
  }

  #refuseActions(table: string, at: number, isRebuild: boolean, reached = new Set([table])): void {
    this.#actions ??= actionsIn(this.#sql)
    const isDrop = /^DROP/i.test(this.#statements[at] ?? '')
    for (const { child, column, parent, onDelete } of this.#actions) {
      if (parent !== table || (isDrop && reached.has(child))) continue
      const referring = `SELECT 1 FROM ${quotedName(child)} WHERE ${quotedName(column)} NOT NULL LIMIT 1`
      if (rowsOf(this.#sql, referring).length === 0) continue
      if (isDrop && this.#isExpendable(child, at)) {
        // A cascade goes on to the child's own children.
        if (onDelete === 'CASCADE') this.#refuseActions(child, at, isRebuild, reached.add(child))
        continue
      }
      this.needsOtherMode = true
      const remedy = isRebuild
        ? 'To rebuild a table and keep those rows, begin the SQL with PRAGMA foreign_keys=OFF; defer_foreign_keys does not stop that action'
        : 'One transaction cannot delete both with and without foreign keys: move the statements that run with PRAGMA foreign_keys=OFF into a file of their own'
      throw new Error(
        `this statement would apply ON DELETE ${onDelete} to the rows of ${child}, so nothing was changed. ${remedy}`,
      )
    }
  }

  /**
   * Whether the script drops `child` unread, or has saved its rows and writes them back, which is
   * the usual workaround on Cloudflare.
   */
  #isExpendable(child: string, at: number): boolean {
    for (const statement of this.#statements.slice(at + 1)) {
      const { verb, table, sources } = tableUseOf(statement)
      if (table === child && verb !== 'delete')
        return verb === 'drop' || (this.#copied.has(child) && sources.length > 0)
      if (sources.includes(child)) return false
    }
    return false
  }
}

function actionsIn(sql: Sql): Action[] {
  return tablesIn(sql).flatMap((child) =>
    rowsOf(sql, `PRAGMA foreign_key_list(${quotedName(child)})`).flatMap(
      ([, , parent = '', column = '', , , onDelete = '']) =>
        /^(CASCADE|SET)/.test(onDelete)
          ? { child: folded(child), column, parent: folded(parent), onDelete }
          : [],
    ),
  )
}

/** Counts the rows that violate a foreign key, by a description of the violation. */
function orphansIn(sql: Sql): Map<string, number> {
  const counts = new Map<string, number>()
  for (const table of tablesIn(sql)) {
    try {
      for (const [, , parent] of sql.exec(`PRAGMA foreign_key_check(${quotedName(table)})`).raw()) {
        const what = `of ${table} would refer to no row of ${parent}`
        counts.set(what, (counts.get(what) ?? 0) + 1)
      }
    } catch (error) {
      if (!/foreign key mismatch/.test((error as Error).message)) throw error
      const [count] = rowsOf(sql, `SELECT count(*) FROM ${quotedName(table)}`)
      counts.set(`of ${table} would refer to columns that are no unique key`, Number(count))
    }
  }
  return counts
}

/** Earlier violations are tolerated, so that they block no migration. */
function refuseNewOrphans(before: Map<string, number>, after: Map<string, number>): void {
  for (const [what, count] of after) {
    if (count <= (before.get(what) ?? 0)) continue
    throw new OrphanError(
      `FOREIGN KEY constraint failed: at the end ${count} ${count === 1 ? 'row' : 'rows'} ${what}, so nothing was changed. Delete or correct such rows in the same SQL`,
    )
  }
}

/** Returns the tables that may have a foreign key. */
function tablesIn(sql: Sql): string[] {
  const query = "SELECT name FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%REFERENCES%'"
  return rowsOf(sql, query).flat()
}

function rowsOf(sql: Sql, query: string): string[][] {
  return [...sql.exec(query).raw()]
}
