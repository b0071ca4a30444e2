/**
 * Stores a batch of workerd's database log so that it never replaces a merged batch (rule 65). A
 * merged batch takes the key of the last batch in it, and workerd may send that last batch a second
 * time.
 *
 * A *batch* is one file of that log, and a *session* is the time in which one workerd instance owns
 * the database (format.ts). log-merger.ts merges small batches.
 */
import { listObjects } from '../../node/state/catalog/listing.ts'
import type { Content } from '../../node/state/catalog/records.ts'
import { errorOfOutcome, ObjectError } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore, Payload, PutRequest } from '../store.ts'

/** It uses a conditional write, which works after any delay. */
export async function putBatch(
  store: ObjectStore,
  caller: Caller,
  request: PutRequest,
  payload: Payload,
): Promise<Content> {
  const { bucket, key } = request
  // The last batch of a log may be replaced: it is never a merged one, and it may be a leftover
  // from before an undo.
  const last = await store.host.read((catalog) => {
    const stored = catalog.summary(bucket, key)
    const page = { bucket, prefix: key.slice(0, key.lastIndexOf('/') + 1), delimiter: '' }
    const isFollowed = () =>
      listObjects(catalog, { ...page, after: key, limit: 1 }).entries.length > 0
    return stored === null || isFollowed() ? null : stored
  })
  const condition = last === null ? { noneMatch: ['*'] } : { version: last.version }
  try {
    return await store.put(caller, { ...request, condition }, payload)
  } catch (error) {
    if (!(error instanceof ObjectError) || error.code !== 'PreconditionFailed') throw error
    // Only one owner writes the log of a session, so the batch that is stored under this key
    // already has the changes of the one being put.
    const stored = await store.read(caller, 'write', request, (catalog) =>
      catalog.summary(bucket, key),
    )
    if (stored === null) throw errorOfOutcome('overtaken')
    return stored
  }
}
