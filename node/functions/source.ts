/** The code of a version: in its record, or compressed in a blob together with its source map. */
import { promisify } from 'node:util'
import { gunzip, gzipSync } from 'node:zlib'
import type { Client } from '../../client/client.ts'
import { decodeJsonObject, encodeJson } from '../../protocol/json.ts'
import { loadBlob } from './blobs.ts'
import type { FunctionRecord } from './record.ts'

export interface Source {
  /** One ES module. */
  readonly code: string
  /** Version 3, as JSON, with paths relative to the project. Null: the code is as its author wrote it. */
  readonly sourceMap: string | null
}

export function packSource(source: Source): Uint8Array {
  return gzipSync(encodeJson(source))
}

/** Rejects when the blob is missing or was changed. */
export async function sourceOf(client: Client, record: FunctionRecord): Promise<Source> {
  if (record.bundle === null) return { code: record.code, sourceMap: null }
  const packed = await loadBlob(client, record.name, record.bundle)
  return decodeJsonObject(await promisify(gunzip)(packed)) as unknown as Source
}
