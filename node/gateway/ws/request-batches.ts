/**
 * The fast path: the commands and reads of one WebSocket client go to the service in batches, as
 * the bytes that the client has sent.
 */
import { ByteWriter } from '../../../protocol/bytes.ts'
import type { Command, Consistency } from '../../../protocol/protocol.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import type { Reader } from '../requests/read-scheduler.ts'
import { errorBody } from '../requests/refusal.ts'
import type { RequestShares } from '../requests/request-shares.ts'

export const CROWDED = errorBody(
  'overloaded',
  'too many reads are queued behind answers that clients have not read; try again later',
)

/** A request that is still to be answered. */
export interface Asked {
  readonly requestId: number
  readonly isWrite: boolean
}

/** A request to add to a batch. `bytes` is a view into its WebSocket frame. */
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

/**
 * Commands, or reads of one consistency, that came one after the other in one frame, and go to the
 * service together.
 */
interface Batch {
  readonly type: 'command' | Consistency
  /** The request ids in batch order. An answered request has ANSWERED instead. */
  readonly requestIds: number[]
  /** The number of unanswered requests, or 0 when the batch was abandoned. */
  left: number
  /** The encoded commands or queries, as views of their frame, until they go to the service. */
  views: Uint8Array[]
  /** The decoded form of `views`, in a batch of commands. */
  decoded: Command[]
  sizeBytes: number
  readonly timeoutMs: number
  cancel: () => void
}

const ANSWERED = -1
/**
 * The size limit of a batch, since one waiting request keeps the memory of its whole batch. A
 * larger request forms a batch of its own.
 */
const BATCH_BYTES_MAX = 8 * 1024
/**
 * The number of reads whose data is loaded into the CPU cache together, before they run. More would
 * evict each other's data.
 */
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

/** Copies the views one after the other into `bytes`, and returns views of the copies. */
function copiesIn(bytes: Uint8Array, views: readonly Uint8Array[]): Uint8Array[] {
  const writer = new ByteWriter(bytes)
  return views.map((view) => writer.raw(view).since(writer.length - view.length))
}

function nothing(): void {}

export class RequestBatches {
  readonly #parts: BatchParts
  /**
   * The submitted batches, oldest first. This is not a Set, for the reason given in
   * base/churn-map.ts.
   */
  #batches: Batch[] = []
  /** The number of unanswered requests in all batches. */
  #openInBatches = 0
  /**
   * The number of requests that wait for the service. Only these count towards the client's share
   * (request-shares.ts). Reads that wait for the read budget (read-scheduler.ts) do not, because a
   * client that leaves its answers unread can delay them indefinitely.
   */
  #inService = 0
  /** The batch that is being collected from the current frame. */
  #batch: Batch | null = null

  constructor(parts: BatchParts) {
    this.#parts = parts
  }

  /** The number of unanswered requests. */
  get open(): number {
    return this.#openInBatches
  }

  /**
   * Whether the client's share of the node's limit on open requests (request-shares.ts) has room
   * for another one.
   */
  hasShare(): boolean {
    return this.#parts.shares.admits(this.#inService)
  }

  addCommand(request: Gathered, decoded: Command): void {
    this.#gather('command', request).decoded.push(decoded)
  }

  addQuery(request: Gathered, consistency: Consistency): void {
    this.#gather(consistency, request)
  }

  /** Cancels all batches at the service, and calls `unanswered` for each of their open requests. */
  cancel(unanswered: (asked: Asked) => void = nothing): void {
    for (const { type, requestIds, cancel } of this.#batches) {
      cancel()
      for (const requestId of requestIds) {
        if (requestId !== ANSWERED) unanswered({ requestId, isWrite: type === 'command' })
      }
    }
  }

  /** Drops all requests without answering them. */
  forget(): void {
    for (const batch of this.#batches) batch.left = 0
    this.#batches = []
    this.#batch = null
    this.#openInBatches = 0
    this.#countInService(-this.#inService)
  }

  /** Adds a request to the current batch, or to a new one. */
  #gather(type: Batch['type'], request: Gathered): Batch {
    const { length } = request.bytes
    const isFull = (this.#batch?.sizeBytes ?? 0) + length > BATCH_BYTES_MAX
    // A change of type ends the batch, so a read reaches the service after the writes that precede
    // it.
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
    // A view keeps its whole buffer in memory, so a batch that fills less than half of the buffer
    // is copied.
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

  /** Answers the reads of a batch, each when there is room for its answer. */
  #read(batch: Batch, queries: readonly Uint8Array[], given: ServiceAnswer): void {
    this.#countInService(-batch.left)
    const read = given.ok ? given.read : undefined
    for (const [at, query] of queries.entries()) {
      if (given.ok && at % PREFETCHED === 0) given.prefetch?.(queries.slice(at, at + PREFETCHED))
      if (read === undefined) {
        this.#settle(batch, at, given)
        continue
      }
      const isTaken = this.#parts.reader.ask(query.length, (bytesMax) => {
        if (batch.left === 0) return 0
        const answer = read(query)
        if (answer.ok && answer.body.length > bytesMax) return null
        this.#settle(batch, at, answer)
        return answer.ok ? answer.body.length : 0
      })
      if (!isTaken) this.#settle(batch, at, { ok: false, error: CROWDED })
    }
  }

  /** Answers one request of a batch. */
  #settle(batch: Batch, position: number, answer: ServiceAnswer): void {
    // An earlier answer of the batch may have ended the connection.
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
