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

interface RunParts {
  readonly service: Service
  readonly shares: RequestShares
  readonly reader: Reader
  readonly answer: (asked: Asked, answer: ServiceAnswer) => void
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
const BATCH_BYTES_MAX = 8 * 1024
/** The data of more reads would push each other out of the CPU's cache. */
const PREFETCHED = 32

function newBatch(type: Run['type'], timeoutMs: number): Run {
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
  readonly #parts: RunParts
  /** The oldest first. No Set, for the reason in base/churn-map.ts. */
  #runs: Run[] = []
  /** Requests of all runs that have no answer. */
  #openInBatches = 0
  /** Those of them that wait for the service. Only they take a share: a read may wait for its own client without a time limit. */
  #inService = 0
  /** The run that is being read. */
  #run: Run | null = null

  constructor(parts: RunParts) {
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
    for (const { type, requestIds, cancel } of this.#runs) {
      cancel()
      for (const requestId of requestIds) {
        if (requestId !== ANSWERED) unanswered({ requestId, isWrite: type === 'command' })
      }
    }
  }

  /** No request is answered any more. */
  forget(): void {
    for (const run of this.#runs) run.left = 0
    this.#runs = []
    this.#run = null
    this.#openInBatches = 0
    this.#countInService(-this.#inService)
  }

  /** Adds a request to the run that is being read, or to a new one. */
  #gather(type: Run['type'], request: Gathered): Run {
    const { length } = request.bytes
    const isFull = (this.#run?.sizeBytes ?? 0) + length > BATCH_BYTES_MAX
    // A read comes to the service behind the writes that stand before it.
    const isOther = this.#run?.type !== type || this.#run.timeoutMs !== request.timeoutMs
    if (isFull || isOther) this.submit()
    this.#run ??= newBatch(type, request.timeoutMs)
    this.#run.requestIds.push(request.requestId)
    this.#run.views.push(request.bytes)
    this.#run.sizeBytes += length
    this.#run.left++
    this.#openInBatches++
    this.#countInService(1)
    return this.#run
  }

  /** Hands what was gathered to the service. */
  submit(): void {
    const run = this.#run
    if (run === null) return
    this.#run = null
    this.#runs.push(run)
    const { type, views, decoded, sizeBytes, timeoutMs } = run
    const { service } = this.#parts
    run.views = []
    run.decoded = []
    // A view keeps all bytes in memory that came with it.
    const { buffer } = views[0] as Uint8Array
    const fillsFrame = buffer.byteLength <= 2 * sizeBytes
    if (type === 'command') {
      const commands = fillsFrame ? views : copiesIn(new Uint8Array(sizeBytes), views)
      const all = { commands, decoded: fillsFrame ? decoded : undefined, timeoutMs }
      run.cancel = service.requestAll(all, (at, answer) => this.#settle(run, at, answer))
      return
    }
    const query = fillsFrame ? new Uint8Array(buffer) : new Uint8Array(sizeBytes)
    const queries = fillsFrame ? views : copiesIn(query, views)
    run.cancel = service.request(
      { type: 'query', query, consistency: type, timeoutMs, isDeferred: true, reads: run.left },
      (answer) => this.#read(run, queries, answer),
    )
  }

  /** Answers the reads of a run, each when there is room for its answer. */
  #read(run: Run, queries: readonly Uint8Array[], given: ServiceAnswer): void {
    this.#countInService(-run.left)
    const read = given.ok ? given.read : undefined
    for (const [at, query] of queries.entries()) {
      if (given.ok && at % PREFETCHED === 0) given.prefetch?.(queries.slice(at, at + PREFETCHED))
      if (read === undefined) {
        this.#settle(run, at, given)
        continue
      }
      const isTaken = this.#parts.reader.ask(query.length, () => {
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
    this.#openInBatches--
    if (run.type === 'command') this.#countInService(-1)
    if (--run.left === 0) this.#runs.splice(this.#runs.indexOf(run), 1)
    this.#parts.answer({ requestId, isWrite: run.type === 'command' }, answer)
  }

  #countInService(change: number): void {
    this.#parts.shares.count(this.#inService, this.#inService + change)
    this.#inService += change
  }
}
