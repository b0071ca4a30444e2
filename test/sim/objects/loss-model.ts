/**
 * Writes files and a database as clients and workerd do, and tells which version of each a set of
 * objects holds. An object's ETag is `FROM-TO`: it has the writes after FROM, up to TO.
 */

import type { StoredObject } from '../../../node/state/catalog/catalog.ts'
import {
  databaseFileOf,
  OWNER_FILE,
  snapshotKeyOf,
} from '../../../node/state/catalog/database-files.ts'
import { INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { importObject } from '../../../objects/points/importing.ts'
import { gather, type ObjectStore, type PutRequest } from '../../../objects/store.ts'
import { ROOT } from './workload.ts'

export const APP = 'fn-shop'
export const DATABASE = 'v1/do/class/object/'
export const FILES = ['photos/a', 'photos/b', 'v1/services/r2/c']
export const LARGE = INLINE_BYTES_MAX + 1
const attributes = { headers: [] }

export function spanOf({ etag }: Pick<StoredObject, 'etag'>): [from: number, to: number] {
  return etag.split('-').map(Number) as [number, number]
}

export function contentOf({ etag, size }: Pick<StoredObject, 'etag' | 'size'>): Buffer {
  return Buffer.alloc(size, etag)
}

/** Returns the newest version that these objects of one file or database give together. */
export function versionIn(objects: readonly (readonly [key: string, StoredObject])[]): number {
  const spans = objects
    .map(([key, object]) => ({ session: databaseFileOf(key)?.session, span: spanOf(object) }))
    .sort((a, b) => a.span[0] - b.span[0])
  const reached = new Map<number | undefined, number>()
  for (const { session, span } of spans) {
    const before = reached.get(session) ?? 0
    if (span[0] <= before) reached.set(session, Math.max(before, span[1]))
  }
  return Math.max(0, ...reached.values())
}

export class Writer {
  readonly #store: ObjectStore
  readonly #dice: Dice
  #fileWrites = 0
  #writes = 0
  #session = 1
  #end = 0
  #snapshots: string[] = []
  #batches: { readonly key: string; readonly from: number; readonly to: number }[] = []

  constructor(store: ObjectStore, dice: Dice) {
    this.#store = store
    this.#dice = dice
  }

  async begin(): Promise<void> {
    await this.#store.createBucket(ROOT, APP, {})
    await this.#own(1)
    await this.#append()
  }

  put(key: string, etag: string, size = LARGE, more: Partial<PutRequest> = {}): Promise<unknown> {
    const content = { etag, size }
    const request = { bucket: APP, key, attributes, condition: {}, ...more }
    return this.#store.put(ROOT, request, {
      size,
      bytes: [contentOf(content)],
      digest: () => content,
    })
  }

  /** Replaces a file by a put, an upload in parts, or a copy. */
  async writeFile(): Promise<void> {
    const dice = this.#dice
    const store = this.#store
    const etag = `0-${++this.#fileWrites}`
    const key = dice.pick(FILES)
    const way = dice.below(4)
    if (way > 1) return void (await this.put(key, etag, this.#drawSize()))
    await this.put('temporary', etag)
    const { object, close } = await store.open(ROOT, { bucket: APP, key: 'temporary' })
    close()
    const request = { bucket: APP, key, attributes, condition: {} }
    const source = { bucket: APP, key: 'temporary', version: object.version }
    const extents = [1, LARGE - 1].map((size) => ({ blob: '', size }))
    if (way === 0) await store.copy(ROOT, { ...request, source }, object)
    else
      await importObject(store, ROOT, request, {
        old: { ...object, extents },
        bytes: [contentOf(object)],
      })
    await this.delete(['temporary'])
  }

  writeDatabase(): Promise<void> {
    const kind = this.#dice.below(12)
    if (kind === 0) return this.deploy()
    return kind === 1 ? this.#compact() : kind < 5 ? this.#merge() : this.#append()
  }

  /** A takeover stores the database anew in the next session, before it opens that. */
  async deploy(): Promise<void> {
    await this.#own(this.#session++)
    this.#end = 0
    await this.#compact(() => this.#own(this.#session))
  }

  async #append(): Promise<void> {
    const hex = (++this.#end).toString(16)
    const from = this.#writes++
    const folder = snapshotKeyOf(DATABASE, this.#session, 0).replace('snapshot', 'log').slice(0, -2)
    const key = `${folder}${' abc'[hex.length]}${hex}`
    await this.put(key, `${from}-${from + 1}`, this.#drawSize())
    this.#batches.push({ key, from, to: from + 1 })
  }

  async #merge(): Promise<void> {
    const start = this.#dice.below(this.#batches.length + 1)
    const run = this.#batches.slice(start, -1)
    const first = run[0]
    const last = run.at(-1)
    if (first === undefined || last === undefined || first === last) return
    const absorbs = await this.#store.host.read((catalog) =>
      run.map(({ key }) => ({ key, version: catalog.summary(APP, key)?.version ?? 0 })),
    )
    await this.put(last.key, `${first.from}-${last.to}`, this.#drawSize(), { absorbs })
    this.#batches.splice(start, run.length, { ...last, from: first.from })
  }

  async #compact(opened?: () => Promise<void>): Promise<void> {
    const key = snapshotKeyOf(DATABASE, this.#session, this.#end)
    if (this.#snapshots.includes(key)) return
    await this.put(key, `0-${this.#writes}`)
    await opened?.()
    const earlier = [...this.#snapshots, ...this.#batches.splice(0).map((one) => one.key)]
    this.#snapshots = [key]
    for (const one of this.#dice.shuffle(earlier)) await this.delete([one])
  }

  async #own(from: number): Promise<void> {
    const bytes = Buffer.from(JSON.stringify({ node: 'n', epoch: this.#session, from }))
    const request = { bucket: APP, key: DATABASE + OWNER_FILE, attributes, condition: {} }
    const content = { size: bytes.length, etag: 'owner' }
    await this.#store.put(ROOT, request, { ...content, bytes: [bytes], digest: () => content })
  }

  delete(keys: readonly string[]): Promise<void> {
    const objects = keys.map((key) => ({ key, condition: {} }))
    return this.#store.change(ROOT, { type: 'delete', bucket: APP, objects })
  }

  #drawSize(): number {
    return this.#dice.pick([100, LARGE])
  }
}

/** Reads a file, or a database as a takeover does. Throws if it is damaged or has a gap. */
export async function readVersion(store: ObjectStore, unit: string): Promise<number> {
  const read = async (key: string): Promise<[StoredObject, Buffer]> => {
    const open = await store.open(ROOT, { bucket: APP, key })
    return [open.object, await gather(open.read()).finally(open.close)]
  }
  const { entries } = await store.list(ROOT, {
    bucket: APP,
    prefix: unit,
    delimiter: '',
    after: '',
    limit: 1000,
  })
  let keys = entries.map(({ key }) => key)
  if (unit === DATABASE) {
    const { from } = JSON.parse(`${(await read(unit + OWNER_FILE))[1]}`)
    const files = keys
      .flatMap((key) => databaseFileOf(key) ?? [])
      .filter((one) => one.session === from)
    const snapshot = files.find(({ isSnapshot }) => isSnapshot)
    const batches = files.filter((one) => !one.isSnapshot && one.end > (snapshot?.end ?? 0))
    keys = [snapshot ?? [], batches].flat().map(({ key }) => key)
  }
  let version = 0
  for (const key of keys) {
    const [object, bytes] = await read(key)
    const [from, to] = spanOf(object)
    if (from > version || !bytes.equals(contentOf(object)))
      throw new Error(`${key} is wrong, or follows a gap`)
    version = Math.max(version, to)
  }
  return version
}
