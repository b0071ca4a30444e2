/**
 * Writes for callers that have no session of their own: requests over HTTP and the etcd API, and
 * the gateway itself. All of them share one session at a time, which is opened when a write needs
 * it. A write that timed out gives up its sequence, so that the cluster can refuse it if it arrives
 * later (section 6.3 of the Raft thesis). Knows nothing of HTTP.
 */
import { BRIEF_BYTES_MAX, encodeBriefly } from '../../../protocol/bytes.ts'
import {
  decodeOutcome,
  decodeSessionId,
  type ErrorBody,
  encodeCommand,
  writeCommand,
} from '../../../protocol/protocol.ts'
import {
  newSessionKey,
  openingCommand,
  Session,
  type SessionLimits,
} from '../../../protocol/session.ts'
import type { Index } from '../../raft/types.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import { errorBody } from './refusal.ts'

/** The answer to a write. `body` is the state machine's result. */
export type WriteAnswer =
  | { readonly ok: true; readonly index: Index; readonly body: Uint8Array }
  | { readonly ok: false; readonly error: ErrorBody }

export interface SessionWriterOptions extends SessionLimits {
  /** Writes without an answer, beyond which `overloaded` is answered. */
  readonly pendingMax: number
  /** How long opening a session may take. */
  readonly openTimeoutMs: number
  readonly now?: () => number
}

interface Write {
  readonly operation: Uint8Array
  readonly deadlineMs: number
  readonly answer: (answer: WriteAnswer) => void
  settled: boolean
  /** Cancels the write, whether it waits for a session or was already sent. */
  cancel: () => void
}

const CLOSE_TIMEOUT_MS = 1000

export class SessionWriter {
  readonly #service: Pick<Service, 'request'>
  readonly #options: SessionWriterOptions
  readonly #now: () => number
  /**
   * The session for the next write. An earlier session is closed in the cluster once its last write
   * is answered.
   */
  #session: Session | null = null
  /** Gives up the request that opens a session, while one is under way. */
  #cancelOpening: (() => void) | null = null
  /** Writes that wait for a session, in the order in which they came. */
  readonly #waiting = new Set<Write>()
  #pending = 0
  #closed = false

  constructor(service: Pick<Service, 'request'>, options: SessionWriterOptions) {
    this.#service = service
    this.#options = options
    this.#now = options.now ?? (() => performance.now())
  }

  /**
   * Calls `answer` once, asynchronously, unless the returned function cancels the write first.
   * `operation` must not change until then. An error is `maybeApplied` when the write may have
   * taken effect.
   */
  write(
    request: { readonly operation: Uint8Array; readonly timeoutMs: number },
    answer: (answer: WriteAnswer) => void,
  ): () => void {
    const write: Write = {
      operation: request.operation,
      deadlineMs: this.#now() + request.timeoutMs,
      answer,
      settled: false,
      cancel: () => {},
    }
    this.#pending++
    if (this.#closed) {
      this.#failLater(write, errorBody('closing', 'the node is stopping'))
    } else if (this.#pending > this.#options.pendingMax) {
      this.#failLater(
        write,
        errorBody('overloaded', 'too many writes are pending on this node; try again later'),
      )
    } else {
      this.#admit(write)
    }
    return () => {
      if (!this.#settle(write)) return
      write.cancel()
    }
  }

  /**
   * Fails waiting and later writes with `closing`. Writes already sent go on; after them the
   * session is closed in the cluster. Idempotent.
   */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#cancelOpening?.()
    this.#cancelOpening = null
    for (const write of this.#waiting) {
      write.cancel()
      this.#failLater(write, errorBody('closing', 'the node is stopping'))
    }
    this.#leaveSession()
  }

  #admit(write: Write): void {
    const session = this.#usable()
    if (session !== null) {
      this.#send(session, write)
      return
    }
    const expire = setTimeout(() => {
      this.#waiting.delete(write)
      // The write was never sent, so it was not applied.
      this.#finish(write, {
        ok: false,
        error: errorBody(
          'no-leader',
          'no leader opened a session in time; nothing was written. Check that a majority of the voters is up, then try again',
        ),
      })
    }, this.#remainingMs(write))
    write.cancel = () => {
      clearTimeout(expire)
      this.#waiting.delete(write)
    }
    this.#waiting.add(write)
    if (this.#cancelOpening === null) this.#open()
  }

  /** The session for the next write; null when one must be opened. */
  #usable(): Session | null {
    const session = this.#session
    if (session === null || (session.hasRoom && !session.isStale(this.#now()))) return session
    this.#leaveSession()
    return null
  }

  #open(): void {
    const key = newSessionKey()
    const command = encodeCommand(openingCommand(key))
    const { openTimeoutMs: timeoutMs } = this.#options
    this.#cancelOpening = this.#service.request({ type: 'command', command, timeoutMs }, (answer) =>
      this.#opened(answer, key),
    )
  }

  #opened(answer: ServiceAnswer, key: Uint8Array): void {
    this.#cancelOpening = null
    if (this.#closed) return
    if (!answer.ok) {
      // A write's timeout may be longer than that of one attempt to open a session, so try again.
      // Any other error fails all waiting writes.
      if (answer.error.code === 'timeout') {
        if (this.#waiting.size > 0) this.#open()
        return
      }
      for (const write of [...this.#waiting]) {
        write.cancel()
        this.#finish(write, { ok: false, error: { ...answer.error, maybeApplied: false } })
      }
      return
    }
    const id = decodeSessionId(decodeOutcome(answer.body).body)
    this.#session = new Session({ id, key }, this.#now(), this.#options)
    for (const write of [...this.#waiting]) {
      const session = this.#usable()
      if (session === null) {
        this.#open()
        return
      }
      write.cancel()
      this.#send(session, write)
    }
  }

  #send(session: Session, write: Write): void {
    const numbered = session.admit(write.operation)
    const { sequence } = numbered
    const isSmall = write.operation.length <= BRIEF_BYTES_MAX
    const command = isSmall ? encodeBriefly(writeCommand, numbered) : encodeCommand(numbered)
    const timeoutMs = this.#remainingMs(write)
    const cancelRequest = this.#service.request(
      { type: 'command', command, timeoutMs },
      (answer) => {
        this.#forget(session, sequence)
        this.#finish(write, this.#resultOf(session, answer))
      },
    )
    write.cancel = () => {
      cancelRequest()
      this.#forget(session, sequence)
    }
  }

  #resultOf(session: Session, answer: ServiceAnswer): WriteAnswer {
    if (!answer.ok) return answer
    session.touch(this.#now())
    const outcome = decodeOutcome(answer.body)
    if (outcome.status === 'done') return { ok: true, index: answer.index, body: outcome.body }
    // The cluster does not know the session any more. The node may have sent the command more than
    // once, so an earlier copy may have run while the session was still known.
    if (this.#session === session) this.#session = null
    const message =
      'the cluster forgot this session before it answered; read the data to see whether the write was applied'
    return { ok: false, error: errorBody('session-expired', message, true) }
  }

  #forget(session: Session, sequence: number): void {
    session.forget(sequence)
    if (session !== this.#session) this.#closeIfIdle(session)
  }

  #leaveSession(): void {
    const session = this.#session
    this.#session = null
    if (session !== null) this.#closeIfIdle(session)
  }

  /**
   * Closes a session in the cluster if it has no open write, and does not wait for the answer: a
   * session that stays open expires.
   */
  #closeIfIdle(session: Session): void {
    if (!session.isIdle) return
    const command = encodeCommand(session.closingCommand())
    this.#service.request({ type: 'command', command, timeoutMs: CLOSE_TIMEOUT_MS }, () => {})
  }

  #remainingMs(write: Write): number {
    return Math.max(1, Math.ceil(write.deadlineMs - this.#now()))
  }

  #failLater(write: Write, error: ErrorBody): void {
    write.cancel = () => {}
    queueMicrotask(() => this.#finish(write, { ok: false, error }))
  }

  #finish(write: Write, answer: WriteAnswer): void {
    if (this.#settle(write)) write.answer(answer)
  }

  #settle(write: Write): boolean {
    if (write.settled) return false
    write.settled = true
    this.#pending--
    return true
  }
}
