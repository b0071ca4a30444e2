/** One call of the user (or of the client itself) on its way to an answer. */
import { MalformedError } from '../../protocol/bytes.ts'
import { RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import type {
  ClaimRequest,
  Command,
  Consistency,
  ErrorBody,
  WatchCursor,
} from '../../protocol/protocol.ts'
import type { Session } from '../../protocol/session.ts'

/** A watch that takes pushed changes from a node that has streams. Both fields move on with each push: a repeat continues from there. */
export interface StreamRequest {
  readonly type: 'stream'
  readonly cursor: WatchCursor
  readonly creditBytes: number
  /** Gets encoded Changes. Throws MalformedError. */
  pushed(body: Uint8Array): void
}

export type CallRequest =
  | {
      readonly type: 'write'
      readonly operation: Uint8Array
      /** Its caller must learn the result. Once it may have been applied, neither the signal nor a lost quorum ends it. */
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
      /** It is about the asked node itself: another one must not do it in its place. */
      readonly ofNode: boolean
    }
  /** The client's own: opens the session that writes need. */
  | { readonly type: 'openSession'; readonly key: Uint8Array }

export interface CallResult {
  /** The log index that the answer reflects; 0 for JSON answers. */
  readonly index: number
  /** The answer as the state machine encoded it. */
  readonly body: Uint8Array
}

/** Marks the options of a call that a closing client still carries (closing.ts). */
export const CLEAN_UP = Symbol('clean-up')

export interface CallOptions {
  /** Gives the call up: it fails with `aborted`. */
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
  /** Makes the value for `resolve` of the answer. What it throws goes to `reject`. */
  read(result: CallResult): unknown
  resolve(value: unknown): void
  reject(error: unknown): void
  /** Told first when the call has ended in either way. */
  readonly owner: { released(call: Call): void }
}

export class Call {
  readonly request: CallRequest
  /** The order in which calls were made; a call that is sent again keeps its place. */
  readonly order: number
  /** By performance.now(), like the other times here. */
  readonly madeMs: number
  readonly deadlineMs: number
  readonly signal: AbortSignal | undefined
  readonly isCleanUp: boolean
  /** Where CallDeadlines keeps it. */
  slot: DeadlineSlot | null = null
  place = 0
  /** Given at the first sending and kept for every repeat: what makes it exactly once. */
  session: Session | null = null
  command: Command | null = null
  /** The address of the node that was asked first. */
  askedAt: string | null = null
  /** The call was sent to a node, and has no answer yet. */
  inFlight = false
  /** Of a watch in flight: tells the node that no answer is wanted any more. */
  unwatch: (() => void) | null = null
  /** Of the last sending. */
  requestId = 0
  sentMs = 0
  sentBytes = 0
  /** An attempt ended without a certain answer: it may have run. Stays true. */
  doubt = false
  /** The last refusal by a node, for the message when time runs out. */
  refusal: ErrorBody | null = null
  /** When a node first refused this call because it reached too few voters, and the last node that did. */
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
    this.deadlineMs = parts.madeMs + parts.timeoutMs
    this.signal = parts.signal
    this.isCleanUp = parts.isCleanUp === true
    this.#read = parts.read
    this.#resolve = parts.resolve
    this.#reject = parts.reject
    this.#owner = parts.owner
  }

  /** A read has no effect, so this is never true for one. */
  get maybeApplied(): boolean {
    const type = this.request.type
    return (type === 'write' || type === 'admin') && (this.doubt || this.inFlight)
  }

  get mustGoOn(): boolean {
    return this.request.type === 'write' && this.request.isPatient === true && this.maybeApplied
  }

  /** The node keeps it until something changes. */
  get isPoll(): boolean {
    const { type } = this.request
    return type === 'watch' || type === 'stream' || type === 'turn'
  }

  /** An answer to this call shows that the node reaches a majority. Other calls are answered by a node that is cut off, too. */
  get provesService(): boolean {
    const { request } = this
    if (request.type === 'query') return request.consistency === 'linearizable'
    return request.type === 'write' || request.type === 'openSession'
  }

  /** Reads or writes the state: what the limits of a node on open requests are about. */
  get isData(): boolean {
    return this.request.type === 'write' || this.request.type === 'query'
  }

  /** An admin verb has no session that would make a repeat harmless. */
  get repeatable(): boolean {
    return this.request.type !== 'admin' || !this.maybeApplied
  }

  mayGoTo(url: string): boolean {
    const { request } = this
    const isBound = request.type === 'admin' && request.ofNode
    return !isBound || this.askedAt === null || this.askedAt === url
  }

  /** The call stays open. The node serves it, so earlier refusals count no longer. */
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
    message: string,
    flags: {
      readonly retriable: boolean
      readonly maybeApplied?: boolean
      readonly cause?: unknown
    },
  ): void {
    const maybeApplied = flags.maybeApplied === true || this.maybeApplied
    if (!this.#settle()) return
    const { retriable, cause } = flags
    this.#reject(new RaftError({ code, message, retriable, maybeApplied, cause }))
  }

  reject(error: RaftError): void {
    if (this.#settle()) this.#reject(error)
  }

  /** An answer that the state machine can not have given: another machine, or another version. */
  #unreadable({ message: detail }: MalformedError): RaftError {
    const message = `the answer is not one of this state machine: ${detail}`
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
  /** It is due at number * SLOT_MS (deadlines.ts). */
  readonly number: number
  /** In no order. */
  readonly calls: Call[]
}
