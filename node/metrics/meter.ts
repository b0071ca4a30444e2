/**
 * Counts and times what one node does. The clock is read a few times a turn, never for each
 * request. The meter must never influence the node: a simulated node runs without one.
 */
import type { Save } from '../raft/ready.ts'
import type { ServiceAnswer, ServiceRequest } from '../service.ts'
import { Histogram } from './histogram.ts'

/** Shared by all writes that came in one turn. */
export interface Arrival {
  readonly atMs: number
}

/** What the node did with some entries, and when. */
export interface Step {
  readonly name: 'fsync' | 'apply'
  readonly firstIndex: number
  readonly lastIndex: number
  readonly beganMs: number
  readonly endedMs: number
}

export class Meter {
  /** Null unless requests are traced. */
  onStep: ((step: Step) => void) | null = null
  readonly commit = new Histogram()
  readonly fsync = new Histogram()
  readonly apply = new Histogram()
  readonly eventLoopLag = new Histogram()
  readonly reads = { linearizable: 0, stale: 0 }
  writes = 0
  failedWrites = 0
  leaderChanges = 0
  readonly #events = new Map<string, number>()
  readonly #nowMs: () => number
  #arrival: Arrival | null = null
  #drainBeganMs = 0
  #appliedBefore = 0
  /** When the last turn that applied entries or gave answers had done so. */
  #drainedMs = 0
  #saveBeganMs = 0

  /** `nowMs` is monotonic. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** For a request, or for the first of a run of writes. Null: it is no write. */
  asked(request: ServiceRequest | undefined): Arrival | null {
    if (request?.type !== 'command') return null
    this.#arrival ??= { atMs: this.#nowMs() }
    return this.#arrival
  }

  drainBegins(appliedIndex: number): void {
    this.#arrival = null
    this.#appliedBefore = appliedIndex
    this.#drainBeganMs = this.#nowMs()
  }

  drained(appliedIndex: number, hasAnswers: boolean): void {
    const hasApplied = appliedIndex > this.#appliedBefore
    if (hasApplied || hasAnswers) this.#drainedMs = this.#nowMs()
    if (!hasApplied) return
    this.apply.add(this.#drainedMs - this.#drainBeganMs)
    this.onStep?.({
      name: 'apply',
      firstIndex: this.#appliedBefore + 1,
      lastIndex: appliedIndex,
      beganMs: this.#drainBeganMs,
      endedMs: this.#drainedMs,
    })
  }

  /** For each write that the turn answers, after `drained`. */
  answered({ atMs }: Arrival, answer: ServiceAnswer): void {
    if (answer.ok) {
      this.writes++
      this.commit.add(this.#drainedMs - atMs)
    } else this.failedWrites++
  }

  /** For each other request that has succeeded. */
  served(request: ServiceRequest | undefined): void {
    if (request?.type === 'query') this.reads[request.consistency] += request.reads ?? 1
  }

  /** At most one save is in flight. */
  saveBegins(): void {
    this.#saveBeganMs = this.#nowMs()
  }

  saved({ entries }: Save): void {
    const endedMs = this.#nowMs()
    this.fsync.add(endedMs - this.#saveBeganMs)
    const firstIndex = entries[0]?.index
    if (firstIndex === undefined) return
    const lastIndex = firstIndex + entries.length - 1
    this.onStep?.({ name: 'fsync', firstIndex, lastIndex, beganMs: this.#saveBeganMs, endedMs })
  }

  /** For each event of the runtime, whatever the log level. */
  logged(event: string, fields: Readonly<Record<string, unknown>>): void {
    this.#events.set(event, this.countOf(event) + 1)
    if (event === 'leader.changed' && fields.leaderId !== null) this.leaderChanges++
  }

  countOf(event: string): number {
    return this.#events.get(event) ?? 0
  }
}
