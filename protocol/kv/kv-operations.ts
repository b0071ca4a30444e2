/**
 * What clients ask of the key-value machine, and what it answers: operations (they change something, and lie in the log), queries, items
 * and events, with their encodings. Integers are big-endian; `bytes` is `u32 length` and the bytes. Pure.
 *
 * An operation begins with its code. One on a single key goes on with: u8 condition and attributes, what these need, bytes = key, rest =
 * value. The others: `encodeWideOperation`. A transaction holds operations and queries in these same encodings.
 *
 * The answer to an operation begins with its place in RESULTS.
 */
import { ByteReader, ByteWriter, compareBytes, MalformedError, orNull } from '../bytes.ts'
import {
  type Growth,
  isStepType,
  levelOfStep,
  OPERATION_BY_CODE,
  OPERATIONS,
  type OperationTypeWith,
  QUERIES,
  QUERY_BY_CODE,
  rowOfCode,
  STEP_TYPES,
  type StepType,
  typesOfScope,
} from './operation-table.ts'

const NOTHING = new Uint8Array(0)

/** What must hold for a write to take effect. Revisions count from 1. */
export type Condition = Readonly<ReturnType<typeof readCondition>>

/**
 * More about each operation on a single key (operation-table.ts). Its type, its encoding and the check of its sizes follow from the row.
 *
 * `hasValue`: it carries a value besides its key and condition. `method`: how HTTP clients ask for it, at the path of the key. `command` and `help`:
 * its command, in the shell and on the command line. `flag`: what may stand before its key there, with or without a number.
 */
export const KV_OPERATIONS = {
  put: {
    hasValue: true,
    method: 'PUT',
    command: 'put',
    argument: '<value...>',
    help: 'write a value',
    flag: { flag: 'lease', takes: 'LEASE', help: 'the key is deleted when this lease ends' },
  },
  delete: {
    hasValue: false,
    method: 'DELETE',
    command: 'del',
    argument: null,
    help: 'delete a key, if it exists',
    flag: { flag: 'prefix', takes: null, help: 'delete all keys that begin with <key>' },
  },
  append: {
    hasValue: true,
    method: 'POST',
    command: 'append',
    argument: '<value...>',
    help: 'add to the end of a value; an absent key is made',
    flag: null,
  },
  /** The value is the step, a whole number in decimal digits, as is the counter itself. */
  increment: {
    hasValue: true,
    method: 'PATCH',
    command: 'increment',
    argument: '[by]',
    help: 'add a whole number to a counter; an absent key counts as 0',
    flag: null,
  },
} as const satisfies Record<OperationTypeWith<{ scope: 'key' }>, object>
export const KV_OPERATION_TYPES = typesOfScope('key')
const KV_TYPE_BY_CODE = new Map<number, KvOperation['type']>(
  KV_OPERATION_TYPES.map((type) => [OPERATIONS[type].code, type]),
)

type KvOperations = typeof KV_OPERATIONS

/** What a put says of the key besides its value. A put without them clears them; other operations leave them as they are. */
export interface Attributes {
  /** The key is deleted when this lease ends. */
  readonly lease?: number
  /** The `Content-Type` of the value. */
  readonly mediaType?: string
}

/** On a single key. */
export type KvOperation = {
  [Type in keyof KvOperations]: {
    readonly type: Type
    readonly key: Uint8Array
    readonly condition: Condition
  } & (KvOperations[Type]['hasValue'] extends true ? { readonly value: Uint8Array } : unknown) &
    (Type extends 'put' ? Attributes : unknown)
}[keyof KvOperations]

/** `to` is exclusive; null: up to the last key. */
export interface KeyRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | null
}

export interface RangeDelete extends KeyRange {
  readonly type: 'deleteRange'
}

export const COMPARE_TARGETS = ['value', 'revision', 'createRevision', 'version', 'lease'] as const
export const RELATIONS = ['=', '!=', '<', '>'] as const

/**
 * Holds when the `target` of the key stands in this relation to `operand`. All numbers of an absent key are 0, so `version = 0` means
 * absent. No comparison of a value holds for an absent key.
 */
export type Comparison = {
  readonly key: Uint8Array
  readonly relation: (typeof RELATIONS)[number]
} & (
  | { readonly target: 'value'; readonly operand: Uint8Array }
  | {
      readonly target: Exclude<(typeof COMPARE_TARGETS)[number], 'value'>
      readonly operand: number
    }
)

/** One step of a transaction. Operations carry no condition of their own here. */
export type TransactionStep = Extract<Operation | KvQuery, { readonly type: StepType }>

/**
 * Runs `do` when all comparisons in `if` hold, `else` when not: all steps of that list, at one revision, or none of them. Queries answer
 * as of before the transaction, wherever they stand. Two writes of one key in one list are malformed.
 */
export interface Transaction {
  readonly type: 'transaction'
  readonly if: readonly Comparison[]
  readonly do: readonly TransactionStep[]
  readonly else: readonly TransactionStep[]
}

export type LeaseOperation =
  | { readonly type: 'grantLease'; readonly ttlMs: number }
  | { readonly type: 'keepLease' | 'revokeLease'; readonly lease: number }

export type WideOperation = RangeDelete | Transaction | LeaseOperation
export type Operation = KvOperation | WideOperation

export const LEASE_TTL_MS_MIN = 1000
export const LEASE_TTL_MS_MAX = 24 * 60 * 60 * 1000

// --- answers ------------------------------------------------------------------------------------------------------

/**
 * `failed`: the condition did not hold. All after `done` are refusals: nothing changed, whatever the condition. `no-lease`: there is no
 * such lease, or it has ended.
 */
export const RESULTS = [
  'failed',
  'done',
  'too-long',
  'not-a-number',
  'no-lease',
  'too-many',
  'malformed',
] as const
export type ResultStatus = (typeof RESULTS)[number]
export type ResultRefusal = Exclude<ResultStatus, 'failed' | 'done'>
/** Of operations without a condition. */
const UNCONDITIONAL = RESULTS.filter((status) => status !== 'failed')
const FAILED = 0
const DONE = 1

/**
 * No append makes a longer value. Each one copies and hashes the whole value on every member, so that short requests on a long value
 * would hold up the cluster. All members must agree on this number: another one needs another operation.
 */
export const APPENDED_BYTES_MAX = 64 * 1024
/** Keys that one range delete or one lease may delete at once; as above. */
export const DELETED_KEYS_MAX = 10_000
/**
 * What the queries of a transaction may answer, all together. Every member makes this answer, hashes it and keeps it for repeats, in the
 * turn in which it applies the entry. An entry may hold thousands of such requests, of less than a hundred bytes each.
 */
export const TRANSACTION_ANSWER_BYTES_MAX = 64 * 1024

/**
 * `succeeded` false: nothing changed, because the condition failed or for the reason in `refused`; `revision` is then the key's present
 * revision (0: absent). Otherwise `revision` is that of this write; 0 when there was nothing to delete. `existed`: the key was there
 * before.
 */
export interface KvResult {
  readonly succeeded: boolean
  readonly revision: number
  readonly existed: boolean
  readonly refused?: ResultRefusal
  /** The new value of a counter, after an increment. */
  readonly count?: number
}

/**
 * `revision` 0: there was nothing to delete. `more`: there are further keys in the range, because one command deletes at most
 * DELETED_KEYS_MAX.
 */
export type RangeDeleteResult = Readonly<ReturnType<typeof decodeRangeDeleteResult>>

/** `results`: the answers of the steps that ran, in their order and in their own encodings; `revision` 0: none of them changed anything. */
export type TransactionResult = Readonly<ReturnType<typeof decodeTransactionResult>>

/** `ttlMs` is what remains, in log time. Of a lease that was revoked it is 0. */
export type LeaseResult = Readonly<ReturnType<typeof decodeLeaseResult>>

// --- queries, items, events -----------------------------------------------------------------------------------------

export type KvQuery = Readonly<ReturnType<typeof decodeKvQuery>>
export type ItemQuery = Exclude<KvQuery, { readonly type: 'leases' }>

export interface KvItem {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** Of the last change. */
  readonly revision: number
  /** Of the write that made the key. */
  readonly createRevision: number
  /** How often it was written since then, this write included. */
  readonly version: number
  /** It is deleted when this lease ends; 0: none. */
  readonly lease: number
  /** The `Content-Type` that came with the value; empty: none. */
  readonly mediaType: string
}

export interface KvList {
  readonly items: readonly KvItem[]
  readonly more: boolean
}

export interface LeaseInfo {
  readonly lease: number
  /** As it was granted. */
  readonly ttlMs: number
  /** Until it ends, unless it is kept alive. */
  readonly remainingMs: number
  /** How many keys it holds. */
  readonly keys: number
}

export type LeaseList = Readonly<ReturnType<typeof decodeLeaseList>>

const EVENT_TYPES = ['put', 'delete'] as const

/**
 * One change of one key. A deleted item has its key and the revision of the deletion; its other numbers are 0. `previous`: what was there
 * before; null when the key was absent, or when previous values were not asked for.
 */
export interface KvEvent {
  readonly type: (typeof EVENT_TYPES)[number]
  readonly item: KvItem
  readonly previous: KvItem | null
}

// --- encoding of operations -----------------------------------------------------------------------------------------

const CONDITIONS = ['none', 'value', 'revision', 'absent', 'exists'] as const
const NO_CONDITION = { type: 'none' } as const
const CONDITION_BITS = 0x0f
const HAS_LEASE = 0x10
const HAS_MEDIA_TYPE = 0x20

export function encodeKvOperation(operation: KvOperation): Uint8Array {
  const writer = new ByteWriter(64 + operation.key.length)
  writeKvOperation(writer, operation)
  return writer.finish()
}

export function writeKvOperation(writer: ByteWriter, operation: KvOperation): void {
  const { condition } = operation
  const { lease = 0, mediaType = '' } = operation as Attributes
  writer.u8(OPERATIONS[operation.type].code)
  const attributes = (lease > 0 ? HAS_LEASE : 0) | (mediaType !== '' ? HAS_MEDIA_TYPE : 0)
  writer.u8(CONDITIONS.indexOf(condition.type) | attributes)
  if (condition.type === 'value') writer.bytes(condition.value)
  if (condition.type === 'revision') writer.u64(condition.revision)
  if (lease > 0) writer.u64(lease)
  if (mediaType !== '') {
    if (!isMediaType(mediaType)) throw new MalformedError('this is no media type')
    writeAscii(writer.u8(mediaType.length), mediaType)
  }
  writer.bytes(operation.key)
  if ('value' in operation) writer.raw(operation.value)
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeKvOperation(bytes: Uint8Array): KvOperation {
  const reader = new ByteReader(bytes)
  const code = reader.u8()
  const type = KV_TYPE_BY_CODE.get(code)
  if (type === undefined) throw new MalformedError(`unknown operation ${code}`)
  const flags = reader.u8()
  const condition = readCondition(reader, flags & CONDITION_BITS)
  const attributes = flags > CONDITION_BITS ? readAttributes(reader, type, flags) : undefined
  const key = reader.bytes()
  if (!KV_OPERATIONS[type].hasValue) {
    reader.end()
    return { type, key, condition } as KvOperation
  }
  const value = reader.rest()
  if (type === 'increment' && wholeNumberOf(value) === null) {
    throw new MalformedError('the step of an increment is not a whole number')
  }
  if (attributes === undefined) return { type, key, value, condition } as KvOperation
  return { type, key, value, condition, ...attributes } as KvOperation
}

function readCondition(reader: ByteReader, code: number) {
  const type = CONDITIONS[code]
  switch (type) {
    case 'none':
      return NO_CONDITION
    case 'absent':
    case 'exists':
      return { type }
    case 'value':
      return { type, value: reader.bytes() }
    case 'revision':
      return { type, revision: reader.u64() }
    default:
      throw new MalformedError('unknown condition')
  }
}

function readAttributes(reader: ByteReader, type: string, flags: number): Attributes {
  if (type !== 'put' || (flags & ~(CONDITION_BITS | HAS_LEASE | HAS_MEDIA_TYPE)) !== 0) {
    throw new MalformedError('unknown attributes')
  }
  const lease = (flags & HAS_LEASE) === 0 ? null : reader.u64()
  const mediaType = (flags & HAS_MEDIA_TYPE) === 0 ? null : readAscii(reader, reader.u8())
  if (lease === 0 || mediaType === '') throw new MalformedError('an attribute is empty')
  return { ...(lease !== null && { lease }), ...(mediaType !== null && { mediaType }) }
}

/** The longest `Content-Type` that is kept. */
export const MEDIA_TYPE_BYTES_MAX = 255

/** Visible ASCII and spaces, as in an HTTP header. */
function isMediaType(text: string): boolean {
  return text.length <= MEDIA_TYPE_BYTES_MAX && /^[ -~]*$/.test(text)
}

function writeAscii(writer: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) writer.u8(text.charCodeAt(i))
}

function readAscii(reader: ByteReader, length: number): string {
  if (length === 0) return ''
  const text = String.fromCharCode(...reader.raw(length))
  if (!isMediaType(text)) throw new MalformedError('a media type has other characters')
  return text
}

/** A counter or a step: decimal digits without leading zeros, and a minus below 0. Null: the bytes are no such number, or too large. */
export function wholeNumberOf(bytes: Uint8Array): number | null {
  if (bytes.length === 0 || bytes.length > 17) return null
  const text = String.fromCharCode(...bytes)
  const number = Number(text)
  return Number.isSafeInteger(number) && String(number) === text ? number : null
}

export function bytesOfNumber(number: number): Uint8Array {
  return Uint8Array.from(String(number), (digit) => digit.charCodeAt(0))
}

export function encodeWideOperation(operation: WideOperation): Uint8Array {
  const writer = new ByteWriter(256).u8(OPERATIONS[operation.type].code)
  switch (operation.type) {
    case 'deleteRange':
      writer.bytes(operation.from).u8(operation.to === null ? 0 : 1)
      return writer.raw(operation.to ?? NOTHING).finish()
    case 'transaction':
      writer.u16(operation.if.length)
      for (const comparison of operation.if) writeComparison(writer, comparison)
      for (const steps of [operation.do, operation.else]) {
        writer.u16(steps.length)
        for (const step of steps) writeStep(writer, step)
      }
      return writer.finish()
    case 'grantLease':
      return writer.u32(operation.ttlMs).finish()
    case 'keepLease':
    case 'revokeLease':
      return writer.u64(operation.lease).finish()
  }
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeWideOperation(bytes: Uint8Array): WideOperation {
  const reader = new ByteReader(bytes)
  const code = reader.u8()
  const type = hasWideCode(bytes) ? OPERATION_BY_CODE.get(code) : undefined
  const operation = readWideOperation(reader, type as WideType | undefined)
  reader.end()
  return operation
}

/** Of either scope. Keys and values are views of the input. Throws MalformedError. */
export function decodeOperation(bytes: Uint8Array): Operation {
  return hasWideCode(bytes) ? decodeWideOperation(bytes) : decodeKvOperation(bytes)
}

type WideType = OperationTypeWith<{ scope: 'wide' }>

function readWideOperation(reader: ByteReader, type: WideType | undefined): WideOperation {
  switch (type) {
    case 'deleteRange': {
      const from = reader.bytes()
      const hasEnd = reader.flag()
      return { type, from, to: hasEnd ? reader.rest() : null }
    }
    case 'transaction': {
      const comparisons = readMany(reader, readComparison)
      const steps = readMany(reader, readStep)
      const otherSteps = readMany(reader, readStep)
      return { type, if: comparisons, do: apart(steps), else: apart(otherSteps) }
    }
    case 'grantLease': {
      const ttlMs = reader.u32()
      if (ttlMs < LEASE_TTL_MS_MIN || ttlMs > LEASE_TTL_MS_MAX) {
        throw new MalformedError('a lease lives for 1 second to 24 hours')
      }
      return { type, ttlMs }
    }
    case 'keepLease':
    case 'revokeLease':
      return { type, lease: reader.u64() }
    case undefined:
      throw new MalformedError('unknown operation')
  }
}

function readMany<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const count = reader.u16()
  const all: T[] = []
  for (let i = 0; i < count; i++) all.push(read(reader))
  return all
}

function writeComparison(writer: ByteWriter, comparison: Comparison): void {
  const { key, target, relation } = comparison
  writer.u8(COMPARE_TARGETS.indexOf(target)).u8(RELATIONS.indexOf(relation)).bytes(key)
  if (comparison.target === 'value') writer.bytes(comparison.operand)
  else writer.u64(comparison.operand)
}

function readComparison(reader: ByteReader): Comparison {
  const target = COMPARE_TARGETS[reader.u8()]
  const relation = RELATIONS[reader.u8()]
  if (target === undefined || relation === undefined) throw new MalformedError('unknown comparison')
  const key = reader.bytes()
  if (target === 'value') return { key, target, relation, operand: reader.bytes() }
  return { key, target, relation, operand: reader.u64() }
}

const OPERATION_STEP = 0
const WIDE_STEP = 1
const QUERY_STEP = 2

function writeStep(writer: ByteWriter, step: TransactionStep): void {
  switch (step.type) {
    case 'get':
    case 'list':
      return void writer.u8(QUERY_STEP).bytes(encodeKvQuery(step))
    case 'deleteRange':
      return void writer.u8(WIDE_STEP).bytes(encodeWideOperation(step))
    default:
      return void writer.u8(OPERATION_STEP).bytes(encodeKvOperation(step))
  }
}

function readStep(reader: ByteReader): TransactionStep {
  const kind = reader.u8()
  const bytes = reader.bytes()
  // Judged before it is decoded, or transactions inside transactions could exhaust the stack.
  const type = (kind === QUERY_STEP ? QUERY_BY_CODE : OPERATION_BY_CODE).get(bytes[0] ?? 0)
  if (type === undefined || !isStepType(type) || kind > QUERY_STEP) {
    throw new MalformedError('unknown step of a transaction')
  }
  if (kind === QUERY_STEP) return decodeKvQuery(bytes) as TransactionStep
  if (kind === WIDE_STEP) return decodeWideOperation(bytes) as TransactionStep
  const operation = decodeKvOperation(bytes)
  if (operation.condition.type !== 'none') {
    throw new MalformedError('a step of a transaction has a condition of its own')
  }
  return operation
}

/** What a request names or carries. A `bound` is a prefix or the key after which a list begins: like the ends of a range, it may be empty. */
export type Part =
  | { readonly kind: 'key' | 'bound' | 'value'; readonly bytes: Uint8Array }
  | ({ readonly kind: 'range' } & KeyRange)

/**
 * The keys, ranges, bounds and values of an operation or a query, for the limits on their sizes. A step of a transaction that is no query
 * counts as writing all its keys and ranges. A transaction has the parts of its comparisons, then those of `do` and of `else`.
 */
export function partsOf(operation: Operation | KvQuery): Part[] {
  switch (operation.type) {
    case 'deleteRange':
      return [{ kind: 'range', from: operation.from, to: operation.to }]
    case 'transaction':
      return [
        ...operation.if.flatMap(partsOfComparison),
        ...operation.do.flatMap(partsOf),
        ...operation.else.flatMap(partsOf),
      ]
    case 'grantLease':
    case 'keepLease':
    case 'revokeLease':
      return []
    default:
      return isQuery(operation) ? partsOfQuery(operation) : partsOfKvOperation(operation)
  }
}

export function partsOfKvOperation(operation: KvOperation): Part[] {
  const { key, condition } = operation
  const parts: Part[] = [{ kind: 'key', bytes: key }]
  if ('value' in operation) parts.push({ kind: 'value', bytes: operation.value })
  if (condition.type === 'value') parts.push({ kind: 'value', bytes: condition.value })
  return parts
}

export function partsOfComparison({ key, target, operand }: Comparison): Part[] {
  const parts: Part[] = [{ kind: 'key', bytes: key }]
  if (target === 'value') parts.push({ kind: 'value', bytes: operand })
  return parts
}

export function partsOfQuery(query: KvQuery): Part[] {
  switch (query.type) {
    case 'get':
      return [{ kind: 'key', bytes: query.key }]
    case 'list': {
      const { prefix, after } = query
      return (after === null ? [prefix] : [prefix, after]).map((bytes) => ({
        kind: 'bound',
        bytes,
      }))
    }
    case 'leases':
      return []
  }
}

export function isQuery(request: { readonly type: string }): request is KvQuery {
  return request.type in QUERIES
}

/** The steps, if no two of them write the same key. Otherwise "the value at this revision" would have two meanings. */
function apart(steps: readonly TransactionStep[]): readonly TransactionStep[] {
  const written: KeyRange[] = []
  for (const step of steps) {
    if (isQuery(step)) continue
    for (const part of partsOf(step)) {
      if (part.kind === 'range') written.push(part)
      if (part.kind === 'key') written.push({ from: part.bytes, to: keyAfter(part.bytes) })
    }
  }
  written.sort((a, b) => compareBytes(a.from, b.from))
  for (const [at, { to }] of written.entries()) {
    const next = written[at + 1]
    if (next !== undefined && (to === null || compareBytes(next.from, to) < 0)) {
      throw new MalformedError('a transaction writes a key twice')
    }
  }
  return steps
}

/** The lowest key behind this one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const after = new Uint8Array(key.length + 1)
  after.set(key)
  return after
}

/** All keys that begin with `prefix`. */
export function rangeOf(prefix: Uint8Array): KeyRange {
  let length = prefix.length
  while (length > 0 && prefix[length - 1] === 0xff) length--
  if (length === 0) return { from: prefix, to: null }
  // The `slice` of a Buffer would be a view.
  const to = new Uint8Array(prefix.subarray(0, length))
  to[length - 1] = (to[length - 1] as number) + 1
  return { from: prefix, to }
}

// --- encoding of answers --------------------------------------------------------------------------------------------

interface Refusable {
  readonly refused?: ResultRefusal
}

/** All that `malformed` answers: the machine could not tell which kind of answer was wanted. */
export const MALFORMED_RESULT = Uint8Array.of(RESULTS.indexOf('malformed'))

function readStatus(
  reader: ByteReader,
  known: readonly ResultStatus[] = RESULTS,
): {
  readonly status: ResultStatus
  readonly reason: Refusable
} {
  const status = RESULTS[reader.u8()]
  if (status === undefined || !known.includes(status)) throw new MalformedError('unknown result')
  return { status, reason: status === 'failed' || status === 'done' ? {} : { refused: status } }
}

export function encodeKvResult(result: KvResult): Uint8Array {
  const { succeeded, revision, existed, refused, count } = result
  if (refused === 'malformed') return MALFORMED_RESULT
  const writer = new ByteWriter(10)
    .u8(succeeded ? DONE : refused === undefined ? FAILED : RESULTS.indexOf(refused))
    .u64(revision)
    .u8(existed ? 1 : 0)
  return (count === undefined ? writer : writer.raw(bytesOfNumber(count))).finish()
}

export function decodeKvResult(bytes: Uint8Array): KvResult {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader)
  const succeeded = status === 'done'
  if (status === 'malformed')
    return { succeeded, revision: 0, existed: false, ...only(reader, reason) }
  const result = { succeeded, revision: reader.u64(), existed: reader.flag() }
  if (reader.remaining === 0) return succeeded ? result : { ...result, ...reason }
  const count = wholeNumberOf(reader.rest())
  if (count === null || !succeeded) throw new MalformedError('the answer holds no count')
  return { ...result, count }
}

function only<T>(reader: ByteReader, value: T): T {
  reader.end()
  return value
}

export function encodeRangeDeleteResult(result: RangeDeleteResult): Uint8Array {
  const { refused, revision, deleted, more } = result
  if (refused === 'malformed') return MALFORMED_RESULT
  const writer = new ByteWriter(14).u8(RESULTS.indexOf(refused ?? 'done')).u64(revision)
  return writer
    .u32(deleted)
    .u8(more ? 1 : 0)
    .finish()
}

export function decodeRangeDeleteResult(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader, UNCONDITIONAL)
  const result =
    status === 'malformed'
      ? { revision: 0, deleted: 0, more: false }
      : { revision: reader.u64(), deleted: reader.u32(), more: reader.flag() }
  return only(reader, { ...result, ...reason })
}

export function encodeTransactionResult(result: TransactionResult): Uint8Array {
  const { succeeded, refused, revision, results } = result
  if (refused === 'malformed') return MALFORMED_RESULT
  const writer = new ByteWriter(256).u8(RESULTS.indexOf(refused ?? (succeeded ? 'done' : 'failed')))
  writer.u64(revision).u16(results.length)
  for (const one of results) writer.bytes(one)
  return writer.finish()
}

/** The results are views of the input. */
export function decodeTransactionResult(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader)
  const succeeded = status === 'done'
  const result =
    status === 'malformed'
      ? { revision: 0, results: [] }
      : { revision: reader.u64(), results: readMany(reader, (each) => each.bytes()) }
  return only(reader, { succeeded, ...result, ...reason })
}

export function encodeLeaseResult({ refused, lease, ttlMs }: LeaseResult): Uint8Array {
  if (refused === 'malformed') return MALFORMED_RESULT
  return new ByteWriter(13)
    .u8(RESULTS.indexOf(refused ?? 'done'))
    .u64(lease)
    .u32(ttlMs)
    .finish()
}

export function decodeLeaseResult(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader, UNCONDITIONAL)
  const result =
    status === 'malformed' ? { lease: 0, ttlMs: 0 } : { lease: reader.u64(), ttlMs: reader.u32() }
  return only(reader, { ...result, ...reason })
}

// --- encoding of queries, items and events --------------------------------------------------------------------------

export function encodeKvQuery(query: KvQuery): Uint8Array {
  const writer = new ByteWriter()
  writeKvQuery(writer, query)
  return writer.finish()
}

export function writeKvQuery(writer: ByteWriter, query: KvQuery): ByteWriter {
  switch (query.type) {
    case 'get':
      return writer.u8(QUERIES.get.code).raw(query.key)
    case 'list':
      writer.u8(QUERIES.list.code).bytes(query.prefix)
      writer.u8(query.after === null ? 0 : 1)
      if (query.after !== null) writer.bytes(query.after)
      return writer.u32(query.limit).u8(query.keysOnly ? 1 : 0)
    case 'leases':
      return writer.u8(QUERIES.leases.code).u64(query.after).u32(query.limit)
  }
}

/** Keys are views of the input. Throws MalformedError. */
export function decodeKvQuery(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const code = reader.u8()
  const type = QUERY_BY_CODE.get(code)
  if (type === 'get') return { type: 'get', key: reader.rest() } as const
  if (type === 'leases') {
    // Those with a higher id than `after`.
    return only(reader, { type: 'leases', after: reader.u64(), limit: readLimit(reader) } as const)
  }
  if (type !== 'list') throw new MalformedError(`unknown query ${code}`)
  const prefix = reader.bytes()
  /** Exclusive lower bound, or null. */
  const after = reader.flag() ? reader.bytes() : null
  /** The machine may return fewer to bound the size of an answer, and then says `more`. */
  const limit = readLimit(reader)
  return only(reader, { type: 'list', prefix, after, limit, keysOnly: reader.flag() } as const)
}

function readLimit(reader: ByteReader): number {
  const limit = reader.u32()
  if (limit < 1) throw new MalformedError('a list needs a limit of at least 1')
  return limit
}

/** What an item takes besides its key, its media type and its value. */
export const ITEM_HEADER_BYTES = 4 * 8 + 1 + 4 + 4

/**
 * An item has one encoding, in memory, in snapshots, in the history and on its way to clients:
 *   u64 revision, u64 createRevision, u64 version, u64 lease, u8 length of the media type, u32 length of the key, u32 length of the value,
 *   key, media type, value
 */
export function writeItem(writer: ByteWriter, item: KvItem): void {
  const { key, value, mediaType } = item
  writer.u64(item.revision).u64(item.createRevision).u64(item.version).u64(item.lease)
  writer.u8(mediaType.length).u32(key.length).u32(value.length).raw(key)
  if (mediaType !== '') writeAscii(writer, mediaType)
  writer.raw(value)
}

/** Reads what `writeItem` wrote. Key and value are views. */
export function itemFrom(reader: ByteReader): KvItem {
  const revision = reader.u64()
  const createRevision = reader.u64()
  const version = reader.u64()
  const lease = reader.u64()
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  const key = reader.raw(keyBytes)
  const mediaType = readAscii(reader, mediaBytes)
  const value = reader.raw(valueBytes)
  return { key, value, revision, createRevision, version, lease, mediaType }
}

/** Passes over what `itemFrom` would read, with the same checks, and makes no views. */
export function skipItem(reader: ByteReader): Pick<KvItem, 'revision' | 'version'> {
  const revision = reader.u64()
  reader.u64()
  const version = reader.u64()
  reader.u64()
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  reader.skip(keyBytes)
  readAscii(reader, mediaBytes)
  reader.skip(valueBytes)
  return { revision, version }
}

/** The answer to `get`: the item, or null when the key is absent. */
export function encodeKvGot(item: KvItem | null): Uint8Array {
  if (item === null) return new Uint8Array([0])
  const writer = new ByteWriter(1 + ITEM_HEADER_BYTES + item.key.length + item.value.length).u8(1)
  writeItem(writer, item)
  return writer.finish()
}

export function decodeKvGot(bytes: Uint8Array): KvItem | null {
  const reader = new ByteReader(bytes)
  return only(reader, reader.flag() ? itemFrom(reader) : null)
}

export function encodeKvList(list: KvList): Uint8Array {
  const writer = new ByteWriter(256).u8(list.more ? 1 : 0).u32(list.items.length)
  for (const item of list.items) writeItem(writer, item)
  return writer.finish()
}

export function decodeKvList(bytes: Uint8Array): KvList {
  const reader = new ByteReader(bytes)
  const more = reader.flag()
  const count = reader.u32()
  const items: KvItem[] = []
  for (let i = 0; i < count; i++) items.push(itemFrom(reader))
  return only(reader, { items, more })
}

export function encodeLeaseList({ leases, more }: LeaseList): Uint8Array {
  const writer = new ByteWriter(256).u8(more ? 1 : 0).u32(leases.length)
  for (const { lease, ttlMs, remainingMs, keys } of leases) {
    writer.u64(lease).u32(ttlMs).u32(remainingMs).u32(keys)
  }
  return writer.finish()
}

export function decodeLeaseList(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const more = reader.flag()
  const count = reader.u32()
  const leases: LeaseInfo[] = []
  for (let i = 0; i < count; i++) {
    const [lease, ttlMs] = [reader.u64(), reader.u32()]
    leases.push({ lease, ttlMs, remainingMs: reader.u32(), keys: reader.u32() })
  }
  return only(reader, { leases, more })
}

/** u8 type, item, and the previous item, if any. The history holds events in this form. */
export function encodeKvEvent({ type, item, previous }: KvEvent): Uint8Array {
  const writer = new ByteWriter(256)
  writeEventHead(writer, type)
  writeItem(writer, item)
  if (previous !== null) writeItem(writer, previous)
  return writer.finish()
}

/** What stands before the item. Returns where the item begins. */
export function writeEventHead(writer: ByteWriter, type: KvEvent['type']): number {
  return writer.u8(EVENT_TYPES.indexOf(type)).length
}

/** Keys and values are views of the input. */
export function decodeKvEvent(bytes: Uint8Array): KvEvent {
  const reader = new ByteReader(bytes)
  const type = eventTypeFrom(reader)
  const item = itemFrom(reader)
  return only(reader, { type, item, previous: reader.remaining === 0 ? null : itemFrom(reader) })
}

export function eventTypeFrom(reader: ByteReader): KvEvent['type'] {
  const type = EVENT_TYPES[reader.u8()]
  if (type === undefined) throw new MalformedError('unknown event')
  return type
}

/** What decides which watches get an encoded event. `alone` is the event without the previous item. All are views. */
export function glanceAtKvEvent(event: Uint8Array): {
  readonly revision: number
  readonly key: Uint8Array
  readonly alone: Uint8Array
} {
  const reader = new ByteReader(event)
  reader.u8()
  const revision = reader.u64()
  reader.raw(3 * 8)
  const mediaBytes = reader.u8()
  const keyBytes = reader.u32()
  const valueBytes = reader.u32()
  const key = reader.raw(keyBytes)
  const bytes = 1 + ITEM_HEADER_BYTES + keyBytes + mediaBytes + valueBytes
  return { revision, key, alone: event.subarray(0, bytes) }
}

/** The feature level from which every member knows the operation; 1 when it is malformed, which changes nothing anywhere. */
export function levelOfKvOperation(operation: Uint8Array): number {
  const level = rowOfCode(operation[0])?.level ?? 1
  if (operation[0] !== OPERATIONS.transaction.code) return level
  if (STEP_TYPES.every((type) => levelOfStep(type) <= level)) return level
  const decoded = orNull(() => decodeWideOperation(operation))
  if (decoded?.type !== 'transaction') return level
  const steps = [...decoded.do, ...decoded.else]
  return steps.reduce((most, { type }) => Math.max(most, levelOfStep(type)), level)
}

/** Whether an operation must find the present log time: a `time` entry goes in front of it. */
export function needsLogTime(operation: Uint8Array): boolean {
  return rowOfCode(operation[0])?.needsTime === true
}

/** Whether `decodeWideOperation` reads it, and not `decodeKvOperation`. */
export function hasWideCode(operation: Uint8Array): boolean {
  return rowOfCode(operation[0])?.scope === 'wide'
}

/** Whether an operation with this code may take long for its size. */
export function mayTakeLong(code: number): boolean {
  return code === OPERATIONS.append.code || rowOfCode(code)?.scope === 'wide'
}

/** As its row says, but a key that belongs to a lease is dense. The operations of other state machines are plain. */
export function growthOfOperation(operation: Uint8Array): Growth {
  const row = rowOfCode(operation[0])
  if (row?.scope === 'key' && ((operation[1] ?? 0) & HAS_LEASE) !== 0) return 'dense'
  return row?.growth ?? 'plain'
}
