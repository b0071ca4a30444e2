/** Keeps a file's date and mode in the user metadata of its object, where rclone keeps them. */

import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import type { Attributes, Pair } from '../../node/state/catalog/records.ts'
import { type FileMetadata, METADATA_FORMS } from '../../protocol/objects.ts'
import { found } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const HEADERS = { mtime: 'x-amz-meta-mtime', mode: 'x-amz-meta-mode' } as const
const NAMES = ['mtime', 'mode'] as const

/** An S3 client may have stored any text in these headers, so a malformed value is left out. */
export function metadataOf({ headers }: Attributes): FileMetadata {
  const metadata: { mtime?: string; mode?: string } = {}
  for (const [header, value] of headers)
    for (const name of NAMES)
      if (header === HEADERS[name] && METADATA_FORMS[name].test(value)) metadata[name] = value
  return metadata
}

/** Returns the headers with the fields that `metadata` has. */
export function withMetadata(headers: readonly Pair[], metadata: FileMetadata = {}): Pair[] {
  const all = new Map(headers)
  for (const name of NAMES) if (metadata[name] !== undefined) all.set(HEADERS[name], metadata[name])
  return [...all]
}

/**
 * Copies the object onto itself, which moves no chunk. Its other headers, its tags and its ACL
 * stay. So does its upload time, because lifecycle rules count from that. The copy is refused if
 * the object has another ETag or changes meanwhile, so it never brings back replaced content.
 */
export async function setMetadata(
  store: ObjectStore,
  caller: Caller,
  request: ObjectPath & { readonly etag: string; readonly metadata: FileMetadata },
): Promise<void> {
  const { bucket, key, etag, metadata } = request
  const object = await store.read(caller, 'write', request, (catalog) =>
    found(catalog.object(bucket, key), 'NoSuchKey'),
  )
  const headers = withMetadata(object.attributes.headers, metadata)
  const copy = {
    bucket,
    key,
    attributes: { ...object.attributes, headers },
    condition: { match: [etag] },
    source: { bucket, key, version: object.version },
  }
  await store.copy(caller, copy, object, object.modifiedMs)
}
