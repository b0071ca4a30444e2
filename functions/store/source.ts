/**
 * The code of a function's version: inline in the version's stored record, or compressed in a blob
 * together with its source map.
 */
import { gunzipSync, gzipSync } from 'node:zlib'
import { decodeJsonObject, encodeJson } from '../../base/json.ts'
import type { Client } from '../../client/client.ts'
import { loadBlob } from './blobs.ts'
import type { FunctionRecord } from './record.ts'

export interface Source {
  /** One ES module. It is not used in a version for workerd. */
  readonly code: string
  /**
   * A version 3 source map as JSON, with paths relative to the project. Null when the code is as
   * its author wrote it.
   */
  readonly sourceMap: string | null
  /** The code of a version for workerd. `sourceMap` then belongs to its main module. */
  readonly workerd?: WorkerdSource
}

export interface WorkerdSource {
  /** The first is the main module. A service worker has only that one. */
  readonly modules: readonly WorkerdModule[]
  /** The named exports of the main module. */
  readonly exports: readonly string[]
}

export interface WorkerdModule {
  /** The path by which other modules import it, without a leading `./`. */
  readonly name: string
  /** The names are those of workerd's configuration. */
  readonly type: 'esModule' | 'commonJsModule' | 'serviceWorkerScript' | 'text' | 'data' | 'wasm'
  /** It is base64 for `data` and `wasm`. */
  readonly content: string
}

export function packSource(source: Source): Uint8Array {
  return gzipSync(encodeJson(source))
}

export function unpackSource(packed: Uint8Array): Source {
  return decodeJsonObject(gunzipSync(packed)) as unknown as Source
}

/**
 * Returns the gzipped source, wherever it is stored. Rejects when the blob is missing or was
 * changed.
 */
export async function packedSourceOf(client: Client, record: FunctionRecord): Promise<Uint8Array> {
  if (record.bundle === null) return packSource({ code: record.code, sourceMap: null })
  return loadBlob(client, record.name, record.bundle)
}
