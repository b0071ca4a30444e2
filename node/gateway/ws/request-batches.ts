/** The fast path: the commands and reads of one WebSocket client go to the service in runs, as the bytes that the client has sent. */
import { ByteWriter } from '../../../protocol/bytes.ts'
import type { Command, Consistency } from '../../../protocol/protocol.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import type { Reader } from '../requests/read-scheduler.ts'
import { errorBody } from '../requests/refusal.ts'
import type { RequestShares } from '../requests/request-shares.ts'

export const CROWDED = errorBody(
  'overloaded',
  'too many reads wait for clients that take no answers',
)

/** A request that is still to be answered. */
export interface Asked {
  readonly requestId: number
  readonly isWrite: boolean
}

/** `bytes`: a view of its frame. */
interface Gathered {
  readonly requestId: number
  readonly timeoutMs: number
  readonly bytes: Uint8Array
}

interface BatchParts {
  readonly service: Service
  readonly shares: RequestShares
  readonly reader: Reader
  readonly answer: (asked: Asked, answer: ServiceAnswer) => void
}

/** Commands, or reads of one consistency, that came one after the other in one frame, and go to the service together. */
interface Batch {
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
const BATCH_BYTES_MAX = 8 * 1024
/** The data of more reads would push each other out of the CPU's cache. */
const PREFETCHED = 32

function newBatch(type: Batch['type'], timeoutMs: number): Batch {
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

function nothing(): void {}

export class RequestBatches {
  readonly #parts: BatchParts
  /** The oldest first. No Set, for the reason in base/churn-map.ts. */
  #batches: Batch[] = []
  /** Requests of all runs that have no answer. */
  #openInBatches = 0
  /** Those of them that wait for the service. Only they take a share: a read may wait for its own client without a time limit. */
  #inService = 0
  /** The run that is being read. */
  #batch: Batch | null = null

  constructor(parts: BatchParts) {
    this.#parts = parts
  }

  /** Requests that have no answer. */
  get open(): number {
    return this.#openInBatches
  }

  /** Whether the client's share of the node has room for another request. */
  hasShare(): boolean {
    return this.#parts.shares.admits(this.#inService)
  }

  addCommand(request: Gathered, decoded: Command): void {
    this.#gather('command', request).decoded.push(decoded)
  }

  addQuery(request: Gathered, consistency: Consistency): void {
    this.#gather(consistency, request)
  }

  /** Gives up all runs at the service, and tells `unanswered` of each of their open requests. */
  cancel(unanswered: (asked: Asked) => void = nothing): void {
    for (const { type, requestIds, cancel } of this.#batches) {
      cancel()
      for (const requestId of requestIds) {
        if (requestId !== ANSWERED) unanswered({ requestId, isWrite: type === 'command' })
      }
    }
  }

  /** No request is answered any more. */
  forget(): void {
    for (const batch of this.#batches) batch.left = 0
    this.#batches = []
    this.#batch = null
    this.#openInBatches = 0
    this.#countInService(-this.#inService)
  }

  /** Adds a request to the run that is being read, or to a new one. */
  #gather(type: Batch['type'], request: Gathered): Batch {
    const { length } = request.bytes
    const isFull = (this.#batch?.sizeBytes ?? 0) + length > BATCH_BYTES_MAX
    // A read comes to the service behind the writes that stand before it.
    const isOther = this.#batch?.type !== type || this.#batch.timeoutMs !== request.timeoutMs
    if (isFull || isOther) this.submit()
    this.#batch ??= newBatch(type, request.timeoutMs)
    this.#batch.requestIds.push(request.requestId)
    this.#batch.views.push(request.bytes)
    this.#batch.sizeBytes += length
    this.#batch.left++
    this.#openInBatches++
    this.#countInService(1)
    return this.#batch
  }

  /** Hands what was gathered to the service. */
  submit(): void {
    const batch = this.#batch
    if (batch === null) return
    this.#batch = null
    this.#batches.push(batch)
    const { type, views, decoded, sizeBytes, timeoutMs } = batch
    const { service } = this.#parts
    batch.views = []
    batch.decoded = []
    // A view keeps all bytes in memory that came with it.
    const { buffer } = views[0] as Uint8Array
    const fillsFrame = buffer.byteLength <= 2 * sizeBytes
    if (type === 'command') {
      const commands = fillsFrame ? views : copiesIn(new Uint8Array(sizeBytes), views)
      const all = { commands, decoded: fillsFrame ? decoded : undefined, timeoutMs }
      batch.cancel = service.requestAll(all, (at, answer) => this.#settle(batch, at, answer))
      return
    }
    const query = fillsFrame ? new Uint8Array(buffer) : new Uint8Array(sizeBytes)
    const queries = fillsFrame ? views : copiesIn(query, views)
    batch.cancel = service.request(
      { type: 'query', query, consistency: type, timeoutMs, isDeferred: true, reads: batch.left },
      (answer) => this.#read(batch, queries, answer),
    )
  }

  /** Answers the reads of a run, each when there is room for its answer. */
  #read(batch: Batch, queries: readonly Uint8Array[], given: ServiceAnswer): void {
    this.#countInService(-batch.left)
    const read = given.ok ? given.read : undefined
    for (const [at, query] of queries.entries()) {
      if (given.ok && at % PREFETCHED === 0) given.prefetch?.(queries.slice(at, at + PREFETCHED))
      if (read === undefined) {
        this.#settle(batch, at, given)
        continue
      }
      const isTaken = this.#parts.reader.ask(query.length, () => {
        if (batch.left === 0) return 0
        const answer = read(query)
        this.#settle(batch, at, answer)
        return answer.ok ? answer.body.length : 0
      })
      if (!isTaken) this.#settle(batch, at, { ok: false, error: CROWDED })
    }
  }

  /** Answers one request of a run. */
  #settle(batch: Batch, position: number, answer: ServiceAnswer): void {
    // An earlier answer of the run may have ended the connection.
    if (batch.left === 0) return
    const requestId = batch.requestIds[position] as number
    batch.requestIds[position] = ANSWERED
    this.#openInBatches--
    if (batch.type === 'command') this.#countInService(-1)
    if (--batch.left === 0) this.#batches.splice(this.#batches.indexOf(batch), 1)
    this.#parts.answer({ requestId, isWrite: batch.type === 'command' }, answer)
  }

  #countInService(change: number): void {
    this.#parts.shares.count(this.#inService, this.#inService + change)
    this.#inService += change
  }
}
