/** Stores an object of a backup from its data, with the parts, ETag and time that it had. */
import { hash } from 'node:crypto'
import type { StoredObject } from '../../node/state/catalog/catalog.ts'
import { type Content, type Extent, isContent } from '../../node/state/catalog/records.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import type { Bytes } from '../chunks/transfers.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore, PutRequest } from '../store.ts'

/** `bytes` must throw unless it has the size of `old`. */
export async function importObject(
  store: ObjectStore,
  caller: Caller,
  request: PutRequest,
  { old, bytes }: { readonly old: StoredObject; readonly bytes: Bytes },
): Promise<Content> {
  const content = isContent.pick(old)
  if (old.extents.length <= 1)
    return store.put(caller, request, { ...content, bytes, digest: () => content })
  const { bucket, key, attributes, condition } = request
  // The upload's id depends only on the path. So a retry reuses the upload of a node that died,
  // whose parts would otherwise count towards the quota.
  const path = { bucket, key, upload: hash('sha256', `${bucket}/${key}`).slice(0, ID_DIGITS) }
  const summary = { createdMs: store.timestamp(), activeMs: store.timestamp() }
  await store.change(caller, { type: 'createUpload', ...path, summary, attributes })
  try {
    const take = cutter(bytes)
    const extents: Extent[] = []
    for (const [at, { size }] of old.extents.entries()) {
      const part = { ...path, number: at + 1 }
      // The last part reads to the end, where the data is checked.
      const data = take(part.number < old.extents.length ? size : Number.POSITIVE_INFINITY)
      await store.transfers.write(part, data, (written) => {
        extents.push({ blob: written.blob.id, size })
        const content = { size, etag: '', modifiedMs: store.timestamp() }
        return store.change(caller, { type: 'putPart', ...part, content, ...written })
      })
    }
    await store.change(caller, { type: 'completeUpload', ...path, condition, content, extents })
    return content
  } catch (error) {
    await store.change(caller, { type: 'abortUpload', ...path }).catch(() => {})
    throw error
  }
}

/** Returns a function that yields the next `size` bytes, or as many as are left. */
function cutter(bytes: Bytes): (size: number) => Bytes {
  const source = (async function* () {
    yield* bytes
  })()
  let rest: Uint8Array = new Uint8Array(0)
  return async function* (size) {
    for (let left = size; left > 0;) {
      const next = rest.length > 0 ? rest : (await source.next()).value
      if (!next) return
      const piece = next.subarray(0, left)
      rest = next.subarray(piece.length)
      left -= piece.length
      yield piece
    }
  }
}
