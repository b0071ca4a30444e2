/**
 * The `env` argument of a function's handlers: a client of the cluster, and the function's
 * bindings, settings and secrets.
 */
import type { Client } from '../../client/client.ts'
import { openClient } from '../../client/connect-to.ts'
import { type Bound, bind } from '../bindings/bindings.ts'
import { hyperdrivesOf } from '../bindings/hyperdrive.ts'
import { withGrantAdvice } from '../bindings/refusals.ts'
import type { StartMessage } from '../messages.ts'
import { secretValue } from '../store/secret-value.ts'
import { type Method, OPTIONS_AT } from '../workerd/bindings/call-messages.ts'
import { unguarded } from './outbound-guard.ts'
import { warnOnce } from './warn-once.ts'

/**
 * Builds `env`, and copies its strings to `process.env`. It does not wait for the cluster, so that
 * a function also starts while no node answers.
 */
export async function envOf(start: StartMessage): Promise<Bound> {
  const { name, bindings, settings, secrets, urls } = start
  const db = urls.length === 0 ? null : clientOf(start)
  const { env: bound, route } = await bind(name, bindings, db)
  const values = Object.entries(secrets).map(([key, one]) => [key, secretValue(one)])
  const own = { ...bound, ...settings, ...Object.fromEntries(values), ...hyperdrivesOf(start) }
  for (const [key, value] of Object.entries(own)) {
    if (typeof value === 'string' && !value.includes('\0')) process.env[key] = value
  }
  const cluster = db && { kv: db, lock: db.lock.bind(db), once: db.once.bind(db) }
  return { env: { ...cluster, ...own }, route }
}

function clientOf({ name, urls, token, tls }: StartMessage): Client {
  const db = openClient(urls, { token, tls }, unguarded)
  const increment = db.increment.bind(db)
  // `increment` resolves with an object. Let that object coerce to its `value` field in a string or
  // an arithmetic expression.
  db.increment = async (...args) => {
    const result = await increment(...args)
    return Object.defineProperty(result, Symbol.toPrimitive, { value: () => result.value })
  }
  explainRefusals(db, name)
  return db
}

/** Lets each method log a refused call, with its key and the command that grants it. */
function explainRefusals(db: Client, name: string): void {
  for (const method of Object.keys(OPTIONS_AT) as Method[]) {
    const call = db[method].bind(db) as (...args: unknown[]) => Promise<unknown> | AsyncGenerator
    const explained = (...args: unknown[]): unknown => {
      const explain = (error: unknown): never => {
        const advised = withGrantAdvice(error, name, args[0])
        if (advised !== error) warnOnce(`env.kv.${method}: ${(advised as Error).message}`)
        throw advised
      }
      const result = call(...args)
      if ('next' in result) {
        const next = result.next.bind(result)
        return Object.assign(result, { next: () => next().catch(explain) })
      }
      if (!(Symbol.asyncIterator in result)) return result.catch(explain)
      // A listing is both a promise and an iterable, so it must stay the same object.
      result.catch(explain).catch(() => {})
      return result
    }
    Object.assign(db, { [method]: explained })
  }
}
