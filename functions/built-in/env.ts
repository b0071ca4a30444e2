/**
 * The `env` argument of a function's handlers: a client of the cluster, and the function's
 * bindings, settings and secrets.
 */
import type { Client } from '../../client/client.ts'
import { openClient } from '../../client/connect-to.ts'
import { type Bound, bind } from '../bindings/bindings.ts'
import { hyperdrivesOf } from '../bindings/hyperdrive.ts'
import type { StartMessage } from '../messages.ts'
import { secretValue } from '../store/secret-value.ts'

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

function clientOf({ urls, token, tls }: StartMessage): Client {
  const db = openClient(urls, { token, tls })
  const increment = db.increment.bind(db)
  // `increment` resolves with an object. Let that object coerce to its `value` field in a string or
  // an arithmetic expression.
  db.increment = async (...args) => {
    const result = await increment(...args)
    return Object.defineProperty(result, Symbol.toPrimitive, { value: () => result.value })
  }
  return db
}
