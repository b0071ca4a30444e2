/**
 * Callers of locks, `once` and `schedule` in simulated time: the model of the key-value machine,
 * and processes that use it, each with a clock and a client of its own. A process can be frozen, as
 * by SIGSTOP, and cut off from the cluster.
 */

import type { CallOptions, ListOptions, PutOptions } from '../../client/client.ts'
import type { Clock } from '../../client/coordination/clock.ts'
import type { LeaseClient } from '../../client/coordination/lease-client.ts'
import type { WatchEvent, WatchOptions, WatchTarget } from '../../client/watch.ts'
import { FEATURE_LEVEL } from '../../node/members/feature-level.ts'
import { encodeBriefly } from '../../protocol/bytes.ts'
import { RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import {
  resultsFrom,
  toBytes,
  toList,
  toPut,
  toTransaction,
} from '../../protocol/kv/transaction.ts'
import {
  type ClaimOperation,
  type ClaimRequest,
  decodeClaimResult,
  decodeKvList,
  decodeKvResult,
  decodeLeaseResult,
  decodeOperation,
  decodeTransactionResult,
  encodeMultiKeyOperation,
  errorBody,
  errorOfRefusal,
  type LeaseOperation,
  type QueuesQuery,
  writeKvOperation,
} from '../../protocol/protocol.ts'
import { KvModel, wordOf } from './kv-model.ts'

const CALL_MS = 10_000

interface Timer {
  readonly dueMs: number
  readonly process: SimulatedProcess
  readonly fire: () => void
}

export class SimulatedWorld {
  nowMs = Date.parse('2026-01-01T00:00:00Z')
  readonly model = new KvModel()
  /** Woken after each change, and when a process is thawed or connected again. */
  readonly waiting = new Set<() => void>()
  readonly timers = new Set<Timer>()
  /** The history forgets the revisions below it. */
  firstRevision = 0
  /** No quorum: calls fail at once. Leases age, and end when it is back. */
  isDown = false
  /** Writes that grow the state fail with `quota`. */
  isFull = false
  term = 1
  #wasDown = false

  constructor() {
    this.model.level = FEATURE_LEVEL
    this.model.advance(this.nowMs)
  }

  process(): SimulatedProcess {
    return new SimulatedProcess(this)
  }

  wake(): void {
    for (const resolve of [...this.waiting]) resolve()
    this.waiting.clear()
  }

  /** Lets time pass. Everything that is due happens at its time, except in frozen processes. */
  async run(ms: number): Promise<void> {
    const endMs = this.nowMs + ms
    if (this.#wasDown && !this.isDown) {
      this.term++
      this.model.advance(this.nowMs)
    }
    this.#wasDown = this.isDown
    for (;;) {
      await settled()
      const due = [...this.timers].filter(({ process }) => !process.isFrozen)
      const next = due.sort((a, b) => a.dueMs - b.dueMs)[0]
      const ends = this.isDown ? [] : [...this.model.leases.values()]
      const leaseMs = Math.min(...ends.map(({ endsMs }) => endsMs))
      const stepMs = Math.min(next?.dueMs ?? endMs, leaseMs, endMs)
      this.nowMs = Math.max(this.nowMs, stepMs)
      if (!this.isDown) this.model.advance(this.nowMs)
      this.wake()
      if (next !== undefined && next.dueMs <= this.nowMs) {
        this.timers.delete(next)
        next.fire()
      } else if (this.nowMs >= endMs) return settled()
    }
  }
}

/** All that can happen without time has happened. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

export class SimulatedProcess implements Clock {
  /** It does nothing, and learns nothing, until it is thawed. */
  isFrozen = false
  isCutOff = false
  /**
   * Called for each write that was applied. True: its answer is lost, and the call fails with
   * `maybeApplied`.
   */
  losesAnswer = (_operation: Uint8Array): boolean => false
  /** How many reads it has made. */
  reads = 0
  readonly db: LeaseClient
  /** Abort it to close the client. */
  readonly closing = new AbortController()
  readonly #world: SimulatedWorld

  constructor(world: SimulatedWorld) {
    this.#world = world
    const client: { [Name in keyof LeaseClient]: unknown } = {
      closed: this.closing.signal,
      ended: this.closing.signal,
      put: async (key: string, value: string, options: PutOptions = {}) => {
        const operation = encodeBriefly(writeKvOperation, toPut(key, value, options))
        const result = decodeKvResult(await this.#apply(operation, options))
        if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
        return { revision: result.revision }
      },
      txn: async (parts: Parameters<typeof toTransaction>[0], options: CallOptions = {}) => {
        const operation = encodeMultiKeyOperation(toTransaction(parts))
        const result = decodeTransactionResult(await this.#apply(operation, options))
        if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
        return resultsFrom(parts, result)
      },
      listBytes: async (prefix: string, options: ListOptions) => {
        await this.#reach(options)
        this.reads++
        const list = decodeKvList(world.model.answer(toList(prefix, options) as never))
        await this.#thawed()
        return list
      },
      grantLease: (ttlMs: number, options?: CallOptions) =>
        this.#lease({ type: 'grantLease', ttlMs }, options).then(({ lease }) => ({ lease })),
      keepLease: (lease: number, options?: CallOptions) =>
        this.#lease({ type: 'keepLease', lease }, options),
      revokeLease: (lease: number, options?: CallOptions) =>
        this.#lease({ type: 'revokeLease', lease }, options),
      leader: () => ({ term: world.term }),
      endLeaseWith: async () => {},
      claim: async (operation: ClaimOperation, signal: AbortSignal) => {
        const result = decodeClaimResult(
          await this.#apply(encodeMultiKeyOperation(operation), { signal }),
        )
        if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
        return result
      },
      turn: async (request: ClaimRequest, signal: AbortSignal) => {
        this.reads++
        for (;;) {
          await this.#reach({ signal })
          const turn = world.model.claimStatusOf(request)
          if (turn !== 'waiting') return turn
          await this.#woken(signal)
        }
      },
      queuePage: async (query: QueuesQuery, options: CallOptions) => {
        await this.#reach(options)
        this.reads++
        return world.model.queues(query)
      },
      watch: (target: WatchTarget, options: WatchOptions) => this.#watch(target, options),
    }
    this.db = client as LeaseClient
  }

  now(): number {
    return this.#world.nowMs
  }

  measure(): () => number {
    const startMs = this.#world.nowMs
    return () => this.#world.nowMs - startMs
  }

  wait(ms: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = { dueMs: this.#world.nowMs + ms, process: this, fire: () => end() }
      const end = () => {
        this.#world.timers.delete(timer)
        signal?.removeEventListener('abort', end)
        resolve()
      }
      this.#world.timers.add(timer)
      signal?.addEventListener('abort', end)
    })
  }

  thaw(): void {
    this.isFrozen = false
    this.#world.wake()
  }

  async #lease(operation: LeaseOperation, options: CallOptions = {}) {
    const result = decodeLeaseResult(await this.#apply(encodeMultiKeyOperation(operation), options))
    if (result.refused !== undefined) throw new RaftError(errorOfRefusal(result.refused))
    return result
  }

  async #apply(operation: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    await this.#reach(options)
    const { model, isFull } = this.#world
    if (isFull && grows(operation)) throw failure('quota')
    const answer = model.apply(operation)
    this.#world.wake()
    const isLost = this.losesAnswer(operation)
    await this.#thawed()
    if (isLost) throw new RaftError(errorBody('no-leader', 'no quorum', true))
    return answer
  }

  /** Waits while the process is cut off, as long as the call may take. */
  async #reach({ timeoutMs = CALL_MS, signal }: CallOptions = {}): Promise<void> {
    const elapsedMs = this.measure()
    await this.#thawed()
    const { isDown } = this.#world
    if (this.closing.signal.aborted) throw failure('aborted')
    if (isDown && Number.isFinite(timeoutMs)) throw failure('no-leader')
    while ((this.isCutOff || (isDown && this.#world.isDown)) && !signal?.aborted) {
      if (elapsedMs() >= timeoutMs) throw failure('timeout')
      await this.wait(Math.min(100, timeoutMs - elapsedMs()), signal)
    }
    if (signal?.aborted) throw failure('aborted')
  }

  async #thawed(): Promise<void> {
    while (this.isFrozen) await this.#woken()
  }

  #woken(signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        signal?.removeEventListener('abort', end)
        resolve()
      }
      this.#world.waiting.add(end)
      signal?.addEventListener('abort', end)
    })
  }

  async *#watch(
    target: WatchTarget,
    { from, initial = false, signal, onStart }: WatchOptions,
  ): AsyncGenerator<WatchEvent> {
    const isKey = typeof target === 'object' && 'key' in target
    const word = wordOf(toBytes(isKey ? target.key : target))
    const matches = (key: Uint8Array) =>
      isKey ? wordOf(key) === word : wordOf(key).startsWith(word)
    await this.#reach({ signal })
    const { model } = this.#world
    let next = Number(from ?? model.revision + 1)
    onStart?.()
    const present = initial ? [...model.items.values()].filter(({ key }) => matches(key)) : []
    for (const item of present)
      yield { ...item, type: 'put', previous: null, isInitial: true, cursor: null }
    for (;;) {
      // A watch that has begun outlasts every outage.
      await this.#reach({ signal, timeoutMs: Number.POSITIVE_INFINITY })
      if (next < this.#world.firstRevision) throw failure('compacted')
      const events = model.events.filter(({ item }) => item.revision >= next)
      next = model.revision + 1
      for (const { type, item } of events) {
        if (matches(item.key))
          yield { ...item, type, previous: null, isInitial: false, cursor: null }
      }
      await this.#woken(signal)
    }
  }
}

function grows(operation: Uint8Array): boolean {
  const decoded = decodeOperation(operation)
  const steps = decoded.type === 'transaction' ? [...decoded.do, ...decoded.else] : [decoded]
  return steps.some(({ type }) => ['put', 'grantLease', 'claim'].includes(type))
}

function failure(code: RaftErrorCode): RaftError {
  const retriable = code === 'timeout' || code === 'no-leader'
  return new RaftError({ code, message: code, retriable, maybeApplied: false })
}
