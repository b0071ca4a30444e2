/**
 * Runs inside workerd. It is workerd's D1 service, whose databases also answer `raft-p2p d1`. That
 * uses `fetch`, because an RPC message has at most 32 MiB.
 */

import Service, {
  D1Database as Bundled,
  type Env,
  type Queries,
  type Results,
  type Stub,
} from 'workerd-d1'
import type { DatabaseRequest } from '../database-requests.ts'
import { queryLine } from '../placement/query-line.ts'
import { type Progress, progressLine } from '../progress-line.ts'
import { patient, setMoving } from './d1-patience.ts'
import { type Guard, transact } from './foreign-keys.ts'
import { quotedName } from './sql-dump.ts'
import { changesWithoutKeys, tablesDroppedBy } from './sql-effects.ts'
import { errorAt, stepsOf } from './sql-script.ts'
import { statementsOf } from './sql-statements.ts'

/** The clock stands still during a request, so progress is reported by the amount of SQL. */
const REPORT_CHARS = 100_000

/** The address of this instance, and whether its host wants to hear of each query. */
let place: { readonly address?: string; readonly isCounting?: boolean } = {}

/** A function's bindings call this service, which calls the database wherever that runs. */
export default class extends Service {
  constructor(ctx: { readonly props: { readonly database: string } }, env: Env) {
    const { database } = ctx.props
    super(
      ctx,
      place.isCounting ? counting(patient(env, database), database) : patient(env, database),
    )
  }

  setMoving(isMoving: boolean): void {
    setMoving(isMoving)
  }

  locate(given: typeof place): void {
    place = { ...place, ...given }
  }
}

function counting({ DATABASE }: Env, database: string): Env {
  const get = (id: unknown): Stub => ({
    dump: (...options) => DATABASE.get(id).dump(...options),
    async run(...args) {
      const results = await DATABASE.get(id).run(...args)
      if (results.owner !== undefined) console.log(queryLine({ database, owner: results.owner }))
      return results
    },
  })
  return { DATABASE: { get, idFromName: (name) => DATABASE.idFromName(name) } }
}

export class D1Database extends Bundled {
  #progress: Omit<Progress, 'done'> | undefined
  #done = 0

  /** An SQL error has the status 400, and changes nothing. */
  async fetch(request: Request): Promise<Response> {
    const wanted: DatabaseRequest & { progress?: Progress } = await request.json()
    this.#progress = wanted.progress
    this.#done = 0
    try {
      return Response.json(await this.#answer(wanted))
    } catch (error) {
      return new Response((error as Error).message, { status: 400 })
    }
  }

  override run(queries: Queries, isBookmarked?: boolean): Results | Promise<Results> {
    const signed = (results: Results): Results => Object.assign(results, { owner: place.address })
    const results = this.#run(queries, isBookmarked)
    return results instanceof Promise ? results.then(signed) : signed(results)
  }

  /** An app may turn foreign keys off in a batch, as Drizzle's `migrate` does. */
  #run(queries: Queries, isBookmarked?: boolean): Results | Promise<Results> {
    const run = (): Results => super.run(queries, isBookmarked) as Results
    if (!queries.some(({ sql }) => /foreign_keys/i.test(sql))) return run()
    const script = queries.map(({ sql }) => sql).join('\n;')
    if (!changesWithoutKeys(script)) return run()
    const parts = queries.map(({ sql }) => Array.from(statementsOf(sql), (one) => one.sql))
    return transact(this.ctx, parts.flat(), 'batch', (guard) => {
      let at = 0
      const all = queries.flatMap((query, index) => {
        const statements = parts[index] ?? []
        for (const _ of statements) guard(at++)
        return statements.length === 0 ? [] : (super.run([query], isBookmarked) as Results)
      })
      return { ...all.at(-1), results: all.flatMap(({ results }) => results) } as Results
    })
  }

  /** A change of the schema may take long by itself, so each is reported. */
  #counted(sql: string): string {
    const before = Math.floor(this.#done / REPORT_CHARS)
    this.#done += sql.length
    const isDue =
      Math.floor(this.#done / REPORT_CHARS) > before || /^(CREATE|DROP|ALTER)/i.test(sql)
    if (isDue && this.#progress) console.log(progressLine({ ...this.#progress, done: this.#done }))
    return sql
  }

  /**
   * Returns the result of the last statement, or null if there is none. `around` adds its own
   * writes to the transaction.
   */
  #execute(
    script: string,
    isDryRun = false,
    around = (run: () => object | null): object | null => run(),
  ): Promise<object | null> {
    const { sql } = this.ctx.storage
    const changes = (): number => Number([...sql.exec('SELECT total_changes()').raw()][0])
    const steps = stepsOf(script)
    const texts = steps.map((step) => step.sql)
    const dropped = isDryRun ? tablesDroppedBy(texts) : undefined
    const run = (guard: Guard): object | null => {
      const before = changes()
      let last: object | null = null
      for (const [at, step] of steps.entries()) {
        try {
          guard(at)
          // `run` also gathers statistics, which cost more than an INSERT.
          if (step === steps.at(-1))
            [last] = (super.run([{ sql: this.#counted(step.sql) }]) as Results).results
          else Array.from(sql.exec(this.#counted(step.sql)).raw())
        } catch (error) {
          throw errorAt(script, step, (error as Error).message)
        }
      }
      return last && { ...last, meta: { changes: changes() - before }, dropped }
    }
    return transact(this.ctx, texts, isDryRun ? 'dry-run' : 'script', (guard) =>
      around(() => run(guard)),
    )
  }

  async #answer(wanted: DatabaseRequest): Promise<unknown> {
    if (wanted.type === 'execute') {
      const result = await this.#execute(wanted.guardedSql ?? wanted.sql, wanted.isDryRun)
      if (result === null) throw new Error('the SQL must have a statement, but has none')
      return result
    }
    const { sql } = this.ctx.storage
    const table = quotedName(wanted.table)
    const exists = [...sql.exec(`PRAGMA table_info(${table})`).raw()].length > 0
    const applied = exists ? [...sql.exec(`SELECT name FROM ${table}`).raw()].flat() : []
    if (wanted.type === 'applied') return applied
    if (applied.includes(wanted.name)) return false
    // The columns are wrangler's, so that a database that was exported from Cloudflare keeps its
    // history.
    const columns =
      'id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL'
    await this.#execute(wanted.guardedSql ?? wanted.sql, false, (run) => {
      sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (${columns})`)
      run()
      sql.exec(`INSERT INTO ${table} (name) VALUES (?)`, wanted.name)
      return null
    })
    return true
  }
}
