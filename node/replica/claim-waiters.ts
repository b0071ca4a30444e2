/**
 * The callers that wait at this node for their claim in a lock or semaphore queue to be granted. A
 * change to a queue wakes only the callers whose claim is granted or gone. Pure.
 */
import { type ClaimRequest, queueLengthOf } from '../../protocol/protocol.ts'
import type { ChangeHistory } from '../state/machine.ts'
import { packBytes, unpackBytes } from '../state/sessions/kept-reply.ts'
import { matchedChangesMax } from './watch-history.ts'

/**
 * After this time a caller is told that it is still waiting, which shows it that the node is alive.
 */
const WAIT_MS = 20_000
const SWEEP_MS = 1000
/** The limit on waiting callers, across all clients. */
const WAITS_MAX = 200_000

interface Waiting {
  readonly request: ClaimRequest
  readonly sinceMs: number
  readonly wake: () => void
}

interface WaitedQueue {
  readonly byLease: Map<number, Set<Waiting>>
  /** The highest number of permits that any waiter of this queue has specified. */
  placesMax: number
}

export class ClaimWaiters {
  readonly #queues = new Map<string, WaitedQueue>()
  #count = 0
  /** The revision up to which changes have been processed. */
  #revision = 0
  #nowMs = 0
  #sweptMs = 0

  get count(): number {
    return this.#count
  }

  /**
   * Calls `wake` once, when the caller should check its claim again: it is granted or gone, WAIT_MS
   * has passed, or `wakeAll` was called. Returns a function that cancels the wait, or null when too
   * many callers wait.
   */
  wait(request: ClaimRequest, wake: () => void): (() => void) | null {
    if (this.#count >= WAITS_MAX) return null
    const name = packBytes(request.queue)
    const queue = this.#queues.get(name) ?? { byLease: new Map(), placesMax: 0 }
    this.#queues.set(name, queue)
    queue.placesMax = Math.max(queue.placesMax, request.places)
    const waiting = { request, sinceMs: this.#nowMs, wake }
    queue.byLease.getOrInsertComputed(request.lease, () => new Set<Waiting>()).add(waiting)
    this.#count++
    return () => void this.#remove(waiting)
  }

  /**
   * Wakes the callers whose claim is granted or gone. Call it after each turn in which something
   * may have been applied.
   */
  applied(history: ChangeHistory): void {
    const first = this.#revision + 1
    this.#revision = history.revision
    if (history.revision < first || this.#count === 0) return
    const isDue = ({ request }: Waiting): boolean => history.claimStatusOf?.(request) !== 'waiting'
    const changes = history.changesFrom(first)
    // A snapshot has replaced the state, or the history does not reach back to the previous call,
    // so check every waiter.
    if (changes === null) return this.#wake(this.#all().filter(isDue))
    /** For each queue with waiters, the leases whose claims were added or removed. */
    const changed = new Map<string, number[]>()
    let left = matchedChangesMax(this.#count)
    for (const { key } of changes) {
      if (left-- === 0) return this.#wake(this.#all().filter(isDue))
      const length = queueLengthOf(key)
      const name = packBytes(key.subarray(0, length))
      if (!this.#queues.has(name)) continue
      changed.getOrInsert(name, []).push(Number(packBytes(key.subarray(length))))
    }
    const due = [...changed].flatMap(([name, leases]) => {
      const { byLease, placesMax } = this.#queues.get(name) as WaitedQueue
      const concerned = leases.concat(history.oldestClaims?.(unpackBytes(name), placesMax) ?? [])
      return concerned.flatMap((lease) => [...(byLease.get(lease) ?? [])]).filter(isDue)
    })
    this.#wake(due)
  }

  tick(elapsedMs: number): void {
    this.#nowMs += elapsedMs
    if (this.#nowMs - this.#sweptMs < SWEEP_MS) return
    this.#sweptMs = this.#nowMs
    this.#wake(this.#all().filter(({ sinceMs }) => sinceMs + WAIT_MS <= this.#nowMs))
  }

  wakeAll(): void {
    this.#wake(this.#all())
  }

  #all(): Waiting[] {
    const all: Waiting[] = []
    for (const { byLease } of this.#queues.values()) {
      for (const ofLease of byLease.values()) for (const waiting of ofLease) all.push(waiting)
    }
    return all
  }

  #wake(due: readonly Waiting[]): void {
    for (const waiting of due) if (this.#remove(waiting)) waiting.wake()
  }

  /** Returns false when the waiter was already removed. */
  #remove(waiting: Waiting): boolean {
    const { queue, lease } = waiting.request
    const name = packBytes(queue)
    const byLease = this.#queues.get(name)?.byLease
    const ofLease = byLease?.get(lease)
    if (byLease === undefined || ofLease?.delete(waiting) !== true) return false
    this.#count--
    if (ofLease.size === 0) byLease.delete(lease)
    if (byLease.size === 0) this.#queues.delete(name)
    return true
  }
}
