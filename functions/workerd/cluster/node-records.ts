/**
 * The records in which workerd's instances renew their own leases of 20 s. Expiring a record lets
 * the others take its objects over at once.
 */
import { decodeJsonObject } from '../../../base/json.ts'
import type { Client } from '../../../client/client.ts'
import { getFile, listFiles, putFile } from '../files.ts'

interface NodeRecord {
  readonly key: string
  readonly etag: string
  readonly text: string
  readonly address: string
  readonly isExpired: boolean
}

const PREFIX = 'v1/nodes/'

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
      key: PREFIX,
    })) {
      const known = this.#known.get(key)
      records.push(known?.etag === etag ? known : await this.#load(key, etag))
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
      // The text is edited, because the record has an integer that is too large for a JavaScript
      // number.
      const expired = text.replace(/("expires_ms"\s*:\s*)\d+/, (_, field) => `${field}0`)
      await putFile(this.#client(), { bucket: this.#bucket, key }, Buffer.from(expired))
    }
  }

  async #load(key: string, etag: string): Promise<NodeRecord> {
    const bytes = await getFile(this.#client(), { bucket: this.#bucket, key })
    const { address, expires_ms: expiresMs } = decodeJsonObject(bytes) ?? {}
    return { key, etag, text: `${bytes}`, address: `${address}`, isExpired: !expiresMs }
  }
}
