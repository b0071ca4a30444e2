/**
 * The encoding of the results of etcd's requests. It begins with a status (kv/results.ts). `failed`
 * is followed by a reason, and `done` by:
 *
 *   u8 kind, u64 revision, then for
 *   1 range        u8 more, u64 count, u32 number of key-values, key-values
 *   2 put          u8 1 and the previous key-value, or u8 0
 *   3 deleteRange  u64 deleted, u32 number of key-values, key-values
 *   4 txn          u8 succeeded, u32 number of responses, responses in this form
 *   5 lease        i64 id, u64 ttl + 1, u64 granted ttl, u32 number of keys, keys
 *   6 leases       u32 number of ids, i64 each
 *   7 revisions    u64 compacted revision
 *
 * A key-value is u64 createRevision, u64 modRevision, u64 version, i64 lease, bytes key, bytes
 * value. Pure.
 */

import { type LongList, longList } from '../../base/pure/long-list.ts'
import { ByteReader, ByteWriter, MalformedError, unknownCode } from '../bytes.ts'
import { only, RESULTS, readStatus } from '../kv/results.ts'
import {
  ETCD_REASONS,
  type EtcdReason,
  type KeyValue,
  type KvResponse,
  type LeaseIds,
  type LeaseStatus,
  type Long,
  type Revised,
} from './messages.ts'
import { readInt64, readList, TXN_DEPTH_MAX, writeInt64 } from './requests.ts'

/** The encoded size of a key-value without its key and value. */
export const KEY_VALUE_HEADER_BYTES = 4 * 8 + 4 + 4

export interface Revisions extends Revised {
  /**
   * The revision of the last Compact, or 0. If the request went through the log and old history was
   * dropped, at least the oldest revision kept.
   */
  readonly compactRevision: number
}

export type EtcdResult =
  | KvResponse
  | (LeaseStatus & { readonly type: 'lease' })
  | (LeaseIds & { readonly type: 'leases' })
  | (Revisions & { readonly type: 'revisions' })

/**
 * `misrouted` means that a request sent as a query (answered by one node) needs the log, or that
 * one sent as an operation (through the log) only reads, and is too expensive for the log: it is
 * more than plain gets with a small answer. The request must be sent again as the other kind.
 *
 * `long` means that a query is too large for one turn, and must run as a *long read*, in slices
 * over many turns. This failure never leaves the node.
 */
export type EtcdFailure = EtcdReason | 'misrouted' | 'long'

const KINDS = ['range', 'put', 'deleteRange', 'txn', 'lease', 'leases', 'revisions'] as const
const FAILURES: readonly EtcdFailure[] = ['misrouted', ...ETCD_REASONS, 'long']
const DONE = RESULTS.indexOf('done')

export function encodeEtcdFailure(failure: EtcdFailure): Uint8Array {
  return Uint8Array.of(RESULTS.indexOf('failed'), FAILURES.indexOf(failure))
}

/** Starts a successful result. The caller continues with `writeHead`, then the fields. */
export function beginEtcdResult(capacityBytes = 1024): ByteWriter {
  return new ByteWriter(capacityBytes).u8(DONE)
}

export function writeHead(
  writer: ByteWriter,
  type: EtcdResult['type'],
  revision: number,
): ByteWriter {
  return writer.u8(KINDS.indexOf(type) + 1).u64(revision)
}

export function bytesOfKeyValue({ key, value }: KeyValue): number {
  return KEY_VALUE_HEADER_BYTES + key.length + value.length
}

export function writeKeyValue(writer: ByteWriter, kv: KeyValue): void {
  writer.u64(kv.createRevision).u64(kv.modRevision).u64(kv.version)
  writeInt64(writer, kv.lease).bytes(kv.key).bytes(kv.value)
}

export function encodeLeaseStatus(status: LeaseStatus): Uint8Array {
  const writer = writeInt64(writeHead(beginEtcdResult(), 'lease', status.revision), status.id)
  writer.u64(status.ttl + 1).u64(status.grantedTtl)
  writer.u32(status.keys.length)
  for (const key of status.keys) writer.bytes(key)
  return writer.finish()
}

export function encodeLeaseIds({ revision, ids }: LeaseIds): Uint8Array {
  const writer = writeHead(beginEtcdResult(), 'leases', revision).u32(ids.length)
  for (const id of ids) writeInt64(writer, id)
  return writer.finish()
}

export function encodeRevisions({ revision, compactRevision }: Revisions): Uint8Array {
  return writeHead(beginEtcdResult(18), 'revisions', revision).u64(compactRevision).finish()
}

/** Keys and values are views of the input. Throws MalformedError. */
export function decodeEtcdResult(bytes: Uint8Array): EtcdResult | EtcdFailure {
  return decodeWith(bytes, readList) as EtcdResult | EtcdFailure
}

/**
 * Decodes the body of a long read, and puts `lists` in the place of its empty lists, in their
 * order. Throws MalformedError.
 */
export function withLists(
  body: Uint8Array,
  lists: readonly (LongList<unknown> | unknown[])[],
): Long<EtcdResult> | EtcdFailure {
  let at = 0
  return decodeWith(body, (reader) => {
    reader.u32()
    return lists[at++] as never
  })
}

/**
 * Works like `decodeEtcdResult`, but the key-values of a list are decoded only when they are read.
 */
export function decodeLazily(bytes: Uint8Array): Long<EtcdResult> | EtcdFailure {
  return decodeWith(bytes, (reader, read) => {
    if (read !== readKeyValue) return readList(reader, read)
    const count = reader.u32()
    const start = reader.at
    for (let at = 0; at < count; at++) {
      reader.skip(4 * 8)
      reader.skip(reader.u32())
      reader.skip(reader.u32())
    }
    const begin = (): (() => KeyValue) => {
      const again = new ByteReader(bytes, start)
      return () => readKeyValue(again)
    }
    return longList(count, begin, bytesOfKeyValue) as never
  })
}

type ReadList = <Element>(
  reader: ByteReader,
  read: (reader: ByteReader) => Element,
) => readonly Element[] | LongList<Element>

function decodeWith(bytes: Uint8Array, list: ReadList): Long<EtcdResult> | EtcdFailure {
  const reader = new ByteReader(bytes)
  if (readStatus(reader, STATUSES).status === 'done') return only(reader, readResult(reader, list))
  const failure = FAILURES[reader.u8()]
  if (failure === undefined) throw unknownCode('reason of an etcd failure')
  return only(reader, failure)
}

const STATUSES = ['done', 'failed'] as const

function readResult(reader: ByteReader, list: ReadList): Long<EtcdResult> {
  const type = KINDS[reader.u8() - 1]
  const revision = reader.u64()
  switch (type) {
    case 'lease': {
      const id = readInt64(reader)
      const ttl = reader.u64() - 1
      const grantedTtl = reader.u64()
      return { type, revision, id, ttl, grantedTtl, keys: list(reader, () => reader.bytes()) }
    }
    case 'leases':
      return { type, revision, ids: list(reader, readInt64) }
    case 'revisions':
      return { type, revision, compactRevision: reader.u64() }
    default:
      return readResponse(reader, type, revision, 1, list)
  }
}

function readResponse(
  reader: ByteReader,
  type: string | undefined,
  revision: number,
  depth: number,
  list: ReadList,
): Long<KvResponse> {
  switch (type) {
    case 'range': {
      const more = reader.flag()
      return { type, revision, more, count: reader.u64(), kvs: list(reader, readKeyValue) }
    }
    case 'put':
      return { type, revision, prevKv: reader.flag() ? readKeyValue(reader) : null }
    case 'deleteRange':
      return { type, revision, deleted: reader.u64(), prevKvs: list(reader, readKeyValue) }
    case 'txn': {
      if (depth > TXN_DEPTH_MAX)
        throw new MalformedError(
          'the transactions in an encoded etcd result are nested too deeply: a node has encoded it wrongly, so report this as a bug',
        )
      const readStep = (): Long<KvResponse> =>
        readResponse(reader, KINDS[reader.u8() - 1], reader.u64(), depth + 1, list)
      return { type, revision, succeeded: reader.flag(), responses: readList(reader, readStep) }
    }
    default:
      throw unknownCode('type of etcd result')
  }
}

function readKeyValue(reader: ByteReader): KeyValue {
  return {
    createRevision: reader.u64(),
    modRevision: reader.u64(),
    version: reader.u64(),
    lease: readInt64(reader),
    key: reader.bytes(),
    value: reader.bytes(),
  }
}
