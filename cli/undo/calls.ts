/** Connects to the cluster for the commands `undo` and `points`. */

import { callAdmin } from '../../client/admin/call.ts'
import { FIRST_CONTACT_MS, persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import type { PointInfo } from '../../protocol/points.ts'
import { type Invocation, textFlag } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import { showWaits } from '../output/waits.ts'

/**
 * Connects, lists the restore points, and runs `work`. The first request is retried only briefly,
 * and not at all with `--timeout`, because nothing is lost if it fails.
 */
export function withPoints<T>(
  invocation: Invocation,
  work: (client: Client, points: readonly PointInfo[]) => Promise<T>,
): Promise<T> {
  const givesUp = (_: Error, failingMs: number): boolean =>
    failingMs > FIRST_CONTACT_MS || textFlag(invocation, 'timeout') !== null
  showWaits(invocation.io)
  const begin = async (client: Client): Promise<T> =>
    work(client, await persistently(() => callAdmin(client, 'points.list', {}), { givesUp }))
  // The client follows the leader, because only then does it learn the other members' addresses.
  return withClient(invocation, 'admin', begin, OPERATOR)
}
