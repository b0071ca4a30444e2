/**
 * The requests and results of etcd's data model (API v3), with the fields and enum numbers of its messages. A lease id is a signed 64-bit
 * bigint. Other integers are numbers: they may be negative, and one beyond 2^53 counts as the largest safe integer. Pure.
 */

/** `rangeEnd` empty: the one key. A single zero byte: all keys from `key` on. Otherwise exclusive. */
export interface Span {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const
export const COMPARE_RESULT = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const
export const COMPARE_TARGET = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const

/** For each number, 0 means none. */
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

/** It must hold for every key in the span. */
export interface Compare extends Span {
  readonly result: number
  readonly target: number
  /** For the target `value`. */
  readonly value: Uint8Array
  /** For every other target. */
  readonly number: bigint
}

/** All comparisons, nested ones too, see the state before the transaction. A step sees the steps before it. */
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

/** Every result has the revision for its header. */
export interface Revised {
  readonly revision: number
}

export interface RangeResult extends Revised {
  readonly type: 'range'
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
  /** Of the whole span, whatever the limit and the filters. */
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

/** The revision of a nested one is 0, as in etcd. */
export interface TxnResult extends Revised {
  readonly type: 'txn'
  readonly succeeded: boolean
  readonly responses: readonly KvResponse[]
}

export type KvResponse = RangeResult | PutResult | DeleteRangeResult | TxnResult

export type ResponseTo<Request extends KvRequest> = Extract<KvResponse, Pick<Request, 'type'>>

/** Times are seconds. Of a lease that does not exist, a keep-alive has `ttl` 0, and a time-to-live query -1. */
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
  /** 0: the revision after the present one. */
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

/** Why a request changed nothing. The position is the code in a result, so add only at the end. */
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
  // etcd has no such errors.
  'too-many-leases',
  'claimed',
  'answer-too-large',
  'too-much-work',
] as const

export type EtcdReason = (typeof ETCD_REASONS)[number]
