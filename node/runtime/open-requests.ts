/**
 * The requests that were handed to the replica and are not answered yet: who waits for each answer,
 * and since when.
 */

import { ChurnMap } from '../../base/churn-map.ts'
import type { Arrival, Meter } from '../metrics/meter.ts'
import type { Replica } from '../replica/replica.ts'
import type { Pending } from '../replica/request-table.ts'
import type { ServiceAnswer, ServiceRequest } from '../service.ts'

/** A batch of requests that arrived together. */
interface Asked {
  readonly waiting: readonly Pending[]
  readonly answer: (position: number, answer: ServiceAnswer) => void
  /** How many of them are still unanswered. */
  left: number
  /**
   * When the requests arrived, for the metrics. Null when they are not writes, or there is no
   * meter.
   */
  readonly arrival: Arrival | null
}

export class OpenRequests {
  readonly #meter: Meter | undefined
  /** The open batches, by request id. */
  readonly #answers = new ChurnMap<number, Asked>()
  #nextRequestId = 1

  constructor(meter: Meter | undefined) {
    this.#meter = meter
  }

  /** The number of unanswered writes, or 0 when nothing is measured. */
  get pendingWrites(): number {
    const writes = [...this.#answers.values()].filter(({ arrival }) => arrival !== null)
    return writes.reduce((sum, { left }) => sum + left, 0)
  }

  /**
   * Hands the requests to the replica. `answer` gets each one's position and answer. The returned
   * function cancels them.
   */
  open(replica: Replica, requests: readonly ServiceRequest[], answer: Asked['answer']): () => void {
    const requestId = this.#nextRequestId++
    const arrival = this.#meter?.asked(requests[0]) ?? null
    const waiting = requests.map((request, at) => replica.request(requestId, request, at))
    this.#answers.set(requestId, { waiting, answer, left: requests.length, arrival })
    return () => {
      this.#answers.delete(requestId)
      for (const pending of waiting) replica.cancel(pending)
    }
  }

  answer(answers: ReturnType<Replica['drain']>['answers']): void {
    const meter = this.#meter
    for (const { requestId, position, answer } of answers) {
      const asked = this.#answers.get(requestId)
      if (asked === undefined) continue
      if (--asked.left === 0) this.#answers.delete(requestId)
      const pending = asked.waiting[position]
      // Lease renewals are not counted as writes. Apps and locks renew their leases all the time,
      // so an idle cluster would seem busy.
      if (asked.arrival !== null && !pending?.isRenewal) meter?.answered(asked.arrival, answer)
      else if (answer.ok) meter?.served(pending?.request)
      asked.answer(position, answer)
    }
  }
}
