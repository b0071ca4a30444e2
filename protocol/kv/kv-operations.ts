/**
 * The operations on a single key and their result, with their encodings. Integers are big-endian;
 * `bytes` is `u32 length` and the bytes. Pure.
 *
 *   u8 code, u8 condition and attribute flags, the condition's operand, the attributes, bytes = key, rest = value
 */
import { ByteReader, ByteWriter, MalformedError, unknownCode } from '../bytes.ts'
import { OBJECTS_CODE } from '../objects.ts'
import { bytesOfNumber, wholeNumberOf } from './counters.ts'
import { ttlMistake } from './expiry.ts'
import { isMediaType, MEDIA_TYPE_BYTES_MAX, readAscii, writeAscii } from './items.ts'
import type { Part } from './keys.ts'
import {
  ETCD_CODE,
  type Growth,
  OPERATIONS,
  type OperationTypeWith,
  rowOfCode,
  typesOfScope,
} from './operation-table.ts'
import { MALFORMED_RESULT, only, RESULTS, type ResultRefusal, readStatus } from './results.ts'

/** What must hold for a write to take effect. Revisions count from 1. */
export type Condition = Readonly<ReturnType<typeof readCondition>>

type KeyType = OperationTypeWith<{ scope: 'key' }>

export const KV_OPERATION_TYPES = typesOfScope('key')
const KV_TYPE_BY_CODE = new Map<number, KvOperation['type']>(
  KV_OPERATION_TYPES.map((type) => [OPERATIONS[type].code, type]),
)

/**
 * The metadata that a put sets besides the value. A put clears the attributes that it omits; other
 * operations leave them as they are.
 */
export interface Attributes {
  /** The key is deleted when this lease ends. */
  readonly lease?: number
  /** The key is deleted after this time. It cannot be combined with `lease`. */
  readonly ttlMs?: number
  /** The `Content-Type` of the value. */
  readonly mediaType?: string
}

/** An operation on a single key. */
export type KvOperation = {
  [Type in KeyType]: {
    readonly type: Type
    readonly key: Uint8Array
    readonly condition: Condition
  } & ((typeof OPERATIONS)[Type]['hasValue'] extends true
    ? { readonly value: Uint8Array }
    : unknown) &
    (Type extends 'put' ? Attributes : unknown)
}[KeyType]

/**
 * The result of an operation on a single key. If `succeeded` is false, nothing changed, because the
 * condition failed or for the reason in `refused`, and `revision` is the key's current revision (0
 * if absent). Otherwise `revision` is that of this write, or 0 when there was nothing to delete.
 * `existed` tells whether the key existed before.
 */
export interface KvResult {
  readonly succeeded: boolean
  readonly revision: number
  readonly existed: boolean
  readonly refused?: ResultRefusal
  /** The new value of a counter, after an increment. */
  readonly count?: number
}

const CONDITIONS = ['none', 'value', 'revision', 'absent', 'exists'] as const
const NO_CONDITION = { type: 'none' } as const
const CONDITION_BITS = 0x0f
const HAS_LEASE = 0x10
const HAS_MEDIA_TYPE = 0x20
const HAS_TTL = 0x40
const KNOWN_BITS = CONDITION_BITS | HAS_LEASE | HAS_MEDIA_TYPE | HAS_TTL

const FAILED = 0
const DONE = 1

export function partsOfKvOperation(operation: KvOperation): Part[] {
  const { key, condition } = operation
  const parts: Part[] = [{ kind: 'key', bytes: key }]
  if ('value' in operation) parts.push({ kind: 'value', bytes: operation.value })
  if (condition.type === 'value') parts.push({ kind: 'value', bytes: condition.value })
  return parts
}

export function encodeKvOperation(operation: KvOperation): Uint8Array {
  const writer = new ByteWriter(64 + operation.key.length)
  writeKvOperation(writer, operation)
  return writer.finish()
}

export function writeKvOperation(writer: ByteWriter, operation: KvOperation): void {
  const { condition } = operation
  const { lease = 0, mediaType = '', ttlMs } = operation as Attributes
  writer.u8(OPERATIONS[operation.type].code)
  const attributes = (lease > 0 ? HAS_LEASE : 0) | (mediaType !== '' ? HAS_MEDIA_TYPE : 0)
  writer.u8(CONDITIONS.indexOf(condition.type) | attributes | (ttlMs === undefined ? 0 : HAS_TTL))
  if (condition.type === 'value') writer.bytes(condition.value)
  if (condition.type === 'revision') writer.u64(condition.revision)
  if (lease > 0) writer.u64(lease)
  if (mediaType !== '') {
    if (!isMediaType(mediaType)) {
      throw new MalformedError(
        `a media type must be printable ASCII of at most ${MEDIA_TYPE_BYTES_MAX} characters`,
      )
    }
    writeAscii(writer.u8(mediaType.length), mediaType)
  }
  if (ttlMs !== undefined) writer.u64(ttlMs)
  writer.bytes(operation.key)
  if ('value' in operation) writer.raw(operation.value)
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeKvOperation(bytes: Uint8Array, start = 0): KvOperation {
  return kvOperationFrom(new ByteReader(bytes, start))
}

/** Like `decodeKvOperation`, for the remaining bytes of a reader. */
export function kvOperationFrom(reader: ByteReader): KvOperation {
  const code = reader.u8()
  const type = KV_TYPE_BY_CODE.get(code)
  if (type === undefined) throw unknownCode('operation', code)
  const flags = reader.u8()
  const condition = readCondition(reader, flags & CONDITION_BITS)
  const attributes = flags > CONDITION_BITS ? readAttributes(reader, type, flags) : undefined
  const key = reader.bytes()
  if (!OPERATIONS[type].hasValue) {
    reader.end()
    return { type, key, condition } as KvOperation
  }
  const value = reader.rest()
  if (type === 'increment' && wholeNumberOf(value) === null) {
    throw new MalformedError('the amount of an increment must be a safe integer in decimal digits')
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
      throw unknownCode('condition of a write')
  }
}

function readAttributes(reader: ByteReader, type: string, flags: number): Attributes {
  if (type !== 'put' || (flags & ~KNOWN_BITS) !== 0) {
    throw new MalformedError(
      'only a put may have attributes, and only a lease, a TTL and a media type',
    )
  }
  const lease = (flags & HAS_LEASE) === 0 ? null : reader.u64()
  const mediaType = (flags & HAS_MEDIA_TYPE) === 0 ? null : readAscii(reader, reader.u8())
  if (lease === 0 || mediaType === '')
    throw new MalformedError(
      'in an encoded put, a lease must not be 0 and a media type must not be empty: leave them out instead',
    )
  const attributes = { ...(lease !== null && { lease }), ...(mediaType !== null && { mediaType }) }
  if ((flags & HAS_TTL) === 0) return attributes
  const ttlMs = reader.u64()
  const mistake = ttlMistake(ttlMs, attributes.lease)
  if (mistake !== null) throw new MalformedError(mistake)
  return { ...attributes, ttlMs }
}

/** Whether the encoded operation that begins at `at` is a put with `ttlMs`. */
export function isPutWithTtl(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === OPERATIONS.put.code && ((bytes[at + 1] ?? 0) & HAS_TTL) !== 0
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
  if (count === null || !succeeded)
    throw new MalformedError(
      "the node's result of a write has trailing bytes that are not the value of a counter",
    )
  return { ...result, count }
}

/**
 * Returns the operation's growth class, which bounds what each of its bytes can add to the state
 * (GROWTH_PER_BYTE in operation-table.ts). The operation table gives the class, with four
 * exceptions. A put with a lease or TTL, an etcd request and a change of the catalog of files are
 * `dense`, and an unknown code is `plain`.
 */
export function growthOfOperation(operation: Uint8Array, start = 0): Growth {
  const code = operation[start]
  const row = rowOfCode(code)
  if (row?.scope === 'key' && ((operation[start + 1] ?? 0) & (HAS_LEASE | HAS_TTL)) !== 0)
    return 'dense'
  return row?.growth ?? (code === ETCD_CODE || code === OBJECTS_CODE ? 'dense' : 'plain')
}
