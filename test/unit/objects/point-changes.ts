/** Changes the catalog of a FakeHost, with files that have sizes and holders but no data. */
import type { NewBlob } from '../../../node/state/catalog/changes.ts'
import { chunksOfExtent, type Extent } from '../../../node/state/catalog/records.ts'
import type { FakeHost } from './fake-host.ts'

export function createBucket(host: FakeHost): void {
  host.change({
    type: 'createBucket',
    bucket: 'bucket',
    store: host.randomId(),
    createdMs: 0,
    settings: {},
  })
}

export function beginBlob(host: FakeHost, size = 1, holders = [1]): NewBlob {
  const blob = host.randomId()
  host.change({ type: 'beginBlob', blob, writer: 1 })
  return { id: blob, chunks: chunksOfExtent({ blob, size }).map(() => ({ crc: 0, holders })) }
}

export function putFile(host: FakeHost, key: string, size: number, holders = [1]): Extent {
  const blob = beginBlob(host, size, holders)
  const content = { size, etag: blob.id, modifiedMs: 0 }
  host.change({
    type: 'putBlob',
    bucket: 'bucket',
    key,
    condition: {},
    attributes: { headers: [] },
    content,
    blob,
  })
  return { blob: blob.id, size }
}

export function deleteFile(host: FakeHost, key: string): void {
  host.change({ type: 'delete', bucket: 'bucket', objects: [{ key, condition: {} }] })
}
