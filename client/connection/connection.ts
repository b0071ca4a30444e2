/**
 * One WebSocket to one node: from dialling to the end, with the requests that wait for answers on
 * it. It knows nothing of retries and sessions: when it ends, it hands the unanswered calls back to
 * its owner.
 */

import { decodeJsonObject } from '../../base/json.ts'
import { advice, onMachine, type Text } from '../../base/pure/advice.ts'
import { LOOK_UP_MS_MAX, NAME_SERVER_MS, needsLookUp } from '../../base/pure/look-up.ts'
import { messageText } from '../../protocol/advice.ts'
import { ByteWriter, MalformedError } from '../../protocol/bytes.ts'
import { RaftError, type RaftErrorCode, readErrorBody } from '../../protocol/errors.ts'
import { type Answer, readAnswers, writeRequest } from '../../protocol/protocol.ts'
import type { LeaderInfo } from '../../protocol/status.ts'
import type { ClientCall } from './call.ts'
import { WINDOW_MAX } from './flow-control.ts'
import { sizeOfRequest } from './request-size.ts'
import { StallMonitor } from './stall-monitor.ts'

/** The class of a browser's WebSocket, of Node's, or of the package `ws`. */
export type WebSocketConstructor = new (
  url: string,
  protocols?: string[],
) => { close(code?: number, reason?: string): void }

/** The part of the WebSocket API that this client uses. */
export interface Socket {
  binaryType: string
  readonly bufferedAmount: number
  onopen: (() => void) | null
  onmessage: ((event: { readonly data: unknown }) => void) | null
  /** In browsers the event has neither a message nor an error. */
  onerror:
    | ((event: {
        readonly message?: unknown
        readonly error?: { readonly code?: unknown }
      }) => void)
    | null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null
  send(frame: Uint8Array): void
  close(code?: number, reason?: string): void
  /** Ends the socket without a closing handshake. A browser's WebSocket lacks this method. */
  terminate?(): void
  /** The underlying TCP socket, which only the package `ws` has. */
  readonly _socket?: { readonly bytesRead?: number } | null
  /**
   * The bytes received so far, including those of an incomplete message. Only this library's own
   * WebSocket classes have this field.
   */
  readonly receivedBytes?: number
  /**
   * Called after each of the few steps of a handshake that takes several round trips. Only this
   * library's own WebSocket classes call it.
   */
  onprogress?: (() => void) | null
}

/**
 * The time limit for opening the socket and receiving the first status. It begins anew with each
 * step that the socket reports.
 */
const DIAL_MS = 5_000
/**
 * A WebSocket does not show when its DNS look-up has ended. So the dial of a host name is *overdue*
 * after this time: it counts as failed and is repeated, but may still succeed until LOOK_UP_MS_MAX.
 */
const NAMED_DIAL_MS = NAME_SERVER_MS + DIAL_MS / 2
/** After this much silence with answers outstanding, the client sends a liveness probe. */
const SILENCE_MS = 500
/**
 * If the probe is unanswered for this long, the client looks for another node. TCP would not
 * notice: a stopped process keeps its connections.
 */
const SUSPECT_MS = 250
/**
 * An estimate of what TCP carries per round trip at 1% packet loss. The probe's timeout allows for
 * the requests that queue ahead of it.
 */
const BYTES_PER_ROUND_TRIP = 16 * 1024
/**
 * While a connection carries files, a probe may take this long. Transfers fill the link's buffer,
 * the file data of all connections queues ahead of the probe, and moving to another node would
 * start the file over. Between files the time is shorter, so that a call can still move within its
 * timeout.
 */
const TRANSFER_MS = { inFile: 20_000, betweenFiles: 5_000 }
/** After this much further silence, the client ends the connection. */
const GONE_MS = 2_750
/**
 * These replace SILENCE_MS when only long polls are in flight. The time grows with the node's
 * number of clients, so that a node gets at most about 500 probes a second. Once the time has grown
 * to WATCHING_MS_MAX, a healthy node gets no probes at all, because it answers even an idle watch
 * within 6 s.
 */
const WATCHING_MS_MIN = 1_000
const WATCHING_MS_PER_CLIENT = 2
const WATCHING_MS_MAX = 7_000
/** Replaces SUSPECT_MS when only long polls are in flight. */
const WATCHING_SUSPECT_MS = 750
/** How long to wait for the closing handshake before the socket is terminated. */
const CLOSE_MS = 1_000
/** The initial size of the frame buffer, enough for the requests of a typical event-loop turn. */
const FRAME_BYTES = 4096
/**
 * The requests of one event-loop turn share a frame, which is sent early when it reaches this size.
 * Nodes limit the size of a frame.
 */
const FRAME_BYTES_MAX = 1024 * 1024
/**
 * A request of this size gets a frame of its own. In a shared frame it would be copied whenever the
 * frame grows, and again by the node, so that it does not keep the other requests in memory.
 */
const OWN_FRAME_BYTES_MIN = 32 * 1024
/** No further request is sent while the unanswered ones on a connection have this many bytes. */
const IN_FLIGHT_BYTES_MAX = 8 * 1024 * 1024
/**
 * A request id is `round * SLOTS + slot`. The slot indexes the pending calls, and the round tells
 * the request from earlier ones in that slot. Rounds start at 1, so OWN_ID, the id of the
 * connection's own requests, never collides.
 */
const SLOTS = 2 * WINDOW_MAX
const ROUND_MAX = 2 ** 32 / SLOTS - 1
const OWN_ID = 1
/** The versions of nodes that this client does not work with. */
const TOO_OLD = /^0\.[1-6]\.\d+$/
/** "Message too big" (RFC 6455). */
const CLOSE_TOO_BIG = 1009
/**
 * "Try again later". A node at its client limit refuses with this close code where the client
 * cannot see an HTTP status.
 */
const CLOSE_TRY_LATER = 1013

/** What a node said of itself when the connection opened. */
export type Introduction = Readonly<ReturnType<typeof readIntroduction>>

/** Why a connection ended. If `refused` is true, dialling the same node again will not help. */
export interface ConnectionFailure {
  readonly code: RaftErrorCode
  readonly message: Text
  readonly refused: boolean
  /** The node closed because a message was larger than it accepts. */
  readonly tooBig: boolean
}

export interface ConnectionOwner {
  /** The node answered; requests may be sent. */
  introduced(connection: Connection, introduction: Introduction): void
  /** The node has named its cluster. Returns why this node must not be used, or null. */
  identified(connection: Connection, clusterId: string): ConnectionFailure | null
  answered(connection: Connection, call: ClientCall, answer: Answer): void
  /** The dial takes too long, but goes on. `introduced` or `ended` follows. */
  overdue(connection: Connection, failure: ConnectionFailure): void
  /** Called after all answers of a frame have been delivered. */
  answersRead(connection: Connection): void
  leader(connection: Connection, leader: LeaderInfo): void
  /** Called when the node fails to answer a liveness probe, once per period of silence. */
  silent(connection: Connection): void
  /** Called repeatedly while calls that need a majority make no progress (stall-monitor.ts). */
  stalled(connection: Connection): void
  /**
   * Called exactly once when the connection ends, unless `close` ended it. `unanswered` is
   * unordered.
   */
  ended(connection: Connection, failure: ConnectionFailure, unanswered: ClientCall[]): void
}

export class Connection {
  readonly url: string
  memberId: number | null = null
  /** True until the node has named its cluster, and the owner has accepted that. */
  isBlank = true
  /** What the node last said of its leader. */
  leader: LeaderInfo = { leaderId: null, leaderUrl: null, term: 0 }
  /** The number of clients connected to the node, as it last reported. */
  clients = 0
  /** When the last message came, by performance.now(). */
  heardMs = 0
  /**
   * How many calls in a row this node has refused for a reason that may not apply to other nodes,
   * such as `no-leader`.
   */
  refusals = 0
  readonly #owner: ConnectionOwner
  readonly #socket: Socket
  #phase: 'dialling' | 'open' | 'ended' = 'dialling'
  #frame: ByteWriter | null = null
  #introduced = false
  /**
   * The unanswered calls, indexed by the slot in their request id. It is an array, because a busy
   * Map retains garbage (base/churn-map.ts).
   */
  #pending: (ClientCall | null)[] = []
  #freeSlots: number[] = []
  #pendingBytes = 0
  /** How many pending calls are long polls, whose answers may take a while. */
  #polls = 0
  /** How many pending calls need a majority. */
  #majorityCalls = 0
  readonly #stall = new StallMonitor(this, () => this.#owner.stalled(this))
  #round = 0
  #timer: ReturnType<typeof setTimeout> | null = null
  #problem = ''
  /** Whether a message has arrived since the last liveness check. */
  #heard = false
  #silence: 'none' | 'asked' | 'suspected' = 'none'
  #probedMs = 0
  #carriesFiles = false
  #bufferedBytes = 0
  #arrivedBefore = 0
  #messageBytes = 0
  #openedMs = 0
  /** The round-trip time of the first status request. */
  #rttMs = 0
  /** Whether the liveness timer runs with the longer timeout for long polls. */
  #isPatient = false

  /** Throws what the constructor of the WebSocket throws (a browser forbids some addresses). */
  constructor(
    url: string,
    options: { readonly WebSocket: WebSocketConstructor; readonly protocols: readonly string[] },
    owner: ConnectionOwner,
  ) {
    this.url = url
    this.#owner = owner
    const socket = new options.WebSocket(url, [...options.protocols]) as unknown as Socket
    this.#socket = socket
    socket.binaryType = 'arraybuffer'
    socket.onopen = () => this.#opened()
    socket.onmessage = (event) => this.#received(event.data)
    socket.onerror = (event) => {
      if (typeof event.message === 'string') this.#problem = event.message
      if (event.error?.code === 'untrusted') this.#end(untrusted(`${url}: ${this.#problem}`))
    }
    socket.onclose = (event) => this.#end(failureOf(event, this.#problem, url))
    if ('onprogress' in socket) socket.onprogress = () => this.#startDialTimer()
    if (needsLookUp(new URL(url).hostname))
      this.#timer = setTimeout(() => this.#overdue(), NAMED_DIAL_MS)
    else this.#startDialTimer()
  }

  /** Whether no answer is outstanding, apart from long polls. */
  get idle(): boolean {
    return this.due === 0
  }

  /** Whether the node has failed to answer a liveness probe. */
  get isSilent(): boolean {
    return this.#silence === 'suspected' && !this.#heard
  }

  get isIntroduced(): boolean {
    return this.#introduced
  }

  get isStalled(): boolean {
    return this.#stall.isStalled
  }

  /**
   * Whether a pending call waits for a majority. A long poll counts only if the node knows no
   * leader, because an unanswered long poll is otherwise normal: it means that nothing has changed.
   */
  get needsMajority(): boolean {
    return this.#majorityCalls > 0 || (this.#polls > 0 && this.leader.leaderId === null)
  }

  /** The node says that it is the leader. */
  get leads(): boolean {
    return this.memberId !== null && this.leader.leaderId === this.memberId
  }

  /** Whether all unanswered calls may be sent again on another connection. */
  get isRepeatable(): boolean {
    return this.#pending.every((call) => call === null || call.repeatable)
  }

  get inFlight(): number {
    return this.#pending.length - this.#freeSlots.length
  }

  /**
   * The number of pending requests that the node answers as soon as it can, which excludes long
   * polls.
   */
  get due(): number {
    return this.inFlight - this.#polls
  }

  /** The total size of the unanswered requests in bytes. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /**
   * The bytes received so far, including those of an incomplete message if the socket reports them.
   */
  get receivedBytes(): number {
    return Math.max(this.#arrivedBytes, this.#messageBytes)
  }

  /** Whether another request may be sent. `window` is the limit for `due`. */
  hasRoom(window: number): boolean {
    return this.due < window && this.inFlight < SLOTS && this.#pendingBytes < IN_FLIGHT_BYTES_MAX
  }

  /** Adds the request of a call to the frame under construction; `flush` sends it. */
  post(call: ClientCall, write: (frame: ByteWriter, requestId: number) => void): void {
    const isLarge = sizeOfRequest(call.request) >= OWN_FRAME_BYTES_MIN
    if (isLarge) this.flush()
    const slot = this.#freeSlots.pop() ?? this.#pending.length
    this.#round = this.#round === ROUND_MAX ? 1 : this.#round + 1
    call.requestId = this.#round * SLOTS + slot
    call.sentBytes = this.#write(write, call.requestId)
    this.#pending[slot] = call
    this.#pendingBytes += call.sentBytes
    if (call.isPoll) this.#polls++
    if (call.isTransferStep) this.#carriesFiles = true
    else if (call.request.type !== 'admin') this.#carriesFiles = false
    if (call.provesService) this.#majorityCalls++
    if (isLarge || (this.#frame?.length ?? 0) >= FRAME_BYTES_MAX) this.flush()
  }

  /** Adds a request whose answer no call waits for. */
  ask(write: (frame: ByteWriter, requestId: number) => void): void {
    this.#write(write, OWN_ID)
  }

  /** Cancels a long poll. The node answers it at once, which frees its slot. */
  unwatch({ requestId }: ClientCall): void {
    if (this.#phase === 'ended') return
    this.ask((frame) => writeRequest(frame, { type: 'unwatch', requestId }))
    this.flush()
  }

  #write(write: (frame: ByteWriter, requestId: number) => void, requestId: number): number {
    this.#frame ??= new ByteWriter(FRAME_BYTES)
    const before = this.#frame.length
    write(this.#frame, requestId)
    return this.#frame.length - before
  }

  flush(): void {
    if (!this.#sendFrame()) return
    if (this.#isPatient && !this.idle) this.#stopTimer()
    if (this.#timer === null) this.#monitor()
    this.#stall.start()
  }

  /**
   * Sends the frame under construction. Returns false when there is none, or the socket is not
   * open.
   */
  #sendFrame(): boolean {
    const frame = this.#frame
    if (frame === null || this.#phase !== 'open') return false
    this.#frame = null
    // A frame above FRAME_BYTES is sent as a view of the writer's buffer, which saves copying it.
    this.#socket.send(frame.length > FRAME_BYTES ? frame.since(0) : frame.finish())
    return true
  }

  /** Ends the connection without telling the owner and returns what was not answered. */
  close(): ClientCall[] {
    if (this.#phase === 'ended') return []
    this.flush()
    return this.#release(true)
  }

  #startDialTimer(): void {
    if (this.#phase !== 'dialling') return
    this.#stopTimer()
    const failure = notReached(`${this.url} did not answer in time`)
    this.#timer = setTimeout(() => this.#end(failure), DIAL_MS)
  }

  #overdue(): void {
    const cause = this.#phase === 'dialling' ? ', or a name server did not' : ''
    const failure = notReached(`${this.url} did not answer in time${cause}`)
    this.#timer = setTimeout(() => this.#end(failure), LOOK_UP_MS_MAX - NAMED_DIAL_MS)
    this.#owner.overdue(this, failure)
  }

  #opened(): void {
    if (this.#phase !== 'dialling') return
    this.#phase = 'open'
    this.#openedMs = performance.now()
    // The dial timer runs until the node has answered this first request.
    this.ask(askStatus)
    this.flush()
  }

  #received(data: unknown): void {
    if (this.#phase !== 'open') return
    this.#heard = true
    this.heardMs = performance.now()
    let answers: Answer[]
    try {
      const bytes = bytesIn(data)
      this.#messageBytes += bytes.length
      answers = readAnswers(bytes)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      const message = `${this.url} does not speak this protocol: ${error.message}. Check that it is the address of a raft-p2p node of this client's version`
      this.#end(notReached(message))
      return
    }
    for (const answer of answers) {
      this.#take(answer)
      if (this.#isOver()) return
    }
    this.#owner.answersRead(this)
  }

  #take(answer: Answer): void {
    if (answer.type === 'leader') {
      // News of a leader is ignored until the node's first status, because the node may be of
      // another cluster. The status names the leader too.
      const news = decodeJsonObject(answer.json)
      if (typeof news?.clients === 'number') this.clients = news.clients
      const leader = this.#introduced ? readLeader(news) : null
      if (leader !== null) this.#hearLeader(leader)
      return
    }
    const { requestId } = answer
    if (requestId === OWN_ID) {
      if (!this.#introduced) this.#introduce(answer)
      else if (this.isBlank && answer.type === 'json')
        this.#identify(readIntroduction(decodeJsonObject(answer.json)))
      return
    }
    const slot = requestId % SLOTS
    const call = this.#pending[slot]
    // A duplicate answer is ignored.
    if (call?.requestId !== requestId) return
    if (answer.type === 'changes') return call.push(answer.body)
    this.#pending[slot] = null
    this.#freeSlots.push(slot)
    this.#pendingBytes -= call.sentBytes
    if (call.isPoll) this.#polls--
    if (call.provesService) {
      this.#majorityCalls--
      if (answer.type === 'result') this.#stall.progressed(this.heardMs)
    }
    this.#owner.answered(this, call, answer)
  }

  #hearLeader(leader: LeaderInfo): void {
    this.leader = leader
    if (leader.leaderId === null) this.#stall.start()
    else {
      this.refusals = 0
      this.#stall.restart(this.heardMs)
    }
    this.#owner.leader(this, leader)
  }

  /** The node's first answer is its status: its cluster, its id and the leader it knows. */
  #introduce(answer: Answer): void {
    this.#introduced = true
    this.#rttMs = this.heardMs - this.#openedMs
    this.#stopTimer()
    const refusal = answer.type === 'error' ? readErrorBody(answer.json) : null
    if (refusal !== null && !refusal.retriable) {
      this.#end({ code: refusal.code, message: messageText(refusal), refused: true, tooBig: false })
      return
    }
    const introduction = readIntroduction(
      answer.type === 'json' ? decodeJsonObject(answer.json) : null,
    )
    if (TOO_OLD.test(introduction.version)) {
      const message = `${this.url} runs raft-p2p ${introduction.version}, but this version needs 0.7.0 or later. Stop all nodes with Ctrl-C, systemctl or kill, upgrade them, and start them again`
      this.#end({ code: 'unsupported', message, refused: true, tooBig: false })
      return
    }
    this.leader = introduction.leader ?? this.leader
    this.#identify(introduction)
    if (!this.#isOver()) this.#owner.introduced(this, introduction)
  }

  #identify({ clusterId, memberId }: Introduction): void {
    if (clusterId === null) return
    const failure = this.#owner.identified(this, clusterId)
    if (failure !== null) return this.#end(failure)
    this.memberId = memberId
    this.isBlank = false
  }

  /**
   * Schedules the next liveness check. Checks run only while requests are in flight, so that an
   * idle client keeps no timer.
   */
  #monitor(afterMs = this.#silenceMs): void {
    this.#heard = false
    this.#isPatient = this.#onlyPolls && this.#silence === 'none'
    this.#bufferedBytes = this.#backlogBytes
    this.#arrivedBefore = this.#arrivedBytes
    this.#timer = setTimeout(() => {
      this.#timer = null
      // A large request that is still being sent over a slow link does not count as silence, nor
      // does a large answer that is arriving.
      const leaving = this.#backlogBytes !== this.#bufferedBytes
      const arriving = this.#arrivedBytes !== this.#arrivedBefore
      if (this.inFlight === 0 || this.#heard || leaving || arriving) {
        this.#silence = 'none'
        if (this.inFlight > 0) this.#monitor()
      } else if (this.#silence === 'none') {
        this.#silence = 'asked'
        this.#probedMs = performance.now()
        this.ask(this.#onlyPolls ? askBriefly : askStatus)
        this.#sendFrame()
        this.#monitor((this.#onlyPolls ? WATCHING_SUSPECT_MS : SUSPECT_MS) + this.#travelMs)
      } else if (this.#silence === 'asked' && this.#mayBeBehindFiles) {
        this.#monitor(SUSPECT_MS)
      } else if (this.#silence === 'asked') {
        this.#silence = 'suspected'
        this.#monitor(GONE_MS)
        this.#owner.silent(this)
      } else {
        this.#end(notReached(`${this.url} is silent`))
      }
    }, afterMs)
  }

  /**
   * The unsent bytes in the socket, where a small amount counts as 0. A browser and an encrypted
   * link buffer each message briefly, so the probe to a stopped node would otherwise look like a
   * request that is still being sent.
   */
  get #backlogBytes(): number {
    const { bufferedAmount } = this.#socket
    return bufferedAmount > FRAME_BYTES ? bufferedAmount : 0
  }

  /**
   * The bytes received so far. It is always 0 where the socket does not report it, as in browsers
   * and on Bun.
   */
  get #arrivedBytes(): number {
    return this.#socket.receivedBytes ?? this.#socket._socket?.bytesRead ?? 0
  }

  /**
   * The network delay allowed for a probe: its round trip, another for a lost packet, and the time
   * to send the requests ahead of it.
   */
  get #travelMs(): number {
    return this.#rttMs * (2 + this.#pendingBytes / BYTES_PER_ROUND_TRIP)
  }

  get #mayBeBehindFiles(): boolean {
    if (!this.#carriesFiles) return false
    const isInFile = this.#pending.some((call) => call?.isTransferStep)
    return performance.now() - this.#probedMs < TRANSFER_MS[isInFile ? 'inFile' : 'betweenFiles']
  }

  get #onlyPolls(): boolean {
    return this.idle && this.inFlight > 0
  }

  get #silenceMs(): number {
    if (!this.#onlyPolls) return SILENCE_MS
    const crowdMs = this.clients * WATCHING_MS_PER_CLIENT
    return Math.min(Math.max(WATCHING_MS_MIN, crowdMs), WATCHING_MS_MAX)
  }

  #isOver(): boolean {
    return this.#phase === 'ended'
  }

  #end(failure: ConnectionFailure): void {
    if (this.#phase === 'ended') return
    const unanswered = this.#release(false)
    this.#owner.ended(this, failure, unanswered)
  }

  #release(gracefully: boolean): ClientCall[] {
    this.#phase = 'ended'
    this.#stopTimer()
    this.#stall.stop()
    const socket = this.#socket
    socket.onopen = null
    socket.onmessage = null
    // Some implementations throw when an error has no listener.
    socket.onerror = () => {}
    if (gracefully || socket.terminate === undefined) {
      const cut = setTimeout(() => socket.terminate?.(), CLOSE_MS)
      socket.onclose = () => clearTimeout(cut)
      socket.close(1000)
    } else {
      socket.onclose = null
      socket.terminate()
    }
    const unanswered = this.#pending.filter((call) => call !== null)
    this.#pending = []
    this.#freeSlots = []
    this.#pendingBytes = 0
    this.#polls = 0
    this.#majorityCalls = 0
    this.#frame = null
    return unanswered
  }

  #stopTimer(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#isPatient = false
  }
}

/** Returns a plain Uint8Array, never a Buffer, because a Buffer's `slice` does not copy. */
function bytesIn(data: unknown): Uint8Array {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  if (data instanceof ArrayBuffer) return new Uint8Array(data)
  throw new MalformedError("a node's WebSocket messages must be binary, but one is text")
}

/** Writes a status request. It has the signature that `post` and `ask` take. */
export function askStatus(frame: ByteWriter, requestId: number): void {
  writeRequest(frame, { type: 'status', requestId })
}

/**
 * Writes the cheapest request that every node answers at once: a non-blocking watch from a revision
 * that is never reached.
 */
function askBriefly(frame: ByteWriter, requestId: number): void {
  const position = { from: Number.MAX_SAFE_INTEGER, skip: 0, target: new Uint8Array(0) }
  const cursor = { ...position, isKey: false, hasPrevious: false, isBrief: true }
  writeRequest(frame, { type: 'watch', requestId, cursor })
}

export function notReached(message: string): ConnectionFailure {
  return { code: 'unreachable', message, refused: false, tooBig: false }
}

/** Whether a call has failed because no node answered it in time. */
export function meansNotReached(error: unknown): boolean {
  return error instanceof RaftError && ['unreachable', 'timeout'].includes(error.code)
}

/** Returns the failure for a node whose TLS certificate was rejected (node-tls.ts). */
function untrusted(message: string): ConnectionFailure {
  return { code: 'untrusted', message, refused: true, tooBig: false }
}

/**
 * The error codes for HTTP statuses that refuse the WebSocket upgrade. `ws`, Bun and Deno show the
 * status, and browsers hide it.
 */
const REFUSALS: Readonly<Record<string, RaftErrorCode>> = {
  401: 'unauthorised',
  403: 'forbidden-origin',
  421: 'wrong-cluster',
}

function failureOf(
  event: { readonly code: number; readonly reason: string },
  problem: string,
  url: string,
): ConnectionFailure {
  const status = /(?:response|status code): (\d{3})\b/.exec(problem)?.[1]
  if (status === '429' || event.code === CLOSE_TRY_LATER) {
    // `refused` is false, because a connection slot may be free at the next attempt.
    const message = `${url} has too many clients (--max-clients); try again, or another node`
    return { code: 'overloaded', message, refused: false, tooBig: false }
  }
  // On an open connection a node refuses with the close code 4000 + HTTP status, in the range that
  // is reserved for applications.
  const code = REFUSALS[status ?? event.code - 4000]
  if (code === 'unauthorised' && status !== undefined) {
    const message = advice`${url} refused this client: its token is missing, wrong or revoked. \`${onMachine('a member', 'token')}\` prints the token of a role, and \`${onMachine('a member', 'user token <name>')}\` a new one for a user`
    return { code, message, refused: true, tooBig: false }
  }
  // A node that uses TLS resets a plaintext connection.
  const inClear = url.startsWith('ws:') && /socket hang up|ECONNRESET/.test(problem)
  const remedy = inClear ? '; if the node uses TLS, connect with wss://' : ''
  const detail =
    [problem + remedy, event.reason].find((text) => text !== '') ?? `closed with ${event.code}`
  if (code !== undefined)
    return { code, message: `${url}: ${detail}`, refused: true, tooBig: false }
  return { ...notReached(`${url}: ${detail}`), tooBig: event.code === CLOSE_TOO_BIG }
}

function readLeader(body: Record<string, unknown> | null): LeaderInfo | null {
  if (body === null || typeof body.term !== 'number') return null
  const { leaderId, leaderUrl, term } = body
  return {
    leaderId: typeof leaderId === 'number' ? leaderId : null,
    leaderUrl: typeof leaderUrl === 'string' ? leaderUrl : null,
    term,
  }
}

function readIntroduction(status: Record<string, unknown> | null) {
  const members = Array.isArray(status?.members) ? status.members : []
  return {
    version: `${status?.version}`,
    clusterId: typeof status?.clusterId === 'string' ? status.clusterId : null,
    memberId: typeof status?.memberId === 'number' ? status.memberId : null,
    leader: readLeader(status),
    memberUrls: members.map((member: { readonly url?: unknown } | null) => member?.url),
    nodeKeys: new Map(members.map((member) => [member?.memberId, member?.nodeId])),
  }
}
