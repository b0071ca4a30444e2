/**
 * What `snapshot restore` and `recover` print about objects. The new cluster has their metadata,
 * and its garbage collection is paused until the operator resumes it.
 */

import { advice, type Text } from '../../base/pure/advice.ts'
import { durationText } from '../../diagnosis/finding.ts'
import { CHECK_FILES, counted, RESUME_COLLECTION, SALVAGE_FILES } from '../../diagnosis/objects.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { fallbacksAfter } from '../../node/state/catalog/fallbacks.ts'
import { bucketsOf } from '../../objects/app-buckets.ts'
import { VOLUME_BUCKET_PREFIX } from '../../protocol/volumes.ts'

export function hasObjects({ applied }: OldState): boolean {
  return applied.changes?.catalog?.store != null
}

/**
 * Returns advice on files whose newest version had only one copy, as far as this node knows. Their
 * earlier versions are still available.
 */
export function fallbackLines({ applied }: OldState): Text[] {
  const catalog = applied.changes?.catalog
  const all = catalog ? [...fallbacksAfter(catalog)] : []
  if (all.length === 0) return []
  const oldestMs = all.reduce((least, one) => Math.min(least, one.modifiedMs), Date.now())
  return [
    `The newest version of ${counted(all.length, 'file or database', 'files or databases')} may be only on a lost machine. Earlier complete versions were kept; the oldest was written ${durationText(Date.now() - oldestMs)} ago.`,
    advice`Once the node runs, list them with their ages, and go back to them, with: ${SALVAGE_FILES}`,
  ]
}

export function volumeLines({ applied }: OldState): Text[] {
  const catalog = applied.changes?.catalog
  const names = (catalog ? bucketsOf(catalog, VOLUME_BUCKET_PREFIX) : [])
    .filter(({ appPart }) => appPart === 'volume')
    .map(({ name }) => name.slice(VOLUME_BUCKET_PREFIX.length))
  if (names.length === 0) return []
  return [
    `Volumes go on from this state too: ${names.join(', ')}. Start \`run\` again on their machines, which drops any newer changes in its local copy.`,
  ]
}

/**
 * Returns the fields for `--json` and the lines for a person. Both are empty for a cluster that
 * never had a bucket.
 */
export function heldCollection(isHeld: boolean): {
  readonly fields: { readonly isCollectionHeld?: true }
  readonly lines: readonly Text[]
} {
  if (!isHeld) return { fields: {}, lines: [] }
  const lines = [
    `The data of objects is in the folder ${OBJECTS_FOLDER} of each old data directory, or in its --objects-dir. Join with those directories, and the chunks are found again.`,
    'Garbage collection is held: no chunk is deleted until you agree.',
    advice`When all machines have joined, list the damaged objects with: ${CHECK_FILES}`,
    advice`Then let it go on with: ${RESUME_COLLECTION}`,
  ]
  return { fields: { isCollectionHeld: true }, lines }
}
