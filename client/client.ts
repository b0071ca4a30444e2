/**
 * The client library, for browsers, Node, Bun and Deno. It must import nothing outside client/, and nothing native: what a page
 * bundles is this folder's few small files. `client/node.ts` adds the package `ws` for runtimes without a global WebSocket.
 *
 * A call finds a node, follows the leader, and is repeated across lost connections and elections until its time is up. Each
 * write runs exactly once, or fails with an error that says whether it may have run. Calls that do not wait for one another
 * leave in one frame, and are applied in the order in which they were made unless a failure makes one be sent again.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { decodeJson, encodeJson } from '../base/json.ts'
import { checkOptions, type Rules } from '../base/options/check.ts'
import { bareToken } from '../base/text/token.ts'
import { encodeBriefly } from '../protocol/bytes.ts'
import { encodeCall, readResult } from '../protocol/calls.ts'
import { PutManyError, RaftError } from '../protocol/errors.ts'
import { describeQueue, type Queue } from '../protocol/kv/queues.ts'
import {
  type BytesLike,
  copyOf,
  decodeUtf8,
  type KeyStep,
  LIST_LIMIT_DEFAULT,
  type ListRange,
  type RangeLike,
  resultsFrom,
  type Step,
  type StepResults,
  type TransactionOutcome,
  toBytes,
  toList,
  toOperation,
  toPut,
  toRange,
  toTransaction,
  writtenBy,
} from '../protocol/kv/transaction.ts'
import {
  CLAIM_KINDS,
  type ClaimOperation,
  type ClaimRequest,
  type ClaimResult,
  type ClaimStatus,
  type Condition,
  decodeClaimResult,
  decodeClaimStatus,
  decodeKvGot,
  decodeKvList,
  decodeKvResult,
  decodeKvTtl,
  decodeLeaseList,
  decodeLeaseResult,
  decodeQueuePage,
  decodeRangeDeleteResult,
  decodeTransactionResult,
  errorBody,
  errorOfRefusal,
  KV_OPERATION_TYPES,
  type KvItem,
  type KvOperation,
  type LeaseList,
  type MultiKeyOperation,
  OPERATOR_SUBPROTOCOL,
  type OperationType,
  type QueuePage,
  type QueuesQuery,
  queueNamed,
  type ResultRefusal,
  rangeOfKey,
  rangeOfList,
  SUBPROTOCOL,
  TOKEN_SUBPROTOCOL_PREFIX,
  writeKvOperation,
  writeKvQuery,
  writeMultiKeyOperation,
} from '../protocol/protocol.ts'
import type { LeaderInfo, NodeStatus } from '../protocol/status.ts'
import type {
  GetOptions,
  GrantOptions,
  ListOptions,
  PutOptions,
  ReadOptions,
  TtlOptions,
} from './call-options.ts'
import { Closing } from './closing.ts'
import { Addresses, type AddressSource } from './connection/addresses.ts'
import type { CallOptions, CallResult } from './connection/call.ts'
import { CLEAN_UP } from './connection/call.ts'
import type { WebSocketConstructor } from './connection/connection.ts'
import { Dispatcher } from './connection/dispatcher.ts'
import { type ConsistentList, consistentList } from './consistent-list.ts'
import { checkLeaseTime } from './coordination/kept-lease.ts'
import {
  type Elected,
  elect,
  elected,
  type Held,
  type LockOptions,
  type Office,
  withPlace,
} from './coordination/locks.ts'
import { type OnceOptions, once } from './coordination/once.ts'
import { ProcessLeases } from './coordination/process-leases.ts'
import { queuesUnder } from './coordination/queues.ts'
import { type ScheduleOptions, schedule, type Tick, type Ticks } from './coordination/schedule.ts'
import { ticksOf } from './coordination/ticks.ts'
import { type Listing, listing, type Page, type TextItem, textItemOf } from './listing.ts'
import { CONNECT, checkMethod, METHODS, type Method, type MethodRules } from './options/methods.ts'
import { checkedTransaction, checkRange, type TransactionInput } from './options/transaction.ts'
import { boundsOf, checkedRevision, pageAt } from './ranges.ts'
import { onAbort } from './signals.ts'
import { type WatchEvent, type WatchOptions, type WatchTarget, watchKeys } from './watch.ts'

export { PutManyError, RaftError, type RaftErrorCode } from '../protocol/errors.ts'
export type { Claimant, Queue } from '../protocol/kv/queues.ts'
export type {
  BytesLike,
  Compare,
  ListRange,
  PutAttributes,
  RangeLike,
  Step,
  StepResults,
  TransactionOutcome,
  TransactionParts,
} from '../protocol/kv/transaction.ts'
export type { Consistency, KvItem, KvList, LeaseInfo, LeaseList } from '../protocol/protocol.ts'
export type {
  Alarm,
  ChangeResult,
  LeaderInfo,
  MemberStatus,
  NodeStatus,
  StateHash,
} from '../protocol/status.ts'
export * from './admin.ts'
export type {
  GetOptions,
  GrantOptions,
  ListOptions,
  PutOptions,
  ReadOptions,
  TtlOptions,
} from './call-options.ts'
export type { CallOptions, CallResult } from './connection/call.ts'
export type { WebSocketConstructor } from './connection/connection.ts'
export type { Elected, Held, LockOptions, Office } from './coordination/locks.ts'
export type { OnceOptions } from './coordination/once.ts'
export type { ScheduleOptions, Tick, Ticks } from './coordination/schedule.ts'
export type { Listing, Page, TextItem } from './listing.ts'
export type { TransactionInput } from './options/transaction.ts'
export type { WatchEvent, WatchOptions, WatchTarget } from './watch.ts'

/** How long a call may take, retries included, unless it says otherwise. */
export const TIMEOUT_MS_DEFAULT = 10_000
/** A node answers the long poll for a turn sooner. */
const TURN_MS_MAX = 30_000

/** What a key must hold: a value, null for "absent", a revision, or anything at all. */
export type Expected = BytesLike | null | { readonly revision: number } | { readonly exists: true }

export interface ConnectOptions extends CallOptions {
  /**
   * What `raft-p2p token` prints. The node's own user on Linux needs none to read and write. It goes to the given addresses, and to wss://
   * ones that a node names; with ws:// give the addresses of all nodes, so that the client has another one when its node fails.
   */
  readonly token?: string | undefined
  /** The WebSocket class to use instead of the global one. */
  readonly WebSocket?: WebSocketConstructor | undefined
  /** Refuse nodes of any other cluster. Without it the first one met is kept to. */
  readonly clusterId?: string | undefined
  /** False stays with the given nodes, for questions to one particular node. Default true. */
  readonly followLeader?: boolean | undefined
  /**
   * For a tool that inspects or changes the cluster and then closes: a node at `--max-clients` still lets it in. Needs the admin token, the
   * topic, or the node's own user. Programs that stay connected must not set it: they would lock out `status` and `stop`.
   */
  readonly operator?: boolean | undefined
  /** Reads cron expressions for `schedule`, in UTC. In Node, Bun and Deno the package `croner` does. */
  readonly cron?: ((expression: string) => Promise<Ticks>) | undefined
  /** The id of this process, so that a node on the same machine sees its end. In Node, Bun and Deno it is known. */
  readonly pid?: number | undefined
  /** The name beside this client's locks. Outside a browser the default names the process. */
  readonly caller?: string | undefined
}

export interface PutItem {
  /** As for `put`. */
  readonly key: BytesLike
  /** As for `put`. */
  readonly value: BytesLike
  /** As for `put`. Default: the one in the options. */
  readonly ttlMs?: number | undefined
}

/**
 * Connects to the cluster that the node at any of `urls` belongs to. Fails with `unreachable` when none answers in time, with
 * `overloaded` when those that answer stay full, with `unauthorised` or `wrong-cluster` as soon as all refuse. `timeoutMs` holds for
 * connecting and is the default of every call; `signal` closes the client, now or later.
 */
export async function connect(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Promise<Client> {
  // Types cannot tell: they are the same for every bundler, and most bundles are for servers.
  if ('topic' in options && options.topic !== undefined && options.token === undefined) {
    const message =
      'this is the build for browsers and edge runtimes, which cannot use a topic: pass a token, or bundle for Node'
    throw new RaftError({ code: 'unauthorised', message, retriable: false, maybeApplied: false })
  }
  if (options.signal?.aborted === true) {
    const message = 'connecting was aborted'
    const cause: unknown = options.signal.reason
    throw new RaftError({ code: 'aborted', message, retriable: false, maybeApplied: false, cause })
  }
  const client = new Client(typeof urls === 'string' ? [urls] : urls, options)
  try {
    await client.status()
    return client
  } catch (error) {
    client.close()
    throw error
  }
}

export interface SnapshotInfo {
  /** The cluster that it was taken from. */
  readonly clusterId: string
  /** What it covers of the log. */
  readonly index: number
  /** Of all chunks together. */
  readonly sizeBytes: number
  /** SHA-256 of the bytes, in hex. */
  readonly checksum: string
}

export interface Snapshot extends SnapshotInfo {
  /** The bytes in order, as a file for `raft-p2p snapshot restore`. To be read once. */
  readonly chunks: AsyncIterable<Uint8Array>
}

/** Made once: a function for each call would keep its key and value until the answer. */
const STEP_READERS = new Map(KV_OPERATION_TYPES.map((type) => [type, readerOf(type)]))

const GOT = {
  text: gotOf(({ value }) => decodeUtf8(value)),
  bytes: gotOf(({ value }) => value.slice()),
  item: gotOf(copyOf),
}

/** Every operation of the key-value machine has a method of its name; that of a transaction is `txn`. */
type OperationMethods = Record<KvOperation['type'], (key: BytesLike, ...rest: never[]) => unknown> &
  Record<Exclude<OperationType, 'transaction'> | 'txn', (...given: never[]) => unknown>

METHODS satisfies MethodRules<Client>
CONNECT satisfies Rules<ConnectOptions>

/** A connection to a cluster. Made by `connect`; `close` it, or it keeps the process alive. */
export class Client implements OperationMethods {
  readonly #dispatcher: Dispatcher
  readonly #signal: AbortSignal | undefined
  readonly #cron: ConnectOptions['cron']
  readonly #caller: string | undefined
  readonly #processLeases: ProcessLeases | null
  readonly #abort = () => this.close()
  readonly #closing = new Closing()
  /** Of the cluster. Null: the key-value store, as far as is known. */
  #machine: string | null = null

  /** Use `connect`, which also waits for the first node. Throws TypeError on options that can not work. */
  constructor(urls: readonly string[], options: ConnectOptions = {}) {
    const WebSocket =
      options.WebSocket ?? (globalThis as { WebSocket?: WebSocketConstructor }).WebSocket
    if (WebSocket === undefined) {
      throw new TypeError(
        'this runtime has no global WebSocket: pass one, connect(urls, { WebSocket }), for example of the package "ws"',
      )
    }
    if ((options as { readonly topic?: unknown }).topic !== undefined) {
      throw new TypeError(
        'a topic needs native code, which a browser does not run: give connect a token there',
      )
    }
    checkOptions('connect', options, CONNECT)
    const protocols = protocolsFor(options.token)
    if (options.operator === true) protocols.push(OPERATOR_SUBPROTOCOL)
    const followLeader = options.followLeader ?? true
    const { provesNodes = false, source } = WebSocket as {
      readonly provesNodes?: boolean
      readonly source?: AddressSource
    }
    this.#dispatcher = new Dispatcher({
      WebSocket,
      protocols,
      addresses: new Addresses(urls, {
        learning: followLeader,
        trust: provesNodes ? 'proof' : options.token === undefined ? 'none' : 'token',
        source,
      }),
      followLeader,
      clusterId: options.clusterId ?? null,
      timeoutMs: options.timeoutMs ?? TIMEOUT_MS_DEFAULT,
      connected: () => this.#processLeases?.connected(),
    })
    const { pid } = options
    this.#processLeases =
      pid === undefined ? null : new ProcessLeases(pid, (name, json) => this.#tell(name, json))
    onAbort(this.ended, () => this.#dispatcher.close(this.#signal?.reason))
    this.#cron = options.cron
    this.#caller = options.caller
    this.#signal = options.signal
    this.#signal?.addEventListener('abort', this.#abort)
  }

  /** Sets a key. `revision` is that of this write, higher than all before it. */
  put(key: BytesLike, value: BytesLike, options: PutOptions = {}): Promise<{ revision: number }> {
    return this.#step(['put', key, value, options], options)
  }

  /**
   * Sets many keys, and returns what `put` does for each, by position. They leave together and are applied in this order, but they are no
   * transaction: when one fails, the others are still written, and PutManyError tells what became of each.
   */
  async putMany<const Items extends readonly PutItem[]>(
    items: Items,
    options: PutOptions = {},
  ): Promise<{ -readonly [Position in keyof Items]: { revision: number } }> {
    checkMethod('putMany', options)
    // Before the first one is sent: a key that is none fails them all.
    const puts = items.map(({ key, value, ttlMs }) => {
      if (ttlMs === undefined) return toPut(key, value, options)
      const own = { ...options, ttlMs }
      checkMethod('putMany', own)
      return toPut(key, value, own)
    })
    const read = readerOf('put')
    const ends = await Promise.allSettled(
      puts.map((put) => this.#write('putMany', () => put, options, read)),
    )
    const results = ends.map((end) => (end.status === 'fulfilled' ? end.value : end.reason))
    if (ends.some(({ status }) => status === 'rejected')) throw new PutManyError(results)
    return results as { -readonly [Position in keyof Items]: { revision: number } }
  }

  /** Adds to the end of a value, 64 KiB in all at most. Makes the key when it is absent. */
  append(
    key: BytesLike,
    value: BytesLike,
    options: CallOptions = {},
  ): Promise<{ revision: number }> {
    return this.#step(['append', key, value], options)
  }

  /**
   * Adds `by` to a counter: a whole number in decimal digits, as `get` shows it. An absent key counts as 0. Returns the new value. Fails
   * with `bad-request` when the key holds something else.
   */
  increment(
    key: BytesLike,
    by = 1,
    options: CallOptions = {},
  ): Promise<{ revision: number; value: number }> {
    return this.#step(['increment', key, by], options)
  }

  /** `deleted` tells whether the key was there; `revision` is 0 if it was not. */
  delete(
    key: BytesLike,
    options: CallOptions = {},
  ): Promise<{ revision: number; deleted: boolean }> {
    return this.#step(['delete', key], options)
  }

  /**
   * Compare and set: writes `value`, or deletes the key when it is null, if the key holds what is `expected`. When it does
   * not, `succeeded` is false and `revision` is the key's present one, 0 if it is absent.
   */
  cas(
    key: BytesLike,
    expected: Expected,
    value: BytesLike | null,
    options: TtlOptions = {},
  ): Promise<{ succeeded: boolean; revision: number }> {
    return this.#write(
      'cas',
      () => {
        const condition = conditionOf(expected)
        if (value === null) return { type: 'delete', key: toBytes(key), condition }
        return { ...toPut(key, value, { ttlMs: options.ttlMs }), condition }
      },
      options,
      ({ body }) => {
        const { succeeded, revision } = decodeKvResult(body)
        return { succeeded, revision }
      },
    )
  }

  /**
   * Deletes all keys of a range: 10,000 at once, at one revision, and further ones one after the other. `revision` is the last one; 0 when
   * there was nothing to delete.
   */
  async deleteRange(
    range: RangeLike,
    options: CallOptions = {},
  ): Promise<{ revision: number; deleted: number }> {
    checkMethod('deleteRange', options)
    checkRange(range)
    const operation = { type: 'deleteRange', ...toRange(range) } as const
    let deleted = 0
    let revision = 0
    for (;;) {
      try {
        const result = await this.#wide(operation, decodeRangeDeleteResult, options)
        deleted += result.deleted
        // Another client may have deleted the rest. Then the last result has no revision.
        revision = Math.max(revision, result.revision)
        if (!result.more) return { revision, deleted }
      } catch (error) {
        if (deleted === 0 || !(error instanceof RaftError)) throw error
        const { code, retriable, cause } = error
        const message = `${deleted} keys are deleted, others may be left: ${error.message}`
        throw new RaftError({ code, message, retriable, maybeApplied: true, cause })
      }
    }
  }

  /**
   * Changes several keys together or not at all. `do` runs if all comparisons hold, `else` if not:
   *
   *     await db.txn({
   *       if: [['stock', 'value', '=', '1']],
   *       do: [['put', 'stock', '0'], ['put', 'orders/7', 'paid']],
   *       else: [['get', 'stock']],
   *     })
   *
   * All changes have one revision. `get` and `list` answer as of before the transaction. No key may be written twice. An unknown
   * field that could be a guard or a list of steps is a TypeError.
   */
  async txn<const Do extends readonly Step[], const Else extends readonly Step[] = readonly []>(
    transaction: TransactionInput<Do, Else>,
    options: CallOptions = {},
  ): Promise<TransactionOutcome<Do, Else>> {
    checkMethod('txn', options)
    const parts = checkedTransaction(transaction)
    const read = (body: Uint8Array) => {
      const result = decodeTransactionResult(body)
      return result.refused === undefined ? resultsFrom(parts, result) : result
    }
    return (await this.#wide(toTransaction(parts), read, options)) as TransactionOutcome<Do, Else>
  }

  /**
   * Begins a lease: keys that are put with it are deleted when it ends, `ttlMs` (1 second to 24 hours) after it was granted or last kept
   * alive. It may end later, after a change of leader for example, but never earlier.
   */
  async grantLease(ttlMs: number, options: GrantOptions = {}): Promise<{ lease: number }> {
    checkMethod('grantLease', options)
    checkLeaseTime(ttlMs)
    const { lease } = await this.#wide({ type: 'grantLease', ttlMs }, decodeLeaseResult, options)
    if (options.endsWithProcess === true) await this.#processLeases?.add(lease)
    return { lease }
  }

  /** The lease begins its whole time anew. Fails with `not-found` when it has ended. */
  async keepLease(lease: number, options: CallOptions = {}): Promise<{ ttlMs: number }> {
    checkMethod('keepLease', options)
    const { ttlMs } = await this.#wide({ type: 'keepLease', lease }, decodeLeaseResult, options)
    return { ttlMs }
  }

  /** Ends the lease now, and deletes its keys. Fails with `not-found` when it has ended before. */
  async revokeLease(lease: number, options: CallOptions = {}): Promise<void> {
    checkMethod('revokeLease', options)
    this.#processLeases?.delete(lease)
    await this.#wide({ type: 'revokeLease', lease }, decodeLeaseResult, options)
  }

  /**
   * Lets the lease end before its time when this process and those with the `others` ids are gone, as `endsWithProcess` does. This cannot be
   * taken back, so name every process that works under the lease.
   */
  async endLeaseWith(lease: number, others: readonly number[]): Promise<void> {
    await this.#processLeases?.add(lease, others)
  }

  /** One page of the leases, by their ids. `more`: ask again `after` the last one. */
  async leases(
    options: ReadOptions & { readonly after?: number; readonly limit?: number } = {},
  ): Promise<LeaseList> {
    checkMethod('leases', options)
    const { after = 0, limit = LIST_LIMIT_DEFAULT } = options
    const query = encodeBriefly(writeKvQuery, { type: 'leases', after, limit })
    return this.#query(query, options, ({ body }) => decodeLeaseList(body))
  }

  /**
   * Runs `work` while no other caller holds the lock, in the order in which the callers came. The lock is free at once when the work ends:
   *
   *     await db.lock('billing', async ({ token, signal }) => { ... })
   *
   * If this process is cut off or frozen for longer than `ttlMs`, another caller gets the lock. The signal aborts before that, and the call
   * fails with `lock-lost` when the work has ended.
   */
  async lock<T>(
    name: string,
    work: (held: Held) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    checkMethod('lock', options)
    return this.#withPlace({ name, places: 1 }, work, options)
  }

  /** A lock that `places` callers hold at a time. All of them must give the same number. */
  async semaphore<T>(
    name: string,
    places: number,
    work: (held: Held) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    checkMethod('semaphore', options)
    return this.#withPlace({ name, places }, work, options)
  }

  /** Waits until this caller is elected, and shows `value` to all that ask `elected`. It stays so until it resigns, its signal aborts or the client closes. */
  async elect(name: string, value: string, options: LockOptions = {}): Promise<Office> {
    checkMethod('elect', options)
    return this.#closing.waitFor(elect(this, name, value, options))
  }

  /** The elected caller, now and after each change: `for await (const leader of db.elected('billing'))`. Null: there is none. */
  elected(
    name: string,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<Elected | null, never> {
    checkMethod('elected', options)
    return elected(this, name, options.signal)
  }

  /** Who holds and who waits: for the lock, semaphore and election of this `name`, or for all that have callers. */
  async queues({
    name,
    ...options
  }: ReadOptions & { readonly name?: string | undefined } = {}): Promise<Queue[]> {
    checkMethod('queues', options)
    const lists = CLAIM_KINDS.map((kind) => {
      const prefix = name === undefined ? `${kind}/` : queueNamed(kind, name)
      return queuesUnder(this, prefix, { ...options, limit: LIST_LIMIT_DEFAULT })
    })
    return (await Promise.all(lists)).flat().map(describeQueue)
  }

  /** @internal */
  async queuePage(query: QueuesQuery, options: ReadOptions): Promise<QueuePage> {
    this.#needKeys()
    const read = ({ body }: CallResult) => decodeQueuePage(body.slice())
    return this.#query(encodeBriefly(writeKvQuery, query), options, read)
  }

  /** @internal Once it may have been applied, only its answer or the end of the connection ends it. */
  claim(operation: ClaimOperation, signal: AbortSignal): Promise<ClaimResult> {
    const options = { signal, timeoutMs: Number.POSITIVE_INFINITY, [CLEAN_UP]: true }
    return this.#wide(operation, decodeClaimResult, options, { isPatient: true })
  }

  /** @internal A long poll. */
  turn(claim: ClaimRequest, signal: AbortSignal): Promise<ClaimStatus> {
    const options = { signal, timeoutMs: TURN_MS_MAX }
    return this.#dispatcher.call({ type: 'turn', claim }, options, ({ body }) =>
      decodeClaimStatus(body),
    )
  }

  /**
   * Runs `work` on one of the callers that name this key, at most once, and gives its result (JSON or bytes, 64 KiB) to all of them. `retry`
   * says what happens when the run does not finish.
   */
  async once<T>(
    key: string,
    work: (held: Held) => T | Promise<T>,
    options: OnceOptions = {},
  ): Promise<T> {
    checkMethod('once', options)
    return this.#closing.waitFor(once(this, key, work, options))
  }

  /**
   * Runs `work` at each tick of a cron expression, on one of the processes that have registered this name, and never twice for one
   * tick. Resolves when the signal aborts or the client closes. In a page give `new Cron(expression, { timezone: 'UTC' })` of the package croner.
   */
  async schedule(
    name: string,
    ticks: string | Ticks,
    work: (tick: Tick) => unknown,
    options: ScheduleOptions = {},
  ): Promise<void> {
    checkMethod('schedule', options)
    return schedule(this, name, await ticksOf(ticks, this.#cron, options.timezone), work, options)
  }

  /** The value as text (UTF-8), or null when the key is absent. */
  get(key: BytesLike, options: GetOptions = {}): Promise<string | null> {
    return this.#get('get', key, options, GOT.text)
  }

  /** The value, or null when the key is absent. */
  getBytes(key: BytesLike, options: GetOptions = {}): Promise<Uint8Array | null> {
    return this.#get('getBytes', key, options, GOT.bytes)
  }

  /** The key with its value and revision, or null when it is absent. */
  getItem(key: BytesLike, options: GetOptions = {}): Promise<KvItem | null> {
    return this.#get('getItem', key, options, GOT.item)
  }

  /**
   * The milliseconds until the key expires, by its `ttlMs` or its lease. Infinity when it does not expire, and null when it is absent. Fails
   * with `unsupported` at a node of 0.1.0.
   */
  async ttl(key: BytesLike, options: ReadOptions = {}): Promise<number | null> {
    checkMethod('ttl', options)
    this.#needKeys()
    const query = encodeBriefly(writeKvQuery, { type: 'ttl', key: toBytes(key) })
    return this.#query(query, options, ({ body }) => decodeKvTtl(body))
  }

  /**
   * The keys that begin with `prefix` and their values, as text, in the order of bytes:
   *
   *     const { items, more } = await db.list('jobs/')           // one page
   *     for await (const { key, value } of db.list('jobs/')) { } // all, or `limit` at most
   *
   * Each page shows one moment. A write between two pages shows only in the later page, unless all are read `atRevision`.
   */
  list(prefix: BytesLike = '', options: ListOptions = {}): Listing<TextItem> {
    return listing((range) => this.#page('list', prefix, range, options), options, textItemOf)
  }

  /** As `list`, with keys and values as bytes. */
  listBytes(prefix: BytesLike = '', options: ListOptions = {}): Listing<KvItem> {
    return listing((range) => this.#page('listBytes', prefix, range, options), options, copyOf)
  }

  /** @internal For `raft-p2p export`. */
  async consistentList(prefix: Uint8Array): Promise<ConsistentList> {
    this.#needKeys()
    return consistentList(this.#dispatcher, prefix)
  }

  /**
   * The changes of all keys that begin with `target`, or of the one key in `{ key }`, in order and exactly once each:
   *
   *     for await (const { type, key, value, revision } of db.watch('settings/', { initial: true })) { ... }
   *
   * It begins with the first step of the loop, and goes on by itself after lost connections and changes of leader. All changes of a
   * transaction come one after the other, with one revision. Fails with `compacted` when changes that it has not seen are forgotten,
   * and with `no-leader` when the only node that this client reaches is cut off from a cluster that goes on without it.
   */
  watch(target: WatchTarget, options: WatchOptions = {}): AsyncGenerator<WatchEvent, never> {
    checkMethod('watch', options)
    return watchKeys(this.#dispatcher, target, options)
  }

  /** Applies one operation, encoded for the cluster's state machine, exactly once. */
  async command(operation: Uint8Array, options: CallOptions = {}): Promise<CallResult> {
    checkMethod('command', options)
    if (operation.length === 0) throw new TypeError('an operation needs bytes')
    const copy = operation.slice()
    return this.#dispatcher.call({ type: 'write', operation: copy }, options, asItIs)
  }

  /** Asks the cluster's state machine an encoded question. */
  async query(query: Uint8Array, options: ReadOptions = {}): Promise<CallResult> {
    checkMethod('query', options)
    return this.#query(query, options, asItIs)
  }

  /**
   * Runs a command of a state machine that was made with `defineMachine`, exactly once, and returns its result. Fails with `command-failed`
   * when the command threw; then it changed nothing.
   */
  async call<T = unknown>(
    name: string,
    args: readonly unknown[] = [],
    options: CallOptions = {},
  ): Promise<T> {
    checkMethod('call', options)
    const request = { type: 'write', operation: encodeCall(name, args) } as const
    return readResult((await this.#dispatcher.call(request, options, asItIs)).body) as T
  }

  /** Asks a query of such a machine. */
  async ask<T = unknown>(
    name: string,
    args: readonly unknown[] = [],
    options: ReadOptions = {},
  ): Promise<T> {
    checkMethod('ask', options)
    return readResult((await this.#query(encodeCall(name, args), options, asItIs)).body) as T
  }

  /** How the node at the other end sees itself and the cluster. */
  async status(options: CallOptions = {}): Promise<NodeStatus> {
    checkMethod('status', options)
    const status = (await this.#dispatcher.call(
      { type: 'status' },
      options,
      readJson,
    )) as NodeStatus
    this.#machine = status.machine ?? null
    return status
  }

  /**
   * A privileged verb for the connected node. Never done twice: a lost connection fails it, with `maybeApplied`. `stop` and `leave` are
   * about the node that was asked, and never go to another one.
   */
  async admin(name: string, args: unknown = {}, options: CallOptions = {}): Promise<unknown> {
    checkMethod('admin', options)
    return this.#verb(name, args, options, readJson)
  }

  /**
   * The whole state of the cluster, with everything that was acknowledged before the call. Needs the admin role, and a client that stays
   * with its node: `followLeader: false`. The options hold until the first byte may be read.
   */
  async snapshot(options: CallOptions = {}): Promise<Snapshot> {
    checkMethod('snapshot', options)
    const info = (await this.#verb('snapshot.open', {}, options, readJson)) as SnapshotInfo
    const read = (offset: number) => this.#verb('snapshot.read', { offset }, {}, ({ body }) => body)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for (let offset = 0; offset < info.sizeBytes; ) {
        const part = await read(offset)
        if (part.length === 0) return
        offset += part.length
        yield part
      }
    }
    return { ...info, chunks: chunks() }
  }

  /** The last leader that a node has named to this client; null before the first. */
  leader(): LeaderInfo | null {
    return this.#dispatcher.leaderInfo
  }

  /**
   * Aborts the signals of locks, elections and `once`, and fails all other calls with `aborted`. For up to a second the client then withdraws its
   * claims, resigns, and releases each lock whose function has ended. `await db.end()` waits for that. Idempotent.
   */
  close(): void {
    this.#signal?.removeEventListener('abort', this.#abort)
    this.#dispatcher.beginClose(this.#signal?.reason)
    this.#closing.close(this.#signal?.reason)
  }

  /** Calls `close`, and resolves when the connection has ended: within a second. It never rejects. */
  end(): Promise<void> {
    this.close()
    return new Promise((resolve) => onAbort(this.ended, resolve))
  }

  /** Aborts when the client is closed. */
  get closed(): AbortSignal {
    return this.#closing.closed
  }

  /** @internal Aborts when a closed client has finished its clean-up. */
  get ended(): AbortSignal {
    return this.#closing.ended
  }

  /** `await using db = await connect(url)` calls `end` at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.end()
  }

  async #page(
    method: Method,
    prefix: BytesLike,
    range: ListRange,
    options: ListOptions,
  ): Promise<Page<KvItem>> {
    checkMethod(method, options)
    this.#needKeys()
    const [list, bounds] = [toList(prefix, range), boundsOf(options)]
    const query = encodeBriefly(writeKvQuery, bounds === null ? list : rangeOfList(list, bounds))
    return this.#query(query, options, ({ body }) =>
      bounds === null ? decodeKvList(body) : pageAt(bounds.revision, body),
    )
  }

  #verb<T>(
    name: string,
    args: unknown,
    options: CallOptions,
    read: (answer: CallResult) => T,
  ): Promise<T> {
    const json = encodeJson(args)
    const ofNode = name === 'stop' || name === 'leave'
    const request = { type: 'admin', name: toBytes(name), json, ofNode } as const
    return this.#dispatcher.call(request, options, read)
  }

  /** Another state machine would make something of the bytes of a key-value operation. `connect` has asked which one it is. */
  #needKeys(): void {
    if (this.#machine === null) return
    const message = `this cluster runs the state machine "${this.#machine}", which has no keys`
    throw new RaftError(errorBody('bad-request', message))
  }

  /** To the node that the client is connected to now. */
  #tell(name: string, json: Uint8Array): Promise<unknown> {
    const request = { type: 'admin', name: toBytes(name), json, ofNode: true } as const
    return this.#dispatcher.call(request, {}, readJson)
  }

  async #wide<Result extends object>(
    operation: MultiKeyOperation,
    decode: (body: Uint8Array) => Result & { readonly refused?: ResultRefusal },
    options: CallOptions,
    manner: { readonly isPatient?: true } = {},
  ): Promise<Result> {
    this.#needKeys()
    const encoded = encodeBriefly(writeMultiKeyOperation, operation)
    const request = { type: 'write', operation: encoded, ...manner } as const
    const answered = this.#dispatcher.call(request, options, ({ body }) => {
      const result = decode(body)
      if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
      return result
    })
    return CLEAN_UP in Object(options) ? this.#closing.waitFor(answered) : answered
  }

  #withPlace<T>(
    lock: { readonly name: string; readonly places: number },
    work: (held: Held) => T | Promise<T>,
    options: LockOptions,
  ): Promise<T> {
    return this.#closing.waitFor(withPlace(this, lock, work, { caller: this.#caller, ...options }))
  }

  /** A write of one key without a condition: the same as a transaction of this step alone. */
  #step<Step extends KeyStep>(step: Step, options: CallOptions): Promise<StepResults[Step[0]]> {
    const read = STEP_READERS.get(step[0]) as (answer: CallResult) => StepResults[Step[0]]
    return this.#write(step[0], () => toOperation(step), options, read)
  }

  #write<T>(
    method: Method,
    operation: () => KvOperation,
    options: CallOptions,
    read: (answer: CallResult) => T,
  ): Promise<T> {
    try {
      checkMethod(method, options)
      this.#needKeys()
      const encoded = encodeBriefly(writeKvOperation, operation())
      return this.#dispatcher.call({ type: 'write', operation: encoded }, options, read)
    } catch (error) {
      // No async function: its promises cost as much as the rest of the call.
      return Promise.reject(error)
    }
  }

  #query<T>(query: Uint8Array, options: ReadOptions, read: (answer: CallResult) => T): Promise<T> {
    const consistency = options.consistency ?? 'linearizable'
    return this.#dispatcher.call({ type: 'query', query, consistency }, options, read)
  }

  #get<T>(method: Method, key: BytesLike, options: GetOptions, got: Got<T>): Promise<T | null> {
    try {
      checkMethod(method, options)
      this.#needKeys()
      const revision = options?.atRevision == null ? 0 : checkedRevision(options.atRevision)
      const get = { type: 'get', key: toBytes(key) } as const
      const query = encodeBriefly(
        writeKvQuery,
        revision === 0 ? get : rangeOfKey(get.key, revision),
      )
      return this.#query(query, options, revision === 0 ? got.now : got.at(revision))
    } catch (error) {
      return Promise.reject(error)
    }
  }
}

function readerOf(type: KeyStep[0]) {
  return ({ body }: CallResult) => {
    const result = decodeKvResult(body)
    if (result.succeeded) return writtenBy(type, result)
    throw new RaftError(errorOfRefusal(result.refused ?? 'malformed'))
  }
}

/** Reads the answer to a get. */
interface Got<T> {
  readonly now: (answer: CallResult) => T | null
  at(revision: number): (answer: CallResult) => T | null
}

function gotOf<T>(read: (item: KvItem) => T): Got<T> {
  const orNull = (item: KvItem | null): T | null => (item === null ? null : read(item))
  return {
    now: ({ body }) => orNull(decodeKvGot(body)),
    at: (revision) => (answer) => orNull(pageAt(revision, answer.body).items[0] ?? null),
  }
}

function conditionOf(expected: Expected): Condition {
  if (expected === null) return { type: 'absent' }
  if (typeof expected === 'string' || expected instanceof Uint8Array) {
    return { type: 'value', value: toBytes(expected) }
  }
  if ('exists' in expected) return { type: expected.exists ? 'exists' : 'absent' }
  const { revision } = expected
  if (!Number.isSafeInteger(revision) || revision < 0) {
    throw new TypeError(`${revision} is not a revision`)
  }
  return { type: 'revision', revision }
}

/** Browsers can send no header with a WebSocket, so the token travels as a subprotocol. */
function protocolsFor(written: string | undefined): string[] {
  if (written === undefined) return [SUBPROTOCOL]
  const token = bareToken(written)
  if (!/^[A-Za-z0-9_.~-]+$/.test(token)) {
    throw new TypeError('this is not a token: give connect what `raft-p2p token` prints')
  }
  return [SUBPROTOCOL, TOKEN_SUBPROTOCOL_PREFIX + token]
}

function asItIs(answer: CallResult): CallResult {
  return answer
}

function readJson({ body }: CallResult): unknown {
  const value = decodeJson(body)
  if (value !== undefined) return value
  throw new RaftError(errorBody('internal', 'the node answered with what is not JSON'))
}
