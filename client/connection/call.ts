/** One call of the user (or of the client itself) on its way to an answer. */
import type { Text } from '../../base/pure/advice.ts'
import { messageFields } from '../../protocol/advice.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { DisksFullError, RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import type {
  ClaimRequest,
  Command,
  Consistency,
  ErrorBody,
  WatchCursor,
} from '../../protocol/protocol.ts'
import type { Session } from '../../protocol/session.ts'

/**
 * A watch whose changes the node pushes. `creditBytes` is how much the node may still push for this
 * request. Each push reduces it and advances `cursor`, so that a retry resumes from there.
 */
export interface StreamRequest {
  readonly type: 'stream'
  readonly cursor: WatchCursor
  readonly creditBytes: number
  /** Receives each push, as encoded Changes. Throws MalformedError when it cannot be decoded. */
  pushed(body: Uint8Array): void
}

export type CallRequest =
  | {
      readonly type: 'write'
      readonly operation: Uint8Array
      /**
       * Set when the caller needs the result in any case. Once the write may have been applied,
       * neither an abort nor a lost quorum ends the call.
       */
      readonly isPatient?: true
    }
  | { readonly type: 'query'; readonly query: Uint8Array; readonly consistency: Consistency }
  | { readonly type: 'status' }
  | { readonly type: 'watch'; readonly cursor: WatchCursor }
  | StreamRequest
  | { readonly type: 'turn'; readonly claim: ClaimRequest }
  | {
      readonly type: 'admin'
      readonly name: Uint8Array
      readonly json: Uint8Array
      /**
       * The operation applies to the node that was asked, so it must not be sent to another one.
       */
      readonly ofNode: boolean
      /** If set, a node that has no cluster yet runs the operation too. */
      readonly needsNoCluster?: boolean
      /** The operation is not sent again, even after a transient refusal. */
      readonly isSingle?: boolean
    }
  /** The client makes this request itself, to open the session that writes need. */
  | { readonly type: 'openSession'; readonly key: Uint8Array }

export interface CallResult {
  /**
   * The log index that the answer reflects. It is 0 if the node answered in JSON, as it does for a
   * status.
   */
  readonly index: number
  /** The answer as the state machine encoded it. */
  readonly body: Uint8Array
}

/**
 * The key of an internal call option. A call with this option may still run while the client closes
 * (closing.ts).
 */
export const CLEAN_UP = Symbol('clean-up')

/** The key of an internal option of a request for files. It sets `isSingle`. */
export const SINGLE = Symbol('single')

/**
 * The key of an internal option of `connect`. With it, a call's timeout starts anew whenever an
 * earlier call is answered, so that a burst of any size passes a slow link.
 */
export const PATIENT = Symbol.for('raft-p2p.patient')

export interface CallOptions {
  /** Cancels the call, which then fails with `aborted`. */
  readonly signal?: AbortSignal | undefined
  /** How long the call may take altogether, retries included. */
  readonly timeoutMs?: number | undefined
}

export type CleanUpOptions = CallOptions & { readonly [CLEAN_UP]?: true }

interface CallParts {
  readonly isCleanUp?: boolean
  readonly request: CallRequest
  readonly order: number
  readonly madeMs: number
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Decodes the answer into the value for `resolve`. An error that it throws goes to `reject`. */
  read(result: CallResult): unknown
  resolve(value: unknown): void
  reject(error: unknown): void
  /** The dispatcher. Its `released` is called when the call ends, before `resolve` or `reject`. */
  readonly owner: { released(call: ClientCall): void }
}

export class ClientCall {
  readonly request: CallRequest
  /** A counter that orders calls by creation. A retry keeps its number. */
  readonly order: number
  /** When the call was made. All times here come from the monotonic clock, performance.now(). */
  readonly madeMs: number
  readonly timeoutMs: number
  deadlineMs: number
  readonly signal: AbortSignal | undefined
  readonly isCleanUp: boolean
  /** The bucket of CallDeadlines that holds this call. `slotIndex` is its index there. */
  slot: DeadlineSlot | null = null
  slotIndex = 0
  /**
   * The session and the command are set at the first attempt and reused by every retry, so that the
   * write runs exactly once.
   */
  session: Session | null = null
  command: Command | null = null
  /** The address of the node that was asked first. */
  askedAt: string | null = null
  /** The call was sent to a node, and has no answer yet. */
  inFlight = false
  /** Cancels a long poll that is in flight, by telling the node that no answer is wanted. */
  unwatch: (() => void) | null = null
  /** The request id, send time and size of the latest attempt. */
  requestId = 0
  sentMs = 0
  sentBytes = 0
  /**
   * True once any attempt has ended with an unknown result, which means that the call may have run.
   * It is never reset.
   */
  doubt = false
  /** The last refusal by a node, for the message when time runs out. */
  refusal: ErrorBody | null = null
  /**
   * When a node first refused this call because it reached too few voters, and the last node that
   * did.
   */
  cutOff: { readonly sinceMs: number; readonly url: string } | null = null
  settled = false
  readonly #read: CallParts['read']
  readonly #resolve: CallParts['resolve']
  readonly #reject: CallParts['reject']
  readonly #owner: CallParts['owner']

  constructor(parts: CallParts) {
    this.request = parts.request
    this.order = parts.order
    this.madeMs = parts.madeMs
    this.timeoutMs = parts.timeoutMs
    this.deadlineMs = parts.madeMs + parts.timeoutMs
    this.signal = parts.signal
    this.isCleanUp = parts.isCleanUp === true
    this.#read = parts.read
    this.#resolve = parts.resolve
    this.#reject = parts.reject
    this.#owner = parts.owner
  }

  /** Whether the call may have taken effect. It is never true for a read. */
  get maybeApplied(): boolean {
    const type = this.request.type
    return (type === 'write' || type === 'admin') && (this.doubt || this.inFlight)
  }

  get needsCluster(): boolean {
    const { request } = this
    return request.type === 'admin' ? !request.needsNoCluster : request.type !== 'status'
  }

  get mustGoOn(): boolean {
    return this.request.type === 'write' && this.request.isPatient === true && this.maybeApplied
  }

  get isTransferStep(): boolean {
    return this.request.type === 'admin' && this.request.isSingle === true
  }

  /** Whether the call is a long poll, which the node holds until something changes. */
  get isPoll(): boolean {
    const { type } = this.request
    return type === 'watch' || type === 'stream' || type === 'turn'
  }

  /**
   * Whether a successful answer proves that the node reaches a majority. That is not so for a stale
   * read or a status, which an isolated node answers too.
   */
  get provesService(): boolean {
    const { request } = this
    if (request.type === 'query') return request.consistency === 'linearizable'
    return request.type === 'write' || request.type === 'openSession'
  }

  /** Whether the call is a write or a query. A node's limits on open requests apply to these. */
  get isData(): boolean {
    return this.request.type === 'write' || this.request.type === 'query'
  }

  /**
   * Whether the call may be sent again. An admin operation that may have run must not be, because
   * no session deduplicates it.
   */
  get repeatable(): boolean {
    return this.request.type !== 'admin' || !(this.maybeApplied || this.request.isSingle)
  }

  mayGoTo(url: string): boolean {
    const { request } = this
    const isBound = request.type === 'admin' && request.ofNode
    return !isBound || this.askedAt === null || this.askedAt === url
  }

  /**
   * Delivers pushed changes to a stream, which stays open. A push shows that the node serves it, so
   * earlier refusals are cleared.
   */
  push(body: Uint8Array): void {
    if (this.settled || this.request.type !== 'stream') return
    this.refusal = null
    this.cutOff = null
    try {
      this.request.pushed(body)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.reject(this.#unreadable(error))
    }
  }

  resolve(result: CallResult): void {
    if (!this.#settle()) return
    try {
      this.#resolve(this.#read(result))
    } catch (error) {
      this.#reject(error instanceof MalformedError ? this.#unreadable(error) : error)
    }
  }

  fail(
    code: RaftErrorCode,
    message: Text,
    flags: {
      readonly retriable: boolean
      readonly maybeApplied?: boolean
      readonly cause?: unknown
    },
  ): void {
    const maybeApplied = flags.maybeApplied === true || this.maybeApplied
    if (!this.#settle()) return
    const { retriable, cause } = flags
    const Failure = code === 'no-leader' && this.refusal?.diskFull ? DisksFullError : RaftError
    this.#reject(new Failure({ code, ...messageFields(message), retriable, maybeApplied, cause }))
  }

  reject(error: RaftError): void {
    if (this.#settle()) this.#reject(error)
  }

  /**
   * Returns the error for an answer that cannot be decoded, because the cluster runs another state
   * machine or version.
   */
  #unreadable({ message: detail }: MalformedError): RaftError {
    const message = `the node's answer cannot be decoded: ${detail}. Check that the cluster runs the state machine that this call is for, and the same version of raft-p2p as this client`
    const maybeApplied = this.request.type === 'write'
    return new RaftError({ code: 'internal', message, retriable: false, maybeApplied })
  }

  #settle(): boolean {
    if (this.settled) return false
    this.settled = true
    this.#owner.released(this)
    return true
  }
}

export interface DeadlineSlot {
  /** The slot is due at `number * SLOT_MS` (deadlines.ts). */
  readonly number: number
  /** The calls that time out in this slot, unordered. */
  readonly calls: ClientCall[]
}
