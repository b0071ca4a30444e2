/**
 * The types of the arguments and results of admin operations. One declaration gives the TypeScript
 * type, the check with its error message, and the JSON Schema for OpenAPI.
 */
import { type Fields, flag, integer, isObject, oneOf, type Shape } from '../../base/pure/shapes.ts'

export type JsonSchema = Readonly<Record<string, unknown>>

export interface Field<T> {
  /** Completes the sentence `"name" must be ...`. */
  readonly rule: string
  readonly fits: Shape<T>
  readonly schema: JsonSchema
  /** If set, an error never shows the value. */
  readonly isSecret?: true
  /** The value that is sent if the caller gives none. */
  readonly fallback?: unknown
}

export type FieldTable = Readonly<Record<string, Field<unknown>>>
export type TypeOf<Declared> = Declared extends Field<infer T> ? T : never

type Omittable<Table, Also> = {
  [Name in keyof Table]: undefined extends TypeOf<Table[Name]>
    ? Name
    : Table[Name] extends Also
      ? Name
      : never
}[keyof Table]

/** The object that a table describes. Fields that extend `Also` may be left out too. */
export type ValuesOf<Table, Also = never> = {
  readonly [Name in Exclude<keyof Table, Omittable<Table, Also>>]: TypeOf<Table[Name]>
} & { readonly [Name in Omittable<Table, Also>]?: TypeOf<Table[Name]> | undefined }

export function field<T>(
  rule: string,
  fits: (value: unknown) => boolean,
  schema: JsonSchema,
): Field<T> {
  return { rule, fits: fits as Shape<T>, schema }
}

export function textThat(rule: string, fits: (text: string) => boolean): Field<string> {
  return field(rule, (value) => typeof value === 'string' && fits(value), { type: 'string' })
}

export function whole(rule: string, minimum = 0, maximum?: number): Field<number> {
  return field(rule, integer(minimum, maximum), { type: 'integer', minimum, maximum })
}

export const TEXT = textThat('a string', () => true)
export const FLAG = field<boolean>('true or false', flag, { type: 'boolean' })
export const TRUE = field<true>('true', (value) => value === true, { const: true })
export const WHOLE = whole('a whole number')
export const NOTHING = field<null>('null', (value) => value === null, { type: 'null' })

export function words<const Word extends string>(all: readonly Word[]): Field<Word> {
  const rule = `${all.slice(0, -1).join(', ')} or ${all.at(-1)}`
  return field(rule, oneOf(all), { type: 'string', enum: all })
}

export function list<T>(item: Field<T>, rule = 'a list', maxItems?: number): Field<readonly T[]> {
  const fits = (value: unknown): boolean =>
    Array.isArray(value) && value.length <= (maxItems ?? Infinity) && value.every(item.fits)
  return field(rule, fits, { type: 'array', items: item.schema, maxItems })
}

/** With an explicit `T`, the compiler reports each field of that type that is not described. */
export function object<T extends object>(
  fields: { readonly [Name in keyof T]-?: Field<T[Name]> },
  rule = 'an object',
): Field<Fields<T>> {
  const all = Object.entries(fields as FieldTable)
  const fits = (value: unknown): boolean =>
    isObject(value) && all.every(([name, one]) => one.fits(value[name]))
  return field(rule, fits, schemaOf(fields as FieldTable))
}

export function schemaOf(fields: FieldTable): JsonSchema & { readonly required: string[] } {
  const all = Object.entries(fields)
  return {
    type: 'object',
    properties: Object.fromEntries(all.map(([name, { schema }]) => [name, schema])),
    required: all.filter(([, one]) => !one.fits(one.fallback)).map(([name]) => name),
  }
}

export function optional<T>(inner: Field<T>, description?: string): Field<T | undefined> {
  const fits = (value: unknown): value is T | undefined => value === undefined || inner.fits(value)
  return { ...(description ? described(inner, description) : inner), fits }
}

export function orNull<T>(inner: Field<T>): Field<T | null> {
  const schema = { anyOf: [inner.schema, NOTHING.schema] }
  return field(`${inner.rule}, or null`, (value) => value === null || inner.fits(value), schema)
}

/** Gives a default value to a field that the wire format requires, so that callers may omit it. */
export function withDefault<T>(inner: Field<T>, fallback: T): Field<T> & { readonly fallback: T } {
  return { ...inner, schema: { ...inner.schema, default: fallback }, fallback }
}

export function described<T>(inner: Field<T>, description: string): Field<T> {
  return { ...inner, schema: { ...inner.schema, description } }
}

/**
 * A field that accepts any value. It is for the result of an internal operation, or for an argument
 * that its handler parses.
 */
export function unchecked<T>(): Field<T> {
  return field('anything', () => true, {})
}
