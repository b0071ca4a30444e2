/**
 * One client's WebSocket: frames of protocol/protocol.ts in, answers out. A client may be hostile:
 * what it can make the node keep is bounded by the limits, and a malformed frame ends it.
 */

import { decodeJson, encodeJson } from '../../../base/json.ts'
import { checkNativeArguments } from '../../../protocol/admin/arguments.ts'
import {
  ADMIN_TABLE,
  DRY_RUN_PREFIX,
  isOperationName,
  type OperationName,
} from '../../../protocol/admin/table.ts'
import { ByteReader, invalidRequestText, MalformedError } from '../../../protocol/bytes.ts'
import { FILES_OPERATION } from '../../../protocol/objects.ts'
import {
  type Answer,
  type ErrorBody,
  encodeClaimStatus,
  HOLD_LEASES,
  HOLDS_CHANGES,
  operationOf,
  type Request,
  readRequests,
} from '../../../protocol/protocol.ts'
import { MESSAGE_REQUESTS_MAX } from '../../../protocol/request-limits.ts'
import type { ClientRole } from '../../../protocol/secure/client-hello.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import {
  ACCESS_CLOSED,
  isLockedOut,
  refusalWithout,
  TOKEN_EXPIRED,
  USER_REVOKED,
  withoutAdmin,
} from '../access/access.ts'
import type { TokenEpochs } from '../access/client-tokens.ts'
import type { CheckAdmin, ConfirmAdmin } from '../access/epochs.ts'
import { type LeaseHolder, readHeldLeases } from '../access/lease-holders.ts'
import type { GatewayLimits } from '../limits.ts'
import {
  type AdminCaller,
  NO_FILES,
  type RunningOperation,
  startOperation,
} from '../requests/admin-operations.ts'
import { answerClaimPoll } from '../requests/claim-poll.ts'
import { hasTooManyRequests } from '../requests/item-counts.ts'
import { requireBoundedJson } from '../requests/json-bounds.ts'
import type { Reader, ReadScheduler } from '../requests/read-scheduler.ts'
import { errorBody, errorBodyOf, refuse } from '../requests/refusal.ts'
import { type Checks, refusalOf, requireBound, requireSize } from '../requests/request-checks.ts'
import type { RequestShares } from '../requests/request-shares.ts'
import { isOpening, SessionOpenings } from '../requests/session-openings.ts'
import type { UserOperation } from '../requests/users/user-operations.ts'
import { ALL_KEYS, PERMISSION_DENIED, type User } from '../requests/users/user-service.ts'
import { answerWatch, type Push, pushWithin } from '../requests/watch-answers.ts'
import { ClientBackup } from './client-backup.ts'
import { type ClientSocket, ClientWriter } from './client-writer.ts'
import { pacedInOrder } from './paced-in-order.ts'
import { type Asked, CROWDED, RequestBatches } from './request-batches.ts'

/** WebSocket close codes. 4401 is HTTP's 401, moved into the range for applications. */
const CLOSE = { goingAway: 1001, malformed: 1002, tryLater: 1013, unauthorised: 4401 } as const
const OPERATION_NAME_BYTES_MAX = 256
/**
 * The size limit of an admin operation's arguments. It fits the longest list of leases that a
 * client may tie to its process.
 */
const ARGUMENT_BYTES_MAX = 1024 * 1024
const UNWATCHED = 'the client has ended this watch'
/** This error is encoded once, because it is sent very often under overload. */
const OVER_SHARE = encodeJson(
  errorBody(
    'overloaded',
    'the node is busy and this client has used its share of requests; send fewer at a time',
  ),
)

/** What a node tells about itself. */
export type Report = 'status' | 'metrics'

/** Begins one client's session with the object store, which checks that client's rights. */
export type OpenFiles = (
  role: () => ClientRole,
  user: User | undefined,
  wasAdmin?: boolean,
) => {
  request(message: Uint8Array): Promise<Uint8Array>
  close(): void
}

export interface AdmittedClient {
  readonly openFiles?: OpenFiles | undefined
  readonly user?: User | undefined
  /** Runs an operation on users in the name of this client. */
  readonly manageUsers?: (operation: UserOperation, args: object) => Promise<object>
  readonly role: ClientRole
  /** Set for a local program without a token. */
  readonly isSameUser?: true | undefined
  /** Returns why the client may not change the keys of this operation, or null. */
  readonly keyRefusal?: (operation: Uint8Array, isAdmin: boolean) => ErrorBody | null
  /** Returns the epoch of the client's token or key. A client with the topic may inherit keys. */
  readonly epoch?: () => number | undefined
  readonly confirmAdmin?: ConfirmAdmin
  readonly checkAdmin?: CheckAdmin
  /**
   * The client's address (`originOf`), or a placeholder. Session eviction counts the openings of
   * one origin together (session-openings.ts).
   */
  readonly origin: string
  /**
   * Revokes the client's leases when its process exits. It is absent when the node cannot know that
   * process.
   */
  readonly leaseHolder?: LeaseHolder | undefined
}

interface ClientParts {
  readonly service: Service
  readonly limits: GatewayLimits
  readonly checks: Checks
  readonly reads: ReadScheduler
  readonly shares: RequestShares
  readonly reportJson: (report: Report) => Uint8Array
  readonly ended: () => void
}

/**
 * A request that is not answered yet. It is cancelled when the client disconnects, and refused when
 * the node closes.
 */
interface Pending extends Asked {
  readonly cancel: () => void
}

export class ClientConnection {
  readonly #socket: ClientSocket
  #role: ClientRole
  /** Why the client's credentials are not valid any more, or null while they are. */
  #expiry: string | null = null
  readonly #admitted: AdmittedClient
  readonly #leaseHolder: LeaseHolder | undefined
  readonly #parts: ClientParts
  readonly #reader: Reader
  readonly #writer: ClientWriter
  readonly #batches: RequestBatches
  readonly #openings: SessionOpenings
  readonly #pending = new Set<Pending>()
  /**
   * The long polls among `#pending`, by request id: watches, and polls of a lock claim's status.
   */
  readonly #polls = new Map<number, Pending>()
  /** The ids of the claim polls. They are limited separately from watches. */
  readonly #claimPolls = new Set<number>()
  readonly #backup: ClientBackup
  #files: ReturnType<OpenFiles> | undefined
  #ended = false

  constructor(socket: ClientSocket, admitted: AdmittedClient, parts: ClientParts) {
    const { role, origin, leaseHolder } = admitted
    this.#socket = socket
    this.#role = role
    this.#admitted = admitted
    this.#leaseHolder = leaseHolder
    this.#openings = new SessionOpenings(parts.service, origin, parts.limits)
    this.#parts = parts
    this.#backup = new ClientBackup(parts.service)
    this.#reader = parts.reads.open(() => this.terminate())
    this.#writer = new ClientWriter(socket, this.#reader, parts.limits.queueBytesMax)
    this.#batches = new RequestBatches({
      service: parts.service,
      shares: parts.shares,
      reader: this.#reader,
      answer: (asked, answer) => {
        this.#answer(asked, answer)
        this.#closeIfExpired()
      },
    })
    const inOrder = pacedInOrder(this.#reader)
    socket.on('message', (frame, isBinary) =>
      inOrder(frame.length, () => this.#receive(frame, isBinary)),
    )
    // `close` always follows, with the reason. A frame over the limit closes with 1009.
    socket.on('error', () => {})
    socket.on('close', () => inOrder(0, () => this.#end()))
  }

  send(answer: Answer): void {
    this.#writer.send(answer)
  }

  ping(): void {
    this.#writer.ping()
  }

  renew({ epoch, earlier, access }: TokenEpochs): void {
    // The client retries its calls on a new connection, for which it looks up its user's token.
    if (this.#admitted.isSameUser && access !== 'open')
      return this.leave(CLOSE.goingAway, ACCESS_CLOSED)
    const own = this.#admitted.epoch?.()
    if (own === undefined || epoch === undefined || own === epoch) return
    this.#role = withoutAdmin(this.#role)
    if (own !== earlier?.epoch) this.#expire(TOKEN_EXPIRED)
  }

  checkUser(): void {
    if (isLockedOut(this.#admitted)) this.#expire(USER_REVOKED)
  }

  #expire(reason: string): void {
    this.#expiry = reason
    for (const { requestId } of [...this.#polls.values()]) {
      this.#endPoll(requestId, errorBody('unauthorised', reason))
    }
    this.#closeIfExpired()
  }

  /**
   * Closes an expired client once its open requests are answered: one of them may be the request
   * that renewed the secret.
   */
  #closeIfExpired(): void {
    if (this.#expiry !== null && this.#openRequests() === 0)
      this.leave(CLOSE.unauthorised, this.#expiry)
  }

  leave(code: number = CLOSE.goingAway, reason = 'the node is stopping'): void {
    const refuseAsked = ({ requestId, isWrite }: Asked): void =>
      this.send(errorAnswer(requestId, errorBody('closing', reason, isWrite)))
    for (const pending of this.#pending) {
      pending.cancel()
      refuseAsked(pending)
    }
    this.#batches.cancel(refuseAsked)
    this.#forgetRequests()
    this.#writer.flush()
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
      if (!isBinary)
        throw new MalformedError('WebSocket messages must be binary, but this one is text')
      if (hasTooManyRequests(frame)) {
        throw new MalformedError(`a message may have at most ${MESSAGE_REQUESTS_MAX} requests`)
      }
      // Pass a plain Uint8Array, because Buffer's slice() does not copy.
      requests = readRequests(new Uint8Array(frame.buffer, frame.byteOffset, frame.length))
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#closeMalformed(invalidRequestText(error))
      return
    }
    for (const request of requests) {
      if (this.#ended) return
      if (!isGathered(request)) this.#batches.submit()
      this.#take(request)
    }
    this.#batches.submit()
  }

  #closeMalformed(reason: string): void {
    this.send(errorAnswer(0, errorBody('bad-request', reason)))
    this.#writer.flush()
    this.#end()
    this.#socket.close(CLOSE.malformed, 'malformed frame')
  }

  #take(request: Request): void {
    const { requestId } = request
    if (request.type === 'unwatch') {
      return this.#endPoll(requestId, errorBody('closing', UNWATCHED))
    }
    if (this.#expiry !== null)
      return this.send(errorAnswer(requestId, errorBody('unauthorised', this.#expiry)))
    if (this.#openRequests() >= this.#parts.limits.inFlightMax) {
      const error = errorBody(
        'overloaded',
        'this client has too many unanswered requests; send fewer at a time',
      )
      this.send(errorAnswer(requestId, error))
      return
    }
    if (isGathered(request) && !this.#batches.hasShare()) {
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
      case 'stream': {
        const send = (body: Uint8Array) => this.send({ type: 'changes', requestId, body })
        return this.#watch(request, pushWithin(request.creditBytes, send))
      }
      case 'turn':
        return this.#pollClaim(request)
      default:
        request satisfies never
    }
  }

  #command(request: Request & { type: 'command' }): void {
    const { limits, checks } = this.#parts
    const { requestId, command } = request
    const checked = refusalWithout(this.#role, 'write') ?? checks.command(command, limits)
    if ('code' in checked) return this.send(errorAnswer(requestId, checked))
    const operation = operationOf(checked)
    const refusal =
      (operation && this.#admitted.keyRefusal?.(operation, this.#role === 'admin')) || null
    if (refusal !== null) return this.send(errorAnswer(requestId, refusal))
    const timeoutMs = this.#timeout(request.timeoutMs)
    if (isOpening(command)) {
      this.#batches.submit()
      const opening = { command: command.slice(), timeoutMs }
      return this.#open(requestId, opening)
    }
    this.#batches.addCommand({ requestId, timeoutMs, bytes: command }, checked)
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

  #openRequests(): number {
    return this.#pending.size + this.#batches.open
  }

  #forgetRequests(): void {
    this.#pending.clear()
    this.#polls.clear()
    this.#claimPolls.clear()
    this.#batches.forget()
  }

  #query(request: Request & { type: 'query' }): void {
    const { limits, checks } = this.#parts
    const { requestId, consistency, query } = request
    const error = checks.query(query, limits)
    if (error !== null) return this.send(errorAnswer(requestId, error))
    const timeoutMs = this.#timeout(request.timeoutMs)
    this.#batches.addQuery({ requestId, timeoutMs, bytes: query }, consistency)
  }

  #watch({ requestId, cursor }: Request & { type: 'watch' | 'stream' }, push?: Push): void {
    const { service, limits } = this.#parts
    const { watchesMax } = limits
    const error = refusalOf(() => {
      requireBound(cursor.target, limits)
      if (this.#polls.size - this.#claimPolls.size >= watchesMax) {
        throw refuse('too-large', `a client may have at most ${watchesMax} watches (--max-watches)`)
      }
    })
    if (error !== null) return this.send(errorAnswer(requestId, error))
    const parts = { service, reader: this.#reader, timeoutMs: limits.requestTimeoutMs }
    this.#poll(requestId, (answer) => answerWatch(parts, cursor, answer, push))
  }

  #pollClaim({ requestId, claim }: Request & { type: 'turn' }): void {
    const { service, limits } = this.#parts
    const error = refusalOf(() => requireBound(claim.queue, limits))
    if (error !== null) return this.send(errorAnswer(requestId, error))
    // A poll whose `places` (permits) is 0 comes from a lock's holder, who wants to learn when it
    // loses the lock. It may wait only while the client has fewer claim polls than half of
    // `watchesMax`, which leaves the rest for callers that wait for a lock.
    const mayWait = this.#claimPolls.size < limits.watchesMax / (claim.places === 0 ? 2 : 1)
    this.#poll(requestId, (answer) => {
      this.#claimPolls.add(requestId)
      return answerClaimPoll(service, { request: claim, mayWait }, (given) =>
        answer(typeof given === 'string' ? { body: encodeClaimStatus(given) } : given),
      )
    })
  }

  /**
   * Registers a long poll. `start` answers once, now or later, and returns a function that cancels.
   */
  #poll(
    requestId: number,
    start: (answer: (given: { readonly body: Uint8Array } | ErrorBody) => void) => () => void,
  ): void {
    if (this.#polls.has(requestId)) {
      return this.send(
        errorAnswer(
          requestId,
          errorBody(
            'bad-request',
            'this request id is already used by an open watch or claim poll',
          ),
        ),
      )
    }
    let cancel = (): void => {}
    const pending: Pending = { requestId, isWrite: false, cancel: () => cancel() }
    this.#pending.add(pending)
    this.#polls.set(requestId, pending)
    cancel = start((given) => {
      if ('code' in given) return this.#endPoll(requestId, given)
      this.#forgetPoll(pending)
      this.send({ type: 'result', requestId, index: 0, body: given.body })
    })
  }

  /** Ends a long poll with this error. Does nothing when there is no such poll. */
  #endPoll(requestId: number, error: ErrorBody): void {
    const pending = this.#polls.get(requestId)
    if (pending === undefined) return
    pending.cancel()
    this.#forgetPoll(pending)
    this.send(errorAnswer(requestId, error))
  }

  #forgetPoll(pending: Pending): void {
    this.#polls.delete(pending.requestId)
    this.#claimPolls.delete(pending.requestId)
    this.#pending.delete(pending)
  }

  /**
   * Sends a report through the read budget (requests/read-scheduler.ts), because it is much larger
   * than the request for it.
   */
  #report(requestId: number, report: Report): void {
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const isTaken = this.#reader.ask(0, () => {
      if (!this.#pending.delete(pending)) return 0
      const isDenied = report === 'metrics' && this.#admitted.user?.mayRead(ALL_KEYS) === false
      const json = isDenied ? encodeJson(PERMISSION_DENIED) : this.#parts.reportJson(report)
      this.send({ type: isDenied ? 'error' : 'json', requestId, json })
      this.#closeIfExpired()
      return json.length
    })
    if (isTaken) return
    this.#pending.delete(pending)
    this.send(errorAnswer(requestId, CROWDED))
  }

  #answer({ requestId, isWrite }: Asked, answer: ServiceAnswer): void {
    if (!answer.ok) {
      this.send(errorAnswer(requestId, answer.error))
      return
    }
    const { index, body } = answer
    const refusal = isWrite ? this.#parts.checks.outcome(body) : null
    if (refusal !== null) return this.send(errorAnswer(requestId, refusal))
    // An answer that would overflow the client's queue is replaced by an error, and the client may
    // ask again. Reads wait for the read budget, so this happens only to a very large answer, or to
    // the result of a write. An answer about as small as the error is sent anyway.
    if (
      body.length > 256 &&
      this.#writer.unreadBytes() + body.length > this.#parts.limits.queueBytesMax
    ) {
      const message = 'read the earlier answers first, then ask again'
      const error = errorBody('overloaded', message, isWrite)
      this.send(errorAnswer(requestId, error))
      return
    }
    this.send({ type: 'result', requestId, index, body })
  }

  #admin(request: Request & { type: 'admin' }): void {
    const { requestId } = request
    const name = new TextDecoder().decode(request.name.subarray(0, OPERATION_NAME_BYTES_MAX))
    const tooLarge = refusalOf(() => {
      requireSize('the name of an admin operation', request.name, OPERATION_NAME_BYTES_MAX)
      requireSize('the JSON of an admin operation', request.json, ARGUMENT_BYTES_MAX)
      requireBoundedJson(
        name === FILES_OPERATION ? new ByteReader(request.json).bytes() : request.json,
        this.#parts.limits,
      )
    })
    if (tooLarge !== null) return this.send(errorAnswer(requestId, tooLarge))
    if (name === FILES_OPERATION) return this.#askFiles(requestId, request.json)
    const error = refusalWithout(this.#role, roleFor(name))
    const args = request.json.length === 0 ? null : decodeJson(request.json)
    if (error !== null || args === undefined) {
      this.send(
        errorAnswer(
          requestId,
          error ??
            errorBody(
              'bad-request',
              'the arguments of an admin operation must be JSON or empty, but are not valid JSON',
            ),
        ),
      )
      return
    }
    if (name === 'snapshot.open' || name === 'snapshot.read') {
      return this.#snapshot(requestId, name, args)
    }
    if (name === 'metrics') return this.#report(requestId, name)
    if (name === HOLD_LEASES) return this.#holdLeases(requestId, args)
    const { result, cancel } = this.#startOperation(name, args)
    const pending: Pending = { requestId, isWrite: true, cancel }
    this.#pending.add(pending)
    const settle = (answer: Answer): void => {
      if (this.#pending.delete(pending)) this.send(answer)
      this.#closeIfExpired()
    }
    result.then(
      (result) => settle({ type: 'json', requestId, json: encodeJson(result ?? null) }),
      (failure) => settle(errorAnswer(requestId, errorBodyOf(failure))),
    )
  }

  #startOperation(wireName: string, given: unknown): RunningOperation {
    const { service } = this.#parts
    const { manageUsers, openFiles, user, epoch, confirmAdmin, checkAdmin } = this.#admitted
    const name = rowNameOf(wireName)
    try {
      if (name === null) return { result: service.admin(wireName, given), cancel() {} }
      const args = checkNativeArguments(ADMIN_TABLE[name], given)
      const caller: AdminCaller = {
        service,
        manageUsers,
        openFiles: () => openFiles?.(() => this.#role, user),
        confirm: async () => confirmAdmin?.({ role: this.#role, epoch: epoch?.() }),
        check: () => checkAdmin?.({ role: this.#role, epoch: epoch?.() }),
      }
      return startOperation(caller, name, name === wireName ? args : { ...args, dryRun: true })
    } catch (error) {
      return { result: Promise.reject(error), cancel() {} }
    }
  }

  #openFiles(): ReturnType<OpenFiles> | undefined {
    const { openFiles, user, role } = this.#admitted
    this.#files ??= openFiles?.(() => this.#role, user, role === 'admin')
    return this.#files
  }

  #askFiles(requestId: number, message: Uint8Array): void {
    const files = this.#openFiles()
    if (files === undefined)
      return this.send(errorAnswer(requestId, errorBody('bad-request', NO_FILES)))
    const pending: Pending = { requestId, isWrite: true, cancel: () => {} }
    this.#pending.add(pending)
    const settle = (answer: ServiceAnswer): void => {
      if (this.#pending.delete(pending)) this.#answer({ requestId, isWrite: false }, answer)
      this.#closeIfExpired()
    }
    files.request(message).then(
      (body) => settle({ ok: true, index: 0, body }),
      (failure) => settle({ ok: false, error: errorBodyOf(failure) }),
    )
  }

  /**
   * Records which leases may end with the client's process. Answers whether this node can see that
   * process.
   */
  #holdLeases(requestId: number, args: unknown): void {
    const read = readHeldLeases(args)
    if (read === null) {
      return this.send(
        errorAnswer(
          requestId,
          errorBody(
            'bad-request',
            `invalid arguments for ${HOLD_LEASES}: expected { pid, leases: [[lease, ...pids], ...] } with positive integers, within the length limits`,
          ),
        ),
      )
    }
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const told = this.#leaseHolder?.tell(read) ?? Promise.resolve(false)
    void told.then((isSeen) => {
      if (!this.#pending.delete(pending)) return
      this.send({
        type: 'json',
        requestId,
        json: encodeJson(isSeen && HOLDS_CHANGES),
      })
      this.#closeIfExpired()
    })
  }

  /** Serves a backup of the whole state, which the client pulls part by part. */
  #snapshot(requestId: number, name: 'snapshot.open' | 'snapshot.read', args: unknown): void {
    const pending: Pending = { requestId, isWrite: false, cancel: () => {} }
    this.#pending.add(pending)
    const settle = (given: Uint8Array | ErrorBody): void => {
      if (!this.#pending.delete(pending)) return
      const answer: ServiceAnswer =
        'code' in given ? { ok: false, error: given } : { ok: true, index: 0, body: given }
      this.#answer(pending, answer)
      this.#closeIfExpired()
    }
    const { offset } = (args ?? {}) as Record<string, unknown>
    if (name === 'snapshot.read') return this.#backup.read(offset, settle)
    this.#backup.open((info) => settle('code' in info ? info : encodeJson(info)), args)
  }

  #timeout(wantedMs: number): number {
    const { requestTimeoutMs, requestTimeoutMsMax } = this.#parts.limits
    return wantedMs === 0 ? requestTimeoutMs : Math.min(wantedMs, requestTimeoutMsMax)
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#writer.end()
    this.#reader.end()
    for (const { cancel } of [...this.#pending]) cancel()
    this.#batches.cancel()
    this.#forgetRequests()
    this.#backup.close()
    this.#files?.close()
    if (this.#expiry === null) this.#leaseHolder?.closed()
    this.#parts.ended()
  }
}

function isGathered({ type }: Request): boolean {
  return type === 'command' || type === 'query'
}

/**
 * Returns the name of the operation's row in ADMIN_TABLE. Returns null if there is no row, or if
 * clients must send the operation as a request for files.
 */
function rowNameOf(wireName: string): OperationName | null {
  const isDryRun = wireName.startsWith(DRY_RUN_PREFIX)
  const name = isDryRun ? wireName.slice(DRY_RUN_PREFIX.length) : wireName
  if (!isOperationName(name)) return null
  const { hasPlan, filesType } = ADMIN_TABLE[name]
  return (isDryRun ? hasPlan : filesType === undefined) ? name : null
}

/**
 * Returns the role that an admin operation needs. Those on metrics, leases and snapshots are
 * handled by the connection itself, and have no row in ADMIN_TABLE.
 */
function roleFor(wireName: string): ClientRole {
  if (wireName === 'metrics') return 'read'
  if (wireName === HOLD_LEASES) return 'write'
  const name = rowNameOf(wireName)
  return name === null ? 'admin' : ADMIN_TABLE[name].role
}

function errorAnswer(requestId: number, error: ErrorBody): Answer {
  return { type: 'error', requestId, json: encodeJson(error) }
}
