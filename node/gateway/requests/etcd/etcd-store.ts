/**
 * The store with etcd's semantics, for a front end: typed requests and results
 * (protocol/etcd/messages.ts), and a Refusal for all that fails. It shares the sessions, limits and
 * read budget (read-scheduler.ts) of `Store`, and knows neither gRPC nor JSON.
 */
import type {
  KvRequest,
  LeaseIds,
  LeaseStatus,
  Long,
  ResponseTo,
  Revised,
  WatchCreateRequest,
} from '../../../../protocol/etcd/messages.ts'
import {
  type EtcdRequest,
  encodeEtcdRequest,
  isReadOnly,
  LEASE_SECONDS,
} from '../../../../protocol/etcd/requests.ts'
import {
  decodeEtcdResult,
  decodeLazily,
  type EtcdFailure,
  type Revisions,
  withLists,
} from '../../../../protocol/etcd/results.ts'
import type { Consistency } from '../../../../protocol/protocol.ts'
import type { Service } from '../../../service.ts'
import type { GatewayLimits } from '../../limits.ts'
import type { Call } from '../call.ts'
import type { Job, LongReads } from '../long-reads.ts'
import { errorBody, Refusal, refuse } from '../refusal.ts'
import { PERMISSION_DENIED } from '../users/user-service.ts'
import { refuseEtcd, requireKvRequest } from './etcd-checks.ts'
import { EtcdWatch, rangeOfWatch } from './etcd-watch.ts'

/**
 * The most attempts of a request, alternately through the log and as a query (`#run`). Many are
 * needed only if the compared keys keep changing.
 */
const ROUTES_MAX = 32
const MISROUTED = Symbol()
const LONG = Symbol()
/** A larger result of a write is decoded and sent in slices. */
const BRIEF_BYTES_MAX = 256 * 1024
/** The pause between two attempts to open a watch while there is no leader. */
const RETRY_MS = 250

/**
 * Formats a result, inside the read budget unless it is the small result of a write. It may be
 * called more than once.
 */
type Print<Result, Printed> = (result: Result) => Printed

/**
 * Streams a large result to the client, in the slices of `job`. The result's lists may be read only
 * until the returned promise settles.
 */
export type SendLong<Result, Printed> = (result: Long<Result>, job: Job) => Promise<Printed>

export interface EtcdStoreParts {
  readonly service: Service
  readonly limits: GatewayLimits
  readonly longReads: LongReads
  /** Sends an operation through the log, and returns the state machine's result. */
  readonly write: (call: Call, operation: Uint8Array) => Promise<Uint8Array>
  /** Waits until the query may be answered. The returned function reads the answer. */
  readonly prepareRead: (
    call: Call,
    query: Uint8Array,
    consistency: Consistency,
  ) => Promise<() => { readonly value: Uint8Array }>
}

export class EtcdStore {
  readonly #parts: EtcdStoreParts
  /**
   * The highest revision in an answer of this node. It can exceed the applied revision, since a
   * follower answers a write before it applies it.
   */
  #answeredRevision = 0

  constructor(parts: EtcdStoreParts) {
    this.#parts = parts
  }

  /** The revision that this node has applied. It is at least 1, as in etcd. */
  get revision(): number {
    return Math.max(1, this.#parts.service.revision())
  }

  /**
   * Runs a Range, Put, DeleteRange or Txn. Without `sendLong`, even a long result goes to `print`,
   * in one piece.
   */
  async kv<Request extends KvRequest, Printed>(
    call: Call,
    request: Request,
    print: Print<ResponseTo<Request>, Printed>,
    sendLong?: SendLong<ResponseTo<Request>, Printed>,
  ): Promise<Printed> {
    requireKvRequest(request, this.#parts.limits)
    return await this.#run(call, request, print, sendLong)
  }

  compact(call: Call, revision: number): Promise<Revised> {
    return this.#ask(call, { type: 'compact', revision })
  }

  /**
   * Grants a lease. With `id` 0 the cluster chooses the id. `ttl` is in seconds, and is raised to
   * the minimum.
   */
  async grant(call: Call, { id, ttl }: { id: bigint; ttl: number }): Promise<LeaseStatus> {
    if (ttl > LEASE_SECONDS.max) throw refuseEtcd('lease-ttl-too-large')
    return await this.#ask(call, { type: 'grant', id, ttl: Math.max(ttl, LEASE_SECONDS.min) })
  }

  revoke(call: Call, id: bigint): Promise<Revised> {
    return this.#ask(call, { type: 'revoke', id })
  }

  keepAlive(call: Call, id: bigint): Promise<LeaseStatus> {
    return this.#ask(call, { type: 'keepAlive', id })
  }

  timeToLive<Sent = never>(
    call: Call,
    { id, keys }: { id: bigint; keys: boolean },
    sendLong?: SendLong<LeaseStatus, Sent>,
  ): Promise<LeaseStatus | Sent> {
    return this.#run<LeaseStatus, LeaseStatus | Sent>(
      call,
      { type: 'timeToLive', id, keys },
      (lease) => lease,
      sendLong,
    )
  }

  leases<Sent = never>(call: Call, sendLong?: SendLong<LeaseIds, Sent>): Promise<LeaseIds | Sent> {
    return this.#run<LeaseIds, LeaseIds | Sent>(call, { type: 'leases' }, (ids) => ids, sendLong)
  }

  /**
   * Opens a watch. It begins with a linearizable read, so that a watch from the current revision
   * misses no write that was answered before. While this node has no leader, at the opening or
   * later, a watch with `isPatient` waits, and one without it fails.
   */
  async watch(call: Call, request: WatchCreateRequest, isPatient = false): Promise<EtcdWatch> {
    const { limits } = this.#parts
    const { service } = call.user ?? this.#parts
    const scope = { range: rangeOfWatch(request, limits), isPatient }
    const parts = { service, reader: call.reader, timeoutMs: limits.requestTimeoutMs, scope }
    for (;;) {
      try {
        const revisions = await this.#ask<Revisions>(call, { type: 'revisions' })
        if (call.user?.mayRead(scope.range) === false) throw new Refusal(PERMISSION_DENIED)
        return new EtcdWatch(parts, request, revisions)
      } catch (error) {
        const code = error instanceof Refusal ? error.body.code : null
        const mayRecover = (code === 'no-leader' || code === 'timeout') && service.watched?.()
        if (!isPatient || !mayRecover) throw error
      }
      await call.ask<void>('read', (done) => {
        const timer = setTimeout(done, RETRY_MS)
        return () => clearTimeout(timer)
      })
    }
  }

  #ask<Result>(call: Call, request: EtcdRequest): Promise<Result> {
    return this.#run(call, request, (result: Result) => result)
  }

  /**
   * Runs a read-only request as a query, and sends any other through the log. The state machine
   * answers `misrouted`, with no effect, when the request must take the other way. For example, a
   * logged transaction whose chosen branch only reads much data is asked again as a query, so that
   * members need not keep the large reply of a failed compare-and-swap in their session tables. A
   * query that would write goes back to the log.
   */
  async #run<Result, Printed>(
    call: Call,
    request: EtcdRequest,
    print: Print<Result, Printed>,
    sendLong?: SendLong<Result, Printed>,
  ): Promise<Printed> {
    const { write, prepareRead, longReads } = this.#parts
    const encoded = encodeEtcdRequest(request)
    const finish = (body: Uint8Array) => this.#finish(decodeEtcdResult(body), print)
    let isLogged = !isReadOnly(request)
    for (let attempt = 0; attempt < ROUTES_MAX; attempt++, isLogged = !isLogged) {
      let printed: Printed | typeof MISROUTED | typeof LONG
      if (isLogged) {
        const body = await write(call, encoded)
        // A `revisions` request goes through the log only to move an empty store to revision 1. Ask
        // again as a query: the logged answer also reports history dropped for any key as
        // compacted, even if the watched keys lost none.
        if (request.type === 'revisions') continue
        printed = await (sendLong === undefined || body.length <= BRIEF_BYTES_MAX
          ? call.convert('write', body.length, () => finish(body))
          : longReads
              .run(
                call,
                async (job) =>
                  this.#finish(decodeLazily(body), (result: Long<Result>) => sendLong(result, job)),
                body.length,
              )
              .catch(afterWrite))
      } else {
        const consistency = attempt === 0 ? this.#consistencyOf(request) : 'linearizable'
        const read = await prepareRead(call, encoded, consistency)
        let body: Uint8Array
        const answer = (): typeof printed => {
          body = read().value
          return finish(body)
        }
        const given = call.whenRoom('read', answer, () => body.length)
        printed = given instanceof Promise ? await given : given
        if (printed === LONG) printed = await this.#readLong(call, encoded, print, sendLong)
      }
      if (printed !== MISROUTED && printed !== LONG) return printed
    }
    throw refuse(
      'overloaded',
      'the keys that this transaction compares change too often; nothing was changed, try again',
    )
  }

  /**
   * Reruns a query that answered `long`, which means too large for one turn, as a long read: in
   * slices, on a frozen copy of the state (long-reads.ts). Its state is no older than that
   * attempt's, so a linearizable query stays linearizable.
   */
  #readLong<Result, Printed>(
    call: Call,
    query: Uint8Array,
    print: Print<Result, Printed>,
    sendLong: SendLong<Result, Printed> | undefined,
  ): Promise<Printed | typeof MISROUTED | typeof LONG> {
    return this.#parts.longReads.run(call, async (job) => {
      job.read = (call.user ?? this.#parts).service.beginLongRead?.(query) ?? null
      if (job.read === null)
        throw refuse('no-leader', 'this node cannot read its state now; ask another node')
      const { body, lists } = await job.select(job.read.work)
      if (sendLong !== undefined) {
        return this.#finish(withLists(body, lists), (result: Long<Result>) => sendLong(result, job))
      }
      // The result may outlive the frozen state, so it gets its own copy of the bytes.
      return this.#finish(
        withLists(body, structuredClone(lists.map((list) => list.toArray()))),
        print,
      )
    })
  }

  /**
   * Passes a successful result to `print`. Returns MISROUTED or LONG if the request must be rerun,
   * and throws a Refusal for any other failure.
   */
  #finish<Result, Printed>(
    result: Revised | EtcdFailure,
    print: Print<Result, Printed>,
  ): Printed | typeof MISROUTED | typeof LONG {
    if (result === 'misrouted') return MISROUTED
    if (result === 'long') return LONG
    if (typeof result === 'string') throw refuseEtcd(result)
    this.#answeredRevision = Math.max(this.#answeredRevision, result.revision)
    return print(result as Result)
  }

  /**
   * As in etcd, a serializable read must see every write that this node has answered. Until those
   * are applied here, it runs as linearizable.
   */
  #consistencyOf(request: EtcdRequest): Consistency {
    const isStale = isSerializable(request) && this.revision >= this.#answeredRevision
    return isStale ? 'stale' : 'linearizable'
  }
}

/**
 * Whether the request allows a stale read. A transaction without steps does not, although etcd
 * answers such a transaction locally.
 */
function isSerializable(request: EtcdRequest): boolean {
  if (request.type !== 'txn') return request.type === 'range' && request.serializable
  const steps = [...request.success, ...request.failure]
  return steps.length > 0 && steps.every((step) => step.type === 'range' && step.serializable)
}

/**
 * Rethrows a failure to send the answer of an applied write. It must not read as a refusal, after
 * which a client would write again.
 */
function afterWrite(error: unknown): never {
  if (!(error instanceof Refusal)) throw error
  throw new Refusal(
    errorBody(
      'timeout',
      'the write was applied, but its large answer could not be sent: do not repeat the write, and read the keys in smaller ranges',
      true,
    ),
  )
}
