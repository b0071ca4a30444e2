/** Fills the catalog of a stopped node, which is much faster than through its S3 port. */
import { randomBytes } from 'node:crypto'
import { runWhole } from '../../base/pure/slices.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { FEATURE_LEVEL } from '../../node/members/feature-level.ts'
import { appliedOptions } from '../../node/runtime/replica-options.ts'
import { readState } from '../../node/snapshots/reseed.ts'
import { reseed } from '../../node/snapshots/reseed-directory.ts'
import { applyChange } from '../../node/state/catalog/apply.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { type Change, encodeChange } from '../../node/state/catalog/changes.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { type IdentityRecord, readIdentity } from '../../node/storage/identity.ts'
import { storageIn } from '../../node/storage/open-storage.ts'
import { LIMITS } from '../../options/config.ts'

/** The node begins a new cluster as `member`, with garbage collection held. */
export async function fillCatalog(
  directory: string,
  fill: (apply: (change: Change) => void, store: string, member: number) => void,
): Promise<void> {
  const identity = readIdentity(nodeDisk, directory) as IdentityRecord
  const storage = storageIn(nodeDisk, directory, identity)
  const log = storage.openLog('open')
  const options = appliedOptions(new KvMachine(), LIMITS)
  const old = await readState(log, storage.openSnapshots(), `${identity.clusterId}`, options)
  await new Promise<void>((resolve) => log.close(resolve))
  const catalog = old.applied.changes?.catalog as Catalog
  fill(
    (change) => runWhole(applyChange(catalog, encodeChange(change), FEATURE_LEVEL)),
    `${catalog.store?.id}`,
    old.record.configuration.nextMemberId,
  )
  const clusterId = randomBytes(16).toString('hex')
  await reseed({ disk: nodeDisk, directory, identity, clusterId, urls: [], reason: 'bench' }, old)
}
