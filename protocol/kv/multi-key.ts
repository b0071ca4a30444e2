/**
 * The operations on several keys or none: for each its type, its encoding and its result. An
 * operation begins with its code (operation-table.ts). A transaction embeds single-key operations
 * and queries, so the functions that handle both single-key and multi-key operations are here too.
 * Pure.
 */

import {
  ByteReader,
  ByteWriter,
  compareBytes,
  equalBytes,
  MalformedError,
  orNull,
  unknownCode,
} from '../bytes.ts'
import { KEY_TTL_LEVEL } from '../levels.ts'
import { type ClaimOperation, checkedQueue, LEASE_DIGITS_MAX } from './claims.ts'
import {
  type Comparison,
  partsOfComparison,
  readComparison,
  skipComparison,
  writeComparison,
} from './comparisons.ts'
import { type KeyRange, keyAfter, type Part } from './keys.ts'
import {
  decodeKvOperation,
  isPutWithTtl,
  type KvOperation,
  kvOperationFrom,
  partsOfKvOperation,
  writeKvOperation,
} from './kv-operations.ts'
import {
  hasMultiKeyCode,
  isStepType,
  levelOfStep,
  OPERATION_BY_CODE,
  OPERATIONS,
  type OperationTypeWith,
  QUERY_BY_CODE,
  rowOfCode,
  STEP_TYPES,
  type StepType,
} from './operation-table.ts'
import { decodeKvQuery, encodeKvQuery, isQuery, type KvQuery, partsOfQuery } from './queries.ts'
import { MALFORMED_RESULT, only, RESULTS, readStatus, UNCONDITIONAL } from './results.ts'

const NOTHING = new Uint8Array(0)

export interface RangeDelete extends KeyRange {
  readonly type: 'deleteRange'
}

/** One step of a transaction. Operations carry no condition of their own here. */
export type TransactionStep = Extract<Operation | KvQuery, { readonly type: StepType }>

/**
 * Runs the steps of `do` if all comparisons in `if` hold, and those of `else` otherwise. The branch
 * is applied atomically, at one revision. Its queries see the state before the transaction, even if
 * they follow a write. A branch that writes one key twice is malformed.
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

export type MultiKeyOperation = RangeDelete | Transaction | LeaseOperation | ClaimOperation

export type Operation = KvOperation | MultiKeyOperation

type MultiKeyType = OperationTypeWith<{ scope: 'wide' }>

export const LEASE_TTL_MS_MIN = 1000
export const LEASE_TTL_MS_MAX = 24 * 60 * 60 * 1000
/** The default lease TTL of locks, elections and runs of `once`. */
export const LEASE_MS_DEFAULT = 10_000

/**
 * The keys, ranges, bounds and values of an operation or a query, for the limits on their sizes.
 * The function `apart` below also uses them to find overlapping writes. A transaction lists those
 * of its comparisons, then of `do` and of `else`. A claim lists a placeholder key of the greatest
 * possible length.
 */
export function partsOf(operation: Operation | KvQuery): Part[] {
  switch (operation.type) {
    case 'deleteRange':
      return [{ kind: 'range', from: operation.from, to: operation.to }]
    case 'transaction': {
      // These are loops, because flatMap takes 6% of a leader's CPU time under a load of
      // transactions.
      const parts: Part[] = []
      for (const comparison of operation.if) parts.push(...partsOfComparison(comparison))
      for (const step of operation.do) parts.push(...partsOf(step))
      for (const step of operation.else) parts.push(...partsOf(step))
      return parts
    }
    case 'grantLease':
    case 'keepLease':
    case 'revokeLease':
      return []
    case 'claim': {
      const longestKey = new Uint8Array(operation.queue.length + LEASE_DIGITS_MAX)
      return [
        { kind: 'key', bytes: longestKey },
        { kind: 'value', bytes: operation.value },
      ]
    }
    default:
      return isQuery(operation) ? partsOfQuery(operation) : partsOfKvOperation(operation)
  }
}

export function encodeMultiKeyOperation(operation: MultiKeyOperation): Uint8Array {
  return writeMultiKeyOperation(new ByteWriter(256), operation).finish()
}

export function writeMultiKeyOperation(
  writer: ByteWriter,
  operation: MultiKeyOperation,
): ByteWriter {
  writer.u8(OPERATIONS[operation.type].code)
  switch (operation.type) {
    case 'deleteRange':
      writer.bytes(operation.from).u8(operation.to === null ? 0 : 1)
      return writer.raw(operation.to ?? NOTHING)
    case 'transaction':
      writer.u16(operation.if.length)
      for (const comparison of operation.if) writeComparison(writer, comparison)
      for (const steps of [operation.do, operation.else]) {
        writer.u16(steps.length)
        for (const step of steps) writeStep(writer, step)
      }
      return writer
    case 'grantLease':
      return writer.u32(operation.ttlMs)
    case 'keepLease':
    case 'revokeLease':
      return writer.u64(operation.lease)
    case 'claim':
      writer.u32(operation.ttlMs).u32(operation.places)
      return writer.bytes(operation.queue).raw(operation.value)
  }
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeMultiKeyOperation(bytes: Uint8Array): MultiKeyOperation {
  const reader = new ByteReader(bytes)
  const code = reader.u8()
  const type = hasMultiKeyCode(bytes) ? OPERATION_BY_CODE.get(code) : undefined
  const operation = readMultiKeyOperation(reader, type as MultiKeyType | undefined)
  reader.end()
  return operation
}

/**
 * Decodes a single-key or multi-key operation. Keys and values are views of the input. Throws
 * MalformedError.
 */
export function decodeOperation(bytes: Uint8Array): Operation {
  return hasMultiKeyCode(bytes) ? decodeMultiKeyOperation(bytes) : decodeKvOperation(bytes)
}

function readMultiKeyOperation(
  reader: ByteReader,
  type: MultiKeyType | undefined,
): MultiKeyOperation {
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
    case 'grantLease':
      return { type, ttlMs: readLeaseTime(reader) }
    case 'keepLease':
    case 'revokeLease':
      return { type, lease: reader.u64() }
    case 'claim': {
      const ttlMs = readLeaseTime(reader)
      const places = reader.u32()
      return { type, ttlMs, places, queue: checkedQueue(reader.bytes()), value: reader.rest() }
    }
    case undefined:
      throw unknownCode('operation')
  }
}

function readLeaseTime(reader: ByteReader): number {
  const ttlMs = reader.u32()
  if (ttlMs >= LEASE_TTL_MS_MIN && ttlMs <= LEASE_TTL_MS_MAX) return ttlMs
  throw new MalformedError(`the TTL of a lease must be 1 second to 24 hours, but is ${ttlMs} ms`)
}

/**
 * Returns the highest feature level that the operation's code, a TTL in it, or one of its steps
 * needs. An unknown code counts as level 1, and the step levels of a malformed transaction are
 * ignored. That is safe, because an unknown or malformed operation never changes the state.
 */
export function levelOfKvOperation(operation: Uint8Array): number {
  const level = Math.max(rowOfCode(operation[0])?.level ?? 1, hasTtl(operation) ? KEY_TTL_LEVEL : 1)
  if (operation[0] !== OPERATIONS.transaction.code) return level
  if (STEP_TYPES.every((type) => levelOfStep(type) <= level)) return level
  const decoded = orNull(() => decodeMultiKeyOperation(operation))
  if (decoded?.type !== 'transaction') return level
  const steps = [...decoded.do, ...decoded.else]
  return steps.reduce((most, { type }) => Math.max(most, levelOfStep(type)), level)
}

/**
 * Whether the operation depends on the current log time, so that a `time` entry must precede it in
 * the log.
 */
export function needsLogTime(operation: Uint8Array): boolean {
  return rowOfCode(operation[0])?.needsTime === true || hasTtl(operation)
}

/** Whether the operation is a put with `ttlMs`, or a transaction with one. */
function hasTtl(operation: Uint8Array): boolean {
  if (operation[0] !== OPERATIONS.transaction.code) return isPutWithTtl(operation, 0)
  return someStep(operation, 0, (at) => at !== null && isPutWithTtl(operation, at))
}

/**
 * Whether `test` holds for a step of the encoded transaction that begins at `start`. It gets the
 * offset of a single-key operation, and null for any other step. This runs for every transaction,
 * so it decodes nothing. The scan ends where the bytes are truncated.
 */
export function someStep(
  bytes: Uint8Array,
  start: number,
  test: (operationAt: number | null) => boolean,
): boolean {
  const reader = new ByteReader(bytes, start)
  const isInBranch = (): boolean => {
    for (let left = reader.u16(); left > 0; left--) {
      const kind = reader.u8()
      const length = reader.u32()
      if (test(kind === OPERATION_STEP ? reader.at : null)) return true
      reader.skip(length)
    }
    return false
  }
  const isFound = orNull(() => {
    reader.u8()
    for (let left = reader.u16(); left > 0; left--) skipComparison(reader)
    return isInBranch() || isInBranch()
  })
  return isFound === true
}

// --- the steps of a transaction ------------------------------------------------------------------

function readMany<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const count = reader.u16()
  const all: T[] = []
  for (let i = 0; i < count; i++) all.push(read(reader))
  return all
}

const OPERATION_STEP = 0
const MULTI_KEY_STEP = 1
const QUERY_STEP = 2
const PAIRED_STEPS_MAX = 6

function writeStep(writer: ByteWriter, step: TransactionStep): void {
  switch (step.type) {
    case 'get':
    case 'list':
      return void writer.u8(QUERY_STEP).bytes(encodeKvQuery(step))
    case 'deleteRange':
      return void writer.u8(MULTI_KEY_STEP).bytes(encodeMultiKeyOperation(step))
    default: {
      const start = writer.u8(OPERATION_STEP).u32(0).length
      writeKvOperation(writer, step)
      writer.patchU32(start - 4, writer.length - start)
    }
  }
}

function readStep(reader: ByteReader): TransactionStep {
  const kind = reader.u8()
  const step = reader.part()
  // The type is checked before the step is decoded, or nested transactions could overflow the
  // stack.
  const type = (kind === QUERY_STEP ? QUERY_BY_CODE : OPERATION_BY_CODE).get(step.peek())
  if (type === undefined || !isStepType(type) || kind > QUERY_STEP) {
    throw new MalformedError(
      'unknown step of a transaction: its code is neither an operation nor a query that a transaction may have',
    )
  }
  if (kind === QUERY_STEP) return decodeKvQuery(step.rest()) as TransactionStep
  if (kind === MULTI_KEY_STEP) return decodeMultiKeyOperation(step.rest()) as TransactionStep
  const operation = kvOperationFrom(step)
  if (operation.condition.type !== 'none') {
    throw new MalformedError(
      "a step of a transaction must not have a condition of its own: put it among the transaction's comparisons",
    )
  }
  return operation
}

/**
 * Returns the steps, or throws when two of them write the same key. "The value at this revision"
 * would then be ambiguous.
 */
function apart(steps: readonly TransactionStep[]): readonly TransactionStep[] {
  if (areFewAndApart(steps)) return steps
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
      throw new MalformedError(
        'a transaction writes a key twice; each key may be written or deleted by only one step of a branch',
      )
    }
  }
  return steps
}

/**
 * The fast path of `apart` for a few single-key writes, where comparing each pair of keys is
 * cheaper than sorting ranges. False means only that the full check must decide.
 */
function areFewAndApart(steps: readonly TransactionStep[]): boolean {
  if (steps.length > PAIRED_STEPS_MAX) return false
  for (let at = 0; at < steps.length; at++) {
    const step = steps[at] as TransactionStep
    if (!('condition' in step)) return false
    for (let before = 0; before < at; before++) {
      if (equalBytes(step.key, (steps[before] as KvOperation).key)) return false
    }
  }
  return true
}

// --- results -------------------------------------------------------------------------------------

/**
 * `revision` is 0 when there was nothing to delete. `more` is true when keys remain in the range,
 * because one command deletes at most DELETED_KEYS_MAX keys.
 */
export type RangeDeleteResult = Readonly<ReturnType<typeof decodeRangeDeleteResult>>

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

/**
 * `results` has the encoded answers of the steps that ran, in order. `revision` is 0 when none of
 * them changed anything.
 */
export type TransactionResult = Readonly<ReturnType<typeof decodeTransactionResult>>

export function encodeTransactionResult(result: TransactionResult): Uint8Array {
  const { succeeded, refused, revision, results } = result
  if (refused === 'malformed') return MALFORMED_RESULT
  const writer = new ByteWriter(results.reduce((sum, one) => sum + 4 + one.length, 1 + 8 + 2))
  writer.u8(RESULTS.indexOf(refused ?? (succeeded ? 'done' : 'failed')))
  writer.u64(revision).u16(results.length)
  for (const one of results) writer.bytes(one)
  return writer.finish()
}

/** The results are views of the input. */
export function decodeTransactionResult(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader)
  const succeeded = status === 'done'
  const revision = status === 'malformed' ? 0 : reader.u64()
  const results = status === 'malformed' ? [] : readMany(reader, (each) => each.bytes())
  return only(reader, { succeeded, revision, results, ...reason })
}

/** `ttlMs` is the remaining time in log time, and 0 for a revoked lease. */
export type LeaseResult = Readonly<ReturnType<typeof decodeLeaseResult>>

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
