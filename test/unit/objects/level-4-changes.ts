/**
 * Draws catalog changes that use all of feature level 4: those of random-changes.ts, the changes of
 * restore points, and limits that bind. They follow a real catalog, to which the caller applies
 * each one before it draws the next.
 */

import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import { CHANGES, type Change, type Outcome } from '../../../node/state/catalog/changes.ts'
import { KEYS } from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { CatalogModel } from './catalog-model.ts'
import { BUCKETS, drawChange, drawText } from './random-changes.ts'

const NO_POINT = '0'.repeat(ID_DIGITS)

export class Level4Changes {
  readonly #dice: Dice
  /** It knows no points, and only helps `drawChange` to name what exists. */
  readonly #model = new CatalogModel()
  /** These would bring back the objects that have been stored so far. */
  readonly #revivals: Change<'revive'>[] = []

  constructor(dice: Dice) {
    this.#dice = dice
  }

  next(catalog: Catalog | null): Change {
    const dice = this.#dice
    if (catalog !== null && dice.below(3) === 0) return this.#ofPoints(catalog)
    const change = drawChange(dice, this.#model)
    if (change.type === 'copy') {
      const { bucket, key } = change.source
      const version = catalog?.summary(bucket, key)?.version ?? 0
      return { ...change, source: { bucket, key, version } }
    }
    return dice.below(3) === 0 ? this.#varied(change) : change
  }

  /** Takes note of what the catalog has answered to the last change. */
  applied(change: Change, inline: Uint8Array, outcomes: readonly Outcome[]): void {
    if (!outcomes.includes('done')) return
    const isOfPoints = 'point' in change || /^(storePoint|releaseKept|revive)$/.test(change.type)
    if (!isOfPoints && CHANGES[change.type][0] <= 4) this.#model.apply(change, inline)
    if (change.type !== 'putBlob') return
    const { bucket, key, content, attributes, blob } = change
    const extents = [{ blob: blob.id, size: content.size }]
    const condition = {}
    this.#revivals.push({ type: 'revive', bucket, key, content, attributes, condition, extents })
  }

  /** Adds the fields that `drawChange` leaves out, because its model does not know them. */
  #varied(change: Change): Change {
    const dice = this.#dice
    const partChecksums = [dice.hex(4), dice.hex(4)]
    const bounds = dice.pick([{ catalogBytesMax: 1 }, { catalogBytesMax: 2 ** 30 }, { zones: 2 }])
    switch (change.type) {
      case 'configureBucket': {
        const settings = dice.pick([{ quotaBytes: 2 ** 24 }, { quotaObjects: 3 }, { zonesMin: 2 }])
        return { ...change, settings }
      }
      case 'describeMembers': {
        const flags = { isCramped: true, isGone: dice.below(2) === 0 }
        return { ...change, fields: { capacity: 'disk', diskBytes: 9, fault: 'EIO', ...flags } }
      }
      case 'completeUpload':
        return { ...change, partChecksums }
      case 'putBlob':
      case 'putInline':
        return { ...change, ...bounds, attributes: { ...change.attributes, partChecksums } }
      case 'putPart':
      case 'createUpload':
      case 'tag':
        return { ...change, ...bounds }
      default:
        return change
    }
  }

  #ofPoints(catalog: Catalog): Change {
    const dice = this.#dice
    const points = catalog.points()
    const { blob: point = NO_POINT, renewals = 0 } = dice.pick([...points, undefined]) ?? {}
    const kept = catalog.keptBlobs('', 1000).map(([blob]) => blob)
    const unstored = points.find(({ blob }) => catalog.has(KEYS.pending(blob)))?.blob ?? point
    const ofKept = this.#revivals.filter(({ extents }) => kept.includes(`${extents[0]?.blob}`))
    const revivals = ofKept.length > 0 && dice.below(2) === 0 ? ofKept : this.#revivals
    const begin: Change = {
      type: 'beginPoint',
      point: dice.pick([...catalog.pendingBlobs().map(({ blob }) => blob), dice.hex(ID_DIGITS)]),
      ...dice.pick([{}, { store: dice.hex(ID_DIGITS) }]),
    }
    const remove: Change = {
      type: 'removePoint',
      point,
      ...dice.pick([{}, { renewals }, { renewals: renewals + 1 }, { evictedMs: dice.below(100) }]),
    }
    const summary = {
      atMs: dice.below(100),
      reason: drawText(dice, 0, 2),
      size: dice.between(1, 9),
      objects: dice.below(9),
      fingerprint: dice.hex(2),
    }
    return dice.pick<Change>([
      points.length < 3 ? begin : remove,
      begin,
      remove,
      { type: 'renewPoint', point, isTaken: true },
      { type: 'renewPoint', point, isTaken: dice.below(2) === 0 },
      { type: 'storePoint', blob: { id: unstored, chunks: [{ crc: 1, holders: [1] }] }, summary },
      { type: 'releaseKept', blobs: kept },
      revivals.length > 0 ? dice.pick(revivals) : begin,
      { type: 'configureBucket', bucket: dice.pick(BUCKETS), settings: {}, remove: ['zonesMin'] },
    ])
  }
}
