/** Counts the steps of the simulated nodes and their client. Importing it patches this process. */
import { CatalogTable } from '../../../node/state/kv/catalog-table.ts'
import { SimDisk } from '../../../node/testing/sim-disk.ts'
import type { NetworkHooks } from '../../../node/testing/sim-network.ts'
import { watchCopies } from '../../support/watch-copies.mjs'
import { SimChunkDisk } from '../objects/chunk-disk.ts'
import { recode } from '../wire.ts'

export const steps = {
  'log operations': 0,
  frames: 0,
  'disk calls': 0,
  syncs: 0,
  'JSON decodes': 0,
  'catalog reads': 0,
  'KiB copied': 0,
}

export const COUNTING_NETWORK: NetworkHooks = {
  recode,
  sent(_from, _to, frames) {
    steps.frames += frames.length
  },
}

function onCall<Owner>(owner: Owner, name: keyof Owner, called: (first: never) => void): void {
  const original = owner[name] as (...args: unknown[]) => unknown
  owner[name] = function (this: Owner, ...args: unknown[]) {
    called(args[0] as never)
    return original.apply(this, args)
  } as never
}

function countDiskCall(syncs: number): void {
  steps['disk calls']++
  steps.syncs += syncs
}

onCall(JSON, 'parse', () => steps['JSON decodes']++)
for (const name of ['get', 'scan'] as const)
  onCall(CatalogTable.prototype, name, () => steps['catalog reads']++)
// A new file is synced, and then its folder.
for (const [name, syncs] of Object.entries({
  write: 2,
  edit: 1,
  read: 0,
  remove: 0,
  list: 0,
  check: 0,
}))
  onCall(SimChunkDisk.prototype, name as 'read', () => countDiskCall(syncs))
onCall(SimDisk.prototype, 'attach', (fate: Parameters<SimDisk['attach']>[0]) =>
  onCall(fate, 'boundary', (name: string) => {
    if (name.startsWith('before ')) countDiskCall(name.startsWith('before read') ? 0 : 1)
  }),
)
watchCopies((bytes, [site = 'node:']) => {
  if (!/node:|\/test\/(sim|support)\/|\/node\/testing\//.test(site))
    steps['KiB copied'] += bytes / 1024
})
