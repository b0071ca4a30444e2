/** Connects for `undo` and `points`. */

import { callAdmin } from '../../client/admin/call.ts'
import { FIRST_CONTACT_MS, persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import type { PointInfo } from '../../protocol/points.ts'
import { showWaits } from '../backup/given.ts'
import { type Invocation, textFlag } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'

/** Nothing is lost if the first request fails, so that is tried briefly, or for `--timeout`. */
export function withPoints<T>(
  invocation: Invocation,
  work: (client: Client, points: readonly PointInfo[]) => Promise<T>,
): Promise<T> {
  const givesUp = (_: Error, failingMs: number): boolean =>
    failingMs > FIRST_CONTACT_MS || textFlag(invocation, 'timeout') !== null
  showWaits(invocation)
  const begin = async (client: Client): Promise<T> =>
    work(client, await persistently(() => callAdmin(client, 'points.list', {}), { givesUp }))
  // Only a client that follows the leader learns the addresses of the other members.
  return withClient(invocation, 'admin', begin, OPERATOR)
}
