/**
 * The built-in key-value machine: an ordered map of bytes to items, with leases that delete keys,
 * and the history of changes for watches. Operations, queries and answers are those of
 * protocol/kv/. Pure: it must never read a clock, random numbers or the outside.
 *
 * This file decodes and dispatches. Each operation that changes keys has the next revision. Only a
 * restore (`skip`) leaves a gap. All changes of a transaction share one.
 */

import { runWhole, type Sliced } from '../../../base/pure/slices.ts'
import { ByteWriter, orNull } from '../../../protocol/bytes.ts'
import {
  beginsLeaseTime,
  decodeEtcdRequest,
  type EtcdRequest,
  REVOKE_CODE,
} from '../../../protocol/etcd/requests.ts'
import { ETCD_LEVEL, OBJECTS_LEVEL, USERS_LEVEL } from '../../../protocol/levels.ts'
import { OBJECTS_CODE } from '../../../protocol/objects.ts'
import type { KvItem } from '../../../protocol/protocol.ts'
import {
  type ClaimRequest,
  type ClaimStatus,
  DELETED_KEYS_MAX,
  decodeKvOperation,
  decodeKvQuery,
  decodeMultiKeyOperation,
  decodeOperation,
  ETCD_CODE,
  encodeKvResult,
  encodeKvTtl,
  encodeLeaseList,
  encodeLeaseResult,
  encodeQueuePage,
  encodeRangePage,
  hasMultiKeyCode,
  type KeyRange,
  type KvQuery,
  levelOfKvOperation,
  MALFORMED_RESULT,
  needsLogTime,
  OPERATIONS,
  rangeOf,
  rowOfCode,
  type WatchPosition,
} from '../../../protocol/protocol.ts'
import {
  CHANGE_OUTCOMES,
  contentOf,
  DENIED,
  DeniedError,
  decodeUserChange,
  ENVELOPE_CODE,
  headBytesOf,
  levelOfUserChange,
  USER_CHANGE_CODE,
} from '../../../protocol/users.ts'
import { applyChange, holdCollection } from '../catalog/apply.ts'
import type { Catalog } from '../catalog/catalog.ts'
import { growthOfChange, levelOfChange } from '../catalog/changes.ts'
import { hashItem, MultisetHash } from '../hash.ts'
import type { ChangeHistory, EndedLease, LongRead, StateMachine } from '../machine.ts'
import { extraWorkOf, growthOf, isShortTransaction, mayHaveExtraWork } from './costs.ts'
import { extraWorkOfEtcd, growthOfEtcd } from './etcd/costs.ts'
import { beginLongRead, queryEtcd } from './etcd/queries.ts'
import { applyEtcd, keptAlive } from './etcd/requests.ts'
import type { Change } from './history/history.ts'
import { ITEM_OVERHEAD_BYTES, runOnKey } from './key-operations.ts'
import { Keyspace } from './keyspace.ts'
import { type Leases, toldMs } from './leases.ts'
import { runMultiKey } from './multi-key.ts'
import { hashOfGetKey, hashOfPlainKey } from './prefetch-hints.ts'
import { answer, rangePageOf } from './queries.ts'
import { claimStatusOf, queuesOf } from './queues.ts'
import { hasLostChanges } from './reading/lost-changes.ts'
import { reserveShareOf, reserveShareOfChange, reserveShareOfEtcd } from './reserve.ts'
import { piecesOf, pieceWriter } from './snapshot-codec.ts'
import { transact, transactWhole } from './transactions.ts'
import { authorize, authorizeDecoded } from './users/permissions.ts'
import type { Rights } from './users/rights.ts'
import type { UserDirectory } from './users/users.ts'

const NOTHING = new Uint8Array(0)
/** With fewer keys the state fits into the CPU cache, and prefetching gains nothing. */
const PREFETCH_KEYS_MIN = 20_000
/**
 * Small writes that replace large values are slow too, so applying may pause whenever it has copied
 * this much into the history.
 */
const COPIED_BYTES_MAX = 4 * 1024 * 1024
const COMPACTED = Uint8Array.of(0x63)

export class KvMachine implements StateMachine, ChangeHistory {
  readonly #keyspace: Keyspace

  /**
   * Creates an empty machine, a copy-on-write clone of another one, or a machine around a keyspace
   * that an importer fills.
   */
  constructor(from: KvMachine | Keyspace = new Keyspace()) {
    this.#keyspace = from instanceof Keyspace ? from : new Keyspace(from.#keyspace)
  }

  /** The number of keys. */
  get size(): number {
    return this.#keyspace.items.size
  }

  /**
   * The size that `max-state` counts: keys, values, leases, the object catalog and the overhead of
   * each. Equal states have equal sizes.
   */
  get bytes(): number {
    const { contentBytes, size } = this.#keyspace.items
    return (
      contentBytes +
      size * ITEM_OVERHEAD_BYTES +
      this.#keyspace.leases.bytes +
      this.#keyspace.objects.bytes
    )
  }

  get counts(): { readonly keys: number; readonly leases: number } {
    return { keys: this.size, leases: this.#keyspace.leases.count }
  }

  get changes(): ChangeHistory {
    return this
  }

  get revision(): number {
    return this.#keyspace.revision
  }

  get firstRevision(): number {
    return this.#keyspace.history.firstRevision
  }

  /**
   * Returns the changes from this revision on, or null if some of them were dropped. The machine
   * must not change while they are read.
   */
  changesFrom(revision: number): Iterable<Change> | null {
    return this.#keyspace.history.from(revision)
  }

  get oldestRevision(): number {
    return this.#keyspace.history.oldestRevision
  }

  changesIn(range: KeyRange, position: WatchPosition): Iterable<Change> | null {
    const isLost = runWhole(hasLostChanges(this.#keyspace, range, position.from))
    return isLost ? null : this.#keyspace.history.changesIn(range, position)
  }

  tick(elapsedMs: number, memoryShare = 1): void {
    this.#keyspace.history.tick(elapsedMs, memoryShare)
    this.#keyspace.leaseIds.prune(this.oldestRevision)
  }

  get users(): UserDirectory | null {
    return this.#keyspace.level >= USERS_LEVEL ? this.#keyspace.users : null
  }

  get catalog(): Catalog | null {
    return this.#keyspace.level >= OBJECTS_LEVEL ? this.#keyspace.objects.catalog : null
  }

  etcdLeaseId(lease: number): bigint {
    return this.#keyspace.leaseIds.shown(lease)
  }

  claimStatusOf(request: ClaimRequest): ClaimStatus {
    return claimStatusOf(this.#keyspace, request)
  }

  hasKey(key: Uint8Array): boolean {
    return this.#keyspace.itemOf(key) !== null
  }

  itemsUnder(prefix: Uint8Array): Iterable<KvItem> {
    return this.#keyspace.sorted.entries(rangeOf(prefix))
  }

  oldestClaims(queue: Uint8Array, countMax: number): number[] {
    return this.#keyspace.claims.oldest(queue, countMax)
  }

  configure({ historyBytes }: Readonly<Record<string, unknown>>): void {
    // The Raft core accepts any number as a setting. A negative or fractional limit would make
    // `hash` throw on every member, after every restart.
    const isLimit = Number.isSafeInteger(historyBytes) && (historyBytes as number) >= 0
    if (isLimit) this.#keyspace.history.limit(historyBytes as number)
  }

  purge(upTo: number): void {
    const { history, revision } = this.#keyspace
    if (history.firstRevision <= upTo && upTo <= revision) history.restart(revision)
  }

  useLevel(level: number): void {
    this.#keyspace.level = level
  }

  needsLogTime(given: Uint8Array): boolean {
    if (isPlainPut(given)) return false
    const operation = contentOf(given)
    return operation[0] === ETCD_CODE ? beginsLeaseTime(operation) : needsLogTime(operation)
  }

  get dueMs(): number | null {
    return this.#keyspace.leases.dueMs
  }

  advance(timeMs: number): void {
    runWhole(this.advanceInSlices(timeMs))
  }

  get renewableLeases(): Leases {
    return this.#keyspace.leases
  }

  renewalOf(given: Uint8Array): { lease: number; result: Uint8Array } | null {
    const code = given[headBytesOf(given)]
    const operation =
      code === OPERATIONS.keepLease.code || code === ETCD_CODE ? this.#allowed(given) : null
    if (operation === null) return null
    const { leases, leaseIds, revision } = this.#keyspace
    const request =
      code === ETCD_CODE
        ? this.#etcdRequestIn(operation)
        : orNull(() => decodeMultiKeyOperation(operation))
    if (request?.type === 'keepLease') {
      const { lease } = request
      return {
        lease,
        result: encodeLeaseResult({ lease, ttlMs: toldMs(leases.ttlOf(lease) ?? 0) }),
      }
    }
    // In an empty store a keep-alive is not just a renewal, because the first request of an etcd
    // client also moves the store to revision 1 (etcd/requests.ts).
    if (request?.type !== 'keepAlive' || revision === 0) return null
    const lease = leaseIds.find(request.id, leases)
    return { lease, result: keptAlive(this.#keyspace, request.id, leases.ttlOf(lease) ?? 0) }
  }

  leaseEndedBy(given: Uint8Array): EndedLease {
    const start = headBytesOf(given)
    const code = given[start]
    if (code === USER_CHANGE_CODE) return 'any'
    if (code === OPERATIONS.revokeLease.code) {
      const request = orNull(() => decodeMultiKeyOperation(given.subarray(start)))
      return request?.type === 'revokeLease' ? request.lease : 'any'
    }
    if (code !== ETCD_CODE || given[start + 1] !== REVOKE_CODE) return null
    const request = this.#etcdRequestIn(given.subarray(start))
    const { leases, leaseIds } = this.#keyspace
    // An etcd lease id that is unknown now may get a lease from a grant that is not applied yet. So
    // its revocation may end any lease.
    return (request?.type === 'revoke' && leaseIds.find(request.id, leases)) || 'any'
  }

  extendLeases(timeMs: number, outageMs: number): Sliced {
    return this.#keyspace.leases.extend(timeMs, outageMs)
  }

  /**
   * Each expired lease deletes its keys at a revision of its own. After about DELETED_KEYS_MAX
   * deletions the other leases wait for the next time entry, which is due at once, so that other
   * writes need not wait for a million keys to expire.
   */
  *advanceInSlices(timeMs: number): Sliced {
    let left = DELETED_KEYS_MAX
    for (const id of this.#keyspace.leases.advance(timeMs)) {
      if (left <= 0) return
      left -= 1 + this.#keyspace.leases.keysOf(id)
      yield* this.#keyspace.endLease(id)
      if (this.#keyspace.pace.isDue()) yield
    }
  }

  /**
   * A malformed operation changes nothing and answers `malformed` on every member. The key and
   * value are copied into the machine's own memory, never kept as views of the entry.
   */
  apply(given: Uint8Array): Uint8Array {
    if (given[0] === OPERATIONS.transaction.code) return this.#transactWhole(given)
    if (this.mayPause(given)) return runWhole(this.applyInSlices(given))
    if (!this.#hasEnvelope(given)) return this.#applyToKey(given)
    const decoded = orNull(() => decodeKvOperation(given, headBytesOf(given)))
    const isAllowed = decoded !== null && authorizeDecoded(this.#keyspace, given, decoded) !== null
    // A malformed or denied operation is left to `applyInSlices`, so that both methods give it the
    // same result.
    return isAllowed
      ? encodeKvResult(runOnKey(this.#keyspace, decoded))
      : runWhole(this.applyInSlices(given))
  }

  mayPause(given: Uint8Array): boolean {
    const code = given[headBytesOf(given)]
    const isWide =
      code === ETCD_CODE ||
      code === USER_CHANGE_CODE ||
      code === OBJECTS_CODE ||
      (rowOfCode(code)?.scope === 'wide' && !isShortTransaction(given))
    return isWide || this.#keyspace.copiedBytes > COPIED_BYTES_MAX
  }

  *applyInSlices(given: Uint8Array): Sliced<Uint8Array> {
    const keyspace = this.#keyspace
    if (keyspace.copiedBytes > COPIED_BYTES_MAX) {
      keyspace.copiedBytes = 0
      yield
    }
    const rights = this.#hasEnvelope(given) ? authorize(keyspace, given, 'operation') : undefined
    if (rights === null) return Uint8Array.of(DENIED)
    const operation = rights === undefined ? given : contentOf(given)
    keyspace.leases.grantee = rights?.id ?? 0
    if (operation[0] === USER_CHANGE_CODE) return this.#changeUsers(operation)
    if (operation[0] === OBJECTS_CODE && this.catalog !== null)
      return yield* applyChange(this.catalog, operation, keyspace.level, rights?.objects)
    const request = this.#etcdRequestIn(operation)
    if (request !== null) return yield* applyEtcd(keyspace, request)
    if (!hasMultiKeyCode(operation)) return this.#applyToKey(operation)
    const decoded = orNull(() => decodeMultiKeyOperation(operation))
    if (decoded === null) return MALFORMED_RESULT
    if (decoded.type === 'transaction') return yield* transact(keyspace, decoded)
    return yield* runMultiKey(keyspace, decoded, keyspace.revision + 1)
  }

  #hasEnvelope(bytes: Uint8Array): boolean {
    return bytes[0] === ENVELOPE_CODE && this.#keyspace.level >= USERS_LEVEL
  }

  /**
   * Returns the operation without its *envelope*, the prefix that names the user who sent it
   * (protocol/users.ts), if it has one. Returns null if that user may not run it.
   */
  #allowed(given: Uint8Array): Uint8Array | null {
    return this.#hasEnvelope(given)
      ? authorize(this.#keyspace, given, 'operation') && contentOf(given)
      : given
  }

  /**
   * Returns the rights that narrow the answer to a query, or undefined if its caller sees
   * everything. Throws DeniedError.
   */
  #askerOf(query: Uint8Array, decoded?: KvQuery): Rights | undefined {
    if (query[0] !== ENVELOPE_CODE) return undefined
    const rights = decoded
      ? authorizeDecoded(this.#keyspace, query, decoded)
      : authorize(this.#keyspace, query, 'query')
    if (rights === null) throw new DeniedError()
    return rights.rank === 'user' ? rights : undefined
  }

  #changeUsers(operation: Uint8Array): Uint8Array {
    const change = this.users && decodeUserChange(operation, this.#keyspace.level)
    if (change === null) return MALFORMED_RESULT
    return Uint8Array.of(1, CHANGE_OUTCOMES.indexOf(this.#keyspace.users.apply(change)))
  }

  #applyToKey(operation: Uint8Array): Uint8Array {
    const decoded = orNull(() => decodeKvOperation(operation))
    return decoded === null ? MALFORMED_RESULT : encodeKvResult(runOnKey(this.#keyspace, decoded))
  }

  #transactWhole(operation: Uint8Array): Uint8Array {
    const decoded = orNull(() => decodeMultiKeyOperation(operation))
    return decoded?.type === 'transaction'
      ? transactWhole(this.#keyspace, decoded)
      : MALFORMED_RESULT
  }

  prefetch(operations: readonly Uint8Array[]): void {
    if (this.size < PREFETCH_KEYS_MIN) return
    this.#keyspace.items.prefetch(operations.map(hashOfPlainKey))
  }

  prefetchQueries(queries: readonly Uint8Array[]): void {
    if (this.size < PREFETCH_KEYS_MIN) return
    this.#keyspace.items.prefetch(queries.map(hashOfGetKey))
  }

  /**
   * Decodes an etcd request. Returns null for any other operation, for a malformed request, and
   * below ETCD_LEVEL.
   */
  #etcdRequestIn(operation: Uint8Array): EtcdRequest | null {
    if (operation[0] !== ETCD_CODE || this.#keyspace.level < ETCD_LEVEL) return null
    return orNull(() => decodeEtcdRequest(operation))
  }

  skip(count: number, floor = 0): void {
    const { revision } = this.#keyspace
    this.#keyspace.revision = revision < floor ? floor : revision + count
    this.#keyspace.leases.skip(count, floor)
    // The history is dropped, because another copy of this state may have made other changes with
    // the skipped revisions.
    this.#keyspace.history.restart(this.#keyspace.revision)
    holdCollection(this.#keyspace.objects.catalog)
  }

  growth(given: Uint8Array): number {
    // A denied operation counts as adding its own length, so that a `quota` error reveals nothing
    // about keys that the user may not read.
    const operation = this.#allowed(given)
    if (operation === null) return given.length
    if (operation[0] === OBJECTS_CODE) return growthOfChange(operation)
    const request = this.#etcdRequestIn(operation)
    if (request !== null) return growthOfEtcd(this.#keyspace, request)
    const decoded = orNull(() => decodeOperation(operation))
    return decoded === null ? 0 : growthOf(this.#keyspace, decoded)
  }

  reserveShare(given: Uint8Array): number {
    const keyspace = this.#keyspace
    const operation = this.#allowed(given)
    if (operation === null) return 0
    if (operation[0] === OBJECTS_CODE)
      return reserveShareOfChange(keyspace.objects.catalog, operation)
    const request = this.#etcdRequestIn(operation)
    if (request !== null) return reserveShareOfEtcd(keyspace, request)
    const decoded = orNull(() => decodeOperation(operation))
    return decoded === null ? 0 : reserveShareOf(keyspace, decoded)
  }

  extraWork(given: Uint8Array): number {
    const operation = mayHaveExtraWork(given, headBytesOf(given)) ? this.#allowed(given) : null
    if (operation === null) return 0
    const request = this.#etcdRequestIn(operation)
    if (request !== null) return extraWorkOfEtcd(this.#keyspace, request)
    const decoded = orNull(() => decodeOperation(operation))
    return decoded === null ? 0 : extraWorkOf(this.#keyspace, decoded)
  }

  levelOf(given: Uint8Array): number {
    if (isPlainPut(given)) return given[0] === ENVELOPE_CODE ? USERS_LEVEL : 1
    const operation = contentOf(given)
    if (operation[0] === OBJECTS_CODE) return levelOfChange(operation)
    if (operation[0] === USER_CHANGE_CODE) return levelOfUserChange(operation)
    const level = operation[0] === ETCD_CODE ? ETCD_LEVEL : levelOfKvOperation(operation)
    return operation !== given ? Math.max(level, USERS_LEVEL) : level
  }

  endLeasesUnder(prefix: Uint8Array): void {
    const { leases } = this.#keyspace
    const isUnder = (key: Uint8Array): boolean => prefix.every((byte, at) => key[at] === byte)
    for (const id of leases.ids())
      if (leases.keysOf(id) > 0 && leases.everyKey(id, isUnder))
        runWhole(this.#keyspace.endLease(id))
  }

  /** Throws DeniedError for a query in the envelope of a user that may not ask it. */
  query(given: Uint8Array, logTimeMs = 0): Uint8Array {
    const start = headBytesOf(given)
    if (given[start] === ETCD_CODE)
      return queryEtcd(
        this.#keyspace,
        decodeEtcdRequest(contentOf(given)),
        logTimeMs,
        this.#askerOf(given)?.id,
      )
    const decoded = decodeKvQuery(given, start)
    const asker = this.#askerOf(given, decoded)
    if (decoded.type === 'ttl') {
      const { item } = this.#keyspace.items.find(decoded.key)
      return encodeKvTtl(item && this.#keyspace.leases.remainingMs(item.lease, logTimeMs))
    }
    if (decoded.type === 'range') return encodeRangePage(rangePageOf(this.#keyspace, decoded))
    if (decoded.type === 'queues')
      return encodeQueuePage(queuesOf(this.#keyspace, decoded, asker?.read))
    if (decoded.type !== 'leases') return answer(this.#keyspace, decoded)
    return encodeLeaseList(
      this.#keyspace.leases.list(decoded.after, decoded.limit, logTimeMs, asker?.id),
    )
  }

  beginLongRead(query: Uint8Array, logTimeMs = 0): LongRead {
    return beginLongRead(
      this.#keyspace,
      decodeEtcdRequest(contentOf(query)),
      logTimeMs,
      this.#askerOf(query)?.id,
    )
  }

  hash(): string {
    const { items, leases, history, revision, leaseIds, compactedRevision } = this.#keyspace
    const sum = new MultisetHash(items.hash)
    sum.add(leases.lanes)
    sum.add(leaseIds.lanes)
    sum.add(this.#keyspace.users.lanes)
    sum.add(this.#keyspace.objects.items.hash)
    if (compactedRevision > 0) sum.add(hashItem(COMPACTED, NOTHING, compactedRevision))
    if (revision > 0) {
      const { firstRevision, bytesMax, hash } = history
      const numbers = new ByteWriter(40).u64(revision).u64(firstRevision).u64(bytesMax)
      numbers.u32(hash.a >>> 0).u32(hash.b >>> 0)
      // These numbers are hashed like an item with revision 0. No real item has that revision, so
      // none can be mistaken for them.
      sum.add(hashItem(NOTHING, numbers.finish(), 0))
    }
    return sum.hex()
  }

  clone(): KvMachine {
    return new KvMachine(this)
  }

  release(): void {
    this.#keyspace.items.release()
    this.#keyspace.objects.items.release()
    this.#keyspace.history.release()
  }

  dropWatchHistory(): void {
    this.#keyspace.history.restart(this.#keyspace.revision)
  }

  // --- snapshots ---------------------------------------------------------------------------------

  pieces(): Generator<Uint8Array> {
    return piecesOf(this.#keyspace, false)
  }

  lastPieces(): Generator<Uint8Array> {
    return piecesOf(this.#keyspace, true)
  }

  /** Returns a restorer that builds a new machine from a snapshot; this one is not touched. */
  restorer(): { borrows?: boolean; write(piece: Uint8Array): void; finish(): KvMachine } {
    return KvMachine.#reader({ isKept: true })
  }

  /** As `restorer`, but keeps only the sizes and hashes of items and history. */
  checker(): { write(piece: Uint8Array): void; finish(): KvMachine } {
    return KvMachine.#reader({ isKept: false })
  }

  static #reader(options: { isKept: boolean }): ReturnType<KvMachine['restorer']> {
    const machine = new KvMachine()
    const { write, finish } = pieceWriter(machine.#keyspace, options)
    return {
      borrows: true,
      write,
      finish: () => {
        finish()
        return machine
      },
    }
  }
}

/**
 * Whether the operation, in an envelope or not, is a put without a condition or attributes. Most
 * writes are, and this allocates no view.
 */
function isPlainPut(given: Uint8Array): boolean {
  const start = headBytesOf(given)
  return given[start] === OPERATIONS.put.code && given[start + 1] === 0
}
