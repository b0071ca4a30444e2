/**
 * Has the node delete the empty objects that earlier instances of a function have left in its
 * bucket (objects/databases/empty-databases.ts).
 */
import type { Client } from '../../../client/client.ts'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { bucketOf } from '../account.ts'
import type { Membership } from './membership.ts'
import { STAGES } from './registry.ts'

const CHECK_MS = 5000
/** After each page it pauses this many times as long as the page has taken. */
const PAUSE_FACTOR = 4

/**
 * Sweeps once for each set of instances, because only the end of one gives it more to delete. It
 * never rejects. The instance must stay registered until it resolves: a vacuum and an undo wait for
 * that before they change the files.
 */
export async function sweepUntil(
  end: AbortSignal,
  admin: () => Client,
  membership: Membership,
): Promise<void> {
  const bucket = bucketOf(membership.instance.name)
  /** Returns null while another host is to sweep, or while objects move. */
  const instances = (): string | null => {
    const { peers, instance, gate } = membership
    const all = peers.instancesOf(instance.name)
    const addresses = all.map(({ address }) => address).sort()
    const isSteady = all.every(
      ({ version, stage }) => version === instance.version && stage === STAGES.ready,
    )
    return gate.isOpen && isSteady && addresses[0] === instance.address ? `${addresses}` : null
  }
  let [swept, after] = ['', '' as string | null]
  for (let pauseMs = CHECK_MS; ; ) {
    const before = instances()
    await SYSTEM_CLOCK.wait(pauseMs, end)
    if (end.aborted) return
    pauseMs = CHECK_MS
    // The records of the instances that have ended are marked during this pause.
    if (before === null || before !== instances()) continue
    if (before !== swept) [swept, after] = [before, '']
    if (after === null) continue
    const startMs = performance.now()
    const request = { bucket, after }
    const page = await (async () => askFiles(admin(), 'sweep', request))().catch(() => null)
    if (!page?.head) continue
    after = page.head.next
    pauseMs = PAUSE_FACTOR * (performance.now() - startMs)
  }
}
