/** Finds the volume that a command line names. */
import { advice, onCluster } from '../../base/pure/advice.ts'
import type { BaseRecord } from '../../protocol/volume-records.ts'
import type { VolumeStore } from '../../volumes/store.ts'
import { CommandError } from '../command.ts'

export async function existing(store: VolumeStore): Promise<BaseRecord> {
  const base = await store.base(store.client.closed)
  if (base !== null) return base
  throw new CommandError(
    'not-found',
    `there is no volume ${store.name}`,
    advice`List them with: ${onCluster('volumes')}`,
  )
}
