/**
 * The Lock and Election services. Each caller writes `<name>/<lease in hex>` under its lease, and
 * the oldest key holds the lock. etcd's client libraries use the same keys when they implement a
 * lock themselves, so their locks and those of this service exclude each other.
 */
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  type Compare,
  type KeyValue,
  type KvRequest,
  type PutRequest,
  type RangeRequest,
  type RangeResult,
  SORT_ORDER,
  SORT_TARGET,
  type Span,
  type TxnResult,
  type WatchEvent,
} from '../../../protocol/etcd/messages.ts'
import type { Call } from '../requests/call.ts'
import type { EtcdWatchAnswer } from '../requests/etcd/etcd-watch.ts'
import { Refusal } from '../requests/refusal.ts'
import type { Rpc, Streaming, StreamRpc, Unary } from './rpc.ts'
import {
  bigintOf,
  fieldBytes,
  int64Of,
  keyValueOf,
  NO_BYTES,
  numberOf,
  type Requests,
} from './schema.ts'
import { Status } from './status.ts'

/** The TTL of the lease that a caller gets when it names none. Nobody renews that lease. */
const DEFAULT_TTL_SECONDS = 60

const EXPIRED = new Status('unknown', 'mutex: session is expired')
const NOT_LEADER = new Status('unknown', 'election: not leader')
const NO_LEADER = new Status('unknown', 'election: no leader')
const NO_LEADER_KEY = new Status('unknown', '"leader" field must be provided')

type Caller = Pick<Rpc, 'backend' | 'call'>

interface EtcdClaim {
  readonly key: Uint8Array
  readonly createRevision: number
}

export const lock: Unary<Requests['CampaignRequest']> = async (rpc, request) => {
  const { key, revision } = await acquire(rpc, request, NO_BYTES)
  return rpc.encode({ header: rpc.backend.header(revision), key })
}

export const unlock: Unary<Requests['UnlockRequest']> = async (rpc, { key }) =>
  headerOf(rpc, await transact(rpc, [], [deletionOf(fieldBytes(key))]))

export const campaign: Unary<Requests['CampaignRequest']> = async (rpc, request) => {
  const held = await acquire(rpc, request, fieldBytes(request.value))
  const { key, createRevision: rev, lease } = held
  const leader = { name: request.name, key, rev, lease: int64Of(lease) }
  return rpc.encode({ header: rpc.backend.header(held.revision), leader })
}

export const proclaim: Unary<Requests['ProclaimRequest']> = async (rpc, { leader, value }) => {
  if (leader === null) throw NO_LEADER_KEY
  const claim = { key: fieldBytes(leader.key), createRevision: numberOf(leader.rev) }
  const put = putOf(claim.key, fieldBytes(value), bigintOf(leader.lease))
  const result = await transact(rpc, [stands(claim)], [put])
  if (!result.succeeded) throw NOT_LEADER
  return headerOf(rpc, result)
}

export const resign: Unary<Requests['ProclaimRequest']> = async (rpc, { leader }) => {
  if (leader === null) throw NO_LEADER_KEY
  const claim = { key: fieldBytes(leader.key), createRevision: numberOf(leader.rev) }
  return headerOf(rpc, await transact(rpc, [stands(claim)], [deletionOf(claim.key)]))
}

export const leader: Unary<Requests['LeaderRequest']> = (rpc, { name }) =>
  rpc.backend.store.etcd.kv(rpc.call, oldestOf(fieldBytes(name)), ({ kvs: [kv], revision }) => {
    if (kv === undefined) throw NO_LEADER
    return rpc.encode({ header: rpc.backend.header(revision), kv: keyValueOf(kv) })
  })

export const observe: Streaming<Requests['LeaderRequest']> = async (rpc, requests) => {
  for await (const { name } of requests) {
    for (;;) await observeLeader(rpc, oldestOf(fieldBytes(name)))
  }
}

/**
 * Sends each value of the election's present leader, or of the next one. Returns when that leader's
 * key is deleted, or `eventsAfter` ends.
 */
async function observeLeader(rpc: StreamRpc, oldest: RangeRequest): Promise<void> {
  const send = (kv: KeyValue, revision: number): Promise<void> => {
    rpc.send({ header: rpc.backend.header(revision), kv: keyValueOf(kv) })
    return rpc.room()
  }
  const { kvs, revision } = await rpc.backend.store.etcd.kv(rpc.call, oldest, (result) => result)
  let [present] = kvs
  if (present !== undefined) await send(present, revision)
  for await (const { type, kv } of eventsAfter(rpc, oldest, revision, !rpc.requiresLeader)) {
    present ??= kv
    if (Buffer.compare(present.key, kv.key) !== 0) continue
    if (type === 'delete') return
    await send(kv, kv.modRevision)
  }
}

/**
 * Joins the queue, or finds the position that this lease already has, and waits until it is first.
 */
async function acquire(
  rpc: Rpc,
  request: Requests['CampaignRequest'],
  value: Uint8Array,
): Promise<EtcdClaim & { readonly lease: bigint; readonly revision: number }> {
  const { etcd } = rpc.backend.store
  rpc.call.becomeOpenEnded()
  const name = fieldBytes(request.name)
  const lease =
    bigintOf(request.lease) || (await etcd.grant(rpc.call, { id: 0n, ttl: DEFAULT_TTL_SECONDS })).id
  const key = Buffer.concat([name, Buffer.from(`/${lease.toString(16)}`)])
  const own = rangeOf({ key, rangeEnd: NO_BYTES })
  const hasValue: Compare = {
    ...stands({ key, createRevision: 0 }),
    target: COMPARE_TARGET.value,
    value,
  }
  const newestTwo = { ...oldestOf(name), sortOrder: SORT_ORDER.descend, limit: 2, keysOnly: true }
  const joining = [putOf(key, value, lease), own, newestTwo]
  // This write is awaited even if the client disconnects, because the key that it creates must then
  // be removed below.
  let state = await anyway(rpc, rpc.call, (caller) =>
    transact(caller, [hasValue], [own, newestTwo], joining),
  )
  const { createRevision } = kvsOf(state, -2)[0] as KeyValue
  const claim = { key, createRevision }
  const upToOwn = { ...newestTwo, maxCreateRevision: createRevision }
  let ahead: KeyValue | undefined
  try {
    if (rpc.call.isOver) throw EXPIRED
    if (kvsOf(state, -1).length === 1) return { ...claim, lease, revision: state.revision }
    for (;;) {
      state = await transact(rpc, [stands(claim)], [upToOwn])
      if (!state.succeeded) throw EXPIRED
      ahead = kvsOf(state, -1).find((kv) => kv.createRevision < createRevision)
      if (ahead === undefined) return { ...claim, lease, revision: state.revision }
      const span = { key: ahead.key, rangeEnd: NO_BYTES }
      for await (const { type } of eventsAfter(rpc, span, state.revision)) {
        if (type === 'delete') break
      }
    }
  } catch (error) {
    // After an error the caller may retry on another node with the same lease and key. A late
    // delete must not release a lock that it gets there, so the key is deleted only while the key
    // ahead of it exists: until then it cannot hold the lock. A disconnected caller needs no such
    // guard.
    const guards = rpc.call.isOver ? [claim] : ahead && [claim, ahead]
    if (guards !== undefined) void withdraw(rpc, key, guards)
    throw error
  }
}

/**
 * Deletes the caller's key if all `guards` still exist. If this fails, the key ends with its lease.
 */
async function withdraw(rpc: Rpc, key: Uint8Array, guards: readonly EtcdClaim[]): Promise<void> {
  const remove = (caller: Caller) => transact(caller, guards.map(stands), [deletionOf(key)])
  // Delete as the node, not as the user: the wait may have failed because the user lost access to
  // this key.
  await anyway(rpc, { user: undefined }, remove).catch(() => {})
}

/** Runs `work` with a call that continues even if the client disconnects. */
function anyway<T>(
  { backend }: Caller,
  as: Pick<Call, 'user'>,
  work: (caller: Caller) => Promise<T>,
): Promise<T> {
  return backend.store.detached(as, (call) => work({ backend, call }))
}

/**
 * Yields the events of a key or key range after `revision`. Ends at a revision that was compacted
 * away, or whose events exceed one read.
 */
async function* eventsAfter(
  { backend, call }: Caller,
  { key, rangeEnd }: Span,
  revision: number,
  isPatient = false,
): AsyncIterable<WatchEvent> {
  const all = { prevKv: false, noPut: false, noDelete: false }
  const request = { key, rangeEnd, startRevision: revision + 1, ...all }
  const watch = await backend.store.etcd.watch(call, request, isPatient)
  for (;;) {
    const given = await call.ask<EtcdWatchAnswer>('read', (answer) => watch.next(answer))
    if ('code' in given) throw new Refusal(given)
    if (!('events' in given)) return
    yield* given.events
  }
}

function transact(
  { backend, call }: Caller,
  compare: readonly Compare[],
  success: readonly KvRequest[],
  failure: readonly KvRequest[] = [],
): Promise<TxnResult> {
  const request = { type: 'txn', compare, success, failure } as const
  return backend.store.etcd.kv(call, request, (result) => result)
}

function kvsOf({ responses }: TxnResult, index: number): readonly KeyValue[] {
  return (responses.at(index) as RangeResult).kvs
}

function headerOf(rpc: Rpc, { revision }: TxnResult): Uint8Array {
  return rpc.encode({ header: rpc.backend.header(revision) })
}

function stands({ key, createRevision }: EtcdClaim): Compare {
  const is = { result: COMPARE_RESULT.equal, target: COMPARE_TARGET.create }
  return { key, rangeEnd: NO_BYTES, ...is, value: NO_BYTES, number: BigInt(createRevision) }
}

function putOf(key: Uint8Array, value: Uint8Array, lease: bigint): PutRequest {
  return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false }
}

function deletionOf(key: Uint8Array): KvRequest {
  return { type: 'deleteRange', key, rangeEnd: NO_BYTES, prevKv: false }
}

/**
 * Returns the request for the oldest key under `<name>/`. The range ends at `<name>0`, since "0" is
 * the byte after "/".
 */
function oldestOf(name: Uint8Array): RangeRequest {
  const [key, rangeEnd] = ['/', '0'].map((end) => Buffer.concat([name, Buffer.from(end)]))
  const all = rangeOf({ key, rangeEnd } as Span)
  return { ...all, limit: 1, sortOrder: SORT_ORDER.ascend, sortTarget: SORT_TARGET.create }
}

function rangeOf({ key, rangeEnd }: Span): RangeRequest {
  return {
    type: 'range',
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  }
}
