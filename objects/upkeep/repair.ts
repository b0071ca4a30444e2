/**
 * Finds the chunks that need a step of repair (repair-step.ts), at a cost that follows what has
 * changed:
 *
 *   work           looks at                       runs
 *   the changes    rows and files that changed    every second
 *   a review       every row, and no file         after a change of the layout
 *   a full pass    every row and file name        at the start, after a fault, and once a day
 *
 * When there is a backlog, the chunks of databases go first, because one missing chunk costs a
 * whole database.
 */
import { InvariantError } from '../../base/pure/assert.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { DATABASES_PREFIX } from '../../node/state/catalog/database-files.ts'
import { chunksOf } from '../../node/state/catalog/fallbacks.ts'
import { listObjects } from '../../node/state/catalog/listing.ts'
import type { Chunk, StoreRecord } from '../../node/state/catalog/records.ts'
import { APP_BUCKET_PREFIX } from '../../protocol/objects.ts'
import type { Copies } from '../chunks/copies.ts'
import type { OwnCopies } from '../chunks/own-copies.ts'
import { type Layout, layoutOf, reachableIds } from '../chunks/placement.ts'
import type { Host } from '../host.ts'
import { unreportedFacts } from './member-marks.ts'
import { RepairStep } from './repair-step.ts'
import type { Throttle } from './throttle.ts'

const PAGE_CHUNKS = 500
const WORKERS = 4
/** In a backlog, at most this many other chunks are repaired between checks of the databases. */
const SLICE_CHUNKS = 16
/** The pause after a review, for each chunk. It keeps reviews at a few percent of the time. */
export const PAUSE_MS_PER_CHUNK = 0.1
const FULL_PASS_MS = 24 * 3_600_000
/** Files are often lost together, so a lost one causes a full pass, but at most this often. */
const FULL_PASS_MS_MIN = 60_000
/**
 * If more chunks than this are waiting for a step, they are not listed, and a review finds them.
 */
const LISTED_MAX = 100_000
const RETRY_MS = { min: 500, max: 30_000 }

export class Repair {
  readonly #host: Host
  readonly #own: OwnCopies
  readonly #step: RepairStep
  readonly #workers = new Semaphore(WORKERS)
  /** The chunks whose step has failed. */
  readonly #failed = new Set<string>()
  #retry = { atMs: 0, pauseMs: RETRY_MS.min }
  /** The sets of reachable members with which a step was blocked since the last review began. */
  readonly #blockedWith = new Set<string>()
  /** The key of the layout when the last review began, or '' if another is needed. */
  #reviewed = ''
  #reviewFromMs = 0
  #fullPass = { lastMs: 0, dueMs: 0, catalogs: 0 }
  /** Counts the Catalog objects that this node has had. Each restored snapshot brings a new one. */
  #catalogs = 0
  #self = 0
  /** Whether the databases may need a step, and from when they may be searched again. */
  #databases = { isDue: true, fromMs: 0 }

  constructor(host: Host, copies: Copies, throttle: Throttle) {
    this.#host = host
    this.#own = copies.own
    this.#step = new RepairStep(host, copies, throttle, (catalog) => this.#observe(catalog))
  }

  /** Calls must not overlap. */
  async run(store: StoreRecord): Promise<void> {
    const host = this.#host
    const { disk } = this.#own
    if (disk.space === null) await disk.examine()
    if (disk.fault !== null) return
    await host.read((catalog) => this.#observe(catalog))
    if (this.#isFullPassDue) await this.#passFully(store)
    const layout = await host.read((catalog) => this.#observe(catalog))
    // A new member would fetch the wrong share before its zone and size are in the catalog.
    if (unreportedFacts(host, this.#own, layout).isPlacing) return
    await this.#tendChanged()
    const isOutdated =
      this.#reviewed === '' || [...this.#blockedWith].some((links) => links !== this.#links)
    if (isOutdated && host.nowMs() >= this.#reviewFromMs) await this.#review(layout.key)
  }

  get #isFullPassDue(): boolean {
    return (
      this.#own.comparedGeneration !== this.#own.disk.generation ||
      this.#fullPass.catalogs !== this.#catalogs ||
      this.#host.nowMs() >= this.#fullPass.dueMs
    )
  }

  get #links(): string {
    return `${reachableIds(this.#host.view().members)}`
  }

  /**
   * Returns the layout, and notes what its changes require. It also installs `#observer`, which the
   * catalog calls for each changed chunk. A catalog that lacks it has come from a snapshot, so its
   * changes are unknown.
   */
  #observe(catalog: Catalog): Layout {
    const layout = layoutOf(catalog, this.#host)
    if (catalog.observer !== this.#observer) this.#catalogs++
    catalog.observer = this.#observer
    this.#self = layout.self
    if (layout.key !== this.#reviewed) this.#reviewed = ''
    return layout
  }

  /**
   * It runs while an entry is applied. A change of holders removes the row, and writes it again.
   */
  readonly #observer = ({ name, holders, isOfApp }: Chunk, isRemoved: boolean): void => {
    if (isOfApp && !isRemoved && !holders.includes(this.#self)) this.#databases.isDue = true
    const { changed, unlisted, suspects } = this.#own
    if (!isRemoved || suspects.has(name)) this.#note(changed, name)
    if (!holders.includes(this.#self)) return
    this.#own.found.delete(name)
    if (isRemoved) unlisted.set(name, 0)
    else unlisted.delete(name)
  }

  #note(list: Set<string>, name: string): void {
    if (list.size < LISTED_MAX || this.#own.suspects.has(name)) list.add(name)
    else this.#reviewed = ''
  }

  /** Reports the lost copies and notes the unlisted files. It fetches nothing, so it ends soon. */
  async #passFully({ id }: StoreRecord): Promise<void> {
    const host = this.#host
    const own = this.#own
    const { generation } = own.disk
    const catalogs = this.#catalogs
    await host.catchUp()
    for await (const [shard, names] of own.shards(id)) {
      const files = new Set(names)
      for await (const page of this.#pages(shard)) {
        if (own.disk.generation !== generation) return
        const missing = page.filter(
          ({ name, holders }) => holders.includes(this.#self) && !files.delete(name),
        )
        for (const { name } of missing) own.suspects.add(name)
        await this.#tend(missing.map(({ name }) => name))
      }
      for (const name of [...files].filter((one) => !own.unlisted.has(one))) {
        own.unlisted.set(name, 0)
        own.found.add(name)
      }
    }
    own.comparedGeneration = generation
    this.#fullPass = { lastMs: host.nowMs(), dueMs: host.nowMs() + FULL_PASS_MS, catalogs }
    this.#reviewed = ''
  }

  async #review(key: string): Promise<void> {
    const host = this.#host
    this.#reviewed = key
    this.#blockedWith.clear()
    this.#databases.isDue = true
    let count = 0
    let isWhole = false
    try {
      for await (const page of this.#pages('')) {
        const layout = await host.read((catalog) => this.#observe(catalog))
        if (this.#isFullPassDue) return
        await this.#tendBacklog(
          page.filter((one) => this.#step.isNeeded(one, layout)).map(({ name }) => name),
        )
        await this.#tendChanged()
        count += page.length
      }
      isWhole = true
      this.#own.isReviewed = true
    } finally {
      if (!isWhole) this.#reviewed = ''
      this.#reviewFromMs = host.nowMs() + count * PAUSE_MS_PER_CHUNK
    }
  }

  async #tendChanged(): Promise<void> {
    const host = this.#host
    const { changed, suspects } = this.#own
    if (this.#failed.size === 0) this.#retry.pauseMs = RETRY_MS.min
    else if (host.nowMs() >= this.#retry.atMs) {
      for (const name of this.#failed) changed.add(name)
      this.#failed.clear()
      const { pauseMs } = this.#retry
      this.#retry = { atMs: host.nowMs() + pauseMs, pauseMs: Math.min(RETRY_MS.max, 2 * pauseMs) }
    }
    for (const names = [...changed]; names.length > 0; await host.sleep(0)) {
      const needed = await host.read((catalog) => {
        const layout = this.#observe(catalog)
        return names.splice(0, PAGE_CHUNKS).filter((name) => {
          changed.delete(name)
          const chunk = catalog.chunk(name)
          return chunk === null ? suspects.has(name) : this.#step.isNeeded(chunk, layout)
        })
      })
      await this.#tendBacklog(needed)
    }
  }

  async #tendBacklog(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += SLICE_CHUNKS) {
      if (names.length > WORKERS) await this.#tendDatabases()
      await this.#tend(names.slice(at, at + SLICE_CHUNKS))
    }
  }

  /**
   * Repairs the chunks of databases. A chunk's row does not say whether it belongs to a database or
   * to an R2 object, so this walks the apps' buckets.
   */
  async #tendDatabases(): Promise<void> {
    const host = this.#host
    if (!this.#databases.isDue || host.nowMs() < this.#databases.fromMs) return
    this.#databases.isDue = false
    let count = 0
    for (const { name: bucket } of await host.read((catalog) => catalog.buckets())) {
      if (!bucket.startsWith(APP_BUCKET_PREFIX)) continue
      for (let after: string | undefined = ''; after !== undefined; await host.sleep(0)) {
        const page = { bucket, prefix: DATABASES_PREFIX, delimiter: '', after, limit: PAGE_CHUNKS }
        const needed = await host.read((catalog) => {
          const layout = this.#observe(catalog)
          const { entries, next } = listObjects(catalog, page)
          after = next?.key
          count += entries.length
          const extents = entries.flatMap(({ key }) => catalog.storage(bucket, key)?.extents ?? [])
          return [...chunksOf(catalog, extents)].flatMap((one) =>
            one !== null && this.#step.isNeeded(one, layout) ? one.name : [],
          )
        })
        await this.#tend([...new Set(needed)])
      }
    }
    this.#databases.fromMs = host.nowMs() + count * PAUSE_MS_PER_CHUNK
  }

  async #tend(names: readonly string[]): Promise<void> {
    const tend = async (name: string): Promise<void> => {
      const links = this.#links
      const result = await this.#step.take(name).catch((error: Error) => {
        if (error instanceof InvariantError) throw error
        this.#host.warn('repair will try again', error.message)
        return 'again'
      })
      const pass = this.#fullPass
      if (result === 'again') this.#note(this.#failed, name)
      if (result === 'blocked') this.#blockedWith.add(links).add(this.#links)
      if (result === 'lost') pass.dueMs = Math.min(pass.dueMs, pass.lastMs + FULL_PASS_MS_MIN)
    }
    await Promise.all(names.map((name) => this.#workers.run(() => tend(name))))
  }

  async *#pages(prefix: string): AsyncGenerator<Chunk[]> {
    for (let after = ''; ; await this.#host.sleep(0)) {
      const page = await this.#host.read((catalog) => catalog.chunks(prefix, after, PAGE_CHUNKS))
      if (page.length === 0) return
      yield page
      after = (page.at(-1) as Chunk).name
    }
  }
}
