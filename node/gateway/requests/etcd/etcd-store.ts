/**
 * The store with etcd's semantics, for a front end: typed requests and results (protocol/etcd/messages.ts), and a Refusal for all that
 * fails. It shares the sessions, limits and read budget of `Store`, and knows neither gRPC nor JSON.
 */
import type {
  KvRequest,
  LeaseIds,
  LeaseStatus,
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
import { decodeEtcdResult, type Revisions } from '../../../../protocol/etcd/results.ts'
import type { Consistency } from '../../../../protocol/protocol.ts'
import type { Service } from '../../../service.ts'
import type { GatewayLimits } from '../../limits.ts'
import type { Call } from '../call.ts'
import { refuse } from '../refusal.ts'
import { refuseEtcd, requireKvRequest } from './etcd-checks.ts'
import { EtcdWatch, rangeOfWatch } from './etcd-watch.ts'

/** The most attempts of a request, alternately through the log and as a query (`#run`). Many are needed only if the compared keys keep changing. */
const ROUTES_MAX = 32
const MISROUTED = Symbol()

export interface EtcdStoreParts {
  readonly service: Service
  readonly limits: GatewayLimits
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
  /** The highest revision in an answer of this node. It can exceed the applied revision, since a follower answers a write before it applies it. */
  #answeredRevision = 0

  constructor(parts: EtcdStoreParts) {
    this.#parts = parts
  }

  /** The revision that this node has applied. It is at least 1, as in etcd. */
  get revision(): number {
    return Math.max(1, this.#parts.service.revision())
  }

  /** Runs a Range, Put, DeleteRange or Txn. `print` formats the result, inside the read budget unless it is the small result of a write. */
  async kv<Request extends KvRequest, Printed>(
    call: Call,
    request: Request,
    print: (result: ResponseTo<Request>) => Printed,
  ): Promise<Printed> {
    requireKvRequest(request, this.#parts.limits)
    return await this.#run(call, request, print)
  }

  compact(call: Call, revision: number): Promise<Revised> {
    return this.#ask(call, { type: 'compact', revision })
  }

  /** Grants a lease. With `id` 0 the cluster chooses the id. `ttl` is in seconds, and is raised to the minimum. */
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

  timeToLive(call: Call, { id, keys }: { id: bigint; keys: boolean }): Promise<LeaseStatus> {
    return this.#ask(call, { type: 'timeToLive', id, keys })
  }

  leases(call: Call): Promise<LeaseIds> {
    return this.#ask(call, { type: 'leases' })
  }

  /** Opens a watch. It begins with a linearizable read, so that a watch from the present misses no write that was answered before. */
  async watch(call: Call, request: WatchCreateRequest): Promise<EtcdWatch> {
    const { service, limits } = this.#parts
    const range = rangeOfWatch(request, limits)
    const revisions = await this.#ask<Revisions>(call, { type: 'revisions' })
    const parts = { service, reader: call.reader, timeoutMs: limits.requestTimeoutMs }
    return new EtcdWatch(parts, { ...request, range }, revisions)
  }

  #ask<Result>(call: Call, request: EtcdRequest): Promise<Result> {
    return this.#run(call, request, (result: Result) => result)
  }

  /**
   * Runs a read-only request as a query, and sends any other through the log. The state machine answers `misrouted`, with no effect, when the
   * request must take the other way. For example, a logged transaction whose chosen branch only reads much data is asked again as a query, so that
   * members need not keep the large reply of a failed compare-and-swap in their session tables. A query that would write goes back to the log.
   */
  async #run<Result, Printed>(
    call: Call,
    request: EtcdRequest,
    print: (result: Result) => Printed,
  ): Promise<Printed> {
    const { write, prepareRead } = this.#parts
    const encoded = encodeEtcdRequest(request)
    const finish = (body: Uint8Array): Printed | typeof MISROUTED => {
      const result = decodeEtcdResult(body)
      if (result === 'misrouted') return MISROUTED
      if (typeof result === 'string') throw refuseEtcd(result)
      this.#answeredRevision = Math.max(this.#answeredRevision, result.revision)
      return print(result as Result)
    }
    let isLogged = !isReadOnly(request)
    for (let attempt = 0; attempt < ROUTES_MAX; attempt++, isLogged = !isLogged) {
      let printed: Printed | typeof MISROUTED
      if (isLogged) {
        const body = await write(call, encoded)
        printed = await call.convert('write', body.length, () => finish(body))
      } else {
        const consistency = attempt === 0 ? this.#consistencyOf(request) : 'linearizable'
        const read = await prepareRead(call, encoded, consistency)
        let body: Uint8Array
        const answer = (): typeof printed => {
          body = read().value
          return finish(body)
        }
        printed = await call.whenRoom('read', answer, () => body.length)
      }
      if (printed !== MISROUTED) return printed
    }
    throw refuse(
      'overloaded',
      'the keys that this transaction compares change too often; nothing was changed, try again',
    )
  }

  /** As in etcd, a serializable read must see every write that this node has answered. Until those are applied here, it runs as linearizable. */
  #consistencyOf(request: EtcdRequest): Consistency {
    const isStale = isSerializable(request) && this.revision >= this.#answeredRevision
    return isStale ? 'stale' : 'linearizable'
  }
}

/** A transaction without steps is linearizable, though etcd answers it locally. */
function isSerializable(request: EtcdRequest): boolean {
  if (request.type !== 'txn') return request.type === 'range' && request.serializable
  const steps = [...request.success, ...request.failure]
  return steps.length > 0 && steps.every((step) => step.type === 'range' && step.serializable)
}
