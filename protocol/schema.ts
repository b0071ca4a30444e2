/**
 * Type guards for the JSON in log entries, in which each field and each choice has the feature
 * level that introduced it. Two rules keep members of different versions alike. Pure.
 *
 * - A node proposes or forwards a value only if its `levelOf` is in use. A malformed value, and one
 *   with an undeclared field at any depth, has no level. So no log holds a field before its level.
 * - A node checks an entry with `fits` at the level in use, and so exactly as the release of that
 *   level does: a later choice is malformed, and a later field is not checked.
 *
 * A field that is added to a released record must be optional, because older entries lack it.
 */
import { type Checked, type Fields, isObject, type Shape } from '../base/pure/shapes.ts'

/** The level of a value that no cluster admits. */
export const NO_LEVEL = Number.POSITIVE_INFINITY
/** A level at which every declared field and choice is known. */
export const ALL_LEVELS = Number.MAX_SAFE_INTEGER

type Plain = string | number | boolean | readonly Plain[]
/** An ordinary guard may check only a value without fields, because it cannot give them levels. */
export type Guard = Schema<unknown> | (Shape<Plain> & { readonly form?: undefined })
export type Field<Of extends Guard = Guard> = readonly [level: number, guard: Of]
type FieldTable = Readonly<Record<string, Field>>

type Form =
  | { readonly kind: 'record'; readonly fields: ReadonlyMap<string, Field> }
  | { readonly kind: 'choice'; readonly levels: ReadonlyMap<unknown, number> }
  | { readonly kind: 'list'; readonly item: Guard; readonly lengthMax: number }
  | { readonly kind: 'optional'; readonly present: Guard }

/** As a function, a schema checks a value at ALL_LEVELS. */
export type Schema<T> = Shape<T> & { readonly form: Form }

export type RecordSchema<T> = Schema<T> & {
  /** Copies a record, keeping only the fields of this level. Their values are not copied. */
  readonly pick: (value: T, level?: number) => T
}

function schemaOf<T>(form: Form): Schema<T> {
  const check = (value: unknown): value is T => fits(schema, value, ALL_LEVELS)
  const schema: Schema<T> = Object.assign(check, { form })
  return schema
}

export function record<Table extends FieldTable>(
  table: Table,
): RecordSchema<Fields<{ [Name in keyof Table]: Checked<Table[Name][1]> }>> {
  const fields = new Map(Object.entries(table))
  const pick = <T>(value: T, level = ALL_LEVELS): T => {
    const picked: Record<string, unknown> = {}
    for (const [name, [since]] of fields) {
      const one = value[name as keyof T]
      if (one !== undefined && since <= level) picked[name] = one
    }
    return picked as T
  }
  return Object.assign(schemaOf<never>({ kind: 'record', fields }), { pick })
}

/** Accepts each of these names from its level on. */
export function choice<Name extends string>(levels: Readonly<Record<Name, number>>): Schema<Name> {
  return schemaOf({ kind: 'choice', levels: new Map(Object.entries<number>(levels)) })
}

/** Accepts the name of each of these fields from its level on. */
export function nameIn<Name extends string>(table: Readonly<Record<Name, Field>>): Schema<Name> {
  const levels = new Map(Object.entries<Field>(table).map(([name, [level]]) => [name, level]))
  return schemaOf({ kind: 'choice', levels })
}

export function list<Of extends Guard>(
  item: Of,
  lengthMax: number,
): Schema<readonly Checked<Of>[]> {
  return schemaOf({ kind: 'list', item, lengthMax })
}

export function optional<Of extends Guard>(present: Of): Schema<Checked<Of> | undefined> {
  return schemaOf({ kind: 'optional', present })
}

/** Whether the release of this level accepts the value. It allows fields that it does not know. */
export function fits(guard: Guard, value: unknown, level: number): boolean {
  const { form } = guard
  if (form === undefined) return guard(value)
  switch (form.kind) {
    case 'record':
      if (!isObject(value)) return false
      for (const [name, [since, inner]] of form.fields) {
        if (since <= level && !fits(inner, value[name], level)) return false
      }
      return true
    case 'choice':
      return (form.levels.get(value) ?? NO_LEVEL) <= level
    case 'list':
      return (
        Array.isArray(value) &&
        value.length <= form.lengthMax &&
        value.every((one) => fits(form.item, one, level))
      )
    case 'optional':
      return value === undefined || fits(form.present, value, level)
  }
}

/** Returns the highest level of the fields and choices in a parsed JSON value, or NO_LEVEL. */
export function levelOf(guard: Guard, value: unknown): number {
  return guard(value) ? levelOfChecked(guard, value) : NO_LEVEL
}

function levelOfChecked({ form }: Guard, value: unknown): number {
  if (form === undefined) return 0
  switch (form.kind) {
    case 'record':
      return Object.entries(value as object).reduce((most, [name, one]) => {
        const field = form.fields.get(name)
        return field ? Math.max(most, field[0], levelOfChecked(field[1], one)) : NO_LEVEL
      }, 0)
    case 'choice':
      return form.levels.get(value) ?? NO_LEVEL
    case 'list':
      return (value as unknown[]).reduce<number>(
        (most, one) => Math.max(most, levelOfChecked(form.item, one)),
        0,
      )
    case 'optional':
      return levelOfChecked(form.present, value)
  }
}
