/**
 * The built-in key-value machine: an ordered map of bytes to items, with leases that delete keys, and the history of changes for watches.
 * Operations, queries and answers are those of protocol/kv/. Pure: it must never read a clock, random numbers or the outside.
 *
 * Each operation that changes something has the next revision, without gaps. All changes of a transaction share one.
 */
import {
  ByteReader,
  ByteWriter,
  compareBytes,
  encodeBriefly,
  equalBytes,
  MalformedError,
  orNull,
  startsWith,
} from '../../../protocol/bytes.ts'
import {
  APPENDED_BYTES_MAX,
  type Attributes,
  bytesOfNumber,
  type Comparison,
  type Condition,
  DELETED_KEYS_MAX,
  decodeKvOperation,
  decodeKvQuery,
  decodeOperation,
  decodeWideOperation,
  encodeKvGot,
  encodeKvList,
  encodeKvResult,
  encodeLeaseList,
  encodeLeaseResult,
  encodeRangeDeleteResult,
  encodeTransactionResult,
  hasWideCode,
  ITEM_HEADER_BYTES,
  type ItemQuery,
  itemFrom,
  type KeyRange,
  type KvItem,
  type KvList,
  type KvOperation,
  type KvResult,
  type LeaseOperation,
  levelOfKvOperation,
  MALFORMED_RESULT,
  mayTakeLong,
  needsLogTime,
  OPERATIONS,
  type Operation,
  type OperationType,
  type OperationTypeWith,
  type ResultRefusal,
  rangeOf,
  TRANSACTION_ANSWER_BYTES_MAX,
  type Transaction,
  type TransactionStep,
  type WideOperation,
  wholeNumberOf,
} from '../../../protocol/protocol.ts'
import { hashItem, hashViewed, MultisetHash, viewOf } from '../hash.ts'
import type { ChangeHistory, StateMachine } from '../machine.ts'
import { type Change, History } from './history.ts'
import { LEASE_BYTES, Leases, leasedKeyBytes } from './leases.ts'
import { type PackedItem, PackedItems, type Place } from './packed-items.ts'

/** A list answer holds no more bytes than this, unless its first item alone is larger. */
export const LIST_BYTES_MAX = 1024 * 1024
/** Items that a list in a transaction may answer, and how many of them take as long as one write. */
const LISTED_MAX = TRANSACTION_ANSWER_BYTES_MAX / ITEM_HEADER_BYTES
const LISTED_PER_WRITE = 8
/** An append copies and hashes the whole value. */
const COPIED_BYTES_PER_WRITE = 4096
/** Counted for each item besides its key and value, so that a billion empty keys have a size too. */
export const ITEM_OVERHEAD_BYTES = 64

/** About the size of a snapshot's records, so that one piece holds each. A larger item has its own. */
const RECORD_BYTES = 60 * 1024
const LEASES = 0
const HISTORY = 1
const ITEMS = 2
const END = 3
/** A larger answer to a read has an array of its own. */
const BRIEF_BYTES_MAX = 1024

const NOTHING = new Uint8Array(0)

/** What an operation on one key would do now: the value that it leaves (null: none), or why it is refused. */
type After = Uint8Array | null | ResultRefusal

export class KvMachine implements StateMachine, ChangeHistory {
  readonly #items: PackedItems
  /** Of the last operation that changed something. */
  #revision: number
  readonly #history: History
  #leases: Leases

  /** An empty machine, or the copy-on-write clone of another. */
  constructor(from?: KvMachine) {
    this.#items = new PackedItems(from === undefined ? undefined : from.#items)
    this.#revision = from === undefined ? 0 : from.#revision
    this.#history = new History(from === undefined ? undefined : from.#history)
    this.#leases = new Leases(from === undefined ? undefined : from.#leases)
  }

  /** The number of keys. */
  get size(): number {
    return this.#items.size
  }

  /** Keys, values, leases and the overhead of each: what the limit on the state counts. Equal states have equal sizes. */
  get bytes(): number {
    const { contentBytes, size } = this.#items
    return contentBytes + size * ITEM_OVERHEAD_BYTES + this.#leases.bytes
  }

  get counts(): { readonly keys: number; readonly leases: number } {
    return { keys: this.size, leases: this.#leases.count }
  }

  get changes(): ChangeHistory {
    return this
  }

  get revision(): number {
    return this.#revision
  }

  get firstRevision(): number {
    return this.#history.firstRevision
  }

  /** The changes from this revision on; null: some of them are forgotten. The machine must not change while they are read. */
  changesFrom(revision: number): Iterable<Change> | null {
    return this.#history.from(revision)
  }

  configure({ historyBytes }: Readonly<Record<string, unknown>>): void {
    // The core takes any number as a setting. Another one here could not be hashed, on any member and after any restart.
    const isLimit = Number.isSafeInteger(historyBytes) && (historyBytes as number) >= 0
    if (isLimit) this.#history.limit(historyBytes as number)
  }

  needsLogTime(operation: Uint8Array): boolean {
    return needsLogTime(operation)
  }

  get dueMs(): number | null {
    return this.#leases.dueMs
  }

  /**
   * Each lease that is over deletes its keys, at a revision of its own. Once so many are deleted, the other leases wait for the next time
   * entry, which is due at once: a million keys in one turn would hold up every member for seconds.
   */
  advance(timeMs: number): void {
    let left = DELETED_KEYS_MAX
    for (const id of this.#leases.advance(timeMs)) {
      if (left <= 0) return
      left -= 1 + this.#leases.keysOf(id)
      this.#endLease(id)
    }
  }

  /**
   * A malformed operation changes nothing and answers `malformed` on every member. The key and value are copied into the machine's own
   * blocks, never kept as views of the entry.
   */
  apply(operation: Uint8Array): Uint8Array {
    if (hasWideCode(operation)) {
      const decoded = orNull(() => decodeWideOperation(operation))
      return decoded === null ? MALFORMED_RESULT : this.#runWide(decoded)
    }
    const decoded = orNull(() => decodeKvOperation(operation))
    return decoded === null ? MALFORMED_RESULT : encodeKvResult(this.#run(decoded))
  }

  skip(count: number): void {
    this.#revision += count
    this.#leases.skip(count)
    // Another copy may have made other changes with these revisions.
    this.#history.restart(this.#revision)
  }

  growth(operation: Uint8Array): number {
    const decoded = orNull(() => decodeOperation(operation))
    return decoded === null ? 0 : this.#growthOf(decoded)
  }

  extraWork(operation: Uint8Array): number {
    // Most writes are puts.
    if (!mayTakeLong(operation[0] ?? 0)) return 0
    const decoded = orNull(() => decodeOperation(operation))
    if (decoded === null) return 0
    if (decoded.type === 'revokeLease') return this.#leases.keysOf(decoded.lease)
    if (decoded.type !== 'transaction') return this.#extraWorkOf(decoded)
    const steps = [...decoded.do, ...decoded.else]
    return steps.reduce((sum, step) => sum + this.#extraWorkOf(step), 0)
  }

  #extraWorkOf(step: TransactionStep | LeaseOperation): number {
    switch (step.type) {
      case 'deleteRange':
        return this.#items.count(step, DELETED_KEYS_MAX)
      case 'list': {
        const limit = Math.min(step.limit, LISTED_MAX)
        return Math.min(limit, this.#items.count(rangeOf(step.prefix), limit)) / LISTED_PER_WRITE
      }
      case 'append':
        return Math.floor((this.#items.find(step.key).item?.bytes ?? 0) / COPIED_BYTES_PER_WRITE)
      case 'put':
      case 'delete':
      case 'increment':
      case 'get':
      case 'grantLease':
      case 'keepLease':
      case 'revokeLease':
        return 0
    }
  }

  levelOf(operation: Uint8Array): number {
    return levelOfKvOperation(operation)
  }

  query(query: Uint8Array, logTimeMs = 0): Uint8Array {
    const decoded = decodeKvQuery(query)
    if (decoded.type !== 'leases') return this.#answer(decoded)
    return encodeLeaseList(this.#leases.list(decoded.after, decoded.limit, logTimeMs))
  }

  hash(): string {
    const sum = new MultisetHash(this.#items.hash)
    sum.add(this.#leases.lanes)
    if (this.#revision > 0) {
      const { firstRevision, bytesMax, hash } = this.#history
      const numbers = new ByteWriter(40).u64(this.#revision).u64(firstRevision).u64(bytesMax)
      numbers.u32(hash.a >>> 0).u32(hash.b >>> 0)
      // No item has revision 0, so this one is none of them.
      sum.add(hashItem(NOTHING, numbers.finish(), 0))
    }
    return sum.hex()
  }

  clone(): KvMachine {
    return new KvMachine(this)
  }

  release(): void {
    this.#items.release()
    this.#history.release()
  }

  // --- operations -----------------------------------------------------------------------------------------------

  #run(operation: KvOperation): KvResult {
    const place = this.#items.find(operation.key)
    if (!holds(operation.condition, place.item)) return unchanged(place.item)
    const after = this.#after(operation, place.item)
    if (typeof after === 'string') return { ...unchanged(place.item), refused: after }
    return this.#write(operation, { after, place, revision: this.#revision + 1 })
  }

  /** `attached`: how many keys each lease gets from the steps before this one, to which this one is added. */
  #after(
    operation: KvOperation,
    present: KvItem | null,
    attached: Map<number, number> | null = null,
  ): After {
    switch (operation.type) {
      case 'put': {
        const { lease = 0 } = operation
        if (lease === 0 || present?.lease === lease) return operation.value
        if (!this.#leases.has(lease)) return 'no-lease'
        const before = attached?.get(lease) ?? 0
        if (this.#leases.keysOf(lease) + before >= DELETED_KEYS_MAX) return 'too-many'
        attached?.set(lease, before + 1)
        return operation.value
      }
      case 'delete':
        return null
      case 'append':
        return appended(present?.value ?? NOTHING, operation.value)
      case 'increment':
        return incremented(present?.value ?? NOTHING, operation.value)
    }
  }

  /** Leaves the value `after` at the place that was just found. */
  #write(
    operation: KvOperation,
    { after, place, revision }: { after: Uint8Array | null; place: Place; revision: number },
  ): KvResult {
    const present = place.item
    const existed = present !== null
    if (after === null) {
      if (existed) this.#delete(place, revision)
      return { succeeded: true, revision: existed ? revision : 0, existed }
    }
    const { lease, mediaType } = attributesOf(operation, present)
    const createRevision = existed ? present.createRevision : revision
    const version = existed ? present.version + 1 : 1
    const { key } = place
    this.#put(place, { key, value: after, revision, createRevision, version, lease, mediaType })
    const result = { succeeded: true, revision, existed }
    return operation.type === 'increment'
      ? { ...result, count: Number(wholeNumberOf(after)) }
      : result
  }

  #put(place: Place, item: KvItem): void {
    const before = place.item?.lease ?? 0
    if (before !== item.lease) {
      if (before > 0) this.#leases.detach(before, item.key)
      if (item.lease > 0) this.#leases.attach(item.lease, item.key)
    }
    this.#revision = item.revision
    this.#items.set(place, this.#history.append('put', item, place.item))
  }

  #delete(place: Place, revision: number): void {
    if (place.item === null) return
    const { lease } = place.item
    if (lease > 0) this.#leases.detach(lease, place.key)
    this.#revision = revision
    const numbers = { revision, createRevision: 0, version: 0, lease: 0, mediaType: '' }
    this.#history.append('delete', { key: place.key, value: NOTHING, ...numbers }, place.item)
    this.#items.delete(place)
  }

  #growthOf(operation: Operation | TransactionStep): number {
    if (!mayGrow(operation)) return 0
    if (operation.type === 'grantLease') return LEASE_BYTES
    if (operation.type !== 'transaction') return this.#growthOfKey(operation)
    const growths = [operation.do, operation.else].map((steps) => {
      return steps.reduce((sum, step) => sum + this.#growthOf(step), 0)
    })
    return Math.max(...growths)
  }

  #growthOfKey(operation: KvOperation): number {
    const { key } = operation
    const { item } = this.#items.find(key)
    const after = this.#after(operation, item)
    if (after === null || typeof after === 'string') return 0
    const grown = itemBytes({ key, value: after, ...attributesOf(operation, item) })
    return Math.max(0, grown - (item === null ? 0 : itemBytes(item)))
  }

  #runWide(operation: WideOperation): Uint8Array {
    switch (operation.type) {
      case 'deleteRange':
        return encodeRangeDeleteResult(this.#deleteRange(operation, this.#revision + 1))
      case 'transaction':
        return this.#transact(operation)
      default:
        return this.#runLease(operation)
    }
  }

  #runLease(operation: LeaseOperation): Uint8Array {
    if (operation.type === 'grantLease') {
      const { ttlMs } = operation
      const lease = this.#leases.grant(ttlMs)
      if (lease === null) return encodeLeaseResult({ refused: 'too-many', lease: 0, ttlMs: 0 })
      return encodeLeaseResult({ lease, ttlMs })
    }
    const { type, lease } = operation
    if (!this.#leases.has(lease)) return encodeLeaseResult({ refused: 'no-lease', lease, ttlMs: 0 })
    if (type === 'keepLease')
      return encodeLeaseResult({ lease, ttlMs: this.#leases.keep(lease) ?? 0 })
    this.#endLease(lease)
    return encodeLeaseResult({ lease, ttlMs: 0 })
  }

  #endLease(id: number): void {
    const revision = this.#revision + 1
    for (const key of this.#leases.end(id)) {
      this.#delete(this.#items.find(key), revision)
    }
  }

  #deleteRange(range: KeyRange, revision: number): Parameters<typeof encodeRangeDeleteResult>[0] {
    const keys = this.#keysIn(range, DELETED_KEYS_MAX + 1)
    const more = keys.length > DELETED_KEYS_MAX
    if (more) keys.pop()
    for (const key of keys) this.#delete(this.#items.find(key), revision)
    return { revision: keys.length === 0 ? 0 : revision, deleted: keys.length, more }
  }

  /** Copies of the first keys. */
  #keysIn({ from, to }: KeyRange, countMax: number): Uint8Array[] {
    const keys: Uint8Array[] = []
    for (const { key } of this.#items.entries(from)) {
      if (keys.length >= countMax || (to !== null && compareBytes(key, to) >= 0)) break
      keys.push(key.slice())
    }
    return keys
  }

  /** Finds out what each step would do before the first one runs, so that a refused step leaves no half of a transaction behind. */
  #transact(transaction: Transaction): Uint8Array {
    const succeeded = transaction.if.every((one) => compares(one, this.#items.find(one.key).item))
    const revision = this.#revision + 1
    const plans: (Uint8Array | (() => Uint8Array))[] = []
    let answerBytes = 0
    /** All of them are deleted in one turn of every member. */
    let deletable = DELETED_KEYS_MAX
    const attached = new Map<number, number>()
    for (const step of succeeded ? transaction.do : transaction.else) {
      if (step.type === 'deleteRange') deletable -= this.#items.count(step, deletable)
      const plan = deletable < 0 ? 'too-many' : this.#plan(step, revision, attached)
      if (typeof plan === 'string') return refusedTransaction(plan)
      if (typeof plan !== 'function') answerBytes += plan.length
      if (answerBytes > TRANSACTION_ANSWER_BYTES_MAX) return refusedTransaction('too-long')
      plans.push(plan)
    }
    const results = plans.map((plan) => (typeof plan === 'function' ? plan() : plan))
    const changed = this.#revision === revision
    return encodeTransactionResult({ succeeded, revision: changed ? revision : 0, results })
  }

  /** The answer to a query, or what runs the operation, or why it is refused. */
  #plan(
    step: TransactionStep,
    revision: number,
    attached: Map<number, number>,
  ): Uint8Array | (() => Uint8Array) | ResultRefusal {
    switch (step.type) {
      case 'get':
        return isTooLong(this.#items.find(step.key).item) ? 'too-long' : this.#answer(step)
      case 'list': {
        const list = this.#list(step, TRANSACTION_ANSWER_BYTES_MAX)
        return isTooLong(list.items[0]) ? 'too-long' : encodeKvList(list)
      }
      case 'deleteRange':
        return () => encodeRangeDeleteResult(this.#deleteRange(step, revision))
      default: {
        const after = this.#after(step, this.#items.find(step.key).item, attached)
        if (typeof after === 'string') return after
        return () => {
          const place = this.#items.find(step.key)
          return encodeKvResult(this.#write(step, { after, place, revision }))
        }
      }
    }
  }

  // --- queries --------------------------------------------------------------------------------------------------

  #answer(query: ItemQuery): Uint8Array {
    switch (query.type) {
      case 'get':
        return answerOf(this.#items.find(query.key).item)
      case 'list':
        return encodeKvList(this.#list(query, LIST_BYTES_MAX))
    }
  }

  #list(query: ItemQuery & { readonly type: 'list' }, bytesMax: number): KvList {
    const { prefix, after, limit, keysOnly } = query
    const from = after !== null && compareBytes(prefix, after) < 0 ? after : prefix
    const items: KvItem[] = []
    let bytes = 0
    for (const item of this.#items.entries(from)) {
      const { key } = item
      if (after !== null && equalBytes(key, after)) continue
      if (!startsWith(key, prefix)) break
      const value = keysOnly ? NOTHING : item.value
      bytes += ITEM_HEADER_BYTES + key.length + value.length
      if (items.length >= limit || (items.length > 0 && bytes > bytesMax)) {
        return { items, more: true }
      }
      items.push(keysOnly ? keyOnly(item) : item)
    }
    return { items, more: false }
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /**
   * Called on a clone that does not change. Each record begins with a byte that says what it is:
   *   0 the leases (leases.ts); 1 a block of the history (history.ts); 2 items in the order of their keys (writeItem);
   *   3 the end: u64 number of items, u64 last revision, u64 limit on the history, u64 its first revision
   */
  *pieces(): Generator<Uint8Array> {
    yield new ByteWriter().u8(LEASES).raw(this.#leases.encode()).finish()
    // One array for all records: new ones would be as much garbage as the state has bytes.
    let room: Uint8Array = NOTHING
    for (const block of this.#history.pieces()) {
      // No ByteWriter: once it has seen a view of a resizable buffer, the engine checks for one at each write.
      if (room.length <= block.length) room = new Uint8Array(1 + block.length)
      room[0] = HISTORY
      room.set(block, 1)
      yield room.subarray(0, 1 + block.length)
    }
    let items = new ByteWriter(room).u8(ITEMS)
    for (const run of this.#items.runs()) {
      if (items.length > 1 && items.length + run.length > RECORD_BYTES) {
        yield items.since(0)
        items = new ByteWriter(items.room).u8(ITEMS)
      }
      items.raw(run)
    }
    if (items.length > 1) yield items.since(0)
    const { bytesMax, firstRevision } = this.#history
    const end = new ByteWriter(1 + 4 * 8).u8(END).u64(this.size).u64(this.#revision)
    yield end.u64(bytesMax).u64(firstRevision).finish()
  }

  /** Makes a new machine; this one is not touched. */
  restorer(): { write(piece: Uint8Array): void; finish(): KvMachine } {
    return KvMachine.#reader({ isKept: true })
  }

  /** As `restorer`, but keeps only the sizes and hashes of items and history. */
  checker(): { write(piece: Uint8Array): void; finish(): KvMachine } {
    return KvMachine.#reader({ isKept: false })
  }

  static #reader({ isKept }: { isKept: boolean }): {
    write(piece: Uint8Array): void
    finish(): KvMachine
  } {
    const machine = new KvMachine()
    let at = -1
    let items = 0
    let last: Uint8Array | null = null
    const write = (piece: Uint8Array): void => {
      const reader = new ByteReader(piece)
      const type = reader.u8()
      const isAgain = type === at && (type === HISTORY || type === ITEMS)
      if ((type <= at && !isAgain) || (at < 0 && type !== LEASES)) {
        throw new MalformedError('a record is out of order')
      }
      at = type
      if (type === LEASES) machine.#leases = Leases.decode(reader.rest())
      else if (type === HISTORY) machine.#history.read(reader.rest(), isKept)
      else if (type === END) machine.#readEnd(reader, items)
      else if (type !== ITEMS || reader.remaining === 0) throw new MalformedError('no items')
      if (type !== ITEMS) return
      const view = viewOf(piece)
      while (reader.remaining > 0) {
        const start = piece.length - reader.remaining
        const item = itemFrom(reader)
        const encoded = piece.subarray(start, piece.length - reader.remaining)
        if (last !== null && compareBytes(last, item.key) >= 0) {
          throw new MalformedError('keys are not in ascending order')
        }
        last = item.key
        if (item.lease > 0 && !machine.#leases.has(item.lease)) {
          throw new MalformedError('an item has a lease that is not there')
        }
        machine.#revision = Math.max(machine.#revision, item.revision)
        if (item.lease > 0) machine.#leases.attach(item.lease, item.key)
        const lanes = hashViewed(view, start, reader.at)
        if (isKept) machine.#items.set(machine.#items.find(item.key), { encoded, lanes })
        else machine.#items.countOnly({ encoded, lanes })
        items++
      }
      // A copy, because the caller may reuse the piece.
      last = (last as Uint8Array).slice()
    }
    const finish = (): KvMachine => {
      if (at !== END) throw new MalformedError('the last items are missing')
      return machine
    }
    return { write, finish }
  }

  #readEnd(reader: ByteReader, items: number): void {
    const count = reader.u64()
    const revision = reader.u64()
    if (revision < this.#revision) throw new MalformedError('a revision is from the future')
    this.#revision = revision
    this.#history.readEnd({ bytesMax: reader.u64(), firstRevision: reader.u64() })
    reader.end()
    if (count !== items) throw new MalformedError(`${items} of ${count} items are there`)
  }
}

/** As encodeKvGot, which would write each field again. The caller lets go of a small answer soon. */
function answerOf(item: PackedItem | null): Uint8Array {
  if (item === null || item.bytes > BRIEF_BYTES_MAX) return encodeKvGot(item)
  return encodeBriefly((writer, encoded) => void writer.u8(1).raw(encoded), item.encoded)
}

function mayGrow(
  operation: Operation | TransactionStep,
): operation is Operation & { readonly type: OperationTypeWith<{ growth: 'plain' | 'dense' }> } {
  const { type } = operation
  return type in OPERATIONS && OPERATIONS[type as OperationType].growth !== 'none'
}

/** For the answer to a transaction. Checked before a megabyte is copied for a request of a few bytes. */
function isTooLong(item: KvItem | null | undefined): boolean {
  return (item?.value.length ?? 0) > TRANSACTION_ANSWER_BYTES_MAX
}

function unchanged(present: KvItem | null): KvResult {
  return { succeeded: false, revision: present?.revision ?? 0, existed: present !== null }
}

function refusedTransaction(refused: ResultRefusal): Uint8Array {
  return encodeTransactionResult({ succeeded: false, refused, revision: 0, results: [] })
}

function appended(present: Uint8Array, more: Uint8Array): After {
  const length = present.length + more.length
  if (length > APPENDED_BYTES_MAX) return 'too-long'
  const value = new Uint8Array(length)
  value.set(present)
  value.set(more, present.length)
  return value
}

function incremented(present: Uint8Array, step: Uint8Array): After {
  const before = present.length === 0 ? 0 : wholeNumberOf(present)
  const sum = before === null ? Number.NaN : before + Number(wholeNumberOf(step))
  return Number.isSafeInteger(sum) ? bytesOfNumber(sum) : 'not-a-number'
}

function holds(condition: Condition, present: KvItem | null): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'absent':
      return present === null
    case 'exists':
      return present !== null
    case 'value':
      return present !== null && equalBytes(present.value, condition.value)
    case 'revision':
      return present !== null && present.revision === condition.revision
  }
}

function compares(comparison: Comparison, present: KvItem | null): boolean {
  const { relation } = comparison
  let order: number
  if (comparison.target !== 'value')
    order = (present?.[comparison.target] ?? 0) - comparison.operand
  else if (present === null) return false
  else order = compareBytes(present.value, comparison.operand)
  switch (relation) {
    case '=':
      return order === 0
    case '!=':
      return order !== 0
    case '<':
      return order < 0
    case '>':
      return order > 0
  }
}

/** A put says what they are; other operations leave them as they were. */
function attributesOf(
  operation: KvOperation,
  present: KvItem | null,
): Pick<KvItem, 'lease' | 'mediaType'> {
  const { lease = 0, mediaType = '' }: Attributes =
    operation.type === 'put' ? operation : (present ?? {})
  return { lease, mediaType }
}

function itemBytes(item: Pick<KvItem, 'key' | 'value' | 'lease' | 'mediaType'>): number {
  const { key, value, lease, mediaType } = item
  const bytes = ITEM_OVERHEAD_BYTES + key.length + value.length + mediaType.length
  return lease === 0 ? bytes : bytes + leasedKeyBytes(key)
}

function keyOnly(item: KvItem): KvItem {
  const { key, revision, createRevision, version, lease, mediaType } = item
  return { key, value: NOTHING, revision, createRevision, version, lease, mediaType }
}
