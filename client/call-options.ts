/** The options of the calls for keys and leases. */
import type { BytesLike, ListRange, PutAttributes } from '../protocol/kv/transaction.ts'
import type { Consistency } from '../protocol/protocol.ts'
import type { CallOptions } from './connection/call.ts'

export interface GrantOptions extends CallOptions {
  /**
   * Ends the lease early when this process exits. This works only on Linux, and only while the
   * client is connected to a node on the same machine.
   */
  readonly endsWithProcess?: boolean | undefined
}

export interface ReadOptions extends CallOptions {
  /**
   * The default is `linearizable`. `stale` answers from the node's own state, which may lag behind.
   */
  readonly consistency?: Consistency | undefined
}

export interface GetOptions extends ReadOptions {
  /**
   * Reads the keys as they were at this revision. Fails with `compacted` if it predates the watch
   * history.
   */
  readonly atRevision?: number | undefined
}

export interface ListOptions extends GetOptions, ListRange {
  /** The inclusive lower bound of the keys. */
  readonly from?: BytesLike | undefined
  /** The exclusive upper bound of the keys. */
  readonly to?: BytesLike | undefined
}

export interface TtlOptions extends CallOptions, Pick<PutAttributes, 'ttlMs'> {}

export interface PutOptions extends CallOptions, PutAttributes {}
