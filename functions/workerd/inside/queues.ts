/**
 * Runs inside workerd as its Queues service. The bundled one counts a batch that was cut by a
 * deploy or a crash as a failed attempt, and may so drop messages that no consumer has refused.
 */
import { QueueShard as Bundled, type State } from 'workerd-queues'

export { default } from 'workerd-queues'

/** A message may itself be what kills the process, so further interruptions count as failures. */
const FREE_INTERRUPTIONS = 5

export class QueueShard extends Bundled {
  constructor(ctx: State, env: unknown) {
    // The bundled constructor counts each unfinished delivery as a failure, so these are released
    // first.
    releaseInterrupted(ctx.storage.sql)
    super(ctx, env)
  }
}

function releaseInterrupted(sql: State['storage']['sql']): void {
  const query = "SELECT sql FROM sqlite_master WHERE name = 'messages'"
  const [table] = sql.exec(query).toArray() as { sql: string }[]
  if (table === undefined) return
  if (sql.exec('SELECT 1 FROM messages WHERE lease IS NOT NULL LIMIT 1').toArray().length === 0)
    return
  if (!table.sql.includes('interruptions'))
    sql.exec('ALTER TABLE messages ADD COLUMN interruptions INTEGER NOT NULL DEFAULT 0')
  sql.exec(`UPDATE messages SET lease = NULL, leased_until = NULL, interruptions = interruptions + 1
    WHERE lease IS NOT NULL AND interruptions < ${FREE_INTERRUPTIONS}`)
}
