/**
 * Transactions as a caller writes them, and their results as it gets them. Comparisons and steps
 * are tuples such as `['put', key, value]`, and the type of each result follows from its step.
 */
import { MalformedError } from '../bytes.ts'
import { RaftError } from '../errors.ts'
import { STEPS_MAX } from '../request-limits.ts'
import type { Comparison, RELATIONS } from './comparisons.ts'
import { bytesOfNumber } from './counters.ts'
import { ttlMistake } from './expiry.ts'
import type { KvItem } from './items.ts'
import { type KeyRange, rangeOf } from './keys.ts'
import { decodeKvResult, type KvOperation, type KvResult } from './kv-operations.ts'
import {
  decodeRangeDeleteResult,
  type Transaction,
  type TransactionResult,
  type TransactionStep,
} from './multi-key.ts'
import { decodeKvGot, decodeKvList, type ItemQuery, type KvList } from './queries.ts'

export const LIST_LIMIT_DEFAULT = 1_000
const U32_MAX = 0xffff_ffff

/** Keys and values are bytes; a string stands for its UTF-8. */
export type BytesLike = string | Uint8Array

/**
 * All keys that begin with `prefix`, or those from `from` (inclusive) to `to` (exclusive; without
 * it to the last key).
 */
export type RangeLike =
  { readonly prefix: BytesLike } | { readonly from: BytesLike; readonly to?: BytesLike | undefined }

/**
 * The metadata that a put sets besides the value. Without these attributes the key does not expire
 * and has no media type.
 */
export interface PutAttributes {
  /** The key is deleted when this lease ends. */
  readonly lease?: number | undefined
  /**
   * The key is deleted after this time, from 1 ms to 100 years: never earlier, and up to a second
   * later. It is ignored if `lease` is set.
   */
  readonly ttlMs?: number | undefined
  /** The `Content-Type` of the value. */
  readonly mediaType?: string | undefined
}

export interface ListRange {
  /**
   * The maximum number of items, 1,000 per page by default. A page of large items may have fewer.
   */
  readonly limit?: number | undefined
  /** Lists only keys after this one. Pass the last key of the previous page. */
  readonly after?: BytesLike | undefined
  /** Leaves the values out. */
  readonly keysOnly?: boolean | undefined
}

/**
 * A condition of a transaction. For an absent key, the revisions, version and lease are 0, and
 * every comparison of the value is false.
 */
export type Compare =
  | readonly [key: BytesLike, is: 'exists' | 'absent']
  | readonly [key: BytesLike, what: 'value', relation: (typeof RELATIONS)[number], value: BytesLike]
  | readonly [
      key: BytesLike,
      what: 'revision' | 'createRevision' | 'version' | 'lease',
      relation: (typeof RELATIONS)[number],
      number: number,
    ]

/** The arguments of each single-key step. */
interface KeySteps {
  readonly put: readonly [key: BytesLike, value: BytesLike, attributes?: PutAttributes]
  readonly append: readonly [key: BytesLike, value: BytesLike]
  readonly increment: readonly [key: BytesLike, by?: number]
  readonly delete: readonly [key: BytesLike]
}

/** A step that writes one key. */
export type KeyStep = {
  readonly [Type in KvOperation['type']]: readonly [Type, ...KeySteps[Type]]
}[KvOperation['type']]

export type Step =
  | KeyStep
  | readonly ['deleteRange', range: RangeLike]
  | readonly ['get', key: BytesLike]
  | readonly ['list', prefix: BytesLike, range?: ListRange]

/** The result of each step, by the step's name. */
export interface StepResults {
  /** As the method `put` returns it. */
  readonly put: { readonly revision: number }
  /** As the method `append` returns it. */
  readonly append: { readonly revision: number }
  /** `value` is the counter after the step. */
  readonly increment: { readonly revision: number; readonly value: number }
  /** `deleted` tells whether the key existed. */
  readonly delete: { readonly revision: number; readonly deleted: boolean }
  /** `deleted` is the number of keys that the step deleted. */
  readonly deleteRange: { readonly revision: number; readonly deleted: number }
  /** The item as it was before the transaction, or null when the key was absent. */
  readonly get: KvItem | null
  /** One page of the items as they were before the transaction. */
  readonly list: KvList
}
export type ResultsOf<Steps extends readonly Step[]> = {
  readonly [At in keyof Steps]: StepResults[Steps[At][0]]
}

export interface TransactionParts<Do extends readonly Step[], Else extends readonly Step[]> {
  /** The comparisons, which must all hold for `do` to run. Without any, `do` runs. */
  readonly if?: readonly Compare[]
  /** The steps that run when all comparisons hold. */
  readonly do: Do
  /** The steps that run when a comparison fails. */
  readonly else?: Else
}

/**
 * `succeeded` is true when the comparisons held and `do` ran. `revision` is shared by all changes
 * of the transaction, and is 0 when nothing changed.
 */
export type TransactionOutcome<Do extends readonly Step[], Else extends readonly Step[]> =
  | { readonly succeeded: true; readonly revision: number; readonly results: ResultsOf<Do> }
  | { readonly succeeded: false; readonly revision: number; readonly results: ResultsOf<Else> }

const ENCODER = new TextEncoder()
/** A byte order mark is part of the text: what `get` returns must be what `put` was given. */
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
/** Up to this length a loop over ASCII text is several times faster than the encoder. */
const SHORT_CHARS = 64

export function toBytes(value: BytesLike): Uint8Array {
  if (value instanceof Uint8Array) return value
  if (typeof value !== 'string')
    throw new TypeError(
      `keys and values must be strings or Uint8Arrays, but one is ${value === null ? 'null' : `of type ${typeof value}`}`,
    )
  if (value.length > SHORT_CHARS) return ENCODER.encode(value)
  const bytes = new Uint8Array(value.length)
  for (let i = 0; i < value.length; i++) {
    const code = value.charCodeAt(i)
    if (code > 0x7f) return ENCODER.encode(value)
    bytes[i] = code
  }
  return bytes
}

export function decodeUtf8(bytes: Uint8Array): string {
  return DECODER.decode(bytes)
}

export function toRange(range: RangeLike): KeyRange {
  if ('prefix' in range) return rangeOf(toBytes(range.prefix))
  return { from: toBytes(range.from), to: range.to === undefined ? null : toBytes(range.to) }
}

export function toTransaction(
  parts: TransactionParts<readonly Step[], readonly Step[]>,
): Transaction {
  const { if: comparisons = [], do: steps, else: otherwise = [] } = parts
  requireFew(Math.max(comparisons.length, steps.length, otherwise.length))
  return {
    type: 'transaction',
    if: comparisons.map(toComparison),
    do: steps.map(toStep),
    else: otherwise.map(toStep),
  }
}

/**
 * Refuses a number of comparisons or steps that no node can accept. Below that ceiling, only the
 * node knows its `--max-steps`.
 */
function requireFew(count: number): void {
  if (count <= STEPS_MAX.ceiling) return
  const message =
    `a transaction may have at most ${STEPS_MAX.default} comparisons and steps in each list, ` +
    `or up to ${STEPS_MAX.ceiling} with --max-steps, but has ${count}`
  throw new RaftError({ code: 'too-large', message, retriable: false, maybeApplied: false })
}

function toComparison(compare: Compare): Comparison {
  const key = toBytes(compare[0])
  switch (compare[1]) {
    case 'exists':
      return { key, target: 'version', relation: '>', operand: 0 }
    case 'absent':
      return { key, target: 'version', relation: '=', operand: 0 }
    case 'value':
      return { key, target: compare[1], relation: compare[2], operand: toBytes(compare[3]) }
    default:
      return { key, target: compare[1], relation: compare[2], operand: compare[3] }
  }
}

const condition = { type: 'none' } as const

function toStep(step: Step): TransactionStep {
  switch (step[0]) {
    case 'deleteRange':
      return { type: step[0], ...toRange(step[1]) }
    case 'get':
      return { type: step[0], key: toBytes(step[1]) }
    case 'list':
      return toList(step[1], step[2])
    default:
      return toOperation(step)
  }
}

export function toOperation(step: KeyStep): KvOperation {
  switch (step[0]) {
    case 'put':
      return toPut(step[1], step[2], step[3])
    case 'append':
      return { type: step[0], key: toBytes(step[1]), value: toBytes(step[2]), condition }
    case 'increment':
      return toIncrement(step[1], step[2])
    case 'delete':
      return { type: step[0], key: toBytes(step[1]), condition }
  }
}

export function toPut(
  key: BytesLike,
  value: BytesLike,
  { lease, ttlMs, mediaType }: PutAttributes = {},
): KvOperation {
  // An invalid lease must fail here. If it were dropped silently, the key would never be deleted.
  if (lease !== undefined && !(Number.isSafeInteger(lease) && lease >= 0)) {
    throw new TypeError(`"lease" must be the id that grantLease returned, but is ${lease}`)
  }
  const put = { type: 'put', key: toBytes(key), value: toBytes(value), condition } as const
  // With a lease, `ttlMs` is ignored: programs pass an entry of `leases()` as options, and its
  // `ttlMs` belongs to the lease.
  if (ttlMs !== undefined && !lease) {
    const mistake = ttlMistake(ttlMs, lease)
    if (mistake !== null) throw new TypeError(mistake)
    return { ...put, ttlMs, ...(mediaType && { mediaType }) }
  }
  if (!lease && !mediaType) return put
  return { ...put, ...(lease && { lease }), ...(mediaType && { mediaType }) }
}

function toIncrement(key: BytesLike, by = 1): KvOperation {
  if (!Number.isSafeInteger(by))
    throw new TypeError(`"by" of increment must be a safe integer, but is ${by}`)
  return { type: 'increment', key: toBytes(key), value: bytesOfNumber(by), condition }
}

export function toList(
  prefix: BytesLike,
  { limit = LIST_LIMIT_DEFAULT, after, keysOnly = false }: ListRange = {},
): Extract<ItemQuery, { readonly type: 'list' }> {
  if (!Number.isInteger(limit) || limit < 1 || limit > U32_MAX) {
    throw new TypeError(`"limit" must be an integer from 1 to ${U32_MAX}, but is ${limit}`)
  }
  const last = after === undefined ? null : toBytes(after)
  return { type: 'list', prefix: toBytes(prefix), after: last, limit, keysOnly }
}

/** The results of the steps that ran. Throws MalformedError. */
export function resultsFrom(
  parts: TransactionParts<readonly Step[], readonly Step[]>,
  { succeeded, revision, results }: TransactionResult,
): TransactionOutcome<readonly Step[], readonly Step[]> {
  const steps = succeeded ? parts.do : (parts.else ?? [])
  if (steps.length !== results.length)
    throw new MalformedError(
      `the node's answer to a transaction of ${steps.length} steps must have as many results, but has ${results.length}`,
    )
  const read = steps.map((step, at) => resultFrom(step, results[at] as Uint8Array))
  return { succeeded, revision, results: read }
}

function resultFrom(step: Step, bytes: Uint8Array): StepResults[keyof StepResults] {
  switch (step[0]) {
    case 'deleteRange': {
      const { revision, deleted } = decodeRangeDeleteResult(bytes)
      return { revision, deleted }
    }
    case 'get': {
      const item = decodeKvGot(bytes)
      return item === null ? null : copyOf(item)
    }
    case 'list': {
      const { items, more } = decodeKvList(bytes)
      return { items: items.map(copyOf), more }
    }
    default:
      return writtenBy(step[0], decodeKvResult(bytes))
  }
}

/** Converts the state machine's result into the one that the caller of this step gets. */
export function writtenBy(
  type: KeyStep[0],
  { revision, count = 0, existed }: KvResult,
): StepResults[KeyStep[0]] {
  if (type === 'increment') return { revision, value: count }
  return type === 'delete' ? { revision, deleted: existed } : { revision }
}

/** Copies an item, so that it does not retain the whole answer in memory. */
export function copyOf(item: KvItem): KvItem {
  const { revision, createRevision, version, lease, mediaType } = item
  const key = item.key.slice()
  const value = item.value.slice()
  return { key, value, revision, createRevision, version, lease, mediaType }
}
