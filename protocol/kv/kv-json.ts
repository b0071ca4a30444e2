/**
 * Keys, values and transactions as JSON: one form for HTTP and for the command line. Bytes are text
 * under `key` and `value`, and base64 under `keyBase64` and `valueBase64` where they are not UTF-8.
 * docs/reference/http.md describes the form of a transaction.
 */
import { isUtf8 } from 'node:buffer'
import { MalformedError } from '../bytes.ts'
import { RELATIONS } from './comparisons.ts'
import { ttlMistake } from './expiry.ts'
import type { KvItem } from './items.ts'
import {
  type BytesLike,
  type Compare,
  LIST_LIMIT_DEFAULT,
  type ListRange,
  type RangeLike,
  type Step,
  type StepResults,
  type TransactionOutcome,
  type TransactionParts,
} from './transaction.ts'

type Steps = readonly Step[]
type Json = Readonly<Record<string, unknown>>

/** This decoder keeps a byte order mark, because it is part of the value. */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true })

export function bytesJson(name: 'key' | 'value', bytes: Uint8Array): Json {
  // `isUtf8` is used instead of a TextDecoder with `fatal: true`, whose exception would cost ten
  // times as much as converting the rest of an item.
  if (isUtf8(bytes)) return { [name]: UTF8.decode(bytes) }
  const base64 = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
  return { [`${name}Base64`]: base64 }
}

export function itemJson(item: Pick<KvItem, 'key' | 'value' | 'revision'>): Json {
  const { key, value, revision } = item
  return Object.assign(bytesJson('key', key), bytesJson('value', value), { revision })
}

export function outcomeJson(outcome: TransactionOutcome<Steps, Steps>): Json {
  const { succeeded, revision, results } = outcome
  return { succeeded, revision, results: results.map(resultJson) }
}

function resultJson(result: StepResults[keyof StepResults]): unknown {
  if (result === null) return null
  if ('items' in result) return { items: result.items.map(itemJson), more: result.more }
  return 'key' in result ? itemJson(result) : result
}

/**
 * Throws MalformedError. An unknown field is refused: a misspelt `compare` must not make a
 * transaction without conditions.
 */
export function parseTransaction(json: unknown): TransactionParts<Steps, Steps> {
  return readFields(json, 'a transaction', (fields) => ({
    if: fields.list('compare', comparisonFrom),
    do: fields.list('then', stepFrom),
    else: fields.list('else', stepFrom),
  }))
}

const TARGETS = ['value', 'exists', 'revision', 'createRevision', 'version', 'lease'] as const
/** The parser for each step, by its `op`. */
const STEPS: { readonly [Name in Step[0]]: (fields: Fields) => Step } = {
  put: (fields) => {
    const lease = fields.number('lease', 0)
    const mediaType = fields.text('mediaType', '')
    const ttlMs = fields.has('ttlMs') ? fields.number('ttlMs', undefined, [1, ANY[1]]) : undefined
    const mistake = ttlMs === undefined ? null : ttlMistake(ttlMs, lease)
    if (mistake !== null) throw new MalformedError(mistake)
    const attributes = { lease, mediaType, ...(ttlMs !== undefined && { ttlMs }) }
    return ['put', fields.bytes('key'), fields.bytes('value'), attributes]
  },
  append: (fields) => ['append', fields.bytes('key'), fields.bytes('value')],
  increment: (fields) => ['increment', fields.bytes('key'), fields.number('by', 1, ANY)],
  delete: (fields) => ['delete', fields.bytes('key')],
  deleteRange: (fields) => ['deleteRange', rangeFrom(fields)],
  get: (fields) => ['get', fields.bytes('key')],
  list: (fields) => ['list', fields.bytes('prefix', ''), pageFrom(fields)],
}
const STEP_NAMES = Object.keys(STEPS) as Step[0][]

function comparisonFrom(fields: Fields): Compare {
  const key = fields.bytes('key')
  const target = fields.word('target', TARGETS)
  const relation = fields.word('op', RELATIONS, '=')
  if (target === 'value') return [key, target, relation, fields.bytes('value')]
  if (target !== 'exists') return [key, target, relation, fields.number('value')]
  if (relation !== '=')
    throw new MalformedError(
      `in a comparison whose "target" is "exists", "op" must be "=", but is "${relation}". To test that a key is absent, set "value" to false`,
    )
  return [key, fields.flag('value', true) ? 'exists' : 'absent']
}

function stepFrom(fields: Fields): Step {
  return STEPS[fields.word('op', STEP_NAMES)](fields)
}

function rangeFrom(fields: Fields): RangeLike {
  if (fields.has('prefix')) return { prefix: fields.bytes('prefix') }
  return { from: fields.bytes('from'), ...(fields.has('to') && { to: fields.bytes('to') }) }
}

function pageFrom(fields: Fields): ListRange {
  const limit = fields.number('limit', LIST_LIMIT_DEFAULT, FROM_ONE)
  return { limit, ...(fields.has('after') && { after: fields.bytes('after') }) }
}

type Bounds = readonly [min: number, max: number]
const FROM_ZERO: Bounds = [0, Number.MAX_SAFE_INTEGER]
const FROM_ONE: Bounds = [1, 0xffff_ffff]
const ANY: Bounds = [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]

/**
 * Parses a JSON object with the callback `from`. `what` names the object in errors. Throws
 * MalformedError, also if `from` leaves a field unread.
 */
export function readFields<T>(json: unknown, what: string, from: (fields: Fields) => T): T {
  return readObject(json, { what, prefix: '' }, from)
}

/** `prefix` starts each error about a field. It locates a nested object, as in `then[0]: `. */
function readObject<T>(
  json: unknown,
  { what, prefix }: { readonly what: string; readonly prefix: string },
  from: (fields: Fields) => T,
): T {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    throw new MalformedError(`${what} must be a JSON object, but is ${typeOf(json)}`)
  }
  const fields = new Fields(json as Json, prefix)
  const value = from(fields)
  fields.end()
  return value
}

/** Describes a value for an error by its type alone, because the value may be a secret. */
function typeOf(value: unknown): string {
  if (value === undefined) return 'missing'
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'an array'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/**
 * Reads the fields of an object by name and type. `missing` is the default for an absent field.
 * Without it the field is required.
 */
class Fields {
  readonly #json: Json
  readonly #prefix: string
  readonly #taken = new Set<string>()

  constructor(json: Json, prefix: string) {
    this.#json = json
    this.#prefix = prefix
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#json, name) || Object.hasOwn(this.#json, `${name}Base64`)
  }

  end(): void {
    const unknown = Object.keys(this.#json).find((name) => !this.#taken.has(name))
    if (unknown === undefined) return
    throw new MalformedError(
      `${this.#prefix}the field ${JSON.stringify(unknown.slice(0, 64))} is unknown here`,
    )
  }

  list<T>(name: string, from: (fields: Fields) => T): T[] {
    const all = this.#take(name, [], Array.isArray, 'an array') as readonly unknown[]
    return all.map((one, at) => {
      const what = `${name}[${at}]`
      return readObject(one, { what, prefix: `${what}: ` }, from)
    })
  }

  bytes(name: string, missing?: string): BytesLike {
    const encoded = `${name}Base64`
    if (!Object.hasOwn(this.#json, encoded)) return this.text(name, missing)
    const text = this.text(encoded)
    const bytes = new Uint8Array(Buffer.from(text, 'base64'))
    if (Buffer.from(bytes).toString('base64') === text) return bytes
    throw this.#mistake(encoded, 'base64 with padding', 'another string')
  }

  text(name: string, missing?: string): string {
    const text = this.#take(
      name,
      missing,
      (value) => typeof value === 'string',
      'a string',
    ) as string
    // A lone surrogate has no UTF-8 encoding. It would become U+FFFD, and a different key would be
    // written.
    if (!/\p{Cs}/u.test(text)) return text
    throw this.#mistake(name, 'valid Unicode', 'a string with a lone surrogate')
  }

  word<Word extends string>(name: string, words: readonly Word[], missing?: Word): Word {
    const isKnown = (value: unknown) => words.some((word) => word === value)
    const describe = (value: unknown) =>
      typeof value === 'string' ? 'another string' : typeOf(value)
    return this.#take(name, missing, isKnown, `one of ${words.join(', ')}`, describe) as Word
  }

  flag(name: string, missing?: boolean): boolean {
    const isFlag = (value: unknown) => typeof value === 'boolean'
    return this.#take(name, missing, isFlag, 'true or false') as boolean
  }

  number(name: string, missing?: number, [min, max] = FROM_ZERO): number {
    const isNumber = (value: unknown) =>
      Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max
    const describe = (value: unknown) => (typeof value === 'number' ? `${value}` : typeOf(value))
    return this.#take(
      name,
      missing,
      isNumber,
      `an integer from ${min} to ${max}`,
      describe,
    ) as number
  }

  #take(
    name: string,
    missing: unknown,
    isRight: (value: unknown) => boolean,
    wanted: string,
    describe = typeOf,
  ): unknown {
    this.#taken.add(name)
    const value = Object.hasOwn(this.#json, name) ? this.#json[name] : missing
    if (value !== undefined && isRight(value)) return value
    throw this.#mistake(name, wanted, describe(value))
  }

  #mistake(name: string, wanted: string, found: string): MalformedError {
    return new MalformedError(`${this.#prefix}"${name}" must be ${wanted}, but is ${found}`)
  }
}
