/**
 * The key-value machine's part of a snapshot. Pure. Each record begins with a byte that says what
 * it is:
 *   0 the leases (leases.ts); 1 a block of the history (history.ts); 2 items in the order of their keys (writeItem);
 *   3 the end: u64 number of items, u64 last revision, u64 limit on the history, u64 its first revision;
 *   4 only once etcd clients have compacted or been granted a lease: u64 compacted revision, lease ids (etcd/lease-ids.ts);
 *   from feature level 3 on: 5 more attributes of leases (leases.ts); 6 deleted keys (history/deletions.ts); 7 users (users/users.ts);
 *   8 rows of the object catalog, encoded like items (catalog-table.ts)
 */

import { viewOf } from '../../../base/pure/data-view.ts'
import { ByteReader, ByteWriter, compareBytes, MalformedError } from '../../../protocol/bytes.ts'
import { OBJECTS_LEVEL } from '../../../protocol/levels.ts'
import { isSharedLease, itemFrom, type KvItem, skipItem } from '../../../protocol/protocol.ts'
import { hashViewed } from '../hash.ts'
import { Deletions } from './history/deletions.ts'
import type { Keyspace } from './keyspace.ts'
import { Leases } from './leases.ts'
import { compareEncoded, keyOfEncoded } from './packed-item.ts'

/**
 * The target size of a record, so that it fits into one piece. A larger item gets a record of its
 * own.
 */
const RECORD_BYTES = 60 * 1024
export const LEASES = 0
const HISTORY = 1
export const ITEMS = 2
export const END = 3
export const ETCD = 4
export const LEASE_ATTRIBUTES = 5
const DELETIONS = 6
export const USERS = 7
export const OBJECTS = 8

const NOTHING = new Uint8Array(0)

/**
 * Yields the records of a clone that does not change. Each is valid until the next one. `isLastUse`
 * promises that the clone is not read again, so the original may stop preserving the data that was
 * already yielded.
 */
export function* piecesOf(keyspace: Keyspace, isLastUse: boolean): Generator<Uint8Array> {
  yield new ByteWriter().u8(LEASES).raw(keyspace.leases.encode()).finish()
  // The records of the history and of the items reuse one array: fresh ones would create as much
  // garbage as the state has bytes.
  let room: Uint8Array = NOTHING
  for (const block of keyspace.history.pieces(isLastUse)) {
    // The block may be a view of a resizable buffer (clones.ts). It is copied by hand, because one
    // such view would make the engine slow down every later write of ByteWriter with a check for
    // it.
    if (room.length <= block.length) room = new Uint8Array(1 + block.length)
    room[0] = HISTORY
    room.set(block, 1)
    yield room.subarray(0, 1 + block.length)
  }
  yield* itemRecords(ITEMS, keyspace.items.encodedBlocks(isLastUse), room)
  const { bytesMax, firstRevision } = keyspace.history
  const end = new ByteWriter(1 + 4 * 8).u8(END).u64(keyspace.items.size).u64(keyspace.revision)
  yield end.u64(bytesMax).u64(firstRevision).finish()
  const { compactedRevision, leaseIds } = keyspace
  for (const record of compactedRevision === 0 && leaseIds.isEmpty ? [] : leaseIds.records()) {
    yield new ByteWriter().u8(ETCD).u64(compactedRevision).raw(record).finish()
  }
  if (keyspace.level < OBJECTS_LEVEL) return
  yield new ByteWriter().u8(LEASE_ATTRIBUTES).raw(keyspace.leases.encodeAttributes()).finish()
  for (const record of keyspace.history.deletions.records()) {
    yield new ByteWriter().u8(DELETIONS).raw(record).finish()
  }
  for (const record of keyspace.users.records())
    yield new ByteWriter().u8(USERS).raw(record).finish()
  yield* itemRecords(OBJECTS, keyspace.objects.items.encodedBlocks(isLastUse), room)
}

function* itemRecords(
  type: number,
  blocks: Iterable<Uint8Array>,
  room: Uint8Array,
): Generator<Uint8Array> {
  let items = new ByteWriter(room).u8(type)
  for (const encoded of blocks) {
    if (items.length > 1 && items.length + encoded.length > RECORD_BYTES) {
      yield items.since(0)
      items = new ByteWriter(items.room).u8(type)
    }
    items.raw(encoded)
  }
  if (items.length > 1) yield items.since(0)
}

/**
 * Fills an empty keyspace from records. Without `isKept`, items and history are only counted and
 * hashed. Both functions throw MalformedError.
 */
export function pieceWriter(
  keyspace: Keyspace,
  { isKept }: { isKept: boolean },
): { write(piece: Uint8Array): void; finish(): void } {
  let at = -1
  let last: Uint8Array | null = null
  const write = (piece: Uint8Array): void => {
    const reader = new ByteReader(piece)
    const type = reader.u8()
    const isAgain = type === at && type !== LEASES && type !== END
    const isEarly = (at < 0 && type !== LEASES) || (at < END && type > END)
    if ((type <= at && !isAgain) || isEarly) {
      throw new MalformedError(
        `a key-value record of type ${type} cannot ${at < 0 ? 'come first' : `follow one of type ${at}`}`,
      )
    }
    if (!isAgain) last = null
    at = type
    if (type === LEASES) keyspace.leases = Leases.decode(reader.rest())
    else if (type === HISTORY) keyspace.history.read(reader.rest(), isKept)
    else if (type === END) readEnd(keyspace, reader)
    else if (type === ETCD) readEtcd(keyspace, reader)
    else if (type === LEASE_ATTRIBUTES) keyspace.leases.readAttributes(reader)
    else if (type === DELETIONS) keyspace.history.deletions.read(reader)
    else if (type === USERS) keyspace.users.read(reader)
    else if ((type !== ITEMS && type !== OBJECTS) || reader.remaining === 0) {
      throw new MalformedError(`a key-value record of type ${type} is unknown or empty`)
    } else last = readItems(keyspace, piece, { last, isKept })
  }
  const finish = (): void => {
    if (at < END) throw new MalformedError('its key-value state lacks its end record')
  }
  return { write, finish }
}

/**
 * Reads a record of items and returns its last key. `last` is the last key of the previous record.
 */
function readItems(
  keyspace: Keyspace,
  record: Uint8Array,
  { last, isKept }: { readonly last: Uint8Array | null; readonly isKept: boolean },
): Uint8Array {
  const view = viewOf(record)
  const { items } = record[0] === OBJECTS ? keyspace.objects : keyspace
  const reader = new ByteReader(record, 1)
  let before = 0
  while (reader.remaining > 0) {
    const start = reader.at
    const { revision, lease } = skipItem(reader)
    const follows =
      before > 0
        ? compareEncoded(record, before, start) < 0
        : last === null || compareBytes(last, keyOfEncoded(record, start)) < 0
    if (!follows) throw new MalformedError('the keys of the snapshot are not in ascending order')
    before = start
    keyspace.revision = Math.max(keyspace.revision, revision)
    if (lease > 0) attach(keyspace, itemFrom(new ByteReader(record, start)), isKept)
    const end = reader.at
    const made = { bytes: record, start, end, lanes: hashViewed(view, start, end) }
    if (isKept) items.append(made)
    else items.countOnly(made)
  }
  return keyOfEncoded(record, before)
}

function attach({ leases, claims }: Keyspace, item: KvItem, isKept: boolean): void {
  const isShared = isSharedLease(item.lease)
  if (!isShared && !leases.has(item.lease)) {
    throw new MalformedError(`an item names the lease ${item.lease}, which the snapshot lacks`)
  }
  if (isKept || !isShared) leases.attach(item.lease, item.key)
  if (isKept) claims.add(item)
}

function readEtcd(keyspace: Keyspace, reader: ByteReader): void {
  keyspace.compactedRevision = reader.u64()
  if (keyspace.compactedRevision > keyspace.revision) {
    throw new MalformedError(
      `the compacted revision must be at most ${keyspace.revision}, but is ${keyspace.compactedRevision}`,
    )
  }
  keyspace.leaseIds.read(reader, keyspace.leases)
}

function readEnd(keyspace: Keyspace, reader: ByteReader): void {
  const items = keyspace.items.size
  const count = reader.u64()
  const revision = reader.u64()
  if (revision < keyspace.revision) {
    throw new MalformedError(
      `the last revision must be at least ${keyspace.revision}, that of the newest item, but is ${revision}`,
    )
  }
  keyspace.revision = revision
  keyspace.history.readEnd({ bytesMax: reader.u64(), firstRevision: reader.u64() })
  // Earlier deletions are unknown, unless their records follow.
  keyspace.history.deletions = new Deletions(revision + 1)
  reader.end()
  if (count !== items) {
    throw new MalformedError(`it lists ${count} items, but holds ${items}`)
  }
}
