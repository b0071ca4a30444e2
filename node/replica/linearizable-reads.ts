/**
 * Linearizable reads (ReadIndex, thesis 6.4). A read gets an index from the core, then waits until
 * this node has applied it. Pure. It knows no state machine: it calls `serve` for each read that is
 * ready.
 */

import { mark } from '../../base/pure/marks.ts'
import type { Raft } from '../raft/raft.ts'
import type { Asker } from '../raft/read-rounds.ts'
import type { Index, PeerId, Term } from '../raft/types.ts'
import type { ForwardedRequest, Requester } from './answers.ts'
import type { Pending } from './request-table.ts'

export interface ReadParts {
  readonly raft: Pick<Raft, 'readIndex'> & {
    readonly log: { readonly appliedIndex: Index; readonly commitIndex: Index }
  }
  /** Sends the index to the peer that asked for it. */
  readonly tell: (requester: ForwardedRequest, index: Index) => void
  /**
   * This node cannot confirm the read, because it does not lead or too many reads wait. The read
   * must be retried.
   */
  readonly refuse: (requester: Requester) => void
  readonly serve: (read: Pending) => void
  /**
   * Hints that these queries are about to run, so that the state machine can load their data into
   * the CPU cache.
   */
  readonly prefetch?: (queries: readonly Uint8Array[]) => void
}

/**
 * Limits the ReadIndex requests that pile up on a leader that cannot commit. A healthy leader never
 * has this many.
 */
export const ROUNDS_MAX = 16_384
/**
 * Reads whose client has given up are dropped when the waiting list has doubled since the last
 * sweep and is at least this long.
 */
export const SWEEP_MIN = 1024
/** The state machine prefetches at most this many queries in one call. */
const PREFETCHED_GROUP = 32
/**
 * All queries are prefetched before the first one runs, so their data must fit into the CPU cache
 * together.
 */
const PREFETCHED_MAX = 256

const TERM_BYTES = 8

/** Returns the body of a `readIndex` forward: the sender's term, as a big-endian u64. */
export function askingBody(term: Term): Uint8Array {
  const body = new Uint8Array(TERM_BYTES)
  for (let at = TERM_BYTES - 1, rest = term; rest > 0; at--, rest = Math.floor(rest / 256))
    body[at] = rest % 256
  return body
}

/** Decodes that body. A node that cannot sync sends an empty one. */
export function askerOf(peer: PeerId, body: Uint8Array): Asker | undefined {
  if (body.length !== TERM_BYTES) return undefined
  return { peer, term: body.reduce((term, byte) => 256 * term + byte, 0) }
}

export class LinearizableReads {
  readonly #parts: ReadParts
  /** Reads without an index, by the id of the ReadIndex request that they share. */
  readonly #rounds = new Map<number, readonly Requester[]>()
  /** Reads whose index is not applied yet. */
  #waiting: { readonly index: Index; readonly reads: readonly Pending[] }[] = []
  #sweepAt = SWEEP_MIN
  #nextId = 1

  constructor(parts: ReadParts) {
    this.#parts = parts
  }

  /** The number of groups of reads that wait, either for an index or for it to be applied. */
  get count(): number {
    return this.#rounds.size + this.#waiting.length
  }

  start(requesters: readonly Requester[], asker?: Asker): void {
    const isFull = this.#rounds.size >= ROUNDS_MAX
    if (isFull) mark('reads: too many reads wait for an index')
    const id = this.#nextId++
    if (!isFull && this.#parts.raft.readIndex(id, asker)) this.#rounds.set(id, requesters)
    else requesters.forEach(this.#parts.refuse)
  }

  confirmed(id: number, index: Index): void {
    const reads: Pending[] = []
    for (const requester of this.#take(id)) {
      if (requester.type === 'peer') this.#parts.tell(requester, index)
      else reads.push(requester)
    }
    if (reads.length > 0) this.wait(index, reads)
  }

  lost(id: number): void {
    this.#take(id).forEach(this.#parts.refuse)
  }

  #take(id: number): readonly Requester[] {
    const requesters = this.#rounds.get(id) ?? []
    this.#rounds.delete(id)
    return requesters
  }

  /** These reads may be served once `index` is applied. */
  wait(index: Index, reads: readonly Pending[]): void {
    this.#waiting.push({ index, reads })
    if (this.#waiting.length >= this.#sweepAt) this.#sweep()
  }

  /**
   * Retries the reads whose index is not committed here. That index may be of a delegated entry,
   * which this node never reaches if it cannot sync, or if the next leader lacks it and stays idle.
   */
  retryUncommitted(): void {
    const { raft, refuse } = this.#parts
    this.#waiting = this.#waiting.filter(({ index, reads }) => {
      if (index <= raft.log.commitIndex) return true
      reads.forEach(refuse)
      return false
    })
  }

  serveDue(): void {
    if (this.#waiting.length === 0) return
    const { raft, serve } = this.#parts
    const { appliedIndex } = raft.log
    this.#waiting = this.#waiting.filter(({ index, reads }) => {
      if (index > appliedIndex) return true
      this.#prefetch(reads)
      for (const read of reads) if (read.isOpen) serve(read)
      return false
    })
  }

  /**
   * Prefetches for the requests with a single query. The gateway does so itself for a batch of
   * queries, which only it can split.
   */
  #prefetch(reads: readonly Pending[]): void {
    const queries: Uint8Array[] = []
    for (const { request } of reads) {
      if (request.type === 'query' && request.reads === undefined) queries.push(request.query)
      if (queries.length === PREFETCHED_MAX) break
    }
    for (let at = 0; at < queries.length; at += PREFETCHED_GROUP)
      this.#parts.prefetch?.(queries.slice(at, at + PREFETCHED_GROUP))
  }

  /**
   * Drops abandoned reads. A node that is far behind may apply nothing for minutes, while its
   * clients time out and ask again.
   */
  #sweep(): void {
    mark('reads: reads without a client are dropped')
    this.#waiting = this.#waiting.filter(({ reads }) => reads.some(({ isOpen }) => isOpen))
    this.#sweepAt = Math.max(SWEEP_MIN, 2 * this.#waiting.length)
  }
}
