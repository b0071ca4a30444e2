/** What locks, `once` and schedules need of a `Client`. Tests have a simulated one. */
import type {
  BytesLike,
  Step,
  TransactionOutcome,
  TransactionParts,
} from '../../protocol/kv/transaction.ts'
import type {
  ClaimOperation,
  ClaimRequest,
  ClaimResult,
  ClaimStatus,
  KvItem,
  QueuePage,
  QueuesQuery,
} from '../../protocol/protocol.ts'
import type { GrantOptions, ListOptions, PutOptions, ReadOptions } from '../call-options.ts'
import type { CallOptions } from '../connection/call.ts'
import type { Listing } from '../listing.ts'
import type { WatchEvent, WatchOptions, WatchTarget } from '../watch.ts'

export interface LeaseClient {
  /** Aborts when the client is closed. */
  readonly closed: AbortSignal
  /**
   * Aborts when the clean-up after `close` has ended. Until then, calls that are marked as
   * clean-up, such as the release of a lock, still run (CLEAN_UP in ../connection/call.ts).
   */
  readonly ended: AbortSignal
  leader(): { readonly term: number } | null
  grantLease(ttlMs: number, options?: GrantOptions): Promise<{ lease: number }>
  keepLease(lease: number, options?: CallOptions): Promise<{ ttlMs: number }>
  revokeLease(lease: number, options?: CallOptions): Promise<void>
  endLeaseWith(lease: number, others: readonly number[]): Promise<void>
  claim(operation: ClaimOperation, signal: AbortSignal): Promise<ClaimResult>
  turn(request: ClaimRequest, signal: AbortSignal): Promise<ClaimStatus>
  queuePage(query: QueuesQuery, options: ReadOptions): Promise<QueuePage>
  put(key: BytesLike, value: BytesLike, options?: PutOptions): Promise<{ revision: number }>
  listBytes(prefix?: BytesLike, options?: ListOptions): Listing<KvItem>
  txn<const Do extends readonly Step[], const Else extends readonly Step[] = readonly []>(
    parts: TransactionParts<Do, Else>,
    options?: CallOptions,
  ): Promise<TransactionOutcome<Do, Else>>
  watch(target: WatchTarget, options?: WatchOptions): AsyncGenerator<WatchEvent, never>
}
