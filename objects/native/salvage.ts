/**
 * Finds the newest complete version of a file or database that has lost a chunk, and stores it
 * again. That version is the *fallback*, an earlier version that the catalog has kept
 * (catalog/fallbacks.ts), or a database's log up to the damage. The file or database is called the
 * *unit*.
 *
 * ../databases/format.ts describes a database's files: the *record* that names its owner, and the
 * snapshots and log *batches* of each *session*.
 */
import { hash } from 'node:crypto'
import { decodeJsonObject, encodeJson } from '../../base/json.ts'
import type { Catalog, StoredObject } from '../../node/state/catalog/catalog.ts'
import {
  type DatabaseFile,
  filesUnder,
  isBefore,
  newestFiles,
  OWNER_FILE,
  type Position,
} from '../../node/state/catalog/database-files.ts'
import {
  chunksOf,
  type Fallback,
  fallbackOf,
  objectsOf,
  retainedChunks,
  unitOf,
} from '../../node/state/catalog/fallbacks.ts'
import type { Chunk } from '../../node/state/catalog/records.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import type { EarlierVersion } from '../../protocol/objects.ts'
import type { ChunkFile } from '../chunks/own-copies.ts'
import { type Layout, layoutOf, reachableIds } from '../chunks/placement.ts'
import { errorOfOutcome, ObjectError } from '../errors.ts'
import type { Caller } from '../host.ts'
import { importObject } from '../points/importing.ts'
import { gather, type ObjectStore } from '../store.ts'

type Copy = ChunkFile & Pick<Chunk, 'holders'>

interface Stored {
  readonly object: StoredObject
  readonly chunks: readonly Copy[]
}

/** A complete version. */
interface Plan extends EarlierVersion {
  /** Its objects that are only in the fallback. */
  readonly missing: ReadonlyMap<string, Stored>
  /** The keys of all its objects. */
  readonly keys: ReadonlySet<string>
  readonly position?: Position | undefined
}

/** A unit at one moment. */
interface Situation {
  readonly layout: Layout
  /** The objects of its newest version, in the order in which a database needs them. */
  readonly newest: ReadonlyMap<string, Stored>
  readonly files: readonly DatabaseFile[]
  /** All snapshots and batches of a database, with their versions. */
  readonly all: readonly (DatabaseFile & { readonly version: number })[]
  readonly fallback: Fallback | null
  readonly kept: ReadonlyMap<string, Stored>
}

/**
 * How often the owner's record is rewritten. An instance that keeps failing to take the database
 * over changes that record with each try.
 */
const OWNER_ATTEMPTS_MAX = 20

export class Salvage {
  readonly #store: ObjectStore
  readonly #caller: Caller
  readonly #bucket: string
  readonly #unit: string
  readonly #isDatabase: boolean

  constructor(store: ObjectStore, caller: Caller, { bucket, key }: FileRequests['salvage'][0]) {
    this.#store = store
    this.#caller = caller
    this.#bucket = bucket
    this.#unit = unitOf(bucket, key)
    this.#isDatabase = unitOf(bucket, `${this.#unit}/`) === this.#unit
  }

  /**
   * Returns the newest complete version: `complete` if that is the current one, or null if none is.
   */
  async offer(): Promise<EarlierVersion | 'complete' | null> {
    const plan = await this.#plan(await this.#look())
    if (plan === 'complete') return plan
    return plan && { unit: plan.unit, version: plan.version, modifiedMs: plan.modifiedMs }
  }

  /** It is refused unless the unit still has the `version` of the offer. It is safe to repeat. */
  async run(version: number): Promise<void> {
    const situation = await this.#look()
    const plan = await this.#plan(situation)
    if (plan === 'complete' || plan?.version !== version) throw errorOfOutcome('PreconditionFailed')
    const { position, missing, keys } = plan
    for (const [key, stored] of missing) await this.#put(situation, key, stored)
    if (position === undefined) return
    // While a damaged file exists, no instance can take the database over. It must never find a log
    // with a gap instead. So the log is deleted from its end backwards, and the files of other
    // sessions only after the owner's record no longer names them.
    const others = situation.all.filter(({ key }) => !keys.has(key))
    const later = others.filter((one) => one.session === position.session)
    await this.#delete(
      later.sort((a, b) => Number(a.isSnapshot) - Number(b.isSnapshot) || b.end - a.end),
    )
    await this.#reopen(position.session, Math.max(...situation.all.map((one) => one.session)))
    await this.#delete(others.filter((one) => one.session !== position.session).reverse())
  }

  async #look(): Promise<Situation> {
    const { host } = this.#store
    const bucket = this.#bucket
    const unit = this.#unit
    await host.catchUp()
    return host.read((catalog) => {
      const layout = layoutOf(catalog, host)
      const store = layout.store.id
      const files = this.#isDatabase ? newestFiles(catalog, bucket, unit) : []
      const newest = new Map<string, Stored>()
      const kept = new Map<string, Stored>()
      for (const key of this.#isDatabase ? files.map((one) => one.key) : [unit]) {
        const object = catalog.object(bucket, key)
        if (object === null) continue
        const chunks = [...chunksOf(catalog, object.extents)].flatMap((one) => one ?? [])
        newest.set(key, { object, chunks: chunks.map((one) => ({ ...one, store })) })
      }
      const fallback = fallbackOf(catalog, bucket, unit)
      for (const [key, object] of fallback === null ? [] : objectsOf(catalog, fallback)) {
        const chunks = retainedChunks(catalog, fallback as Fallback, object)
        kept.set(key, { object, chunks: chunks.map((one) => ({ ...one, store, holders: [] })) })
      }
      return { layout, newest, files, all: this.#allFiles(catalog), fallback, kept }
    })
  }

  #allFiles(catalog: Catalog): Situation['all'] {
    return Array.from(
      this.#isDatabase ? filesUnder(catalog, this.#bucket, this.#unit) : [],
      (one) => ({
        ...one,
        version: catalog.summary(this.#bucket, one.key)?.version ?? 0,
      }),
    )
  }

  async #plan({
    layout,
    newest,
    files,
    fallback,
    kept,
  }: Situation): Promise<Plan | 'complete' | null> {
    const readable = async (all: readonly (Stored | undefined)[]): Promise<number> => {
      for (const [at, one] of all.entries())
        for (const chunk of one?.chunks ?? [])
          if (!(await this.#isReadable(layout, chunk))) return at
      return all.length
    }
    const whole = async (some: readonly DatabaseFile[]): Promise<DatabaseFile[]> =>
      some.slice(0, await readable(some.map(({ key }) => newest.get(key))))
    const planOf = (missing: Plan['missing'], present: readonly DatabaseFile[]): Plan => {
      const objects = [...missing.values(), ...present.flatMap(({ key }) => newest.get(key) ?? [])]
      return {
        unit: this.#unit,
        version: [...newest.values()].reduce((most, one) => Math.max(most, one.object.version), 0),
        modifiedMs: objects.reduce((most, one) => Math.max(most, one.object.modifiedMs), 0),
        missing,
        keys: new Set([...missing.keys(), ...present.map(({ key }) => key)]),
        position: present.at(-1) ?? fallback?.position,
      }
    }
    const count = await readable([...newest.values()])
    if (count === newest.size) return 'complete'
    const start = files.slice(0, count)
    const last = files[count - 1]
    const position = fallback?.position
    const isNewer = fallback !== null && !(last && position && !isBefore(last, position))
    if (!isNewer || (await readable([...kept.values()])) < kept.size)
      return last === undefined ? null : planOf(new Map(), start)
    // The present log continues the fallback, unless a snapshot has replaced batches after it.
    const [first] = files
    const continues =
      position !== undefined &&
      first?.session === position.session &&
      !(first.isSnapshot && first.end > position.end)
    return planOf(kept, continues ? await whole(files.filter(({ end }) => end > position.end)) : [])
  }

  /** After a recovery the holders are former members, until each has listed its files again. */
  async #isReadable(layout: Layout, chunk: Copy): Promise<boolean> {
    if (chunk.holders.some((one) => layout.isSound(one))) return true
    for (const member of reachableIds(layout.members))
      if (await this.#store.copies.verify(member, chunk)) return true
    return false
  }

  async #put(
    { layout, newest, all }: Situation,
    key: string,
    { object, chunks }: Stored,
  ): Promise<void> {
    const store = this.#store
    const { attributes, inline, isInline } = object
    const version = newest.get(key)?.object.version ?? all.find((one) => one.key === key)?.version
    if (version === object.version) return
    async function* bytes(): AsyncGenerator<Uint8Array> {
      if (isInline) yield inline
      for (const one of chunks) yield store.copies.fetch(layout, one, { start: 0, end: one.size })
    }
    const condition = version === undefined ? { noneMatch: ['*'] } : { match: ['*'], version }
    const request = { bucket: this.#bucket, key, attributes, condition }
    await importObject(store, this.#caller, request, { old: object, bytes: bytes() })
  }

  async #delete(files: Situation['all']): Promise<void> {
    for (let at = 0; at < files.length; at += BATCH_MAX) {
      const page = files.slice(at, at + BATCH_MAX)
      const objects = page.map(({ key, version }) => ({ key, condition: { version } }))
      await this.#store.change(this.#caller, { type: 'delete', bucket: this.#bucket, objects })
    }
  }

  /** Writes a record without an owner, by which the next takeover reads the session `from`. */
  async #reopen(from: number, lastSession: number): Promise<void> {
    const store = this.#store
    const caller = this.#caller
    const path = { bucket: this.#bucket, key: this.#unit + OWNER_FILE }
    for (let attempt = 1; ; attempt++) {
      const { object, read, close } = await store.open(caller, path)
      const record = await gather(read())
        .then(decodeJsonObject, () => null)
        .finally(close)
      const epoch = Math.max(Number(record?.epoch) || 0, lastSession, from) + 1
      const bytes = encodeJson({ node: '', epoch, from })
      const { attributes, version } = object
      const size = bytes.length
      try {
        const payload = { size, bytes: [bytes], digest: () => ({ size, etag: hash('md5', bytes) }) }
        return void (await store.put(
          caller,
          { ...path, attributes, condition: { version } },
          payload,
        ))
      } catch (error) {
        const hasChanged = error instanceof ObjectError && error.code === 'PreconditionFailed'
        if (!hasChanged || attempt === OWNER_ATTEMPTS_MAX) throw error
      }
    }
  }
}
