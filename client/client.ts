/**
 * The client library, for browsers, Node, Bun and Deno. Browsers bundle this file, so it may import
 * only from client/, protocol/ and base/, and nothing that loads a package, a Node module or native
 * code. `client/node.ts` is the entry for Node, Bun and Deno.
 *
 * A call finds a node, follows the leader, and is retried across lost connections and elections
 * until it times out. Each write runs exactly once, or fails with an error that says whether it may
 * have run. Calls that do not wait for one another are sent in one frame, and are applied in the
 * order in which they were made, unless a failure forces a retry.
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
import { FILES_OPERATION } from '../protocol/objects.ts'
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
import { Addresses, type AddressSource, isExposed } from './connection/addresses.ts'
import type { CallOptions, CallResult } from './connection/call.ts'
import { CLEAN_UP, PATIENT, SINGLE } from './connection/call.ts'
import { meansNotReached, type WebSocketConstructor } from './connection/connection.ts'
import { Dispatcher } from './connection/dispatcher.ts'
import { SideLine } from './connection/side-line.ts'
import { type ConsistentList, consistentList } from './consistent-list.ts'
import { checkLeaseTime } from './coordination/kept-lease.ts'
import {
  type Elected,
  elect,
  elected,
  type Held,
  type LockOptions,
  type Office,
  withPermit,
} from './coordination/locks.ts'
import { type OnceOptions, once } from './coordination/once.ts'
import { ProcessLeases } from './coordination/process-leases.ts'
import { queuesUnder } from './coordination/queues.ts'
import { type ScheduleOptions, schedule, type Tick, type Ticks } from './coordination/schedule.ts'
import { ticksOf } from './coordination/ticks.ts'
import type { OwnConnection } from './files/connection-pool.ts'
import { Files } from './files/files.ts'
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
  Loss,
  MemberStatus,
  NodeStatus,
  StateHash,
} from '../protocol/status.ts'
export { administer } from './admin/call.ts'
export * from './admin/members.ts'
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
export type { FileContent, FileEntry, FileStat } from './files/types.ts'
export type { Listing, Page, TextItem } from './listing.ts'
export type { TransactionInput } from './options/transaction.ts'
export type { WatchEvent, WatchOptions, WatchTarget } from './watch.ts'

/** The default timeout of a call in milliseconds, retries included. */
export const TIMEOUT_MS_DEFAULT = 10_000
/** The timeout of the long poll that waits for a lock. A node answers well before it. */
const CLAIM_POLL_MS_MAX = 30_000

/**
 * What `cas` expects of a key: a value, null for an absent key, a revision, or `{ exists: true }`
 * for any value.
 */
export type Expected = BytesLike | null | { readonly revision: number } | { readonly exists: true }

export interface ConnectOptions extends CallOptions {
  /**
   * The token that `raft-p2p token` prints. A program of the node's own user, on its machine, needs
   * none. Over ws:// to another machine, Node, Bun and Deno open an encrypted link with it. A
   * browser cannot, and needs wss:// or `clearText`.
   */
  readonly token?: string | undefined
  /**
   * Sends the token and all data unencrypted over ws://, also to other machines. The token then
   * goes only to the given addresses and to wss:// ones, so name all nodes. Default false.
   */
  readonly clearText?: boolean | undefined
  /** The WebSocket class to use instead of the global one. */
  readonly WebSocket?: WebSocketConstructor | undefined
  /**
   * Refuses nodes of any other cluster. By default the client stays with the first cluster that it
   * reaches. Calls wait while its node has no cluster yet.
   */
  readonly clusterId?: string | undefined
  /**
   * Whether the client moves to the leader. Set it to false to use only the given addresses, as
   * when querying one particular node. Default true.
   */
  readonly followLeader?: boolean | undefined
  /**
   * Marks a short-lived admin tool, which a node still admits when it is at `--max-clients`. Needs
   * the admin token, the topic, or the user that runs the node. Programs that stay connected must
   * not set it: they would use up the spare connections that `status` and `stop` need.
   */
  readonly operator?: boolean | undefined
  /**
   * Parses the cron expressions of `schedule`, in UTC. In Node, Bun and Deno the default uses the
   * package `croner`.
   */
  readonly cron?: ((expression: string) => Promise<Ticks>) | undefined
  /**
   * The id of this process, so that a node on the same machine notices when it exits. In Node, Bun
   * and Deno the default is `process.pid`.
   */
  readonly pid?: number | undefined
  /**
   * The name that is shown beside this client's locks. Outside a browser the default names the
   * process.
   */
  readonly caller?: string | undefined
}

export interface PutItem {
  /** The key, as for `put`. */
  readonly key: BytesLike
  /** The value, as for `put`. */
  readonly value: BytesLike
  /** The time to live of this key, as for `put`. It overrides `ttlMs` in the options. */
  readonly ttlMs?: number | undefined
}

/**
 * Connects to the cluster through any of the nodes at `urls`. Fails with `unreachable` when none
 * answers in time, with `overloaded` when those that answer stay at their client limit, and with
 * `unauthorised` or `wrong-cluster` as soon as all refuse. `timeoutMs` limits connecting and is the
 * default for every call. Aborting `signal` closes the client, during or after connecting.
 */
export async function connect(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Promise<Client> {
  // The type checker cannot catch a topic in the browser build: all builds share one set of types,
  // and most bundles are for servers.
  if ('topic' in options && options.topic !== undefined && options.token === undefined) {
    const message =
      'this is the build for browsers and edge runtimes, which cannot use a topic: pass a token, or bundle for Node'
    throw new RaftError({ code: 'unauthorised', message, retriable: false, maybeApplied: false })
  }
  if (options.signal?.aborted === true) {
    const message = 'connecting was aborted by the "signal" that was given to connect'
    const cause: unknown = options.signal.reason
    throw new RaftError({ code: 'aborted', message, retriable: false, maybeApplied: false, cause })
  }
  const client = new Client(typeof urls === 'string' ? [urls] : urls, options)
  const { source } = (options.WebSocket ?? {}) as { readonly source?: AddressSource }
  for (;;) {
    try {
      await client.status()
      return client
    } catch (error) {
      // Retry with the same client, because a new one would abort the handshakes that are under
      // way.
      if (meansNotReached(error) && source?.needsMoreTime()) continue
      client.close()
      throw error
    }
  }
}

export interface SnapshotInfo {
  /** The id of the cluster that the snapshot was taken from. */
  readonly clusterId: string
  /** The index of the last log entry that the snapshot covers. */
  readonly index: number
  /** The total size of all chunks in bytes. */
  readonly sizeBytes: number
  /** SHA-256 of the bytes, in hex. */
  readonly checksum: string
  /** Whether the assets of large sites follow the state. */
  readonly hasAssets?: boolean
  /** Names the assets that are missing because the node could not read them, and says why. */
  readonly lacks?: string
}

export interface Snapshot extends SnapshotInfo {
  /**
   * The content in order, in the file format of `raft-p2p snapshot restore`. It can be iterated
   * only once.
   */
  readonly chunks: AsyncIterable<Uint8Array>
}

/**
 * The result decoders are shared by all calls, because a closure per call would retain its key and
 * value until the answer arrives.
 */
const STEP_READERS = new Map(KV_OPERATION_TYPES.map((type) => [type, readerOf(type)]))

const GOT = {
  text: gotOf(({ value }) => decodeUtf8(value)),
  bytes: gotOf(({ value }) => value.slice()),
  item: gotOf(copyOf),
}

/**
 * Makes the compiler require a client method for every key-value operation. The method for
 * `transaction` is `txn`.
 */
type OperationMethods = Record<KvOperation['type'], (key: BytesLike, ...rest: never[]) => unknown> &
  Record<Exclude<OperationType, 'transaction'> | 'txn', (...given: never[]) => unknown>

METHODS satisfies MethodRules<Client>
CONNECT satisfies Rules<ConnectOptions>

/**
 * A connection to a cluster, returned by `connect`. It keeps the process alive until you call
 * `close`.
 */
export class Client implements OperationMethods {
  /** The files in the cluster's buckets: `put`, `get`, `stat`, `list` and `delete`. */
  readonly files: Files
  readonly #dispatcher: Dispatcher
  readonly #sideLine: SideLine
  readonly #signal: AbortSignal | undefined
  readonly #cron: ConnectOptions['cron']
  readonly #caller: string | undefined
  readonly #processLeases: ProcessLeases | null
  readonly #abort = () => this.close()
  readonly #closing = new Closing()
  /**
   * The name of the cluster's custom state machine. It is null for the key-value store, and before
   * the first status.
   */
  #machine: string | null = null

  /**
   * Prefer `connect`, which also waits for the first node. Throws TypeError for invalid options.
   */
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
    const exposed = options.token !== undefined && !options.clearText && urls.find(isExposed)
    if (exposed) {
      throw new TypeError(
        `the token would travel to ${exposed} in clear text: use wss://, or allow that with { clearText: true }`,
      )
    }
    if (options.operator === true) protocols.push(OPERATOR_SUBPROTOCOL)
    const followLeader = options.followLeader ?? true
    const { provesNodes = false, source } = WebSocket as {
      readonly provesNodes?: boolean
      readonly source?: AddressSource
    }
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS_DEFAULT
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
      timeoutMs,
      isPatient: PATIENT in options,
      connected: () => this.#processLeases?.connected(),
    })
    this.#sideLine = new SideLine(this.#dispatcher)
    this.files = new Files(this, () => openForTransfers(this.#dispatcher), timeoutMs)
    const { pid } = options
    this.#processLeases =
      pid === undefined ? null : new ProcessLeases(pid, (name, json) => this.#tell(name, json))
    onAbort(this.ended, () => this.#dispatcher.close(this.#signal?.reason))
    this.#cron = options.cron
    this.#caller = options.caller
    this.#signal = options.signal
    this.#signal?.addEventListener('abort', this.#abort)
  }

  /** Sets a key. Returns the `revision` of this write, which is higher than all earlier ones. */
  put(key: BytesLike, value: BytesLike, options: PutOptions = {}): Promise<{ revision: number }> {
    return this.#step(['put', key, value, options], options)
  }

  /**
   * Sets many keys, and returns the result of `put` for each, in the same order. The writes are
   * sent together and applied in order, but they are not a transaction: when one fails, the others
   * are still written, and PutManyError has the result of each.
   */
  async putMany<const Items extends readonly PutItem[]>(
    items: Items,
    options: PutOptions = {},
  ): Promise<{ -readonly [Position in keyof Items]: { revision: number } }> {
    checkMethod('putMany', options)
    // Types and options are checked before anything is sent. A key that the node refuses, such as
    // an empty one, fails only its own write.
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

  /** Appends to a value, which may grow to at most 1.5 MiB. Creates the key if it is absent. */
  append(
    key: BytesLike,
    value: BytesLike,
    options: CallOptions = {},
  ): Promise<{ revision: number }> {
    return this.#step(['append', key, value], options)
  }

  /**
   * Adds `by` to a counter, which is stored as a decimal integer. An absent key counts as 0.
   * Returns the new value. Fails with `bad-request` when the key holds something else.
   */
  increment(
    key: BytesLike,
    by = 1,
    options: CallOptions = {},
  ): Promise<{ revision: number; value: number }> {
    return this.#step(['increment', key, by], options)
  }

  /** Deletes a key. `deleted` tells whether it existed; `revision` is 0 if it did not. */
  delete(
    key: BytesLike,
    options: CallOptions = {},
  ): Promise<{ revision: number; deleted: boolean }> {
    return this.#step(['delete', key], options)
  }

  /**
   * Compare and set: writes `value`, or deletes the key when it is null, if the key holds what is
   * `expected`. When it does not, `succeeded` is false and `revision` is the key's present one, 0
   * if it is absent.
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
   * Deletes all keys of a range, in batches of 10,000. Each batch is atomic and has one revision.
   * `revision` is that of the last batch, or 0 when there was nothing to delete.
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
        const result = await this.#multiKey(operation, decodeRangeDeleteResult, options)
        deleted += result.deleted
        // The last batch has revision 0 if another client has deleted the remaining keys first.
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
   * All changes share one revision. `get` and `list` see the state before the transaction. No key
   * may be written twice. An unknown field is a
   * TypeError.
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
    return (await this.#multiKey(toTransaction(parts), read, options)) as TransactionOutcome<
      Do,
      Else
    >
  }

  /**
   * Grants a lease. Keys that are put with it are deleted when it expires, `ttlMs` (1 second to 24
   * hours) after it was granted or last renewed. It may expire later, for example after a change of
   * leader, but never earlier.
   */
  async grantLease(ttlMs: number, options: GrantOptions = {}): Promise<{ lease: number }> {
    checkMethod('grantLease', options)
    checkLeaseTime(ttlMs)
    const { lease } = await this.#multiKey(
      { type: 'grantLease', ttlMs },
      decodeLeaseResult,
      options,
    )
    if (options.endsWithProcess === true) await this.#processLeases?.add(lease)
    return { lease }
  }

  /** Renews a lease for its full `ttlMs`. Fails with `not-found` when it has ended. */
  async keepLease(lease: number, options: CallOptions = {}): Promise<{ ttlMs: number }> {
    checkMethod('keepLease', options)
    const { ttlMs } = await this.#multiKey({ type: 'keepLease', lease }, decodeLeaseResult, options)
    return { ttlMs }
  }

  /**
   * Ends a lease at once, and deletes its keys. Fails with `not-found` when it has already ended.
   */
  async revokeLease(lease: number, options: CallOptions = {}): Promise<void> {
    checkMethod('revokeLease', options)
    this.#processLeases?.delete(lease)
    await this.#multiKey({ type: 'revokeLease', lease }, decodeLeaseResult, options)
  }

  /**
   * Ends the lease early once this process and the processes with the ids in `others` have all
   * exited, like the option `endsWithProcess` of `grantLease`. This cannot be undone, so name every
   * process that works under the lease.
   */
  async endLeaseWith(lease: number, others: readonly number[]): Promise<void> {
    await this.#processLeases?.add(lease, others)
  }

  /**
   * Lists one page of leases, ordered by id. If `more` is true, call it again with the last id as
   * `after`.
   */
  async leases(
    options: ReadOptions & { readonly after?: number; readonly limit?: number } = {},
  ): Promise<LeaseList> {
    checkMethod('leases', options)
    const { after = 0, limit = LIST_LIMIT_DEFAULT } = options
    const query = encodeBriefly(writeKvQuery, { type: 'leases', after, limit })
    return this.#query(query, options, ({ body }) => decodeLeaseList(body))
  }

  /**
   * Runs `work` while holding the lock. Callers get the lock in arrival order, and it is released
   * as soon as `work` ends:
   *
   *     await db.lock('billing', async ({ token, signal }) => { ... })
   *
   * If this process is cut off or frozen for longer than `ttlMs`, another caller gets the lock. The
   * signal aborts before that, or in a frozen process once it runs again. The call then fails with
   * `lock-lost` when the work has ended.
   */
  async lock<T>(
    name: string,
    work: (held: Held) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    checkMethod('lock', options)
    return this.#withPermit({ name, places: 1 }, work, options)
  }

  /**
   * Runs `work` under a lock that up to `places` callers can hold at once. All callers must pass
   * the same `places`.
   */
  async semaphore<T>(
    name: string,
    places: number,
    work: (held: Held) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    checkMethod('semaphore', options)
    return this.#withPermit({ name, places }, work, options)
  }

  /**
   * Waits until this caller wins the election, and publishes `value` through `elected`. The caller
   * stays elected until it resigns, its signal aborts or the client closes.
   */
  async elect(name: string, value: string, options: LockOptions = {}): Promise<Office> {
    checkMethod('elect', options)
    return this.#closing.waitFor(elect(this, name, value, options))
  }

  /**
   * Yields the elected caller, at once and after each change:
   * `for await (const leader of db.elected('billing'))`. Yields null while there is none.
   */
  elected(
    name: string,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<Elected | null, never> {
    checkMethod('elected', options)
    return elected(this, name, options.signal)
  }

  /**
   * Lists the holders and waiters of the lock, semaphore or election called `name`. Without `name`
   * it lists all that have callers.
   */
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

  /**
   * @internal Puts a claim, without a timeout. Once the write may have been applied, the call
   * ignores `signal` and waits for the answer, or until the client has ended.
   */
  claim(operation: ClaimOperation, signal: AbortSignal): Promise<ClaimResult> {
    const options = { signal, timeoutMs: Number.POSITIVE_INFINITY, [CLEAN_UP]: true }
    return this.#multiKey(operation, decodeClaimResult, options, { isPatient: true })
  }

  /** @internal Long-polls the status of a claim. */
  turn(claim: ClaimRequest, signal: AbortSignal): Promise<ClaimStatus> {
    const options = { signal, timeoutMs: CLAIM_POLL_MS_MAX }
    return this.#dispatcher.call({ type: 'turn', claim }, options, ({ body }) =>
      decodeClaimStatus(body),
    )
  }

  /**
   * Runs `work` on one of the callers that name this key, at most once, and gives its result (JSON
   * or bytes, at most 64 KiB) to all of them. `retry` says what happens when the run does not
   * finish.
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
   * Runs `work` at each tick of a cron expression, on one of the processes that have registered
   * this name, and without `retry` never twice for one tick. Resolves when the signal aborts or the
   * client closes. In a browser, pass `new Cron(expression, { timezone: 'UTC' })` from the package
   * croner.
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

  /** Returns the value as a string (UTF-8), or null when the key is absent. */
  get(key: BytesLike, options: GetOptions = {}): Promise<string | null> {
    return this.#get('get', key, options, GOT.text)
  }

  /** Returns the value as bytes, or null when the key is absent. */
  getBytes(key: BytesLike, options: GetOptions = {}): Promise<Uint8Array | null> {
    return this.#get('getBytes', key, options, GOT.bytes)
  }

  /** Returns the key with its value and metadata, or null when it is absent. */
  getItem(key: BytesLike, options: GetOptions = {}): Promise<KvItem | null> {
    return this.#get('getItem', key, options, GOT.item)
  }

  /**
   * Returns the milliseconds until the key expires, by its `ttlMs` or its lease. Returns Infinity
   * when it does not expire, and null when it is absent.
   */
  async ttl(key: BytesLike, options: ReadOptions = {}): Promise<number | null> {
    checkMethod('ttl', options)
    this.#needKeys()
    const query = encodeBriefly(writeKvQuery, { type: 'ttl', key: toBytes(key) })
    return this.#query(query, options, ({ body }) => decodeKvTtl(body))
  }

  /**
   * Lists the keys that begin with `prefix` and their values, as strings, in bytewise key order:
   *
   *     const { items, more } = await db.list('jobs/')           // one page
   *     for await (const { key, value } of db.list('jobs/')) { } // all, or `limit` at most
   *
   * Each page is consistent in itself. A write between two pages shows only in the later page,
   * unless all are read with `atRevision`.
   */
  list(prefix: BytesLike = '', options: ListOptions = {}): Listing<TextItem> {
    return listing((range) => this.#page('list', prefix, range, options), options, textItemOf)
  }

  /** Like `list`, with keys and values as bytes. */
  listBytes(prefix: BytesLike = '', options: ListOptions = {}): Listing<KvItem> {
    return listing((range) => this.#page('listBytes', prefix, range, options), options, copyOf)
  }

  /** @internal Lists all keys of a prefix as of one revision, for `raft-p2p export`. */
  async consistentList(prefix: Uint8Array): Promise<ConsistentList> {
    this.#needKeys()
    return consistentList(this.#dispatcher, prefix)
  }

  /**
   * Yields the changes of all keys that begin with `target`, or of the one key in `{ key }`, in
   * order and exactly once each:
   *
   *     for await (const { type, key, value, revision } of db.watch('settings/', { initial: true })) { ... }
   *
   * The watch sees all that this client writes after the call, and resumes by itself after lost
   * connections and changes of leader. The changes of a transaction are consecutive and share one
   * revision. Fails with `compacted` when the history has dropped changes that it has not seen, and
   * with `no-leader` when the only node that this client reaches is cut off from a cluster that
   * goes on without it.
   */
  watch(target: WatchTarget, options: WatchOptions = {}): AsyncGenerator<WatchEvent, never> {
    checkMethod('watch', options)
    return watchKeys(this.#dispatcher, target, options)
  }

  /** Applies one operation, encoded for the cluster's state machine, exactly once. */
  async command(operation: Uint8Array, options: CallOptions = {}): Promise<CallResult> {
    checkMethod('command', options)
    if (operation.length === 0)
      throw new TypeError(
        'the operation given to command() must have at least one byte, but is empty',
      )
    // The bytes are sent later, and `slice` of a Buffer would not copy them.
    const copy = new Uint8Array(operation)
    return this.#dispatcher.call({ type: 'write', operation: copy }, options, asItIs)
  }

  /** Runs a read-only query, encoded for the cluster's state machine. */
  async query(query: Uint8Array, options: ReadOptions = {}): Promise<CallResult> {
    checkMethod('query', options)
    return this.#query(new Uint8Array(query), options, asItIs)
  }

  /**
   * Runs a command of a state machine that was made with `defineMachine`, exactly once, and returns
   * its result. Fails with `command-failed` when the command threw; then it changed nothing.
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

  /** Runs a query of a state machine that was made with `defineMachine`, and returns its result. */
  async ask<T = unknown>(
    name: string,
    args: readonly unknown[] = [],
    options: ReadOptions = {},
  ): Promise<T> {
    checkMethod('ask', options)
    return readResult((await this.#query(encodeCall(name, args), options, asItIs)).body) as T
  }

  /** Returns the connected node's view of itself and the cluster. */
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
   * Runs an admin operation on the connected node. It never runs twice: if the connection is lost,
   * it fails with `maybeApplied`. `stop` and `leave` apply to the node that was asked, and are
   * never sent to another one.
   */
  async admin(name: string, args: unknown = {}, options: CallOptions = {}): Promise<unknown> {
    checkMethod('admin', options)
    if (name === FILES_OPERATION && args instanceof Uint8Array)
      return sendFileRequest(this.#dispatcher, args, options)
    return this.#adminCall(name, args, options, readJson)
  }

  /**
   * Downloads the replicated state of the cluster, with every write that was acknowledged before
   * the call. Needs the admin role, and a client that stays with its node: `followLeader: false`.
   * `timeoutMs` and `signal` cover opening the snapshot, not reading its chunks. The snapshot has
   * the assets of sites, which the node reads once before it answers, but lacks the data of other
   * large objects in buckets. A caller that parses the state names the highest feature level that
   * it reads as `readsLevel`, and gets the state alone. A cluster of a higher level then refuses
   * with `unsupported`.
   */
  async snapshot(options: CallOptions & { readonly readsLevel?: number } = {}): Promise<Snapshot> {
    checkMethod('snapshot', options)
    const { readsLevel = null } = options
    const args = { readsLevel, withAssets: readsLevel === null }
    const info = (await this.#adminCall('snapshot.open', args, options, readJson)) as SnapshotInfo
    const read = (offset: number) =>
      this.#adminCall('snapshot.read', { offset }, {}, ({ body }) => body)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for (let offset = 0; offset < info.sizeBytes;) {
        const part = await read(offset)
        if (part.length === 0) return
        offset += part.length
        yield part
      }
    }
    return { ...info, chunks: chunks() }
  }

  /**
   * Returns the leader that a node last reported for the highest known term, or null before the
   * first report.
   */
  leader(): LeaderInfo | null {
    return this.#dispatcher.leaderInfo
  }

  /**
   * Aborts the signals of locks, elections and `once`, and fails all other calls with `aborted`.
   * For up to a second the client then withdraws its claims, resigns, and releases each lock whose
   * function has ended. `await db.end()` waits for that. Idempotent.
   */
  close(): void {
    this.#signal?.removeEventListener('abort', this.#abort)
    this.#dispatcher.beginClose(this.#signal?.reason)
    this.#sideLine.close()
    this.#closing.close(this.#signal?.reason)
  }

  /**
   * Calls `close`, and resolves when the connection has ended: within a second. It never rejects.
   */
  end(): Promise<void> {
    this.close()
    return new Promise((resolve) => onAbort(this.ended, resolve))
  }

  /** Aborts when the client is closed. */
  get closed(): AbortSignal {
    return this.#closing.closed
  }

  /**
   * @internal A rotation leaves an admin's connection only the write role. A new connection beside
   * a node has the new token. No call fails by this.
   */
  renewConnection(): void {
    this.#dispatcher.renewConnection()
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
    const list = toList(prefix, range)
    const bounds = boundsOf(options)
    const query = encodeBriefly(writeKvQuery, bounds === null ? list : rangeOfList(list, bounds))
    return this.#query(query, options, ({ body }) =>
      bounds === null ? decodeKvList(body) : pageAt(bounds.revision, body),
    )
  }

  #adminCall<T>(
    name: string,
    args: unknown,
    options: CallOptions,
    read: (answer: CallResult) => T,
  ): Promise<T> {
    const json = encodeJson(args)
    const ofNode = name === 'stop' || name === 'leave'
    const needsNoCluster = ['stop', 'flags', 'token'].includes(name)
    const request = { type: 'admin', name: toBytes(name), json, ofNode, needsNoCluster } as const
    return this.#dispatcher.call(request, options, read)
  }

  /**
   * Throws if the cluster runs a custom state machine, which would misread key-value operations.
   * `connect` has fetched the machine's name.
   */
  #needKeys(): void {
    if (this.#machine === null) return
    const message = `this cluster runs the state machine "${this.#machine}", which has no keys`
    throw new RaftError(errorBody('bad-request', message))
  }

  /** Sends an admin operation to the connected node. It does not fail over to another node. */
  #tell(name: string, json: Uint8Array): Promise<unknown> {
    const request = { type: 'admin', name: toBytes(name), json, ofNode: true } as const
    return this.#dispatcher.call(request, {}, readJson)
  }

  async #multiKey<Result extends object>(
    operation: MultiKeyOperation,
    decode: (body: Uint8Array) => Result & { readonly refused?: ResultRefusal },
    options: CallOptions,
    manner: { readonly isPatient?: true } = {},
  ): Promise<Result> {
    this.#needKeys()
    const encoded = encodeBriefly(writeMultiKeyOperation, operation)
    const request = { type: 'write', operation: encoded, ...manner } as const
    const line = operation.type === 'keepLease' ? this.#sideLine : this.#dispatcher
    const answered = line.call(request, options, ({ body }) => {
      const result = decode(body)
      if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
      return result
    })
    return CLEAN_UP in Object(options) ? this.#closing.waitFor(answered) : answered
  }

  #withPermit<T>(
    lock: { readonly name: string; readonly places: number },
    work: (held: Held) => T | Promise<T>,
    options: LockOptions,
  ): Promise<T> {
    return this.#closing.waitFor(withPermit(this, lock, work, { caller: this.#caller, ...options }))
  }

  /**
   * Writes one key unconditionally. The result is the same as that of a transaction with only this
   * step.
   */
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
      // This method is not async, because the extra promises would cost as much as the rest of the
      // call.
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

function sendFileRequest(
  dispatcher: Dispatcher,
  json: Uint8Array,
  options: CallOptions,
): Promise<Uint8Array> {
  const name = toBytes(FILES_OPERATION)
  const request = { type: 'admin', name, json, ofNode: true, isSingle: SINGLE in options } as const
  return dispatcher.call(request, options, ({ body }) => body)
}

/**
 * Opens a separate connection for file transfers. A transfer is tied to its node, so this
 * connection does not follow the leader.
 */
function openForTransfers(main: Dispatcher): OwnConnection {
  const own = main.twin({ followLeader: false })
  return {
    admin: (_, message, options) => sendFileRequest(own, message as Uint8Array, options),
    close: () => own.close(),
  }
}

function readerOf(type: KeyStep[0]) {
  return ({ body }: CallResult) => {
    const result = decodeKvResult(body)
    if (result.succeeded) return writtenBy(type, result)
    throw new RaftError(errorOfRefusal(result.refused ?? 'malformed'))
  }
}

/** Decodes the answer to a get, at the current revision (`now`) or at a past one (`at`). */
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
    throw new TypeError(
      `the expected "revision" must be an integer of at least 0, but is ${revision}`,
    )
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
  throw new RaftError(
    errorBody(
      'internal',
      "the node's answer is not valid JSON: check that the node and this client have the same version of raft-p2p",
    ),
  )
}
