/** The requests of an undo, which outlast a change of node and minutes without one. */
import { failureOf } from '../../base/command-error.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { askToRead } from '../../client/files/requests.ts'

/** The request must be safe to repeat. */
export const insist: typeof askToRead = (client, type, args, options) =>
  persistently(() => askToRead(client, type, args, options), options)

/** Returns null if the node is too old to know the request. */
export function ifKnown<T>(answer: Promise<T>): Promise<T | null> {
  return answer.catch((error) => {
    // The requests in question have no arguments from a user, so nothing else is wrong with them.
    if (['bad-request', 'unsupported'].includes(failureOf(error).code)) return null
    throw error
  })
}
