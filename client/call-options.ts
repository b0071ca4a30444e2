/** The options of the calls for keys and leases. */
import type { BytesLike, ListRange, PutAttributes } from '../protocol/kv/transaction.ts'
import type { Consistency } from '../protocol/protocol.ts'
import type { CallOptions } from './connection/call.ts'

export interface GrantOptions extends CallOptions {
  /**
   * Lets the lease end before its time when this process is gone. Linux tells it to a node on the same machine, if the client is connected to
   * it.
   */
  readonly endsWithProcess?: boolean | undefined
}

export interface ReadOptions extends CallOptions {
  /** `stale` answers from the node's own state, which may lag behind. */
  readonly consistency?: Consistency | undefined
}

export interface GetOptions extends ReadOptions {
  /** Reads the keys as they were at this revision. Fails with `compacted` beyond the history, and with `unsupported` at a node of 0.1.0. */
  readonly atRevision?: number | undefined
}

export interface ListOptions extends GetOptions, ListRange {
  /** Only keys from this one on. Fails with `unsupported` at a node of 0.1.0, as `to` does. */
  readonly from?: BytesLike | undefined
  /** Only keys below this one. */
  readonly to?: BytesLike | undefined
}

export interface TtlOptions extends CallOptions, Pick<PutAttributes, 'ttlMs'> {}

export interface PutOptions extends CallOptions, PutAttributes {}
