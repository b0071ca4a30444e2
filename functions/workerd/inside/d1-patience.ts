/**
 * Runs inside workerd, and lets the queries to a database wait while it moves to another instance.
 * A write whose connection breaks may have run, so it is never repeated. Instead, while it is
 * unclear which instance owns the database, a harmless query goes first.
 */
import type { Env, Queries, Stub } from 'workerd-d1'

const WAIT_MS_MAX = 15_000
const RETRY_MS = 50
const PROBE: Queries = [{ sql: 'SELECT 1' }]
const ONE_SELECT = /^\s*select\b[^;]*;?\s*$/i

/** The databases whose last query has reached their owner. */
const reached = new Set<string>()
let isMoving = false

/** The host tells when another instance is handing its objects over, and when it has done so. */
export function setMoving(moving: boolean): void {
  isMoving = moving
  reached.clear()
}

export function patient({ DATABASE }: Env, database: string): Env {
  const get = (id: unknown): Stub => ({
    dump: (...options) => DATABASE.get(id).dump(...options),
    async run(queries, isBookmarked) {
      const endMs = Date.now() + WAIT_MS_MAX
      const isRead = queries.every(({ sql }) => ONE_SELECT.test(sql))
      for (; ; await new Promise((resolve) => setTimeout(resolve, RETRY_MS))) {
        const hasTime = Date.now() < endMs
        if (isMoving && hasTime) continue
        let mayRepeat = hasTime
        try {
          if (!isRead && !reached.has(database)) await DATABASE.get(id).run(PROBE)
          mayRepeat &&= isRead
          const results = await DATABASE.get(id).run(queries, isBookmarked)
          reached.add(database)
          return results
        } catch (error) {
          if (!isDisconnect(error)) throw error
          reached.delete(database)
          if (!mayRepeat) throw error
        }
      }
    },
  })
  return { DATABASE: { get, idFromName: (name) => DATABASE.idFromName(name) } }
}

function isDisconnect(error: unknown): boolean {
  return (error as { retryable?: boolean } | null)?.retryable === true
}
