/**
 * The product's own keys lie in *areas*: one for all apps, and one for each volume. A range that
 * reaches beyond an area is *wide*, and deletes nothing in it. Pure.
 */

import { FUNCTIONS_PREFIX } from './app-storage.ts'
import { compareBytes } from './bytes.ts'
import { isInRange, type KeyRange, rangeOf } from './kv/keys.ts'
import { VOLUMES_PREFIX, volumeRangeOf } from './volumes.ts'

const rangeOfAscii = (prefix: string): KeyRange =>
  rangeOf(Uint8Array.from(prefix, (char) => char.charCodeAt(0)))

export const APP_KEYS = rangeOfAscii(FUNCTIONS_PREFIX)
/** The areas of all volumes lie in this range. Any other key in it is a user's. */
export const VOLUME_KEYS = rangeOfAscii(VOLUMES_PREFIX)

export function overlaps(one: KeyRange, other: KeyRange): boolean {
  const isEmpty = one.to !== null && compareBytes(one.to, one.from) <= 0
  return !isEmpty && (isInRange(one.from, other) || isInRange(other.from, one))
}

/** Whether `range` has keys both inside and outside `area`. */
export function isWide(range: KeyRange, area: KeyRange): boolean {
  const endsInside = range.to !== null && compareBytes(range.to, area.to as Uint8Array) <= 0
  return overlaps(range, area) && !(endsInside && isInRange(range.from, area))
}

/** Returns the parts of `range` that a delete covers, in key order. */
export function withoutOwnKeys(range: KeyRange, volumes: () => readonly string[]): KeyRange[] {
  const areas = [APP_KEYS, ...(overlaps(range, VOLUME_KEYS) ? volumes().map(volumeRangeOf) : [])]
    .filter((area) => isWide(range, area))
    .sort((a, b) => compareBytes(a.from, b.from))
  const starts = [range.from, ...areas.map(({ to }) => to as Uint8Array)]
  return starts
    .map((from, at) => ({ from, to: areas[at]?.from ?? range.to }))
    .filter(({ from, to }) => to === null || compareBytes(from, to) < 0)
}
