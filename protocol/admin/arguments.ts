/** Checks the arguments of an admin operation against its row. Each check throws `bad-request`. */
import { isObject } from '../../base/pure/shapes.ts'
import { RaftError } from '../errors.ts'
import { errorBody } from '../protocol.ts'
import type { Field } from './fields.ts'
import type { Row } from './row.ts'
import { fieldsOf } from './table.ts'

type Arguments = Record<string, unknown>

const SHOWN_CHARS_MAX = 100

/**
 * Checks the arguments of a call by HTTP or from a program. An unknown field is refused, because it
 * may be a mistyped `dryRun`. Null counts as absent, unless the field gives it a meaning.
 */
export function parseArguments(row: Row, given: unknown): Arguments {
  const fields = fieldsOf(row)
  const present = Object.entries(knownOnly(row, given)).filter(
    ([name, value]) => value !== undefined && (value !== null || fields[name]?.fits(null)),
  )
  const args = withDefaults(row, Object.fromEntries(present))
  for (const [name, one] of Object.entries(fields)) {
    if (!(name in args) && !one.fits(undefined))
      throw badRequest(`the required field ${name} is missing`)
    requireFit(name, one, args[name])
  }
  return args
}

/**
 * Checks the arguments of a call by the native protocol. Unknown fields are allowed unless the row
 * is strict, because a newer client may send fields that this node lacks. Null counts as
 * absent here too.
 */
export function checkNativeArguments(row: Row, given: unknown): Arguments {
  const args = { ...(row.isStrict ? knownOnly(row, given ?? {}) : isObject(given) ? given : {}) }
  for (const [name, one] of Object.entries(fieldsOf(row))) {
    if (args[name] === null && !one.fits(null) && one.fits(undefined)) delete args[name]
    requireFit(name, one, args[name])
  }
  return args
}

export function withDefaults({ args }: Row, given: object): Arguments {
  const filled: Arguments = { ...given }
  for (const [name, { fallback }] of Object.entries(args))
    if (fallback !== undefined) filled[name] ??= fallback
  return filled
}

function knownOnly(row: Row, given: unknown): Arguments {
  if (!isObject(given)) throw badRequest(`"arguments" must be an object, but is ${shown(given)}`)
  const known = Object.keys(fieldsOf(row))
  const unknown = Object.keys(given).find((name) => !known.includes(name))
  if (unknown === undefined) return given
  throw badRequest(`${shown(unknown)} is unknown here; this takes ${known.join(', ') || 'nothing'}`)
}

function requireFit(
  name: string,
  { rule, fits, schema, isSecret }: Field<unknown>,
  value: unknown,
): void {
  if (fits(value)) return
  const found = Array.isArray(value) && schema.type !== 'array' ? 'an array' : shown(value)
  throw badRequest(`"${name}" must be ${rule}, but is ${isSecret ? 'not' : found}`)
}

function shown(value: unknown): string {
  const isNumber = typeof value === 'number' || typeof value === 'bigint'
  const text = isNumber ? `${value}` : (JSON.stringify(value) ?? 'missing')
  return text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}...` : text
}

export function badRequest(message: string): RaftError {
  return new RaftError(errorBody('bad-request', message))
}
