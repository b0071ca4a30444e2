/** The options of the calls for keys and leases. */
import type { ListRange, PutAttributes } from '../protocol/kv/transaction.ts'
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

export interface ListOptions extends ReadOptions, ListRange {}

export interface TtlOptions extends CallOptions, Pick<PutAttributes, 'ttlMs'> {}

export interface PutOptions extends CallOptions, PutAttributes {}
