/**
 * Runs inside workerd. It is workerd's D1 service, whose databases also answer `raft-p2p d1`. That
 * uses `fetch`, because an RPC message has at most 32 MiB.
 */
import { D1Database as Bundled } from 'workerd-d1'
import type { DatabaseRequest } from '../database-requests.ts'
import { dump, quotedName } from './sql-dump.ts'
import { statementsOf } from './sql-statements.ts'

export { default } from 'workerd-d1'

export class D1Database extends Bundled {
  /** An SQL error has the status 400, and changes nothing. */
  async fetch(request: Request): Promise<Response> {
    const wanted: DatabaseRequest = await request.json()
    const { storage } = this.ctx
    try {
      if (wanted.type === 'export') return new Response(new Blob([...dump(storage.sql)]))
      return Response.json(storage.transactionSync(() => this.#answer(wanted)))
    } catch (error) {
      return new Response((error as Error).message, { status: 400 })
    }
  }

  #execute(text: string): unknown {
    let [last, changes]: [object | undefined, number] = [undefined, 0]
    for (const sql of statementsOf(text)) {
      const [result] = this.run([{ sql }]).results
      changes += result.meta.changes
      last = result
    }
    if (last === undefined) throw new Error('the SQL must have a statement, but has none')
    return { ...last, meta: { changes } }
  }

  #answer(wanted: Exclude<DatabaseRequest, { type: 'export' }>): unknown {
    if (wanted.type === 'execute') return this.#execute(wanted.sql)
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
    this.#execute(`CREATE TABLE IF NOT EXISTS ${table} (${columns}); ${wanted.sql}`)
    sql.exec(`INSERT INTO ${table} (name) VALUES (?)`, wanted.name)
    return true
  }
}
