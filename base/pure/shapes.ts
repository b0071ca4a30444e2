/**
 * Checks of values that come from outside. A table of fields says what is right, and the type follows from it (`Checked`); for a type that
 * was there before, the compiler misses a field without a check. What has passed needs no second look.
 */
import { isHex } from './hex.ts'

export type Shape<T> = (value: unknown) => value is T

/** A field that may be undefined may be left out. */
type Fields<T> = {
  readonly [Name in keyof T as undefined extends T[Name] ? never : Name]: T[Name]
} & {
  readonly [Name in keyof T as undefined extends T[Name] ? Name : never]?: Exclude<
    T[Name],
    undefined
  >
}

/** The type that a table of fields describes. */
export type Checked<S> = S extends Shape<infer T> ? T : never

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function isInteger(
  value: unknown,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max
}

type FieldShapes<T> = { readonly [Name in keyof T]-?: Shape<T[Name]> }

type ObjectShape<T> = Shape<T> & {
  /** A copy with the fields that were checked, and no others. */
  readonly pick: (value: T) => T
}

/** Further fields may be there: those of a later version. */
export function objectOf<T extends object>(fields: FieldShapes<T>): ObjectShape<Fields<T>> {
  const all = Object.entries<Shape<unknown>>(fields).map(([name, isRight]) => ({ name, isRight }))
  const fits = (value: unknown): value is Fields<T> =>
    isObject(value) && all.every(({ name, isRight }) => isRight(value[name]))
  const pick = (value: Fields<T>): Fields<T> => {
    const picked: Record<string, unknown> = {}
    for (const { name } of all) {
      const one = value[name as keyof Fields<T>]
      if (one !== undefined) picked[name] = one
    }
    return picked as Fields<T>
  }
  return Object.assign(fits, { pick })
}

export function listOf<T>(fits: Shape<T>, lengthMax: number): Shape<readonly T[]> {
  return (value): value is readonly T[] =>
    Array.isArray(value) && value.length <= lengthMax && value.every(fits)
}

export function optional<T>(fits: Shape<T>): Shape<T | undefined> {
  return (value): value is T | undefined => value === undefined || fits(value)
}

export function orNull<T>(fits: Shape<T>): Shape<T | null> {
  return (value): value is T | null => value === null || fits(value)
}

export function oneOf<const T>(values: readonly T[]): Shape<T> {
  return (value): value is T => values.some((one) => one === value)
}

export function integer(min: number, max?: number): Shape<number> {
  return (value): value is number => isInteger(value, min, max)
}

export function hex(digits: number): Shape<string> {
  return (value): value is string => isHex(value, digits)
}

export function text(charsMax: number): Shape<string> {
  return (value): value is string => typeof value === 'string' && value.length <= charsMax
}

export const flag: Shape<boolean> = (value) => typeof value === 'boolean'

/** The longest address of a node, in a flag as in a configuration. */
export const URL_CHARS_MAX = 512
