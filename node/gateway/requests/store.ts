/**
 * The key-value store as a front end sees it: typed requests and results, and a Refusal for all
 * that fails. Every check, limit, session and the read budget lie behind it, so a front end only
 * parses and prints. It must never know the protocol of a front end.
 *
 * Results that may be large go to a `print` function of the caller, which runs inside the read
 * budget (read-scheduler.ts). WebSocket clients send requests that are already encoded, in sessions
 * of their own: they share the checks and the budget, and skip this interface.
 */

import { encodeBriefly } from '../../../protocol/bytes.ts'
import { VOLUME_KEYS } from '../../../protocol/own-keys.ts'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import {
  type Consistency,
  decodeKvGot,
  decodeKvList,
  decodeKvResult,
  decodeKvTtl,
  decodeLeaseList,
  decodeLeaseResult,
  decodeQueuePage,
  decodeRangeDeleteResult,
  decodeRangePage,
  decodeTransactionResult,
  encodeMultiKeyOperation,
  errorOfRefusal,
  type KeyRange,
  type KvItem,
  type KvList,
  type KvOperation,
  type KvQuery,
  type KvResult,
  LEASE_TTL_MS_MAX,
  type LeaseList,
  type LeaseResult,
  type ListBounds,
  type MultiKeyOperation,
  type QueuePage,
  type RangeDeleteResult,
  type ResultRefusal,
  rangeOfKey,
  rangeOfList,
  revisionMistake,
  type Transaction,
  type TransactionResult,
  writeKvOperation,
  writeKvQuery,
} from '../../../protocol/protocol.ts'
import { DENIED } from '../../../protocol/users.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import type { GatewayLimits } from '../limits.ts'
import { type OwnKeys, refusalOfGuardedKeys } from './app-keys.ts'
import { BulkWindow, SMALL_WRITE_BYTES_MAX } from './bulk-window.ts'
import { Call, type CallOptions } from './call.ts'
import { EtcdStore } from './etcd/etcd-store.ts'
import { writeKeyed } from './idempotent-writes.ts'
import { LongReads } from './long-reads.ts'
import { ReadScheduler } from './read-scheduler.ts'
import { conditionFailed, errorBody, invalidField, Refusal, refuse } from './refusal.ts'
import { checkedOperation, requireBound, requireSizes } from './request-checks.ts'
import { SessionWriter } from './session-writer.ts'
import { PERMISSION_DENIED } from './users/user-service.ts'
import { UserStore } from './users/user-store.ts'
import { beginWatch, type PrintChanges, type Watch, type WatchRequest } from './watch.ts'

/** The answer to a query, and the state that it was read from. */
export interface Read<Value> {
  readonly value: Value
  /** The revision of the last change of keys. A watch from this revision + 1 misses no change. */
  readonly revision: number
  /** How old a stale read may be. Null for a linearizable one, and when the node does not know. */
  readonly lagMs: number | null
}

export interface PageRequest {
  /** The page size, or null for the default. A limit above the maximum is lowered to it. */
  readonly limit: number | null
  readonly consistency: Consistency
}

/**
 * Formats a page for the client in slices of about a millisecond, and yields the number of bytes
 * that each has made.
 */
export type PrintPage<Page> = (read: Read<Page>) => Iterable<number>

/** A transaction that `Store.checkTransaction` has validated and encoded. */
export interface CheckedTransaction {
  readonly encoded: Uint8Array
}

interface Refusable {
  readonly refused?: ResultRefusal
}

const NOT_SENT =
  'earlier large writes were not answered in time; nothing was written. Try again, with fewer at once'

export class Store {
  readonly limits: GatewayLimits
  /** The read budget of the node, over all front ends. */
  readonly reads: ReadScheduler
  readonly longReads: LongReads
  /** The same keys and leases, with etcd's semantics. */
  readonly etcd: EtcdStore
  readonly users: UserStore
  ownKeys: OwnKeys = { volumes: () => [], skipsOwnKeys: () => true }
  readonly #service: Service
  readonly #writer: SessionWriter
  readonly #bulk = new BulkWindow()

  constructor(service: Service, limits: GatewayLimits) {
    this.limits = limits
    this.reads = new ReadScheduler(
      limits,
      undefined,
      (resume) => service.isReadable?.(resume) ?? true,
    )
    this.longReads = new LongReads(service, limits)
    this.#service = service
    this.#writer = new SessionWriter(service, {
      pendingMax: limits.pendingWritesMax,
      openTimeoutMs: limits.requestTimeoutMs,
    })
    this.users = new UserStore({
      service,
      write: (call, operation) => this.#submit(call, operation),
      catchUp: (call, consistency) => this.#prepareEncoded(call, new Uint8Array(0), consistency),
    })
    this.etcd = new EtcdStore({
      service,
      limits,
      longReads: this.longReads,
      write: (call, operation) => this.#write(call, operation),
      prepareRead: (call, query, consistency) => this.#prepareEncoded(call, query, consistency),
    })
  }

  /** Creates the Call for one request. The front end must end it. */
  begin(options: CallOptions): Call {
    return new Call(this.reads, options)
  }

  /**
   * Runs `work` with a call that no connection owns, and so continues when a client disconnects.
   */
  async detached<T>(
    caller: Pick<CallOptions, 'user' | 'address'>,
    work: (call: Call) => Promise<T>,
  ): Promise<T> {
    const call = this.begin({ cutOff: () => {}, user: caller.user, address: caller.address })
    try {
      return await work(call)
    } finally {
      call.end()
    }
  }

  /** Refuses the writes that wait for a session, and all later ones that need it. Idempotent. */
  close(): void {
    this.#writer.close()
  }

  /**
   * Runs a put, or another operation on a single key. A condition that does not hold is the refusal
   * `compare-failed`.
   */
  async writeKey(call: Call, operation: KvOperation): Promise<KvResult> {
    const encoded = checkedOperation(() => encodeBriefly(writeKvOperation, operation), this.limits)
    const result = decodeKvResult(await this.#write(call, encoded))
    if (result.succeeded) return result
    const { revision, refused } = result
    if (refused === undefined) throw conditionFailed(revision)
    throw new Refusal(errorOfRefusal(refused), revision === 0 ? {} : { revision })
  }

  /** Runs an operation on several keys or none, and decodes its result with `decode`. */
  async writeMultiKey<Result extends Refusable>(
    call: Call,
    operation: MultiKeyOperation,
    decode: (body: Uint8Array) => Result,
  ): Promise<Result> {
    return accepted(decode(await this.#write(call, this.#encodeMultiKey(operation))))
  }

  deleteRange(call: Call, { from, to }: KeyRange): Promise<RangeDeleteResult> {
    return this.writeMultiKey(call, { type: 'deleteRange', from, to }, decodeRangeDeleteResult)
  }

  grantLease(call: Call, wantedMs: number): Promise<LeaseResult> {
    // A huge TTL cannot be encoded. Clamp it to just above the maximum, so that the check of the
    // encoded operation still refuses it.
    const ttlMs = Math.min(wantedMs, LEASE_TTL_MS_MAX + 1)
    return this.writeMultiKey(call, { type: 'grantLease', ttlMs }, decodeLeaseResult)
  }

  keepLease(call: Call, lease: number): Promise<LeaseResult> {
    return this.writeMultiKey(call, { type: 'keepLease', lease }, decodeLeaseResult)
  }

  revokeLease(call: Call, lease: number): Promise<LeaseResult> {
    return this.writeMultiKey(call, { type: 'revokeLease', lease }, decodeLeaseResult)
  }

  /**
   * Validates and encodes a transaction. The cost grows with its size, so a front end runs this in
   * the same `Call.convert` as its parser.
   */
  checkTransaction(transaction: Transaction): CheckedTransaction {
    return { encoded: this.#encodeMultiKey(transaction) }
  }

  async transact<Printed>(
    call: Call,
    { encoded }: CheckedTransaction,
    print: (result: TransactionResult) => Printed,
  ): Promise<Printed> {
    const body = await this.#write(call, encoded)
    const result = accepted(decodeTransactionResult(body))
    return call.convert('write', body.length, () => print(result))
  }

  /**
   * The value is null when the key is absent. The item's bytes never change, but holding them may
   * keep a whole 16 KiB block in memory.
   */
  async get(call: Call, key: Uint8Array, consistency: Consistency): Promise<Read<KvItem | null>> {
    // `#prepareRead` is inlined here to save a promise, because `get` is the most frequent request.
    const query = { type: 'get', key } as const
    requireSizes(query, this.limits)
    const answer = await this.#askRead(call, encodeBriefly(writeKvQuery, query), consistency)
    const read = this.#readerOf(answer, consistency)
    const { value, revision, lagMs } = await call.whenRoom('read', read, sizeOfRead)
    return { value: decodeKvGot(value), revision, lagMs }
  }

  /** As `get`, at a past revision. */
  async getAt(
    call: Call,
    { key, revision }: { readonly key: Uint8Array; readonly revision: number },
    consistency: Consistency,
  ): Promise<Read<KvItem | null>> {
    const read = await this.#prepareRead(call, rangeOfKey(key, revision), consistency)
    const given = await call.whenRoom('read', read, sizeOfRead)
    return { ...given, revision, value: listAt(revision, given.value).items[0] ?? null }
  }

  /**
   * The value is the key's remaining TTL in ms: Infinity when the key does not expire, null when it
   * is absent.
   */
  async ttl(call: Call, key: Uint8Array, consistency: Consistency): Promise<Read<number | null>> {
    const read = await this.#prepareRead(call, { type: 'ttl', key }, consistency)
    const given = await call.whenRoom('read', read, sizeOfRead)
    return { ...given, value: decodeKvTtl(given.value) }
  }

  async list(
    call: Call,
    request: PageRequest & { readonly prefix: Uint8Array; readonly after: Uint8Array | null },
    print: PrintPage<KvList>,
  ): Promise<void> {
    const { prefix, after, consistency } = request
    const limit = this.#limitOf(request)
    const query: KvQuery = { type: 'list', prefix, after, limit, keysOnly: false }
    return this.#readPage(call, { query, consistency, decode: decodeKvList }, print)
  }

  /** As `list`, between two bounds or at a past revision. */
  async listRange(
    call: Call,
    request: PageRequest &
      ListBounds & { readonly prefix: Uint8Array; readonly after: Uint8Array | null },
    print: PrintPage<KvList>,
  ): Promise<void> {
    const { prefix, after, consistency, revision } = request
    const query = rangeOfList(
      { prefix, after, limit: this.#limitOf(request), keysOnly: false },
      request,
    )
    const decode = (body: Uint8Array): KvList => listAt(revision, body)
    return this.#readPage(call, { query, consistency, decode }, (read) =>
      print({ ...read, revision: revision || read.revision }),
    )
  }

  /** Lists the leases whose id is greater than `after`. */
  async listLeases(
    call: Call,
    request: PageRequest & { readonly after: number },
    print: PrintPage<LeaseList>,
  ): Promise<void> {
    const { after, consistency } = request
    const query: KvQuery = { type: 'leases', after, limit: this.#limitOf(request) }
    return this.#readPage(call, { query, consistency, decode: decodeLeaseList }, print)
  }

  async listQueues(
    call: Call,
    request: PageRequest & { readonly prefix: Uint8Array; readonly after: Uint8Array | null },
    print: PrintPage<QueuePage>,
  ): Promise<void> {
    const { prefix, after, consistency } = request
    const query: KvQuery = { type: 'queues', prefix, after, limit: this.#limitOf(request) }
    return this.#readPage(call, { query, consistency, decode: decodeQueuePage }, print)
  }

  async watch(call: Call, request: WatchRequest, print: PrintChanges): Promise<Watch> {
    requireBound(request.target, this.limits)
    const { requestTimeoutMs: timeoutMs } = this.limits
    const parts = { service: this.#serviceOf(call), reader: call.reader, timeoutMs }
    return beginWatch(parts, call, request, print)
  }

  /**
   * Returns why this write is refused for the keys that it changes, or null. An administrator whom
   * a rotation has demoted keeps its volumes, so that `run` goes on through the grace period.
   */
  keyRefusal(
    operation: Uint8Array,
    { user, isAdmin }: Pick<Call, 'user' | 'isAdmin'>,
    wasAdmin = false,
  ): ErrorBody | null {
    const isWide = (): boolean => user?.mayWriteKeys(VOLUME_KEYS) !== false
    return refusalOfGuardedKeys(operation, {
      ownKeys: this.ownKeys,
      guardsApps: !isAdmin,
      guardsVolumes: () => !isAdmin && !wasAdmin && isWide(),
    })
  }

  #serviceOf(call: Call): Service {
    return call.user?.service ?? this.#service
  }

  #encodeMultiKey(operation: MultiKeyOperation): Uint8Array {
    return checkedOperation(() => encodeMultiKeyOperation(operation), this.limits)
  }

  #write(call: Call, operation: Uint8Array): Promise<Uint8Array> {
    const refusal = this.keyRefusal(operation, call)
    return refusal === null ? this.#submit(call, operation) : Promise.reject(new Refusal(refusal))
  }

  /** Returns the state machine's result. */
  #submit(call: Call, operation: Uint8Array): Promise<Uint8Array> {
    return operation.length > SMALL_WRITE_BYTES_MAX
      ? this.#sendInTurn(call, operation)
      : this.#send(call, operation, this.limits.requestTimeoutMs)
  }

  async #sendInTurn(call: Call, operation: Uint8Array): Promise<Uint8Array> {
    const { requestTimeoutMs } = this.limits
    const endMs = performance.now() + requestTimeoutMs
    let leave = (_isAnswered: boolean): void => {}
    let timer: NodeJS.Timeout | undefined
    let isAnswered = false
    try {
      await call.wait<void>((resolve, reject) => {
        timer = setTimeout(
          () => reject(new Refusal(errorBody('timeout', NOT_SENT))),
          requestTimeoutMs,
        )
        leave = this.#bulk.enter(operation.length, resolve)
      }, false)
      const body = await this.#send(
        call,
        operation,
        Math.max(1, Math.ceil(endMs - performance.now())),
      )
      isAnswered = true
      return body
    } finally {
      clearTimeout(timer)
      leave(isAnswered)
    }
  }

  /**
   * Writes under the call's idempotency key if it has one, and otherwise in the node's shared
   * session.
   */
  async #send(call: Call, operation: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const name = call.idempotencyKey
    if (name !== undefined)
      return writeKeyed(this.#serviceOf(call), call, { name, operation, timeoutMs })
    const answer = await call.askMachine('write', (done) =>
      this.#writer.write(
        { operation: call.user?.enclose(operation) ?? operation, timeoutMs },
        done,
      ),
    )
    if (!answer.ok) throw new Refusal(answer.error)
    if (answer.body[0] === DENIED) throw new Refusal(PERMISSION_DENIED)
    return answer.body
  }

  #limitOf({ limit }: PageRequest): number {
    if (limit !== null && limit < 1) throw invalidField('limit', 'an integer of at least 1', limit)
    return Math.min(limit ?? this.limits.listItemsDefault, this.limits.listItemsMax)
  }

  /**
   * Waits until the query may be answered. The returned function runs the query on the state as it
   * is when that function is called.
   */
  #prepareRead(
    call: Call,
    query: KvQuery,
    consistency: Consistency,
  ): Promise<() => Read<Uint8Array>> {
    requireSizes(query, this.limits)
    return this.#prepareEncoded(call, encodeBriefly(writeKvQuery, query), consistency)
  }

  async #prepareEncoded(
    call: Call,
    encoded: Uint8Array,
    consistency: Consistency,
  ): Promise<() => Read<Uint8Array>> {
    return this.#readerOf(await this.#askRead(call, encoded, consistency), consistency)
  }

  #askRead(call: Call, query: Uint8Array, consistency: Consistency): Promise<ServiceAnswer> {
    const { requestTimeoutMs: timeoutMs } = this.limits
    return call.askMachine('read', (done) =>
      this.#serviceOf(call).request(
        { type: 'query', query, consistency, timeoutMs, isDeferred: true },
        done,
      ),
    )
  }

  #readerOf(answer: ServiceAnswer, consistency: Consistency): () => Read<Uint8Array> {
    const service = this.#service
    if (!answer.ok) throw new Refusal(answer.error)
    return () => {
      // Read the revision and the value synchronously, so that a watch from this revision + 1
      // misses no change.
      const revision = service.revision()
      const given = answer.read?.() ?? answer
      if (!given.ok) throw new Refusal(given.error)
      return {
        value: given.body,
        revision,
        lagMs: consistency === 'stale' ? service.lagMs() : null,
      }
    }
  }

  /**
   * Reads a page in one step, so that it is of one revision, and then decodes and prints it in
   * slices.
   */
  async #readPage<Page>(
    call: Call,
    request: {
      readonly query: KvQuery
      readonly consistency: Consistency
      readonly decode: (body: Uint8Array) => Page
    },
    print: PrintPage<Page>,
  ): Promise<void> {
    const { query, consistency, decode } = request
    const read = await this.#prepareRead(call, query, consistency)
    function* slices(): Generator<number, void> {
      const given = read()
      yield given.value.length
      yield* print({ ...given, value: decode(given.value) })
    }
    await call.inSlices(slices())
  }
}

function sizeOfRead({ value }: Read<Uint8Array>): number {
  return value.length
}

function listAt(revision: number, answer: Uint8Array): KvList {
  const page = decodeRangePage(answer)
  const mistake = revisionMistake(page, revision)
  if (mistake !== null) throw refuse(...mistake)
  return page
}

function accepted<Result extends Refusable>(result: Result): Result {
  if (result.refused !== undefined) throw new Refusal(errorOfRefusal(result.refused))
  return result
}
