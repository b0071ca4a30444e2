/**
 * Draws catalog changes that use all of feature level 5: those of level-4-changes.ts, segments of
 * points, spare blobs, and puts that absorb other objects. It is used like `Level4Changes`.
 */

import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import type { Change, Outcome } from '../../../node/state/catalog/changes.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { Level4Changes } from './level-4-changes.ts'

export class Level5Changes {
  readonly #dice: Dice
  readonly #level4: Level4Changes
  /** The keys that were put into any bucket. Some of them have been deleted since. */
  readonly #keys: string[] = []

  constructor(dice: Dice) {
    this.#dice = dice
    this.#level4 = new Level4Changes(dice)
  }

  next(catalog: Catalog | null): Change {
    const dice = this.#dice
    if (catalog === null) return this.#level4.next(catalog)
    if (dice.below(8) === 0) return this.#ofSegments(catalog)
    const change = this.#level4.next(catalog)
    return dice.below(2) === 0 ? this.#varied(change, catalog) : change
  }

  applied(change: Change, inline: Uint8Array, outcomes: readonly Outcome[]): void {
    this.#level4.applied(change, inline, outcomes)
    const isPut = change.type === 'putInline' || change.type === 'putBlob'
    if (isPut && outcomes.includes('done')) this.#keys.push(change.key)
  }

  #varied(change: Change, catalog: Catalog): Change {
    const dice = this.#dice
    switch (change.type) {
      case 'beginBlob':
        return { ...change, spares: [dice.hex(ID_DIGITS), dice.hex(ID_DIGITS)] }
      case 'storePoint':
        return { ...change, summary: { ...change.summary, snapshotBytes: dice.between(1, 999) } }
      case 'putInline':
      case 'putBlob': {
        const present = this.#keys.flatMap((key) => {
          const version = catalog.summary(change.bucket, key)?.version
          return version === undefined ? [] : { key, version }
        })
        const outdated = dice.below(6) === 0 ? [{ key: change.key, version: 0 }] : []
        return { ...change, absorbs: [...dice.shuffle(present).slice(0, 2), ...outdated] }
      }
      default:
        return change
    }
  }

  #ofSegments(catalog: Catalog): Change {
    const dice = this.#dice
    const oneOf = (all: readonly { readonly blob: string }[]): string =>
      all.length > 0 && dice.below(8) > 0 ? dice.pick(all).blob : dice.hex(ID_DIGITS)
    const point = oneOf(catalog.points())
    if (dice.below(2) === 0) {
      const blob = { id: oneOf(catalog.pendingBlobs()), chunks: [{ crc: 1, holders: [1, 2] }] }
      return { type: 'storeSegment', point, blob, size: dice.between(1, 999) }
    }
    // A kept blob that is no segment makes the change outdated.
    const takesAny = dice.below(6) === 0
    const kept = catalog
      .keptBlobs('', 1000)
      .filter(([, [, , , isSegment]]) => isSegment || takesAny)
    const blobs = dice.shuffle(kept.map(([blob]) => blob)).slice(0, 3)
    return { type: 'shareSegments', point, blobs }
  }
}
