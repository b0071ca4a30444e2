/**
 * Counts and times what one node does. The clock is read a few times per event-loop turn, never for
 * each request. The meter must never influence the node: a simulated node runs without one.
 */

import { Histogram } from '../../base/pure/histogram.ts'
import type { Save } from '../raft/ready.ts'
import type { ServiceAnswer, ServiceRequest } from '../service.ts'
import { S3Meter } from './s3-meter.ts'

/** The arrival time that all writes of one event-loop turn share. */
export interface Arrival {
  readonly atMs: number
}

/** The timing of one fsync or one apply pass over a range of entries. */
export interface Step {
  readonly name: 'fsync' | 'apply'
  readonly firstIndex: number
  readonly lastIndex: number
  readonly beganMs: number
  readonly endedMs: number
}

export class Meter {
  /** Receives the timing of each fsync and apply pass. Null unless requests are traced. */
  onStep: ((step: Step) => void) | null = null
  readonly commit = new Histogram()
  readonly fsync = new Histogram()
  readonly apply = new Histogram()
  readonly eventLoopLag = new Histogram()
  readonly s3 = new S3Meter()
  readonly reads = { linearizable: 0, stale: 0 }
  writes = 0
  failedWrites = 0
  leaderChanges = 0
  readonly #events = new Map<string, number>()
  readonly #nowMs: () => number
  #arrival: Arrival | null = null
  #drainBeganMs = 0
  #appliedBefore = 0
  /** The time of the last `drained` call in a turn that applied entries or produced answers. */
  #drainedMs = 0
  #saveBeganMs = 0

  /** `nowMs` is monotonic. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /**
   * Called for a request, or for the first write of a batch. Returns the arrival time, or null when
   * the request is not a write.
   */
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

  /**
   * Counts an answered write, and its latency if it succeeded. Call it after `drained`, which notes
   * the time of this turn's answers.
   */
  answered({ atMs }: Arrival, answer: ServiceAnswer): void {
    if (answer.ok) {
      this.writes++
      this.commit.add(this.#drainedMs - atMs)
    } else this.failedWrites++
  }

  /** Counts reads. Called for each successful request that is not a write. */
  served(request: ServiceRequest | undefined): void {
    if (request?.type === 'query') this.reads[request.consistency] += request.reads ?? 1
  }

  /** One start time is enough, because at most one save is in flight. */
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

  /**
   * Counts log events by name. Called for each log event of the runtime, whatever the log level.
   */
  logged(event: string, fields: Readonly<Record<string, unknown>>): void {
    this.#events.set(event, this.countOf(event) + 1)
    if (event === 'leader.changed' && fields.leaderId !== null) this.leaderChanges++
  }

  countOf(event: string): number {
    return this.#events.get(event) ?? 0
  }
}
