/** Refuses an undo whose result cannot fit into the state, because it would end halfway. */

import { CommandError } from '../../base/command-error.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'

/**
 * Throws `quota` if the state cannot grow by `growthBytes`. Its limit may have fallen since the
 * restore point, as when a stand-by with less memory has become a voter.
 */
export async function requireStateSpace(
  client: Client,
  growthBytes: number,
  { hasParts }: { readonly hasParts: boolean },
): Promise<void> {
  const { state, members } = await persistently(() => client.status())
  if (growthBytes <= 0 || state === null || state.bytes + growthBytes <= state.bytesMax) return
  const smallest = members.find(({ memberId }) => memberId === state.limitedBy)
  const cause = smallest ? `the memory of ${smallest.name}` : 'max-state'
  const others = hasParts ? 'Delete something else, restore a part' : 'Delete something else'
  throw new CommandError(
    'quota',
    `this undo needs ${sizeText(growthBytes)} in the state, but ${cause} leaves ${sizeText(Math.max(0, state.bytesMax - state.bytes))}. Nothing was changed`,
    smallest ? `${others}, or give ${smallest.name} more memory` : `${others}, or raise max-state`,
  )
}
