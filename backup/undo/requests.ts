/** Sends the requests of an undo. They are retried across a failover and minutes of outage. */
import { failureOf } from '../../base/command-error.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { askToRead } from '../../client/files/requests.ts'

/** The request must be safe to repeat. */
export const insist: typeof askToRead = (client, type, args, options) =>
  persistently(() => askToRead(client, type, args, options), options)

/** Returns null if the node is too old to know the request. */
export function ifKnown<T>(answer: Promise<T>): Promise<T | null> {
  return answer.catch((error) => {
    // These requests have no arguments from the user, so `bad-request` can only mean an old node.
    if (['bad-request', 'unsupported'].includes(failureOf(error).code)) return null
    throw error
  })
}
