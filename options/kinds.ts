/**
 * The kinds of options: how the text of each is parsed, and how errors describe its valid values.
 */

import { parseDurationMs } from '../base/duration.ts'
import { parseBytes, parseWholeNumber } from '../base/text/numbers.ts'
import { parseZone, ZONE_NAME_RULE } from '../protocol/objects.ts'

/** How the text of an option is read. */
export interface Kind<T> {
  readonly takes: string | null
  /** Describes the valid values in error messages. */
  readonly wanted: string
  /** Parses the text, or returns null if it is invalid. */
  readonly read: (text: string) => NonNullable<T> | null
  /** The value of an option that is not given and has no default. */
  readonly absent: T
}

function within(value: number | null, [min, max]: readonly [number, number]): number | null {
  return value !== null && value >= min && value <= max ? value : null
}

export function wholeNumber(min: number, max: number): Kind<number> {
  const read = (text: string) => within(parseWholeNumber(text), [min, max])
  return { takes: 'N', wanted: `a whole number from ${min} to ${max}`, read, absent: min }
}

export function duration(min: number, max: number): Kind<number> {
  const wanted = `a duration such as 250ms, 2s or 10m, from ${min} ms to ${max} ms`
  const read = (text: string) => within(parseDurationMs(text), [min, max])
  return { takes: 'D', wanted, read, absent: min }
}

export function size(min: number, max: number): Kind<number> {
  const wanted = `a size in bytes such as 1048576 or 64MiB, from ${min} to ${max}`
  const read = (text: string) => within(parseBytes(text), [min, max])
  return { takes: 'BYTES', wanted, read, absent: min }
}

export function choice<T extends string>(first: T, ...others: readonly T[]): Kind<T> {
  const choices = [first, ...others]
  const read = (text: string) => choices.find((one) => one === text.trim().toLowerCase()) ?? null
  return { takes: choices.join('|'), wanted: choices.join(', '), read, absent: first }
}

export function text(takes: string): Kind<string | null> {
  return { takes, wanted: 'a non-empty string', read: (given) => given || null, absent: null }
}

export function list<T>(
  item: string,
  wanted: string,
  read: (text: string) => T | null,
): Kind<readonly T[]> {
  const readAll = (given: string): readonly T[] | null => {
    if (given.trim() === '') return []
    const items = given.split(',').map((one) => read(one.trim()))
    return items.includes(null) ? null : (items as T[])
  }
  return { takes: `${item},...`, wanted: `a list of ${wanted}`, read: readAll, absent: [] }
}

function readSwitch(given: string): boolean | null {
  if (/^(true|1|yes|on)$/i.test(given.trim())) return true
  return /^(false|0|no|off)$/i.test(given.trim()) ? false : null
}
export const SWITCH: Kind<boolean> = {
  takes: null,
  wanted: 'true or false',
  read: readSwitch,
  absent: false,
}
/**
 * A switch whose flag turns off an option that is on by default: `--no-lan` sets `lan` to false.
 */
export const SWITCH_OFF: Kind<boolean> = {
  ...SWITCH,
  read: (given) => {
    const isOff = readSwitch(given)
    return isOff === null ? null : !isOff
  },
  absent: true,
}

export const ZONE: Kind<string | null> = {
  takes: 'NAME',
  wanted: ZONE_NAME_RULE,
  read: parseZone,
  absent: null,
}

/**
 * The kind of `--capacity`. A small number without a unit is refused, because `--capacity 500` was
 * hardly meant as bytes.
 */
export const CAPACITY: Kind<number | 'disk' | null> = {
  takes: 'BYTES',
  wanted: 'a size of at least 2MiB such as 500GB, or 0, or disk',
  read(given) {
    const bytes = parseBytes(given)
    if (bytes === null) return given.trim().toLowerCase() === 'disk' ? 'disk' : null
    return bytes === 0 || bytes >= 2 * 1024 * 1024 ? bytes : null
  },
  absent: null,
}
