/**
 * Drives each call to its answer: gives writes a sequence number in the session, sends calls in
 * order while flow control allows, retries calls that were lost or temporarily refused, and gives
 * up at the deadline. A write is retried only with the same session and sequence, so that it runs
 * once, however often it is sent (thesis 6.3).
 */
import { advice, mapText } from '../../base/pure/advice.ts'
import { messageText } from '../../protocol/advice.ts'
import type { ByteWriter } from '../../protocol/bytes.ts'
import {
  ChunkLostError,
  LeaderLostError,
  RaftError,
  type RaftErrorCode,
  readErrorBody,
} from '../../protocol/errors.ts'
import {
  type Answer,
  type Command,
  decodeOutcome,
  decodeSessionId,
  type ErrorBody,
  errorBody,
  type Outcome,
  UNCHANGED,
  type WatchRefusal,
  writeCommandRequest,
  writeRequest,
} from '../../protocol/protocol.ts'
import { newSessionKey, openingCommand, Session } from '../../protocol/session.ts'
import type { LeaderInfo } from '../../protocol/status.ts'
import {
  type CallRequest,
  type CallResult,
  CLEAN_UP,
  type CleanUpOptions,
  ClientCall,
} from './call.ts'
import { CallQueue } from './call-queue.ts'
import { askStatus, type Connection, type ConnectionFailure, notReached } from './connection.ts'
import { Connector, type ConnectorEvents, type ConnectorOptions } from './connector.ts'
import { CallDeadlines } from './deadlines.ts'
import { RequestWindow, WINDOW_MAX } from './flow-control.ts'
import { requireSendable, sizeOfRequest } from './request-size.ts'

/**
 * The timeout of one attempt. It is longer than an election, and short enough to leave time for a
 * retry when a node is cut off from the others but still talks to clients.
 */
const ATTEMPT_MS = 4_000
/**
 * An attempt's timeout grows by ATTEMPT_MS for every this many bytes in flight. Otherwise large
 * writes would time out on a slow link, and each retry would be replicated again. The timeout grows
 * in whole steps, because a node batches only adjacent requests with the same timeout.
 */
const BYTES_PER_ATTEMPT = 64 * 1024
/**
 * The back-off after a transient refusal. It doubles from the minimum to the maximum, with jitter.
 */
const PAUSE_MS_MIN = 20
const PAUSE_MS_MAX = 500
/**
 * How long the client looks for a node with a majority after a node without one has refused a call.
 */
const QUORUM_MS_MAX = 500

/**
 * The transient refusals, which are retried until the call's deadline. `timeout` here is that of a
 * single attempt.
 */
const PASSING: ReadonlySet<RaftErrorCode> = new Set<RaftErrorCode>([
  'no-leader',
  'not-founded',
  'overloaded',
  'closing',
  'timeout',
])

/**
 * A call that waited this long was part of a backlog, so its answer shows that the backlog is
 * moving. With the option `isPatient`, such an answer restarts the timeouts of later calls.
 */
const BACKLOG_MS = 250

interface DispatcherOptions extends ConnectorOptions {
  readonly timeoutMs: number
  /**
   * If true, a call's timeout starts anew whenever an earlier call is answered (PATIENT in
   * call.ts).
   */
  readonly isPatient?: boolean
  /** Called at each new connection. */
  readonly connected?: () => void
}

export class Dispatcher implements ConnectorEvents {
  readonly #options: DispatcherOptions
  readonly #connector: Connector
  readonly #timeoutMs: number
  readonly #connected: () => void
  /**
   * Writes have their own queue, because they must wait for a session and the other calls need not.
   */
  readonly #writes = new CallQueue()
  readonly #others = new CallQueue()
  /** All of the user's unsettled calls, whether queued or in flight. */
  readonly #open = new CallDeadlines((call) => this.#prolongOrExpire(call))
  readonly #signals = new Map<
    AbortSignal,
    { readonly calls: Set<ClientCall>; readonly stop: () => void }
  >()
  /** The orders of the open calls for which later writes wait, the earliest first. */
  readonly #barriers = new Set<number>()
  readonly #sendWindow = new RequestWindow()
  /** The latency of the last successful write or query, from sending to its answer. */
  #answerMs = 0
  /** The last call of a backlog that was answered, and when. */
  #progress = { order: Number.POSITIVE_INFINITY, atMs: 0 }
  #session: Session | null = null
  #opening: ClientCall | null = null
  #nextOrder = 1
  #flushing = false
  #pauses = 0
  #pauseTimer: ReturnType<typeof setTimeout> | null = null
  #closed = false
  /**
   * While it is true, only clean-up calls are accepted, such as the release of a lock (closing.ts).
   */
  #isClosing = false
  /** The reason of the signal that closed the client. */
  #closeCause: unknown

  constructor(options: DispatcherOptions) {
    this.#options = options
    this.#timeoutMs = options.timeoutMs
    this.#connected = options.connected ?? (() => {})
    this.#connector = new Connector(options, this)
    this.#connector.start()
  }

  get leaderInfo(): LeaderInfo | null {
    return this.#connector.leaderInfo
  }

  get isIdle(): boolean {
    return this.#open.isEmpty
  }

  /** The load of the present connection. */
  get traffic(): Pick<Connection, 'pendingBytes' | 'receivedBytes'> {
    return this.#connector.sendable ?? { pendingBytes: 0, receivedBytes: 0 }
  }

  /** Makes a dispatcher for the same cluster, with a connection and a session of its own. */
  twin(changes: { readonly followLeader?: boolean } = {}): Dispatcher {
    const { clusterId } = this.#connector
    const firstUrl = this.#connector.sendable?.url
    return new Dispatcher({
      ...this.#options,
      ...changes,
      clusterId,
      firstUrl,
      connected: () => {},
    })
  }

  /** Sends a request, and resolves with its answer as decoded by `read`. */
  call<T>(
    request: CallRequest,
    options: CleanUpOptions,
    read: (result: CallResult) => T,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      requireSendable(request)
      const { signal } = options
      const call = new ClientCall({
        request,
        order: this.#nextOrder++,
        madeMs: performance.now(),
        // NaN becomes 0, so the call times out at once. NaN could not be encoded in a frame.
        timeoutMs: Number(options.timeoutMs ?? this.#timeoutMs) || 0,
        signal,
        isCleanUp: options[CLEAN_UP] === true,
        read,
        resolve,
        reject,
        owner: this,
      })
      if (this.#closed || (this.#isClosing && !call.isCleanUp)) {
        call.fail('aborted', 'the client is closed', { retriable: false, cause: this.#closeCause })
      } else if (signal?.aborted === true) {
        call.fail('aborted', 'the call was aborted before it began', {
          retriable: false,
          cause: signal.reason,
        })
      } else {
        this.#open.add(call)
        this.#connector.stopWaiting()
        if (signal !== undefined) this.#listen(call, signal)
        if (request.type === 'write') this.#writes.push(call)
        else this.#others.push(call)
        this.flushSoon()
      }
    })
  }

  /** Like `call`, but no later write is sent before this call has settled. */
  callBeforeWrites<T>(
    request: CallRequest,
    options: CleanUpOptions,
    read: (result: CallResult) => T,
  ): Promise<T> {
    const order = this.#nextOrder
    this.#barriers.add(order)
    return this.call(request, options, read).finally(() => {
      this.#barriers.delete(order)
      this.flushSoon()
    })
  }

  /** Fails all calls with `aborted`, also later ones, except those that clean up. */
  beginClose(cause?: unknown): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#closeCause = cause
    for (const call of this.#open.calls) {
      if (!call.isCleanUp)
        call.fail('aborted', 'the client was closed', { retriable: false, cause })
    }
  }

  /** Closes the connection, and fails all unanswered calls with `aborted`. Idempotent. */
  close(cause?: unknown): void {
    if (this.#closed) return
    this.#closed = true
    this.#closeCause = cause
    if (this.#pauseTimer !== null) clearTimeout(this.#pauseTimer)
    const session = this.#session
    this.#connector.close((connection) => {
      // Closing the session frees the replies that the cluster keeps for it.
      if (session !== null)
        connection.ask(commandWriter(session.closingCommand(), CLOSE_SESSION_MS))
    })
    for (const call of this.#open.calls) {
      call.fail('aborted', 'the client was closed', { retriable: false, cause })
    }
    this.#open.stop()
  }

  renewConnection(): void {
    this.#connector.renew()
  }

  // --- what the connector reports ----------------------------------------------------------------

  connected(): void {
    this.#connected()
  }

  elected(): void {
    if (this.#pauseTimer !== null) clearTimeout(this.#pauseTimer)
    this.#pauseTimer = null
    this.#pauses = 0
    this.flushSoon()
  }

  flushSoon(): void {
    if (this.#flushing) return
    if (this.#writes.isEmpty && this.#others.isEmpty && this.#opening === null) return
    this.#flushing = true
    // The microtask lets all calls of one event-loop turn share a frame.
    queueMicrotask(() => {
      this.#flushing = false
      this.#flush()
    })
  }

  answered(connection: Connection, call: ClientCall, answer: Answer): void {
    call.inFlight = false
    const error = answer.type === 'error' ? readErrorBody(answer.json) : null
    if (error?.code === 'overloaded' && call.isData) this.#sendWindow.refused(connection.due)
    else this.#sendWindow.answered()
    if (call.settled) return
    if (error !== null) return this.#refused(connection, call, error)
    if (call.provesService) connection.refusals = 0
    if (call.isData) this.#answerMs = connection.heardMs - call.sentMs
    if (call.isData && this.#options.isPatient && connection.heardMs - call.madeMs > BACKLOG_MS)
      this.#progress = { order: call.order, atMs: connection.heardMs }
    this.#pauses = 0
    if (answer.type === 'json') call.resolve({ index: 0, body: answer.json })
    else if (answer.type === 'result') this.#done(call, { index: answer.index, body: answer.body })
  }

  lost(calls: ClientCall[], failure: ConnectionFailure): void {
    this.#sendWindow.lost()
    const again: ClientCall[] = []
    const tooBig = failure.tooBig ? largest(calls) : null
    for (const call of calls) {
      call.inFlight = false
      call.doubt = true
      if (call === tooBig) {
        const message = 'the node closed the connection: a request was larger than it accepts'
        call.fail('too-large', message, { retriable: false })
      } else if (call.repeatable) {
        again.push(call)
      } else {
        call.fail('unreachable', advice`the connection was lost: ${failure.message}`, {
          retriable: true,
        })
      }
    }
    this.#putBack(again)
  }

  refused(failure: ConnectionFailure): void {
    for (const call of this.#open.calls) {
      call.fail(failure.code, failure.message, { retriable: false })
    }
    this.#cancelOpening()
  }

  // --- the life of a call ------------------------------------------------------------------------

  /** Cleans up after a call that has ended, just before its promise settles. */
  released(call: ClientCall): void {
    this.#open.remove(call)
    if (call.signal !== undefined) this.#unlisten(call, call.signal)
    if (call.command !== null) call.session?.forget(call.command.sequence)
    if (call.inFlight) call.unwatch?.()
    // A session limits its unanswered writes, and may now accept another one.
    this.flushSoon()
  }

  #done(call: ClientCall, result: CallResult): void {
    const { type } = call.request
    if (type !== 'write' && type !== 'openSession') {
      call.resolve(result)
      return
    }
    let outcome: Outcome
    try {
      outcome = decodeOutcome(result.body)
    } catch {
      const message =
        "the node's answer to a write cannot be decoded: the write may have been applied"
      call.fail('internal', message, { retriable: false, maybeApplied: true })
      return
    }
    if (outcome.status === 'done') {
      call.session?.touch(call.sentMs)
      call.resolve({ index: result.index, body: outcome.body })
    } else {
      this.#sessionLost(call)
    }
  }

  /**
   * The cluster does not know the session any more, and did not run this write now. The write may
   * have run earlier, even if the client sent it once: a node forwards it to the leader, and
   * forwards it again after a change of leader.
   */
  #sessionLost(call: ClientCall): void {
    if (call.session === this.#session) this.#session = null
    call.fail(
      'session-expired',
      'the session has expired, so the write may have been applied: read the data to find out',
      {
        retriable: true,
        maybeApplied: true,
      },
    )
  }

  #refused(connection: Connection, call: ClientCall, error: ErrorBody & WatchRefusal): void {
    if (error.code === 'session-expired') {
      this.#sessionLost(call)
      return
    }
    call.refusal = error
    if (error.maybeApplied) call.doubt = true
    if (error.chunkLost === true) {
      call.reject(new ChunkLostError(error))
      return
    }
    if (!PASSING.has(error.code) || !call.repeatable) {
      call.fail(error.code, messageText(error), { retriable: error.retriable })
      return
    }
    if (error.leaderLost === true && this.#wasSearched(connection, call)) {
      call.reject(new LeaderLostError(error.message))
      return
    }
    if (error.quorumLost === true && !call.mustGoOn && this.#isCutOff(connection, call)) {
      // The node's "nothing was changed" is true only of this attempt. An earlier one may have
      // reached a leader.
      const { code } = error
      const message = messageText(error)
      const told = call.maybeApplied
        ? mapText(message, (piece) => piece.replace(UNCHANGED, 'it may have been applied'))
        : message
      call.fail(code, told, { retriable: true })
      return
    }
    if (error.code !== 'overloaded') {
      this.#connector.noteRefusal(connection, error.code === 'closing' || error.quorumLost === true)
    }
    this.#putBack([call])
    this.#pause()
  }

  /**
   * Records a lost-quorum refusal. Returns true when the call should fail: every other node was
   * tried, or QUORUM_MS_MAX has passed.
   */
  #isCutOff(connection: Connection, call: ClientCall): boolean {
    const nowMs = performance.now()
    const wasSearched = this.#wasSearched(connection, call)
    const sinceMs = call.cutOff?.sinceMs ?? nowMs
    call.cutOff = { sinceMs, url: connection.url }
    return wasSearched || nowMs - sinceMs >= QUORUM_MS_MAX
  }

  /**
   * Whether this call's last `quorumLost` refusal came from the same node, and the search for
   * another node has ended.
   */
  #wasSearched(connection: Connection, call: ClientCall): boolean {
    return call.cutOff?.url === connection.url && !this.#connector.isSearching
  }

  #prolongOrExpire(call: ClientCall): void {
    const deadlineMs = this.#progress.atMs + call.timeoutMs
    if (!call.isData || this.#progress.order > call.order || deadlineMs <= performance.now())
      return this.#expire(call)
    this.#open.remove(call)
    call.deadlineMs = deadlineMs
    this.#open.add(call)
  }

  /** Fails a call whose deadline has passed, with the most specific reason that is known. */
  #expire(call: ClientCall): void {
    const waitedFor = this.#connector.problem
    // A write that still waits for a session reports the refusal of `openSession`, because it was
    // never sent itself.
    const refusal = call.refusal ?? (call.session === null ? this.#openingRefusal(call) : null)
    if (call.maybeApplied) {
      const reason = waitedFor === null ? '' : advice` (${waitedFor.message})`
      const message = advice`no answer in time: the write may have been applied, or may still be${reason}`
      call.fail('timeout', message, { retriable: true })
    } else if (refusal !== null && refusal.code !== 'timeout') {
      call.fail(refusal.code, messageText(refusal), { retriable: true })
    } else if (waitedFor !== null) {
      call.fail(waitedFor.code, waitedFor.message, { retriable: !waitedFor.refused })
    } else if (call.sentMs === 0 && this.#sendWindow.size < WINDOW_MAX) {
      const message = 'the node is overloaded, and this call timed out before it was sent'
      call.fail('overloaded', message, { retriable: true })
    } else {
      call.fail('timeout', 'no answer in time', { retriable: true })
    }
  }

  #openingRefusal(call: ClientCall): ErrorBody | null {
    return call.request.type === 'write' ? (this.#opening?.refusal ?? null) : null
  }

  #putBack(calls: readonly ClientCall[]): void {
    const live = calls.filter((call) => !call.settled)
    this.#writes.putBack(live.filter((call) => call.request.type === 'write'))
    this.#others.putBack(live.filter((call) => call.request.type !== 'write'))
    this.flushSoon()
  }

  /** Sends nothing for a moment: the other calls would be refused for the same reason. */
  #pause(): void {
    if (this.#pauseTimer !== null || this.#closed) return
    const delayMs = Math.min(PAUSE_MS_MIN * 2 ** this.#pauses, PAUSE_MS_MAX)
    this.#pauses = Math.min(this.#pauses + 1, 10)
    this.#pauseTimer = setTimeout(
      () => {
        this.#pauseTimer = null
        this.#flush()
      },
      delayMs * (0.5 + Math.random()),
    )
  }

  // --- sending -----------------------------------------------------------------------------------

  #flush(): void {
    const connection = this.#connector.sendable
    if (this.#closed || connection === null || this.#pauseTimer !== null) return
    const nowMs = performance.now()
    // A blank node can form or join any cluster of its topic at any moment. So it is asked for its
    // status again, and a client that already knows its cluster's id holds its calls back until the
    // node reports the same id.
    if (connection.isBlank) connection.ask(askStatus)
    const wanted = connection.isBlank ? this.#connector.clusterId : null
    const held: ClientCall[] = []
    while (connection.hasRoom(this.#sendWindow.size)) {
      const call = this.#take(nowMs)
      if (call === null) break
      if (!call.mayGoTo(connection.url)) this.#failMoved(call)
      else if (wanted !== null && call.needsCluster) held.push(call)
      else if (this.#isTooLate(call, nowMs)) this.#expire(call)
      else this.#post(connection, call, nowMs)
    }
    this.#sendWindow.sent(connection.due)
    connection.flush()
    for (const call of held) {
      const message = `${connection.url} must be in cluster ${wanted}, but has no cluster yet`
      this.#refused(connection, call, errorBody('not-founded', message))
    }
  }

  /**
   * Whether the call has spent most of its timeout in the queue, and its answer would come too
   * late. Under overload this is true of each call that reaches the head of the queue. If the
   * client sent them, the node would only run writes whose callers have given up.
   */
  #isTooLate({ isData, deadlineMs, madeMs }: ClientCall, nowMs: number): boolean {
    const leftMs = deadlineMs - nowMs
    return isData && !this.#options.isPatient && leftMs < this.#answerMs && leftMs < nowMs - madeMs
  }

  /** The next call that may be sent, in the order in which the calls were made. */
  #take(nowMs: number): ClientCall | null {
    const write = this.#writes.peek()
    const mayWrite = write !== null && this.#maySend(write, nowMs)
    // `#others.peek()` must come last: `#maySend` may queue an `openSession` call in `#others`, and
    // `#cancelOpening` may cancel one.
    if (write === null) this.#cancelOpening()
    const other = this.#others.peek()
    if (write !== null && mayWrite && (other === null || write.order < other.order)) {
      this.#writes.drop()
      return write
    }
    if (other !== null) this.#others.drop()
    return other
  }

  #maySend(write: ClientCall, nowMs: number): boolean {
    if (write.session !== null) return true
    if (this.#barriers.size > 0 && write.order > Number(this.#barriers.values().next().value))
      return false
    if (this.#session?.isStale(nowMs) === true) this.#session = null
    if (this.#session === null) {
      this.#openSession()
      return false
    }
    return this.#session.hasRoom
  }

  #post(connection: Connection, call: ClientCall, nowMs: number): void {
    const { request } = call
    call.sentMs = nowMs
    const bytes = connection.pendingBytes + sizeOfRequest(request)
    const mayBeProlonged = this.#options.isPatient && connection.pendingBytes >= BYTES_PER_ATTEMPT
    const remainingMs = mayBeProlonged
      ? Number.POSITIVE_INFINITY
      : Math.max(1, Math.ceil(call.deadlineMs - nowMs))
    const timeoutMs = Math.min(
      remainingMs,
      ATTEMPT_MS * (1 + Math.floor(bytes / BYTES_PER_ATTEMPT)),
    )
    call.inFlight = true
    call.askedAt ??= connection.url
    switch (request.type) {
      case 'write': {
        call.command ??= this.#number(call, request.operation)
        connection.post(call, commandWriter(call.command, timeoutMs))
        break
      }
      case 'openSession':
        connection.post(call, commandWriter(openingCommand(request.key), timeoutMs))
        break
      case 'query': {
        const { query, consistency } = request
        connection.post(call, (frame, requestId) => {
          writeRequest(frame, { type: 'query', requestId, timeoutMs, consistency, query })
        })
        break
      }
      case 'status':
        connection.post(call, askStatus)
        break
      case 'stream': {
        const { cursor, creditBytes } = request
        connection.post(call, (frame, requestId) =>
          writeRequest(frame, { type: 'stream', requestId, cursor, creditBytes }),
        )
        call.unwatch = () => connection.unwatch(call)
        break
      }
      case 'watch':
      case 'turn': {
        connection.post(call, (frame, requestId) => writeRequest(frame, { ...request, requestId }))
        call.unwatch = () => connection.unwatch(call)
        break
      }
      case 'admin': {
        const { name, json } = request
        connection.post(call, (frame, requestId) => {
          writeRequest(frame, { type: 'admin', requestId, name, json })
        })
        break
      }
      default:
        request satisfies never
    }
  }

  /** Gives a write its sequence number in the session before it is sent for the first time. */
  #number(call: ClientCall, operation: Uint8Array): Command {
    const session = this.#session
    if (session === null) throw new Error('bug: a write was sent without a session')
    call.session = session
    return session.admit(operation)
  }

  /**
   * Fails a call that is bound to the node it was first sent to, after the client has moved to
   * another node.
   */
  #failMoved(call: ClientCall): void {
    const { code, message } =
      call.refusal ?? notReached(`the client has moved from ${call.askedAt} to another node`)
    call.fail(code, message, { retriable: true })
  }

  /** Opens a session. Retries are safe, because a surplus session expires unused. */
  #openSession(): void {
    if (this.#opening !== null) return
    const key = newSessionKey()
    const opening = new ClientCall({
      request: { type: 'openSession', key },
      order: 0,
      madeMs: 0,
      timeoutMs: Number.POSITIVE_INFINITY,
      owner: this,
      read: ({ body }) => new Session({ id: decodeSessionId(body), key }, performance.now()),
      resolve: (session: Session) => {
        this.#opening = null
        this.#session = session
        this.flushSoon()
      },
      reject: (error) => {
        this.#opening = null
        if (error instanceof RaftError) this.#failUnsent(error)
      },
    })
    this.#opening = opening
    this.#others.putBack([opening])
  }

  /**
   * Cancels the opening of a session that no write waits for. If the cluster opens it anyway, it
   * expires unused.
   */
  #cancelOpening(): void {
    const opening = this.#opening
    this.#opening = null
    if (opening !== null) opening.settled = true
  }

  /** The session could not be opened: every write that waits for it fails with the same error. */
  #failUnsent(error: RaftError): void {
    for (const call of this.#writes.all()) {
      if (call.session !== null) continue
      call.fail(error.code, messageText(error), { retriable: error.retriable })
    }
  }

  // --- signals -----------------------------------------------------------------------------------

  /**
   * Adds one listener per signal, however many calls share it, because runtimes warn about many
   * listeners.
   */
  #listen(call: ClientCall, signal: AbortSignal): void {
    let known = this.#signals.get(signal)
    if (known === undefined) {
      const calls = new Set<ClientCall>()
      const abort = () => {
        for (const one of [...calls]) {
          if (one.mustGoOn) continue
          const message = one.maybeApplied
            ? 'the call was aborted: the write may have been applied, or may still be'
            : 'the call was aborted'
          one.fail('aborted', message, { retriable: false, cause: signal.reason })
        }
      }
      signal.addEventListener('abort', abort)
      known = { calls, stop: () => signal.removeEventListener('abort', abort) }
      this.#signals.set(signal, known)
    }
    known.calls.add(call)
  }

  #unlisten(call: ClientCall, signal: AbortSignal): void {
    const known = this.#signals.get(signal)
    if (known === undefined) return
    known.calls.delete(call)
    if (known.calls.size > 0) return
    known.stop()
    this.#signals.delete(signal)
  }
}

const CLOSE_SESSION_MS = 1_000

function commandWriter(command: Command, timeoutMs: number) {
  return (frame: ByteWriter, requestId: number): void =>
    writeCommandRequest(frame, { requestId, timeoutMs, command })
}

function largest(calls: readonly ClientCall[]): ClientCall | null {
  const sizeOf = (call: ClientCall) =>
    call.request.type === 'write' ? call.request.operation.length : 0
  return calls.reduce<ClientCall | null>(
    (best, call) => (best === null || sizeOf(call) > sizeOf(best) ? call : best),
    null,
  )
}
