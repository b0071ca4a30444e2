/**
 * Merges the small batches of workerd's database logs. workerd stores one batch for each write, and
 * keeps them until they are larger than the database. Each batch takes memory on every member, and
 * costs one request when another instance takes the database over.
 *
 * A merged batch has the newest version of each page. It takes the key of the last batch, and the
 * same change deletes the others, so the bucket holds the complete log at every moment.
 *
 * That change is refused if one of the batches has changed. The node beside
 * the database's owner does the merging. A merged batch is merged again with later ones until it
 * exceeds SMALL_BYTES_MAX.
 *
 * Three other activities may overlap with a merge:
 *
 * - workerd may send a merged batch's key again, which batch-put.ts handles. A late batch whose key
 *   was deleted by the merge is stored, and a takeover skips it.
 * - A takeover that has listed a batch just before its merge fails once, and the next call repeats
 *   it.
 * - A merge may outlast its instance, so `undo app` compares the bucket again until a pass changes
 *   no database.
 *
 * format.ts defines *batch*, *frame* and *lane*. A database's *owner* is the workerd instance that
 * runs it, and in a *takeover* another instance becomes the owner.
 */
import { hash } from 'node:crypto'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { listObjects } from '../../node/state/catalog/listing.ts'
import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import { ObjectError } from '../errors.ts'
import type { Caller } from '../host.ts'
import { gather, type ObjectStore } from '../store.ts'
import {
  ContentReader,
  databaseFileOf,
  type Frame,
  type PagesFrame,
  pagesFrameOf,
} from './format.ts'

/** A log is merged after this many batches. */
export const BATCHES_MAX = 128
/**
 * A larger batch is not merged. It is on disk and not in memory, and a log can have only a few such
 * batches before workerd replaces it by a snapshot.
 */
const SMALL_BYTES_MAX = 64 * 1024
/**
 * The pages of a merged batch, and the content of each batch in it, take about this much at most.
 */
const CONTENT_BYTES_MAX = 8 * 2 ** 20
const LOGS_MAX = 10_000
/**
 * workerd stores a snapshot of a small, busy database every 3 s, which makes its batches needless.
 * So a log is not merged for this long after its snapshot.
 */
export const YOUNG_MS = 4000

interface Log {
  count: number
  /** The batches up to this key stay as they are. */
  after: string
  /** It resolves when the log is old enough to be merged. */
  readonly aged?: Promise<unknown>
  /** Whether a snapshot has followed the log. */
  isOver?: boolean
}

/** Batches that follow each other without a gap, and hold only pages. */
class Run {
  readonly batches: { readonly key: string; readonly version: number }[] = []
  readonly #lanes = new Map<number, { pageCount: number; pages: Map<number, Buffer> }>()
  #first = 0
  #last = 0
  #sizeBytes = 0

  takes([frame]: readonly PagesFrame[]): boolean {
    return frame?.first === this.#last + 1 && this.#sizeBytes < CONTENT_BYTES_MAX
  }

  add(key: string, version: number, frames: readonly PagesFrame[]): void {
    if (this.batches.push({ key, version }) === 1) this.#first = frames[0]?.first ?? 0
    for (const { lane, last, pageCount, pages: written } of frames) {
      const pages = this.#lanes.get(lane)?.pages ?? new Map<number, Buffer>()
      for (const [number, content] of written) {
        if (!pages.has(number)) this.#sizeBytes += content.length
        // A view would keep the whole batch in memory, so the page is copied.
        pages.set(number, Buffer.from(content))
      }
      this.#lanes.set(lane, { pageCount, pages })
      this.#last = last
    }
  }

  /** As in workerd's own batches, the frame of each lane spans the whole run. */
  content(session: number): Buffer {
    const span = { type: 'pages', first: this.#first, last: this.#last } as const
    return Buffer.concat(
      Array.from(this.#lanes, ([lane, { pageCount, pages }]) =>
        pagesFrameOf(session, { ...span, lane, pageCount, pages: [...pages] }),
      ),
    )
  }
}

export class LogMerger {
  readonly #store: ObjectStore
  /** The logs in the order of their latest write, so that the oldest is forgotten first. */
  readonly #logs = new Map<string, Log>()
  #merging: Promise<void> = Promise.resolve()

  constructor(store: ObjectStore) {
    this.#store = store
  }

  /** Call it after workerd has stored an object. It resolves after any merge, and never rejects. */
  async stored(caller: Caller, path: ObjectPath): Promise<void> {
    const { host } = this.#store
    const file = databaseFileOf(path.key)
    if (file === null) return this.#merging
    const id = `${path.bucket}/${file.folder}${file.session}`
    let log = this.#logs.get(id) ?? { count: 0, after: '' }
    if (file.isSnapshot) {
      log.isOver = true
      log = { count: 0, after: '', aged: host.sleep(YOUNG_MS).catch(() => {}) }
    }
    this.#logs.delete(id)
    if (this.#logs.set(id, log).size > LOGS_MAX)
      this.#logs.delete(`${this.#logs.keys().next().value}`)
    if (file.isSnapshot || ++log.count % BATCHES_MAX !== 0) return this.#merging
    await log.aged
    this.#merging = this.#merging
      .then(() => (log.isOver ? undefined : this.#merge(caller, path, log)))
      .catch((error) => {
        // An ObjectError is harmless: a snapshot has replaced the batches, or the next merge will
        // include them.
        if (!(error instanceof ObjectError))
          host.warn('the log of a database cannot be merged', `${id}: ${error}`)
      })
    return this.#merging
  }

  /** The newest batch is left out, because workerd sends it again if it has missed the answer. */
  async #merge(caller: Caller, { bucket, key: newest }: ObjectPath, log: Log): Promise<void> {
    const prefix = newest.slice(0, newest.lastIndexOf('/') + 1)
    const page = { bucket, prefix, delimiter: '', after: log.after, limit: 4 * BATCHES_MAX }
    const { entries } = await this.#store.host.read((catalog) => listObjects(catalog, page))
    let run = new Run()
    let previous = log.after
    for (const { key, version, size } of entries.filter((one) => one.key < newest)) {
      const frames = size > SMALL_BYTES_MAX ? [] : await this.#pagesIn(caller, { bucket, key })
      if (!run.takes(frames)) {
        await this.#write(caller, bucket, run)
        ;[run, log.after] = [new Run(), previous]
      }
      if (frames.length > 0) run.add(key, version, frames)
      previous = key
    }
    await this.#write(caller, bucket, run)
  }

  /** Returns no frames for a batch that cannot be merged. */
  async #pagesIn(caller: Caller, path: ObjectPath): Promise<PagesFrame[]> {
    const store = this.#store
    const object = await store.host.read((catalog) => catalog.object(path.bucket, path.key))
    const packed = object?.isInline
      ? Buffer.from(object.inline)
      : await store.open(caller, path).then(({ read, close }) => gather(read()).finally(close))
    const frames: Frame[] = []
    try {
      const content = await promisify(gunzip)(packed, { maxOutputLength: CONTENT_BYTES_MAX })
      for await (const frame of new ContentReader([content]).frames()) frames.push(frame)
    } catch {
      return []
    }
    return frames.every((one) => one.type === 'pages') ? frames : []
  }

  async #write(caller: Caller, bucket: string, run: Run): Promise<void> {
    const file = databaseFileOf(run.batches.at(-1)?.key ?? '')
    if (file === null || run.batches.length < 2) return
    const bytes = await promisify(gzip)(run.content(file.session), { level: 1 })
    const size = bytes.length
    await this.#store.put(
      caller,
      { bucket, key: file.key, attributes: { headers: [] }, condition: {}, absorbs: run.batches },
      { size, bytes: [bytes], digest: () => ({ size, etag: hash('md5', bytes) }) },
    )
  }
}
