/** Sends the requests of an undo. They are retried across a failover and minutes of outage. */
import { persistently } from '../../client/admin/cluster-calls.ts'
import { askToRead } from '../../client/files/requests.ts'

/** The request must be safe to repeat. */
export const insist: typeof askToRead = (client, type, args, options) =>
  persistently(() => askToRead(client, type, args, options), options)
