/**
 * Composable type guards for untrusted values. `objectOf` takes a table with one guard for each
 * field. Either the type is inferred from that table (`Checked`), or the table is written for an
 * existing type, and the compiler reports any field without a guard.
 */

export type Shape<T> = (value: unknown) => value is T

/** Makes every field optional whose type allows undefined. */
export type Fields<T> = {
  readonly [Name in keyof T as undefined extends T[Name] ? never : Name]: T[Name]
} & {
  readonly [Name in keyof T as undefined extends T[Name] ? Name : never]?: Exclude<
    T[Name],
    undefined
  >
}

/** The type of the values that the guard `S` accepts. */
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
  /** Copies an object, keeping only the fields that this guard checks. */
  readonly pick: (value: T) => T
}

/**
 * Builds a guard for an object. Unknown fields are allowed, because a later version may add some.
 */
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

/** The maximum length of a node's address, both in a flag and in a cluster configuration. */
export const URL_CHARS_MAX = 512

/** Whether `value` has exactly this many lower-case hex digits, as keys, ids and checksums do. */
export function isHex(value: unknown, digits: number): value is string {
  return typeof value === 'string' && value.length === digits && /^[0-9a-f]*$/.test(value)
}
