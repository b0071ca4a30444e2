/** Compares the flags of a node with the settings of its cluster. */

import { advice, onCluster, plainFields } from '../base/pure/advice.ts'
import type { Runtime } from '../node/runtime/runtime.ts'
import { type NodeOptions, overruledFlags } from '../options/config.ts'
import type { Log } from '../options/log.ts'

/**
 * Warns of flags that the cluster's settings override. Returns false while those are unknown,
 * which is until the first configuration is applied.
 */
export function warnOfOverruled(
  runtime: Runtime,
  options: NodeOptions,
  ownStorageId: string,
  log: Log,
): boolean {
  const settings = runtime.settings
  if (settings === null) return false
  for (const text of overruledFlags(options, settings)) {
    log('warn', 'config.overruled', plainFields({ text }))
  }
  const { members = [] } = runtime.replica?.committed?.configuration ?? {}
  const own = members.find(({ storageId }) => storageId === ownStorageId)
  if (options.away && own?.isOftenAway === false) {
    const text = advice`--away is ignored: an operator has ended the mark; set it again with: ${onCluster(`members away ${own.memberId}`)}`
    log('warn', 'config.overruled', plainFields({ text }))
  }
  return true
}
