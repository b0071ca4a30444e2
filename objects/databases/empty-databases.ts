/**
 * Deletes what workerd leaves in its bucket of an object without data, such as an expired Workflow
 * or a Durable Object after `deleteAll()`. Such an object opens just like one that never existed.
 *
 * No write can be lost (rule 70):
 *
 * - An owner writes without reading its record first, so only objects whose instance has ended for
 *   good are deleted.
 * - Any other instance must change that record before it writes, and the folder is deleted only if
 *   it still has exactly the files that were examined.
 * - A late write of the old owner is refused, because that record has gone (catalog/fences.ts).
 * - A vacuum, an import and an undo wait until no instance is registered, and the instance whose
 *   host asks for these deletes stays registered until they have ended.
 *
 * format.ts describes an object's files: the *record* that names its owner, and the snapshots and
 * log *batches* of each *session*.
 */
import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { decodeJsonObject } from '../../base/json.ts'
import {
  DATABASES_PREFIX,
  type DatabaseFile,
  databaseFileOf,
  databaseFolderOf,
  OWNER_FILE,
} from '../../node/state/catalog/database-files.ts'
import { listObjects } from '../../node/state/catalog/listing.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import type { Caller } from '../host.ts'
import { gather, type ObjectStore } from '../store.ts'
import { ContentReader } from './format.ts'

/** A page is short, because the host's other requests for files wait for it. */
const PAGE_FILES = 100
/** The batch that empties a database is small, so a larger last batch need not be read. */
const LAST_BYTES_MAX = 64 * 1024
const RECORDS_PREFIX = 'v1/nodes/'

export class EmptyDatabases {
  readonly #store: ObjectStore
  readonly #caller: Caller
  readonly #bucket: string

  constructor(store: ObjectStore, caller: Caller, bucket: string) {
    this.#store = store
    this.#caller = caller
    this.#bucket = bucket
  }

  async sweep(after: string, spared: readonly string[] = []): Promise<FileRequests['sweep'][1]> {
    const store = this.#store
    const bucket = this.#bucket
    const page = { bucket, prefix: DATABASES_PREFIX, delimiter: '', after, limit: PAGE_FILES }
    const { entries, next } = await store.list(this.#caller, page)
    const folders = entries.flatMap(({ key }) => {
      const folder = databaseFolderOf(bucket, key)
      return folder !== null && key === folder + OWNER_FILE && !spared.includes(folder)
        ? folder
        : []
    })
    // A database that cannot be read or deleted is left as it is.
    const outcomes = await Promise.all(
      folders.map((one) => this.#deleteIfEmpty(one).catch(() => {})),
    )
    return { next: next?.key ?? null, owned: outcomes.filter((one) => one === 'owned').length }
  }

  /** Returns `owned` if the object is empty, but its owner may still write. */
  async #deleteIfEmpty(folder: string): Promise<'owned' | undefined> {
    const store = this.#store
    const bucket = this.#bucket
    const page = { bucket, prefix: folder, delimiter: '', after: '', limit: BATCH_MAX }
    const listed = await store.host.read((catalog) => listObjects(catalog, page))
    // If any file changes after this listing, the conditional delete below is refused.
    const { node, from } = await this.#jsonAt(folder + OWNER_FILE)
    if (typeof node !== 'string' || typeof from !== 'number' || listed.next !== null) return
    const isOwned = node !== '' && (await this.#mayRun(node))
    const files = listed.entries.flatMap(({ key, size }) => {
      const file = databaseFileOf(key)
      return file === null ? [] : { ...file, size }
    })
    if (files.length + 1 !== listed.entries.length) return
    // A session without files began with an empty database. To be safe, the newest session that has
    // files must end empty too.
    const session = Math.max(...files.flatMap((one) => (one.session <= from ? one.session : [])))
    if (files.length > 0 && !(await this.#isEmpty(files.filter((one) => one.session === session))))
      return
    if (isOwned) return 'owned'
    const objects = listed.entries.map(({ key, version }) => ({ key, condition: { version } }))
    await store.attempt(this.#caller, { type: 'delete', bucket, objects, folder })
    return undefined
  }

  /**
   * Whether the workerd instance may still run. An instance stores its record before it claims any
   * object, and never renews a record that has expired.
   */
  async #mayRun(instance: string): Promise<boolean> {
    const prefix = RECORDS_PREFIX + instance
    const page = { bucket: this.#bucket, prefix, delimiter: '', after: '', limit: 1 }
    const [record] = (await this.#store.host.read((catalog) => listObjects(catalog, page))).entries
    return record !== undefined && (await this.#jsonAt(record.key)).expires_ms !== 0
  }

  async #jsonAt(key: string): Promise<Record<string, unknown>> {
    const { read, close } = await this.#store.open(this.#caller, { bucket: this.#bucket, key })
    return decodeJsonObject(await gather(read()).finally(close)) ?? {}
  }

  /**
   * Whether a session's files leave no database. `files` has the batches in their order, and then
   * the snapshots, the newest first.
   */
  async #isEmpty(files: readonly (DatabaseFile & { readonly size: number })[]): Promise<boolean> {
    const snapshot = files.find(({ isSnapshot }) => isSnapshot)
    let end = snapshot?.end ?? 0
    const batches = files.filter((one) => !one.isSnapshot && one.end > end)
    const last = batches.at(-1) ?? snapshot
    if (last === undefined || last.size > LAST_BYTES_MAX) return false
    // Most databases have data. Their last batch shows that, so no other file need be read.
    if (!last.isSnapshot && (await this.#read(last, framesOf)).at(-1)?.type !== 'delete')
      return false
    const listed = snapshot ? await this.#read(snapshot, (content) => content.lanes()) : []
    const lanes = new Set(listed.flatMap((lane, number) => (lane === null ? [] : number)))
    for (const batch of batches) {
      const start = end
      for (const { type, lane, first, last } of await this.#read(batch, framesOf)) {
        if (first > end) return false
        if (last < start) continue
        if (type === 'delete') lanes.delete(lane)
        else lanes.add(lane)
        end = last + 1
      }
    }
    return lanes.size === 0
  }

  async #read<T>({ key }: DatabaseFile, parse: (content: ContentReader) => Promise<T>): Promise<T> {
    const { read, close } = await this.#store.open(this.#caller, { bucket: this.#bucket, key })
    const content = pipeline(Readable.from(read()), createGunzip(), () => {})
    return parse(new ContentReader(content)).finally(() => {
      content.destroy()
      close()
    })
  }
}

/** Returns the frames of a batch without their pages. */
async function framesOf(content: ContentReader) {
  const frames = []
  for await (const { type, lane, first, last } of content.frames())
    frames.push({ type, lane, first, last })
  return frames
}
