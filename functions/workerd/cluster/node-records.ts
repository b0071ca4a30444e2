/**
 * The records in which workerd's instances announce themselves. The others take an instance's
 * objects over only when its record is marked as expired (bucket-proxy.ts).
 */
import { decodeJsonObject } from '../../../base/json.ts'
import type { Client } from '../../../client/client.ts'
import { findFile, listFiles, putFile } from '../files.ts'

export interface NodeRecord {
  readonly key: string
  readonly etag: string
  readonly text: string
  readonly address: string
  readonly isExpired: boolean
}

export const RECORDS_PREFIX = 'v1/nodes/'

/**
 * Sets the expiry of a record, unless that is marked as expired. The text is edited, because the
 * record has an integer that is too large for a JavaScript number.
 */
export function withExpiry(text: string, expiresMs: number): string {
  return text.replace(/("expires_ms"\s*:\s*)[1-9]\d*/, (_, field) => `${field}${expiresMs}`)
}

export class NodeRecords {
  readonly #client: () => Client
  readonly #bucket: string
  #known = new Map<string, NodeRecord>()

  constructor(client: () => Client, bucket: string) {
    this.#client = client
    this.#bucket = bucket
  }

  /** Returns the records that are not marked as expired. */
  async live(): Promise<NodeRecord[]> {
    const records: NodeRecord[] = []
    for (const { key, etag } of await listFiles(this.#client(), {
      bucket: this.#bucket,
      key: RECORDS_PREFIX,
    })) {
      const known = this.#known.get(key)
      const record = known?.etag === etag ? known : await this.#load(key, etag)
      if (record !== null) records.push(record)
    }
    this.#known = new Map(records.map((record) => [record.key, record]))
    return records.filter(({ isExpired }) => !isExpired)
  }

  /**
   * An instance registers before it writes its record. So the registry must be read after the
   * records, or a new instance would count as dead.
   */
  async expireAllBut(registered: () => Promise<readonly string[]>): Promise<void> {
    const records = await this.live()
    const addresses = await registered()
    for (const { key, text, address } of records) {
      if (addresses.includes(address)) continue
      await putFile(this.#client(), { bucket: this.#bucket, key }, Buffer.from(withExpiry(text, 0)))
    }
  }

  /** Returns null if workerd has deleted the object since it was listed. */
  async #load(key: string, etag: string): Promise<NodeRecord | null> {
    const bytes = await findFile(this.#client(), { bucket: this.#bucket, key })
    if (bytes === null) return null
    const { address, expires_ms: expiresMs } = decodeJsonObject(bytes) ?? {}
    return { key, etag, text: `${bytes}`, address: `${address}`, isExpired: !expiresMs }
  }
}
