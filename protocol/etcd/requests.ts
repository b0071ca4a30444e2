/**
 * The encoding of etcd's requests: u8 ETCD_CODE, u8 kind, the fields. The same bytes serve as an
 * operation in the log and as a query. Only a node's own front end makes them, so they have no row
 * in the operation table and WebSocket clients cannot send them. Pure.
 */
import {
  ByteReader,
  type ByteWriter,
  encodeBriefly,
  MalformedError,
  namesByCode,
  unknownCode,
} from '../bytes.ts'
import { type KeyRange, keyAfter } from '../kv/keys.ts'
import { ETCD_CODE } from '../kv/operation-table.ts'
import type { Compare, KvRequest, RangeRequest, Span, TxnRequest } from './messages.ts'

/** The maximum nesting depth of transactions. */
export const TXN_DEPTH_MAX = 128
/** The bounds of a lease's TTL in seconds, as in etcd. */
export const LEASE_SECONDS = { min: 2, max: 9e9 } as const

export type LeaseRequest =
  | { readonly type: 'grant'; readonly id: bigint; readonly ttl: number }
  | { readonly type: 'revoke' | 'keepAlive'; readonly id: bigint }
  | { readonly type: 'timeToLive'; readonly id: bigint; readonly keys: boolean }
  | { readonly type: 'leases' }

export type EtcdRequest =
  | KvRequest
  | LeaseRequest
  | { readonly type: 'compact'; readonly revision: number }
  | { readonly type: 'revisions' }

const KINDS = {
  range: { code: 1 },
  put: { code: 2 },
  deleteRange: { code: 3 },
  txn: { code: 4 },
  compact: { code: 5 },
  revisions: { code: 6 },
  grant: { code: 7 },
  revoke: { code: 8 },
  keepAlive: { code: 9 },
  timeToLive: { code: 10 },
  leases: { code: 11 },
} as const satisfies Record<EtcdRequest['type'], unknown>
const KIND_BY_CODE = namesByCode(KINDS)

export function rangeOfSpan({ key, rangeEnd }: Span): KeyRange {
  if (rangeEnd.length === 0) return { from: key, to: keyAfter(key) }
  return { from: key, to: rangeEnd.length === 1 && rangeEnd[0] === 0 ? null : rangeEnd }
}

/** Whether the request changes nothing, whichever branches of a transaction run. */
export function isReadOnly(request: EtcdRequest): boolean {
  const { type } = request
  if (type === 'txn') return request.success.every(isReadOnly) && request.failure.every(isReadOnly)
  return type === 'range' || type === 'revisions' || type === 'timeToLive' || type === 'leases'
}

/** The second byte of an encoded revocation of a lease. */
export const REVOKE_CODE = KINDS.revoke.code

/** Whether an encoded request starts a lease's TTL, which a grant and a keep-alive do. */
export function beginsLeaseTime(request: Uint8Array): boolean {
  return request[1] === KINDS.grant.code || request[1] === KINDS.keepAlive.code
}

/**
 * Returns the offset of the first key of the encoded request that begins at `start`, or 0 if its
 * kind has no key. The key's u32 length precedes it. For a transaction this is the key of the first
 * comparison, so the result is meaningless if it has none.
 */
export function firstKeyAt(request: Uint8Array, start: number): number {
  const code = request[start + 1]
  if (code === KINDS.txn.code) return start + 1 + 1 + 4 + 4
  const hasKey =
    code === KINDS.range.code || code === KINDS.put.code || code === KINDS.deleteRange.code
  return hasKey ? start + 1 + 1 + 4 : 0
}

/** Do not keep the result: it is a view that retains a larger shared buffer (`encodeBriefly`). */
export function encodeEtcdRequest(request: EtcdRequest): Uint8Array {
  return encodeBriefly((writer) => writeRequest(writer.u8(ETCD_CODE), request), request)
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeEtcdRequest(bytes: Uint8Array): EtcdRequest {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== ETCD_CODE)
    throw new MalformedError(
      `a node has encoded an etcd request wrongly, so report this as a bug: it must begin with the byte ${ETCD_CODE}`,
    )
  const request = readRequest(reader)
  reader.end()
  return request
}

/** The bytes to reserve for the other fields of a put, and for the rest of a usual transaction. */
const AFTER_PUT_BYTES = 256

function writeRequest(writer: ByteWriter, request: EtcdRequest): unknown {
  writer.u8(KINDS[request.type].code)
  switch (request.type) {
    case 'range':
      return writeRange(writer, request)
    case 'put':
      writer.expect(request.key.length + request.value.length + AFTER_PUT_BYTES)
      writeInt64(writer.bytes(request.key).bytes(request.value), request.lease)
      return writer.u8(+request.prevKv).u8(+request.ignoreValue).u8(+request.ignoreLease)
    case 'deleteRange':
      return writer.bytes(request.key).bytes(request.rangeEnd).u8(+request.prevKv)
    case 'txn':
      return writeTxn(writer, request)
    case 'compact':
      return writeInteger(writer, request.revision)
    case 'grant':
      return writeInt64(writer, request.id).u64(request.ttl)
    case 'revoke':
    case 'keepAlive':
      return writeInt64(writer, request.id)
    case 'timeToLive':
      return writeInt64(writer, request.id).u8(+request.keys)
    case 'leases':
    case 'revisions':
      return writer
  }
}

function readRequest(reader: ByteReader): EtcdRequest {
  const type = KIND_BY_CODE.get(reader.u8())
  switch (type) {
    case 'compact':
      return { type, revision: readInteger(reader) }
    case 'grant': {
      const id = readInt64(reader)
      const ttl = reader.u64()
      if (ttl >= LEASE_SECONDS.min && ttl <= LEASE_SECONDS.max) return { type, id, ttl }
      throw new MalformedError(
        `the TTL of a lease must be ${LEASE_SECONDS.min} to ${LEASE_SECONDS.max} seconds, but is ${ttl}`,
      )
    }
    case 'revoke':
    case 'keepAlive':
      return { type, id: readInt64(reader) }
    case 'timeToLive':
      return { type, id: readInt64(reader), keys: reader.flag() }
    case 'leases':
    case 'revisions':
      return { type }
    default:
      return readKvRequest(reader, type, 1)
  }
}

function readKvRequest(reader: ByteReader, type: string | undefined, depth: number): KvRequest {
  switch (type) {
    case 'range':
      return readRange(reader)
    case 'put':
      return {
        type,
        key: readKey(reader),
        value: reader.bytes(),
        lease: readInt64(reader),
        prevKv: reader.flag(),
        ignoreValue: reader.flag(),
        ignoreLease: reader.flag(),
      }
    case 'deleteRange':
      return { type, key: readKey(reader), rangeEnd: reader.bytes(), prevKv: reader.flag() }
    case 'txn': {
      if (depth > TXN_DEPTH_MAX)
        throw new MalformedError(
          `transactions are nested too deeply: the limit is ${TXN_DEPTH_MAX} levels`,
        )
      const readStep = (): KvRequest =>
        readKvRequest(reader, KIND_BY_CODE.get(reader.u8()), depth + 1)
      const compare = readList(reader, readCompare)
      const success = readList(reader, readStep)
      return { type, compare, success, failure: readList(reader, readStep) }
    }
    default:
      throw unknownCode('type of etcd request')
  }
}

function writeRange(writer: ByteWriter, request: RangeRequest): void {
  writer.bytes(request.key).bytes(request.rangeEnd).u8(request.sortOrder).u8(request.sortTarget)
  writer.u8(+request.serializable).u8(+request.keysOnly).u8(+request.countOnly)
  writeInteger(writer, request.limit)
  writeInteger(writer, request.revision)
  writeInteger(writer, request.minModRevision)
  writeInteger(writer, request.maxModRevision)
  writeInteger(writer, request.minCreateRevision)
  writeInteger(writer, request.maxCreateRevision)
}

function readRange(reader: ByteReader): RangeRequest {
  return {
    type: 'range',
    key: readKey(reader),
    rangeEnd: reader.bytes(),
    sortOrder: readBelow(reader, 3),
    sortTarget: readBelow(reader, 5),
    serializable: reader.flag(),
    keysOnly: reader.flag(),
    countOnly: reader.flag(),
    limit: readInteger(reader),
    revision: readInteger(reader),
    minModRevision: readInteger(reader),
    maxModRevision: readInteger(reader),
    minCreateRevision: readInteger(reader),
    maxCreateRevision: readInteger(reader),
  }
}

function writeTxn(writer: ByteWriter, { compare, success, failure }: TxnRequest): void {
  writer.u32(compare.length)
  for (const one of compare) {
    writer.bytes(one.key).bytes(one.rangeEnd).u8(one.result).u8(one.target).bytes(one.value)
    writeInt64(writer, one.number)
  }
  for (const steps of [success, failure]) {
    writer.u32(steps.length)
    for (const step of steps) writeRequest(writer, step)
  }
}

function readCompare(reader: ByteReader): Compare {
  return {
    key: readKey(reader),
    rangeEnd: reader.bytes(),
    result: readBelow(reader, 4),
    target: readBelow(reader, 5),
    value: reader.bytes(),
    number: readInt64(reader),
  }
}

function readKey(reader: ByteReader): Uint8Array {
  const key = reader.bytes()
  if (key.length === 0)
    throw new MalformedError(
      'a node has encoded an etcd request wrongly, so report this as a bug: a key must have at least one byte, but is empty',
    )
  return key
}

function readBelow(reader: ByteReader, count: number): number {
  const code = reader.u8()
  if (code >= count)
    throw new MalformedError(
      `a node has encoded an etcd request wrongly, so report this as a bug: an enum value must be below ${count}, but is ${code}`,
    )
  return code
}

/** Reads a list with a u32 count in front. */
export function readList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const all: T[] = []
  for (let left = reader.u32(); left > 0; left--) all.push(read(reader))
  return all
}

/**
 * Writes a u8 tag: 0 for zero, 1 for a positive value followed by its u64, 2 for any negative
 * value. The magnitude of a negative revision or limit never matters.
 */
function writeInteger(writer: ByteWriter, value: number): ByteWriter {
  if (value <= 0) return writer.u8(value === 0 ? 0 : 2)
  return writer.u8(1).u64(Math.min(value, Number.MAX_SAFE_INTEGER))
}

function readInteger(reader: ByteReader): number {
  const sign = readBelow(reader, 3)
  if (sign !== 1) return sign === 0 ? 0 : -1
  const value = reader.u64()
  if (value === 0)
    throw new MalformedError(
      'a node has encoded an etcd request wrongly, so report this as a bug: an integer that is tagged as positive must not be 0',
    )
  return value
}

/** Writes a signed 64-bit integer in two's complement. */
export function writeInt64(writer: ByteWriter, value: bigint): ByteWriter {
  if (value === 0n) return writer.u64(0)
  return writer.u32(Number(BigInt.asUintN(32, value >> 32n))).u32(Number(BigInt.asUintN(32, value)))
}

export function readInt64(reader: ByteReader): bigint {
  const high = reader.u32()
  const low = reader.u32()
  return high === 0 && low === 0 ? 0n : (BigInt(high | 0) << 32n) + BigInt(low)
}
