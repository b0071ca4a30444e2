/**
 * Each instance of a stateful app announces itself to the others by a *record*, a file in the app's
 * bucket. The others take an instance's Durable Objects over only when its record is marked as
 * expired (bucket-proxy.ts).
 */
import { hash } from 'node:crypto'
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

/**
 * Returns a record as the instance with this address is shown it. workerd keeps believing a peer's
 * record until it reads a later write of the same process, which a marked record is not
 * (`expireAllBut`). So a peer's record seems to have just two writes: the live and the expired one.
 */
export function shownRecord(text: string, reader: string, expiresMs: number): string {
  const shown = withExpiry(text, expiresMs)
  const { address, expires_ms: isLive } = decodeJsonObject(Buffer.from(text)) ?? {}
  if (address === reader) return shown
  return shown
    .replace(/"instance"\s*:\s*\d+/, '"instance":1')
    .replace(/"write"\s*:\s*\d+/, `"write":${isLive ? 1 : 2}`)
}

/**
 * Keeps an instance's renewals of its record out of the log. They come every 3 s, and change only a
 * time that no reader sees and the number of the write.
 */
export class OwnRecord {
  /** The body of the last PUT that went to the bucket. */
  #passed = ''

  /**
   * Returns the ETag with which to answer the PUT, or null if it must go to the bucket. It must if
   * a host has marked the record as expired: its condition then fails, and so the instance notices.
   */
  async spare(put: string, isCurrent: (etag: string) => Promise<boolean>): Promise<string | null> {
    const body = put.slice(put.indexOf('\r\n\r\n') + 4)
    const etag = hash('md5', this.#passed)
    const isRenewal =
      /\r\nif-match: *"?(\w+)/i.exec(put)?.[1] === etag &&
      lastingPartOf(body) === lastingPartOf(this.#passed)
    if (isRenewal && (await isCurrent(etag).catch(() => false))) return etag
    this.#passed = body
    return null
  }
}

function lastingPartOf(text: string): string {
  return withExpiry(text, 1).replace(/"write"\s*:\s*\d+/, '')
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

  /** Whether the bucket has this version of the record. */
  async isCurrent(key: string, etag: string): Promise<boolean> {
    const files = await listFiles(this.#client(), { bucket: this.#bucket, key })
    return files.some((file) => file.key === key && file.etag === etag)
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
      // Also clear the field `instance`, the number by which an instance recognises its own record.
      // Otherwise an instance that still runs would take the marked record for a write of its own
      // whose answer was lost, and renew it.
      const marked = withExpiry(text, 0).replace(/"instance"\s*:\s*\d+/, '"instance":0')
      await putFile(this.#client(), { bucket: this.#bucket, key }, Buffer.from(marked))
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
