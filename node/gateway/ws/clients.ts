/**
 * The clients' WebSockets: frames of protocol/protocol.ts in, answers out, all answers of a turn in one frame. A client may
 * be hostile: what it can make the node keep is bounded by the limits, and a malformed frame ends it.
 */
import { ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { decodeJson, encodeJson } from '../../../protocol/json.ts'
import {
  type Answer,
  type Command,
  type Consistency,
  type ErrorBody,
  HOLD_LEASES,
  type Request,
  readRequests,
  writeAnswer,
} from '../../../protocol/protocol.ts'
import type { ClientRole } from '../../../protocol/secure/client-hello.ts'
import type { TokenEpochs } from '../../options/client-tokens.ts'
import type { LeaderInfo, Service, ServiceAnswer } from '../../service.ts'
import { permits, TOKEN_EXPIRED, withoutAdmin } from '../access/access.ts'
import { type LeaseHolder, readHeldLeases } from '../access/lease-holders.ts'
import type { GatewayLimits } from '../limits.ts'
import type { Reader, ReadTurns } from '../requests/read-turns.ts'
import { errorBody, errorBodyOf, refuse } from '../requests/refusal.ts'
import { type Checks, refusalOf, requireBound } from '../requests/request-checks.ts'
import { RequestShares } from '../requests/request-shares.ts'
import { isOpening, SessionOpenings } from '../requests/session-openings.ts'
import { answerWatch } from '../requests/watch-answers.ts'
import { ClientBackup } from './client-backup.ts'

/** The last is HTTP's 401 in the range that is free for applications. */
const CLOSE = { goingAway: 1001, malformed: 1002, tryLater: 1013, unauthorised: 4401 } as const
/** Room for the answers to some 30 writes. */
const TURN_BYTES = 1024
/** An answer's header, for counting what waits in a turn. */
const ANSWER_OVERHEAD_BYTES = 32
const UNWATCHED = 'the client has ended this watch'
const CROWDED = errorBody('overloaded', 'too many reads wait for clients that take no answers')
/** Encoded once: under overload there are many. */
const OVER_SHARE = encodeJson(errorBody('overloaded', 'this client has its share of a busy node'))

/** The connection of a client: a WebSocket, or the same inside a link (protocol/secure/web-socket-over-channel.ts). */
export interface ClientSocket {
  readonly bufferedAmount: number
  on(event: 'message', listener: (frame: Buffer, isBinary: boolean) => void): unknown
  on(event: 'pong' | 'error' | 'close', listener: () => void): unknown
  /** `taken` is called when the frame has left. */
  send(frame: Uint8Array, options: { readonly binary: true }, taken: () => void): void
  ping(): void
  /** Only of a client that has proved the topic. */
  tellKey?(key: Uint8Array): void
  pause(): void
  resume(): void
  close(code: number, reason: string): void
  terminate(): void
}

/** What a node tells about itself. */
type Report = 'status' | 'metrics'

export class Clients {
  readonly #service: Service
  readonly #limits: GatewayLimits
  readonly #checks: Checks
  readonly #reads: ReadTurns
  readonly #shares: RequestShares
  readonly #clients = new Set<ClientConnection>()
  readonly #unsubscribe: () => void
  #emptied = (): void => {}
  #tokens: TokenEpochs | null = null
  readonly #pinging: ReturnType<typeof setInterval>
  /** The reports of this turn: computed once, however many ask. */
  readonly #reports = new Map<Report, Uint8Array>()

  constructor(service: Service, limits: GatewayLimits, checks: Checks, reads: ReadTurns) {
    this.#service = service
    this.#limits = limits
    this.#checks = checks
    this.#reads = reads
    this.#shares = new RequestShares(limits.sharedRequestsMax)
    this.#unsubscribe = service.onLeaderChange((leader) => {
      const answer = leaderAnswer(leader, this.#clients.size)
      for (const client of this.#clients) client.send(answer)
    })
    this.#pinging = setInterval(() => {
      for (const client of this.#clients) client.ping()
    }, limits.silenceMsMax)
    this.#pinging.unref?.()
  }

  get count(): number {
    return this.#clients.size
  }

  accept(socket: ClientSocket, admitted: AdmittedClient): void {
    const client: ClientConnection = new ClientConnection(socket, admitted, {
      service: this.#service,
      limits: this.#limits,
      checks: this.#checks,
      reads: this.#reads,
      shares: this.#shares,
      reportJson: (report) => this.#reportJson(report),
      ended: () => {
        this.#clients.delete(client)
        if (this.#clients.size === 0) this.#emptied()
      },
    })
    this.#clients.add(client)
    if (this.#tokens !== null) client.renew(this.#tokens)
    client.send(leaderAnswer(this.#service.leader(), this.#clients.size))
  }

  /** The secret of the cluster was renewed, or the earlier epoch has ended. Clients whose token is not valid any more are closed. */
  renew(tokens: TokenEpochs): void {
    this.#tokens = tokens
    for (const client of this.#clients) client.renew(tokens)
  }

  /** Answers what is pending with `closing` and closes the sockets. `terminate` cuts the clients that do not close. */
  close(): void {
    this.#unsubscribe()
    clearInterval(this.#pinging)
    for (const client of this.#clients) client.leave()
  }

  /** Resolves when no client is connected, or after `deadlineMs`. */
  gone(deadlineMs: number): Promise<void> {
    if (this.#clients.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, deadlineMs)
      this.#emptied = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  terminate(): void {
    for (const client of this.#clients) client.terminate()
  }

  #reportJson(report: Report): Uint8Array {
    let json = this.#reports.get(report)
    if (json === undefined) {
      json = encodeJson(this.#service[report]())
      this.#reports.set(report, json)
      setImmediate(() => this.#reports.delete(report))
    }
    return json
  }
}

export interface AdmittedClient {
  readonly role: ClientRole
  /** Of the token or secret by which it was let in. */
  readonly epoch: number | undefined
  /** Those that share it may be one caller (session-openings.ts). */
  readonly origin: string
  /** Absent when the node cannot know the client's process. */
  readonly leaseHolder?: LeaseHolder | undefined
}

interface ClientParts {
  readonly service: Service
  readonly limits: GatewayLimits
  readonly checks: Checks
  readonly reads: ReadTurns
  readonly shares: RequestShares
  readonly reportJson: (report: Report) => Uint8Array
  readonly ended: () => void
}

/** A request without an answer: given up when the client disconnects, refused when the node closes. */
interface Pending {
  readonly requestId: number
  readonly isWrite: boolean
  readonly cancel: () => void
}

/** Commands, or reads of one consistency, that came one after the other in one frame, and go to the service together. */
interface Run {
  readonly type: 'command' | Consistency
  /** By position; ANSWERED in place of those that have their answer. */
  readonly requestIds: number[]
  /** How many have none. 0 too when the run was given up. */
  left: number
  /** The encoded commands or queries, as views of their frame, until they go to the service. */
  views: Uint8Array[]
  /** Of commands: what the views hold. */
  decoded: Command[]
  sizeBytes: number
  readonly timeoutMs: number
  cancel: () => void
}

const ANSWERED = -1
/** A larger request goes alone: one that waits keeps the memory of its whole run. */
const RUN_BYTES_MAX = 8 * 1024

function newRun(type: Run['type'], timeoutMs: number): Run {
  return {
    type,
    requestIds: [],
    left: 0,
    views: [],
    decoded: [],
    sizeBytes: 0,
    timeoutMs,
    cancel: nothing,
  }
}

/** Copies side by side in `bytes`. */
function copiesIn(bytes: Uint8Array, views: readonly Uint8Array[]): Uint8Array[] {
  const writer = new ByteWriter(bytes)
  return views.map((view) => writer.raw(view).since(writer.length - view.length))
}

function isGathered({ type }: Request): boolean {
  return type === 'command' || type === 'query'
}

function nothing(): void {}

class ClientConnection {
  readonly #socket: ClientSocket
  #role: ClientRole
  #epoch: number | undefined
  /** Its token or secret is of an epoch that is not valid any more. */
  #isExpired = false
  readonly #leaseHolder: LeaseHolder | undefined
  readonly #parts: ClientParts
  readonly #reader: Reader
  readonly #openings: SessionOpenings
  readonly #pending = new Set<Pending>()
  /** The oldest first. No Set, for the reason in node/replica/passing-map.ts. */
  #runs: Run[] = []
  /** Requests of all runs that have no answer. */
  #openInRuns = 0
  /** Those of them that wait for the service. Only they take a share: a read may wait for its own client without a time limit. */
  #inService = 0
  /** The run that is being read. */
  #run: Run | null = null
  /** Those of `#pending` that watch, by their ids. */
  readonly #watches = new Map<number, Pending>()
  readonly #backup: ClientBackup
  /** Answers of this turn, sent together at its end. */
  #turn: ByteWriter | null = null
  #ended = false
  #paused = false
  #answeredPing = true
  /** What lay unread at the last ping, and whether a frame has left since: a client that takes nothing is cut off. */
  #unreadAtPing = 0
  #tookFrame = false

  constructor(socket: ClientSocket, admitted: AdmittedClient, parts: ClientParts) {
    const { role, epoch, origin, leaseHolder } = admitted
    this.#socket = socket
    this.#role = role
    this.#epoch = epoch
    this.#leaseHolder = leaseHolder
    this.#openings = new SessionOpenings(parts.service, origin, parts.limits)
    this.#parts = parts
    this.#backup = new ClientBackup(parts.service)
    this.#reader = parts.reads.open(() => this.terminate())
    socket.on('message', (frame, isBinary) => this.#receive(frame, isBinary))
    socket.on('pong', () => {
      this.#answeredPing = true
    })
    // `close` always follows, with the reason. A frame over the limit closes with 1009.
    socket.on('error', () => {})
    socket.on('close', () => this.#end())
  }

  send(answer: Answer): void {
    if (this.#ended) return
    if (this.#turn === null) {
      this.#turn = new ByteWriter(TURN_BYTES)
      queueMicrotask(() => this.#flush())
    }
    const before = this.#turn.length
    writeAnswer(this.#turn, answer)
    this.#reader.sent(this.#turn.length - before)
    // Large answers have waited, or were refused, before this point. So this client leaves a flood of small answers unread.
    if (this.#unreadBytes() > 2 * this.#parts.limits.queueBytesMax) this.terminate()
  }

  ping(): void {
    const unread = this.#socket.bufferedAmount
    const stuck = this.#unreadAtPing > 0 && unread >= this.#unreadAtPing && !this.#tookFrame
    // A client that still reads what is ahead of the ping cannot have answered it.
    if (stuck || (!this.#answeredPing && this.#unreadAtPing === 0)) {
      this.terminate()
      return
    }
    this.#unreadAtPing = unread
    this.#tookFrame = false
    this.#answeredPing = false
    this.#socket.ping()
  }

  renew({ epoch, earlier, clientKey = null }: TokenEpochs): void {
    if (this.#epoch === undefined || epoch === undefined || this.#epoch === epoch) return
    // Only a client of the epoch before gets the new key. A client of an older epoch was shut out, and stays out.
    if (clientKey !== null && this.#epoch === epoch - 1 && this.#socket.tellKey !== undefined) {
      this.#socket.tellKey(clientKey)
      this.#epoch = epoch
      return
    }
    this.#role = withoutAdmin(this.#role)
    if (this.#epoch === earlier?.epoch) return
    this.#isExpired = true
    for (const { requestId } of [...this.#watches.values()]) {
      this.#endWatch(requestId, errorBody('unauthorised', TOKEN_EXPIRED))
    }
    this.#closeIfExpired()
  }

  /** What was asked before is still answered: it may be the very request that renewed the secret. */
  #closeIfExpired(): void {
    if (this.#isExpired && this.#openRequests() === 0) this.leave(CLOSE.unauthorised, TOKEN_EXPIRED)
  }

  leave(code: number = CLOSE.goingAway, reason = 'the node is stopping'): void {
    for (const pending of this.#pending) {
      pending.cancel()
      const error = errorBody('closing', reason, pending.isWrite)
      this.send(errorAnswer(pending.requestId, error))
    }
    for (const { type, requestIds, cancel } of this.#runs) {
      cancel()
      const error = errorBody('closing', reason, type === 'command')
      for (const id of requestIds) if (id !== ANSWERED) this.send(errorAnswer(id, error))
    }
    this.#forgetRequests()
    this.#flush()
    this.#socket.close(code, reason)
  }

  terminate(): void {
    this.#end()
    this.#socket.terminate()
  }

  #receive(frame: Buffer, isBinary: boolean): void {
    if (this.#ended) return
    let requests: Request[]
    try {
      if (!isBinary) throw new MalformedError('a text message; the protocol is binary')
      // Not the Buffer itself, whose slice() is no copy.
      requests = readRequests(new Uint8Array(frame.buffer, frame.byteOffset, frame.length))
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#closeMalformed(error.message)
      return
    }
    for (const request of requests) {
      if (this.#ended) return
      if (!isGathered(request)) this.#submit()
      this.#take(request)
    }
    this.#submit()
  }

  #closeMalformed(reason: string): void {
    this.send(errorAnswer(0, errorBody('bad-request', reason)))
    this.#flush()
    this.#end()
    this.#socket.close(CLOSE.malformed, 'malformed frame')
  }

  #take(request: Request): void {
    const { requestId } = request
    if (request.type === 'unwatch') {
      return this.#endWatch(requestId, errorBody('closing', UNWATCHED))
    }
    if (this.#isExpired)
      return this.send(errorAnswer(requestId, errorBody('unauthorised', TOKEN_EXPIRED)))
    if (this.#openRequests() >= this.#parts.limits.inFlightMax) {
      const error = errorBody('overloaded', 'too many requests of this client without an answer')
      this.send(errorAnswer(requestId, error))
      return
    }
    if (isGathered(request) && !this.#parts.shares.admits(this.#inService)) {
      return this.send({ type: 'error', requestId, json: OVER_SHARE })
    }
    switch (request.type) {
      case 'command':
        return this.#command(request)
      case 'query':
        return this.#query(request)
      case 'status':
        return this.#report(requestId, 'status')
      case 'admin':
        return this.#admin(request)
      case 'watch':
        return this.#watch(request)
      default:
        request satisfies never
    }
  }

  #command(request: Request & { type: 'command' }): void {
    const { limits, checks } = this.#parts
    const { requestId, command } = request
    const checked = this.#refuseWithout('write') ?? checks.command(command, limits)
    if ('code' in checked) return this.send(errorAnswer(requestId, checked))
    const timeoutMs = this.#timeout(request.timeoutMs)
    if (isOpening(command)) {
      this.#submit()
      const opening = { command: command.slice(), timeoutMs }
      return this.#open(requestId, opening)
    }
    this.#gather('command', { requestId, timeoutMs, bytes: command }).decoded.push(checked)
  }

  #open(requestId: number, opening: Parameters<SessionOpenings['request']>[0]): void {
    const cancel = this.#openings.request(opening, (answer) => {
      this.#pending.delete(pending)
      this.#answer({ requestId, isWrite: true }, answer)
      this.#closeIfExpired()
    })
    const pending: Pending = { requestId, isWrite: true, cancel }
    this.#pending.add(pending)
  }

  /** Adds a request to the run that is being read, or to a new one. */
  #gather(
    type: Run['type'],
    request: Pick<Run, 'timeoutMs'> & { readonly requestId: number; readonly bytes: Uint8Array },
  ): Run {
    const { length } = request.bytes
    const isFull = (this.#run?.sizeBytes ?? 0) + length > RUN_BYTES_MAX
    // A read comes to the service behind the writes that stand before it.
    const isOther = this.#run?.type !== type || this.#run.timeoutMs !== request.timeoutMs
    if (isFull || isOther) this.#submit()
    this.#run ??= newRun(type, request.timeoutMs)
    this.#run.requestIds.push(request.requestId)
    this.#run.views.push(request.bytes)
    this.#run.sizeBytes += length
    this.#run.left++
    this.#openInRuns++
    this.#countInService(1)
    return this.#run
  }

  /** Hands what was gathered to the service. */
  #submit(): void {
    const run = this.#run
    if (run === null) return
    this.#run = null
    this.#runs.push(run)
    const { type, views, decoded, sizeBytes, timeoutMs } = run
    const { service } = this.#parts
    run.views = []
    run.decoded = []
    if (type === 'command') {
      // A view keeps all bytes in memory that came with it.
      const fillsFrame = (views[0] as Uint8Array).buffer.byteLength <= 2 * sizeBytes
      const commands = fillsFrame ? views : copiesIn(new Uint8Array(sizeBytes), views)
      const all = { commands, decoded: fillsFrame ? decoded : undefined, timeoutMs }
      run.cancel = service.requestAll(all, (at, answer) => this.#settle(run, at, answer))
      return
    }
    const bytes = new Uint8Array(sizeBytes)
    const queries = copiesIn(bytes, views)
    const query = { type: 'query', query: bytes, consistency: type, timeoutMs } as const
    const request = { ...query, isDeferred: true, reads: run.left }
    run.cancel = service.request(request, (answer) => this.#read(run, queries, answer))
  }

  /** Answers the reads of a run, each when there is room for its answer. */
  #read(run: Run, queries: readonly Uint8Array[], given: ServiceAnswer): void {
    this.#countInService(-run.left)
    const read = given.ok ? given.read : undefined
    for (const [at, query] of queries.entries()) {
      if (read === undefined) {
        this.#settle(run, at, given)
        continue
      }
      const isTaken = this.#reader.ask(query.length, () => {
        if (run.left === 0) return 0
        const answer = read(query)
        this.#settle(run, at, answer)
        return answer.ok ? answer.body.length : 0
      })
      if (!isTaken) this.#settle(run, at, { ok: false, error: CROWDED })
    }
  }

  /** Answers one request of a run. */
  #settle(run: Run, position: number, answer: ServiceAnswer): void {
    // An earlier answer of the run may have ended the connection.
    if (run.left === 0) return
    const requestId = run.requestIds[position] as number
    run.requestIds[position] = ANSWERED
    this.#openInRuns--
    if (run.type === 'command') this.#countInService(-1)
    if (--run.left === 0) this.#runs.splice(this.#runs.indexOf(run), 1)
    this.#answer({ requestId, isWrite: run.type === 'command' }, answer)
    this.#closeIfExpired()
  }

  #countInService(change: number): void {
    this.#parts.shares.count(this.#inService, this.#inService + change)
    this.#inService += change
  }

  #openRequests(): number {
    return this.#pending.size + this.#openInRuns
  }

  #forgetRequests(): void {
    this.#pending.clear()
    this.#watches.clear()
    for (const run of this.#runs) run.left = 0
    this.#runs = []
    this.#run = null
    this.#openInRuns = 0
    this.#countInService(-this.#inService)
  }

  #query(request: Request & { type: 'query' }): void {
    const { limits, checks } = this.#parts
    const { requestId, consistency, query } = request
    const error = checks.query(query, limits)
    if (error !== null) return this.send(errorAnswer(requestId, error))
    const timeoutMs = this.#timeout(request.timeoutMs)
    this.#gather(consistency, { requestId, timeoutMs, bytes: query })
  }

  #watch({ requestId, cursor }: Request & { type: 'watch' }): void {
    const { service, limits } = this.#parts
    const { watchesMax } = limits
    const error = refusalOf(() => {
      requireBound(cursor.target, limits)
      if (this.#watches.size >= watchesMax) {
        throw refuse('too-large', `a client has at most ${watchesMax} watches`)
      }
      if (this.#watches.has(requestId)) throw refuse('bad-request', 'this id is in use')
    })
    if (error !== null) return this.send(errorAnswer(requestId, error))
    let cancel = (): void => {}
    const pending: Pending = { requestId, isWrite: false, cancel: () => cancel() }
    this.#pending.add(pending)
    this.#watches.set(requestId, pending)
    const parts = { service, reader: this.#reader, timeoutMs: limits.requestTimeoutMs }
    cancel = answerWatch(parts, cursor, (given) => {
      if ('code' in given) return this.#endWatch(requestId, given)
      this.#forgetWatch(pending)
      this.send({ type: 'result', requestId, index: 0, body: given.body })
    })
  }

  /** The answer is an error. Does nothing when there is no such watch. */
  #endWatch(requestId: number, error: ErrorBody): void {
    const pending = this.#watches.get(requestId)
    if (pending === undefined) return
    pending.cancel()
    this.#forgetWatch(pending)
    this.send(errorAnswer(requestId, error))
  }

  #forgetWatch(pending: Pending): void {
    this.#watches.delete(pending.requestId)
    this.#pending.delete(pending)
  }

  /** Waits for room like a read: a report is small, but the request for it is far smaller. */
  #report(requestId: number, report: Report): void {
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const isTaken = this.#reader.ask(0, () => {
      if (!this.#pending.delete(pending)) return 0
      const json = this.#parts.reportJson(report)
      this.send({ type: 'json', requestId, json })
      this.#closeIfExpired()
      return json.length
    })
    if (isTaken) return
    this.#pending.delete(pending)
    this.send(errorAnswer(requestId, CROWDED))
  }

  #answer(
    { requestId, isWrite }: { readonly requestId: number; readonly isWrite: boolean },
    answer: ServiceAnswer,
  ): void {
    if (!answer.ok) {
      this.send(errorAnswer(requestId, answer.error))
      return
    }
    const { index, body } = answer
    // Reads have waited for room, so this answer is very large, or a state machine answered a write with much data. The client may ask again.
    if (body.length > 256 && this.#unreadBytes() + body.length > this.#parts.limits.queueBytesMax) {
      const message = 'read the earlier answers first, then ask again'
      const error = errorBody('overloaded', message, isWrite)
      this.send(errorAnswer(requestId, error))
      return
    }
    this.send({ type: 'result', requestId, index, body })
  }

  #admin(request: Request & { type: 'admin' }): void {
    const { requestId } = request
    const name = new TextDecoder().decode(request.name)
    const error = this.#refuseWithout(roleFor(name))
    const args = request.json.length === 0 ? null : decodeJson(request.json)
    if (error !== null || args === undefined) {
      this.send(errorAnswer(requestId, error ?? errorBody('bad-request', 'malformed JSON')))
      return
    }
    if (name === 'snapshot.open' || name === 'snapshot.read') {
      return this.#snapshot(requestId, name, args)
    }
    if (name === 'metrics') return this.#report(requestId, name)
    if (name === HOLD_LEASES) return this.#holdLeases(requestId, args)
    const pending: Pending = { requestId, isWrite: true, cancel: () => {} }
    this.#pending.add(pending)
    const settle = (answer: Answer): void => {
      if (this.#pending.delete(pending)) this.send(answer)
      this.#closeIfExpired()
    }
    this.#parts.service.admin(name, args).then(
      (result) => settle({ type: 'json', requestId, json: encodeJson(result ?? null) }),
      (failure) => settle(errorAnswer(requestId, errorBodyOf(failure))),
    )
  }

  /** The client says which leases may end with its process. Answers whether this node can see that process. */
  #holdLeases(requestId: number, args: unknown): void {
    const read = readHeldLeases(args)
    if (read === null) {
      return this.send(errorAnswer(requestId, errorBody('bad-request', 'malformed leases')))
    }
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const told = this.#leaseHolder?.tell(read.pid, read.held) ?? Promise.resolve(false)
    void told.then((isSeen) => {
      if (!this.#pending.delete(pending)) return
      this.send({ type: 'json', requestId, json: encodeJson(isSeen) })
      this.#closeIfExpired()
    })
  }

  /** The whole state as a file, which the client pulls part by part. */
  #snapshot(requestId: number, name: 'snapshot.open' | 'snapshot.read', args: unknown): void {
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const settle = (given: Uint8Array | ErrorBody): void => {
      if (!this.#pending.delete(pending)) return
      const answer: ServiceAnswer =
        'code' in given ? { ok: false, error: given } : { ok: true, index: 0, body: given }
      this.#answer(pending, answer)
    }
    if (name === 'snapshot.read') {
      this.#backup.read((args as { readonly offset?: unknown } | null)?.offset, settle)
    } else this.#backup.open((info) => settle('code' in info ? info : encodeJson(info)))
  }

  #refuseWithout(role: ClientRole): ErrorBody | null {
    if (permits(this.#role, role)) return null
    return errorBody('unauthorised', `this needs the ${role} token, not the ${this.#role} one`)
  }

  #timeout(wantedMs: number): number {
    const { requestTimeoutMs, requestTimeoutMsMax } = this.#parts.limits
    return wantedMs === 0 ? requestTimeoutMs : Math.min(wantedMs, requestTimeoutMsMax)
  }

  #unreadBytes(): number {
    return this.#socket.bufferedAmount + (this.#turn?.length ?? 0) + ANSWER_OVERHEAD_BYTES
  }

  #flush(): void {
    const turn = this.#turn
    this.#turn = null
    if (turn === null || this.#ended) return
    const frame = turn.finish()
    this.#socket.send(frame, { binary: true }, () => this.#taken(frame.length))
    const { queueBytesMax } = this.#parts.limits
    if (!this.#paused && this.#socket.bufferedAmount > queueBytesMax / 2) {
      this.#paused = true
      this.#socket.pause()
    }
  }

  #taken(bytes: number): void {
    this.#reader.taken(bytes)
    this.#tookFrame = true
    if (!this.#paused || this.#ended) return
    if (this.#socket.bufferedAmount > this.#parts.limits.queueBytesMax / 4) return
    this.#paused = false
    this.#socket.resume()
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#turn = null
    this.#reader.end()
    for (const { cancel } of [...this.#pending, ...this.#runs]) cancel()
    this.#forgetRequests()
    this.#backup.close()
    if (!this.#isExpired) this.#leaseHolder?.closed()
    this.#parts.ended()
  }
}

/** For a verb. As over HTTP, the role that reads the status may read settings and metrics. */
function roleFor(name: string): ClientRole {
  if (name === 'config.get' || name === 'metrics') return 'read'
  return name === HOLD_LEASES ? 'write' : 'admin'
}

function errorAnswer(requestId: number, error: ErrorBody): Answer {
  return { type: 'error', requestId, json: encodeJson(error) }
}

function leaderAnswer({ leaderId, leaderUrl, term }: LeaderInfo, clients: number): Answer {
  return { type: 'leader', requestId: 0, json: encodeJson({ leaderId, leaderUrl, term, clients }) }
}
