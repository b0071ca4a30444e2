/**
 * Draws catalog changes that use all of feature level 6: those of level-5-changes.ts, fences,
 * fallbacks of files and of a database, and deletes of a whole folder. It is used like
 * `Level4Changes`.
 */

import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import type { Change, NewBlob, Outcome } from '../../../node/state/catalog/changes.ts'
import {
  newestFiles,
  OWNER_FILE,
  snapshotKeyOf,
} from '../../../node/state/catalog/database-files.ts'
import { fallbacksAfter } from '../../../node/state/catalog/fallbacks.ts'
import { isFenced } from '../../../node/state/catalog/fences.ts'
import { KEYS } from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { encodeKvOperation } from '../../../protocol/protocol.ts'
import { Level5Changes } from './level-5-changes.ts'

/**
 * A fallback arises only if a version with one copy replaces one with two, which the changes of the
 * earlier levels hardly ever do. So this bucket has few keys, and series of changes of its own.
 */
const bucket = 'fn-app'
const FILES = ['files/a', 'files/b']
const DATABASE = 'v1/do/class/id/'
const SIZE = 500
const attributes = { headers: [] }

export class Level6Changes {
  readonly #dice: Dice
  readonly #level5: Level5Changes
  /** The rest of the present series. */
  #series: Change[] = []
  #isOfSeries = false
  #session = 1
  #end = 0

  constructor(dice: Dice) {
    this.#dice = dice
    this.#level5 = new Level5Changes(dice)
  }

  next(catalog: Catalog | null): Change {
    const dice = this.#dice
    if (catalog === null) return this.#level5.next(catalog)
    if (this.#series.length === 0 && dice.below(4) === 0) this.#series = this.#drawSeries(catalog)
    this.#isOfSeries = this.#series.length > 0
    const change = this.#series.shift() ?? this.#level5.next(catalog)
    if (!isFenced(change)) return change
    const version = catalog.counter(KEYS.versions).count
    const seen = dice.below(4) > 0 ? version : dice.between(version >> 1, version)
    const mayKeep = /^(putBlob|copy|revive|completeUpload)$/.test(change.type) && dice.below(8) > 0
    return {
      ...change,
      ...(dice.below(3) > 0 && { seen }),
      ...(mayKeep && { fallback: { spared: dice.pick([[], [1], [1, 2]]) } }),
    }
  }

  applied(change: Change, inline: Uint8Array, outcomes: readonly Outcome[]): void {
    if (!this.#isOfSeries) this.#level5.applied(change, inline, outcomes)
  }

  #drawSeries(catalog: Catalog): Change[] {
    const dice = this.#dice
    if (catalog.bucket(bucket) === null)
      return [
        { type: 'createBucket', bucket, store: dice.hex(ID_DIGITS), createdMs: 0, settings: {} },
      ]
    if (dice.below(6) > 0)
      return dice.below(2) === 0 ? this.#ofFile(catalog) : this.#ofDatabase(catalog)
    if (dice.below(2) === 0) return [this.#folderDelete(catalog)]
    const units = Array.from(fallbacksAfter(catalog), (one) => ({
      ...{ bucket: one.bucket, key: one.unit },
      id: one.id + dice.pick([0, 0, 1]),
    }))
    return [{ type: 'releaseFallbacks', units: dice.shuffle(units).slice(0, 2) }]
  }

  #ofFile(catalog: Catalog): Change[] {
    const dice = this.#dice
    const [key = '', other = ''] = dice.shuffle(FILES)
    const object = this.#object(key)
    const source = catalog.object(bucket, other)
    const kind = dice.pick(['put', 'put', 'upload', 'copy', 'revive'])
    if (kind === 'put' || source === null) return this.#put(key)
    const { extents, version } = source
    if (kind === 'revive') return [{ type: 'revive', ...object, attributes, extents }]
    if (kind === 'copy')
      return [
        { type: 'copy', ...object, attributes, extents, source: { bucket, key: other, version } },
      ]
    const blob = this.#blob()
    const upload = dice.hex(ID_DIGITS)
    const summary = { createdMs: 0, activeMs: 0 }
    return [
      { type: 'createUpload', bucket, key, upload, attributes, summary },
      { type: 'beginBlob', blob: blob.id, writer: 1 },
      { type: 'putPart', bucket, key, upload, number: 1, content: object.content, blob },
      { type: 'completeUpload', ...object, upload, extents: [{ blob: blob.id, size: SIZE }] },
    ]
  }

  #ofDatabase(catalog: Catalog): Change[] {
    const kind = this.#dice.pick(['owner', 'session', 'snapshot', 'batch', 'batch', 'merge'])
    if (kind === 'owner') return this.#put(DATABASE + OWNER_FILE)
    if (kind === 'session') this.#session++
    const snapshot = snapshotKeyOf(DATABASE, this.#session, ++this.#end)
    if (kind === 'session' || kind === 'snapshot') return this.#put(snapshot)
    // The end of a batch counts upwards, after a letter that gives its number of digits.
    const end = this.#end.toString(16)
    const batch = snapshot.replace('snapshot', 'log').replace(/[^/]+$/, 'abc'[end.length - 1] + end)
    const absorbs = newestFiles(catalog, bucket, DATABASE)
      .filter(({ isSnapshot }) => !isSnapshot)
      .map(({ key }) => ({ key, version: catalog.summary(bucket, key)?.version ?? 0 }))
    return this.#put(batch, kind === 'merge' ? { absorbs } : {})
  }

  /** Half of them omit an object of the folder, and are refused. */
  #folderDelete(catalog: Catalog): Change {
    const folder = this.#dice.pick([DATABASE, 'files/'])
    const objects = Array.from(catalog.table.scan(KEYS.object(bucket, folder)), ({ key }) => ({
      key: key.slice(KEYS.object(bucket, '').length),
      condition: {},
    }))
    return { type: 'delete', bucket, folder, objects: objects.slice(this.#dice.below(2)) }
  }

  #put(key: string, more: Pick<Change<'putBlob'>, 'absorbs'> = {}): Change[] {
    const blob = this.#blob()
    return [
      { type: 'beginBlob', blob: blob.id, writer: 1 },
      { type: 'putBlob', ...this.#object(key), attributes, blob, ...more },
    ]
  }

  #object(key: string) {
    const content = { size: SIZE, etag: this.#dice.hex(2), modifiedMs: this.#dice.below(100) }
    return { bucket, key, content, condition: {} }
  }

  #blob(): NewBlob {
    const dice = this.#dice
    const chunks = [{ crc: dice.below(10), holders: dice.pick([[1], [1, 2]]) }]
    return { id: dice.hex(ID_DIGITS), chunks }
  }
}

/** The third of these appends makes its value `bytesMax` long, and the fourth one byte longer. */
export function longAppends(bytesMax: number): Uint8Array[] {
  const key = Buffer.from('long')
  const condition = { type: 'none' } as const
  return [bytesMax / 2, bytesMax / 2 - 1, 1, 1].map((length) =>
    encodeKvOperation({ type: 'append', key, value: Buffer.alloc(length, 'a'), condition }).slice(),
  )
}
