/**
 * The open requests of this node's own clients, each with its progress and deadline. Pure; time is
 * ticks. A request may be sent more than once (to a new leader, after a lost link): a write is safe
 * to repeat because its session recognizes it, a read because it changes nothing.
 */
import type { Command, Consistency, ErrorBody } from '../../protocol/protocol.ts'
import type { Index } from '../raft/types.ts'

export type ServiceRequest =
  /**
   * An encoded Command (protocol/protocol.ts). The bytes are kept: hand over a copy that never
   * changes.
   */
  | {
      readonly type: 'command'
      readonly command: Uint8Array
      readonly decoded?: Command | undefined
      readonly timeoutMs: number
    }
  | {
      readonly type: 'query'
      readonly query: Uint8Array
      readonly consistency: Consistency
      readonly timeoutMs: number
      /**
       * If true, the answer carries a `read` function instead of a body. The caller runs it once it
       * can take the result.
       */
      readonly isDeferred?: boolean
      /** How many reads share this request; `query` holds the bytes of them all. */
      readonly reads?: number
    }
  /** An encoded ChangeRequest (change-request.ts); the answer's body is an encoded ChangeResult. */
  | { readonly type: 'change'; readonly body: Uint8Array; readonly timeoutMs: number }

export type ServiceAnswer =
  /**
   * `body`: an encoded Outcome for a command, the machine's answer for a query, a ChangeResult in
   * JSON for a change. `index`: the log index it reflects.
   */
  | {
      readonly ok: true
      readonly index: Index
      readonly body: Uint8Array
      /**
       * Only for a deferred query: asks the state machine as it is at the time of the call. `query`
       * overrides the request's query.
       */
      readonly read?: (query?: Uint8Array) => ServiceAnswer
      /** Set together with `read`. Hints that these queries may be asked next. */
      readonly prefetch?: (queries: readonly Uint8Array[]) => void
    }
  | { readonly ok: false; readonly error: ErrorBody }

/**
 * One request from its arrival to its answer. The send queue, the forwarded requests and the
 * leader's proposals all share this object.
 */
export interface Pending {
  readonly type: 'own'
  /**
   * The id that the caller gave the request. Several requests that came together may share one, and
   * differ in `position`.
   */
  readonly requestId: number
  readonly position: number
  readonly request: ServiceRequest
  /** The decoded command of a write, so that it is decoded only once. Null for other requests. */
  readonly command: Command | null
  /** Whether it renews a lease, which mostly needs no log entry. */
  readonly isRenewal: boolean
  /** The tick at which the request times out. */
  readonly deadline: number
  /** Whether the request has no answer yet and the client still waits. */
  isOpen: boolean
  /**
   * Whether the request was sent or entered the log at least once, so that it may have been
   * applied.
   */
  dispatched: boolean
  /**
   * Whether the request was sent more than once. An earlier copy may then be applied even if the
   * last one is refused.
   */
  hasCopies: boolean
  /** Whether the write is held back because a link is full (write-pace.ts). */
  isHeld: boolean
  /** The request is not sent before this tick. */
  notBefore: number
  /** How often it was sent again because no answer came. */
  repeats: number
}

export function noteSent(pending: Pending): void {
  pending.hasCopies ||= pending.dispatched
  pending.dispatched = true
}

/**
 * Closed requests are swept from the list once there are at least this many, and at least as many
 * as open ones.
 */
const CLOSED_MIN = 64

export class RequestTable {
  /** All requests in order of arrival, including closed ones that were not swept yet. */
  #all: Pending[] = []
  /**
   * The requests that wait to be sent, in the order in which they were queued. A retry goes to the
   * end.
   */
  #queue: Pending[] = []
  #hasRetries = false
  #open = 0
  #count = 0
  #bytes = 0

  /** The number of open requests. A request that several reads share counts once per read. */
  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The open requests, in order of arrival. */
  get open(): readonly Pending[] {
    this.#sweep()
    return this.#all
  }

  add(pending: Pending): void {
    this.#all.push(pending)
    this.#queue.push(pending)
    this.#open++
    this.#count += countOf(pending.request)
    this.#bytes += sizeOf(pending.request)
  }

  /** The request is answered, or its client no longer waits. Idempotent. */
  close(pending: Pending): void {
    if (!pending.isOpen) return
    pending.isOpen = false
    this.#open--
    this.#count -= countOf(pending.request)
    this.#bytes -= sizeOf(pending.request)
    const closed = this.#all.length - this.#open
    if (closed >= CLOSED_MIN && closed >= this.#open) this.#sweep()
  }

  /**
   * Queues the request to be sent again, no earlier than the tick `notBefore`. Does nothing if the
   * request is closed.
   */
  requeue(pending: Pending, notBefore: number): void {
    if (!pending.isOpen) return
    pending.notBefore = notBefore
    this.#queue.push(pending)
    this.#hasRetries ||= pending.command !== null
  }

  /**
   * If a write was queued again since the last call, the writes that are held back for a full link
   * would overtake it. So they return to the queue, and the whole queue is put in order of arrival.
   */
  keepOrder(takeHeld: () => readonly Pending[]): void {
    const held = this.#hasRetries ? takeHeld() : []
    this.#hasRetries = false
    if (held.length === 0) return
    const queued = new Set([...this.#queue, ...held])
    this.#queue = this.open.filter((pending) => queued.has(pending))
  }

  /** Cancels the retry delay of every queued request. Call it when the leader or term changes. */
  retryNow(): void {
    for (const pending of this.#queue) pending.notBefore = 0
  }

  /** Takes what is due; the rest stays queued. A write stays behind those of its session. */
  takeDue(tick: number): Pending[] {
    if (this.#queue.length === 0) return []
    const due: Pending[] = []
    const later: Pending[] = []
    let waiting: Set<number> | undefined
    for (const pending of this.#queue) {
      if (!pending.isOpen) continue
      const session = pending.command?.session ?? 0
      if (pending.notBefore <= tick && !waiting?.has(session)) due.push(pending)
      else {
        later.push(pending)
        if (session !== 0) waiting = (waiting ?? new Set()).add(session)
      }
    }
    this.#queue = later
    return due
  }

  expired(tick: number): Pending[] {
    return this.open.filter(({ deadline }) => deadline <= tick)
  }

  #sweep(): void {
    if (this.#all.length > this.#open) this.#all = this.#all.filter(({ isOpen }) => isOpen)
  }
}

function countOf(request: ServiceRequest): number {
  return request.type === 'query' ? (request.reads ?? 1) : 1
}

function sizeOf(request: ServiceRequest): number {
  switch (request.type) {
    case 'command':
      return request.command.length
    case 'query':
      return request.query.length
    case 'change':
      return request.body.length
  }
}
