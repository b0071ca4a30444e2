/**
 * Makes the writes to a bucket with `--zones 2` wait for a second zone. A majority of the voters
 * may be in one zone, so the log entry of a write must reach another zone, just as its chunks do.
 */

import { advice, onCluster } from '../base/pure/advice.ts'
import type { Extent } from '../node/state/catalog/records.ts'
import { errorBody } from '../protocol/protocol.ts'
import type { Copies } from './chunks/copies.ts'
import { copiesOf } from './chunks/holder-sets.ts'
import { type Layout, layoutOf, reachableIds } from './chunks/placement.ts'
import { clusterError, ObjectError } from './errors.ts'
import type { Host } from './host.ts'

const CHUNKS_WAIT_MS = 10_000
const POLL_MS = 250

export function requireZones(layout: Layout, bucket: string): void {
  const { size } = layout.zonesOf(reachableIds(layout.members))
  if (size >= 2) return
  throw new ObjectError(
    'ServiceUnavailable',
    advice`the bucket requires two zones, but this node reaches ${size}; bring the other zone back, or run \`${onCluster(`bucket set ${bucket} --zones 1`)}\``,
  )
}

/** Waits for repair to spread the existing chunks that a copy or a completed upload will use. */
export async function untilChunksSpread(host: Host, extents: readonly Extent[]): Promise<void> {
  for (
    const endMs = host.nowMs() + CHUNKS_WAIT_MS;
    host.nowMs() < endMs;
    await host.sleep(POLL_MS)
  ) {
    const sets = await copiesOf(host, extents)
    const layout = await host.read((catalog) => layoutOf(catalog, host))
    if (
      sets.every(
        ({ holders }) => layout.zonesOf(holders.filter((one) => layout.isSound(one))).size >= 2,
      )
    )
      return
  }
  throw new ObjectError(
    'ServiceUnavailable',
    'the bucket requires two zones, but some of the data is still in only one; try again later',
  )
}

/** Resolves when two zones have synced every change that was acknowledged before the call. */
export async function untilLogSpread(host: Host, copies: Copies): Promise<void> {
  const layout = await host.read((catalog) => layoutOf(catalog, host))
  const synced: number[] = []
  const sync = async (member: number): Promise<void> => {
    await copies.syncLog(member)
    synced.push(member)
    if (layout.zonesOf(synced).size < 2) throw new Error('a further zone must answer')
  }
  await Promise.any(reachableIds(layout.members).map(sync)).catch(() => {
    throw clusterError(
      errorBody(
        'timeout',
        'the write is stored, but no second zone has confirmed it; try again',
        true,
      ),
    )
  })
}
