/** `raft-p2p snapshot purge`: removes deleted data from the history, the logs and the snapshots. */

import { setTimeout as sleep } from 'node:timers/promises'
import { callAdmin } from '../../client/admin/call.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { listed } from '../../diagnosis/finding.ts'
import { EXIT, markDone, type Run, report } from '../command.ts'
import { mayRun } from '../connect/operation.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'

/** The wait may be long, because each member must write a new snapshot of its whole state. */
const WAIT_MS = { step: 250, max: 600_000 }

export const purge: Run = (invocation) =>
  withClient(
    invocation,
    'admin',
    async (client) => {
      if (!(await mayRun(invocation, client, ['snapshot.purge', {}]))) return EXIT.ok
      await callAdmin(client, 'snapshot.purge', {})
      markDone(invocation, 'the history is emptied, and the members go on purging by themselves')
      const pending = await pendingAfterWait(client)
      report(invocation, { pending }, [
        pending.length === 0
          ? 'All members have purged their logs and snapshots.'
          : `Not purged yet: ${listed(pending)}. A member does that by itself as soon as it runs and has room for a snapshot.`,
        'Restore points, backups and snapshot files still have what they had.',
      ])
      return pending.length === 0 ? EXIT.ok : EXIT.unavailable
    },
    OPERATOR,
  )

/** Waits for the members that run, and returns the names of those that are not done. */
async function pendingAfterWait(client: Client): Promise<string[]> {
  for (const endMs = performance.now() + WAIT_MS.max; ; await sleep(WAIT_MS.step)) {
    const { pending } = await persistently(() => callAdmin(client, 'snapshot.purge-pending', {}))
    const { members } = await persistently(() => client.status())
    const left = members.filter(({ memberId }) => pending.includes(memberId))
    if (left.every(({ link }) => link === 'down') || performance.now() > endMs)
      return left.map(({ name }) => name)
  }
}
