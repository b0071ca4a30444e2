/**
 * The requests and results of etcd's data model (API v3), with the fields and enum numbers of its
 * messages. A lease id is a signed 64-bit bigint. Other integers are numbers: they may be negative,
 * and one beyond 2^53 counts as the largest safe integer. Pure.
 */
import type { LongList } from '../../base/pure/long-list.ts'

/**
 * A set of keys. An empty `rangeEnd` means only `key`, a single zero byte means all keys from `key`
 * on, and anything else is an exclusive end.
 */
export interface Span {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const
export const COMPARE_RESULT = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const
export const COMPARE_TARGET = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const

/** In the limit and the revision fields, 0 means unset. */
export interface RangeRequest extends Span {
  readonly type: 'range'
  readonly limit: number
  readonly revision: number
  readonly sortOrder: number
  readonly sortTarget: number
  readonly serializable: boolean
  readonly keysOnly: boolean
  readonly countOnly: boolean
  readonly minModRevision: number
  readonly maxModRevision: number
  readonly minCreateRevision: number
  readonly maxCreateRevision: number
}

export interface PutRequest {
  readonly type: 'put'
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly lease: bigint
  readonly prevKv: boolean
  readonly ignoreValue: boolean
  readonly ignoreLease: boolean
}

export interface DeleteRangeRequest extends Span {
  readonly type: 'deleteRange'
  readonly prevKv: boolean
}

/** A comparison, which must hold for every key in the span. */
export interface Compare extends Span {
  readonly result: number
  readonly target: number
  /** The operand when the target is `value`. */
  readonly value: Uint8Array
  /** The operand for every other target. */
  readonly number: bigint
}

/**
 * All comparisons, nested ones too, see the state before the transaction. A step sees the steps
 * before it.
 */
export interface TxnRequest {
  readonly type: 'txn'
  readonly compare: readonly Compare[]
  readonly success: readonly KvRequest[]
  readonly failure: readonly KvRequest[]
}

export type KvRequest = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest

export interface KeyValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: bigint
}

/** Every result has the store's revision, for etcd's response header. */
export interface Revised {
  readonly revision: number
}

export interface RangeResult extends Revised {
  readonly type: 'range'
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
  /** The number of keys in the whole span, regardless of the limit and the filters. */
  readonly count: number
}

export interface PutResult extends Revised {
  readonly type: 'put'
  readonly prevKv: KeyValue | null
}

export interface DeleteRangeResult extends Revised {
  readonly type: 'deleteRange'
  readonly deleted: number
  readonly prevKvs: readonly KeyValue[]
}

/** The revision of a nested transaction is 0, as in etcd. */
export interface TxnResult extends Revised {
  readonly type: 'txn'
  readonly succeeded: boolean
  readonly responses: readonly KvResponse[]
}

export type KvResponse = RangeResult | PutResult | DeleteRangeResult | TxnResult

/**
 * A result whose lists of keys, key-values or lease ids may be LongLists, whose elements are made
 * lazily (base/pure/long-list.ts).
 */
export type Long<Result> = {
  readonly [Field in keyof Result]: Field extends 'responses'
    ? readonly Long<KvResponse>[]
    : Result[Field] extends readonly (infer Element)[]
      ? readonly Element[] | LongList<Element>
      : Result[Field]
}

export type ResponseTo<Request extends KvRequest> = Extract<KvResponse, Pick<Request, 'type'>>

/**
 * Times are in seconds. For a lease that does not exist, `ttl` is 0 in the answer to a keep-alive,
 * and -1 in that to a time-to-live query.
 */
export interface LeaseStatus extends Revised {
  readonly id: bigint
  readonly ttl: number
  readonly grantedTtl: number
  readonly keys: readonly Uint8Array[]
}

export interface LeaseIds extends Revised {
  readonly ids: readonly bigint[]
}

export interface WatchCreateRequest extends Span {
  /** The first revision to deliver. 0 means the current revision + 1. */
  readonly startRevision: number
  readonly prevKv: boolean
  readonly noPut: boolean
  readonly noDelete: boolean
}

export interface WatchEvent {
  readonly type: 'put' | 'delete'
  readonly kv: KeyValue
  readonly prevKv: KeyValue | null
}

/**
 * The reasons for refusing a request. Their codes in an encoded result follow from their order, so
 * add only at the end.
 */
export const ETCD_REASONS = [
  'empty-key',
  'key-not-found',
  'value-provided',
  'lease-provided',
  'too-many-ops',
  'duplicate-key',
  'invalid-sort',
  'compacted',
  'future-revision',
  'lease-not-found',
  'lease-exists',
  'lease-ttl-too-large',
  'empty-watch-range',
  // The remaining reasons have no counterpart in etcd.
  'too-many-leases',
  'claimed',
  'answer-too-large',
  'too-much-work',
] as const

export type EtcdReason = (typeof ETCD_REASONS)[number]
