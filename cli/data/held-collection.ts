/**
 * What `snapshot restore` and `recover` say about objects: the new cluster has their metadata, and
 * deletes no chunk until the operator agrees.
 */
import { CHECK_FILES, RESUME_COLLECTION } from '../../diagnosis/objects.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'

export function hasObjects({ applied }: OldState): boolean {
  return applied.changes?.catalog?.store != null
}

/**
 * Returns the fields for `--json` and the lines for a person. Both are empty for a cluster that
 * never had a bucket.
 */
export function heldCollection(isHeld: boolean): {
  readonly fields: { readonly isCollectionHeld?: true }
  readonly lines: readonly string[]
} {
  if (!isHeld) return { fields: {}, lines: [] }
  const lines = [
    `The data of objects is in the folder ${OBJECTS_FOLDER} of each old data directory, or in its --objects-dir. Join with those directories, and the chunks are found again.`,
    'Garbage collection is held: no chunk is deleted until you agree.',
    `When all machines have joined, list the damaged objects with: ${CHECK_FILES}`,
    `Then let it go on with: ${RESUME_COLLECTION}`,
  ]
  return { fields: { isCollectionHeld: true }, lines }
}
