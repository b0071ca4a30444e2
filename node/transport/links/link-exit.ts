/**
 * How both ends leave a link for a better one without losing a frame. A *lane* is one of a link's
 * send queues (send-queue.ts). Each end sends a `leave` frame after the last frame of each ordered
 * lane. The answer shows that all frames of the lane have arrived, so that the lane can go on over
 * the other link, in order. The link closes when both ends have said `done`.
 */
import { type FrameOf, flag, oneOf } from '../../raft/fields.ts'

/** The lanes whose frames must stay in order. Heartbeats and votes need not. */
export const ORDERED_LANES = ['circuits', 'bulk', 'chunks'] as const
export type OrderedLane = (typeof ORDERED_LANES)[number]

export const EXIT_FRAMES = {
  leave: { code: 7, fields: { lane: oneOf([...ORDERED_LANES, 'done']), isAnswer: flag } },
}
type Leave = FrameOf<typeof EXIT_FRAMES>

export interface ExitEvents {
  /** The other end has all frames of this lane. */
  arrived(lane: OrderedLane): void
  /** The other end has all frames of all lanes. */
  emptied(): void
}

export class LinkExit {
  readonly #send: (frame: Leave) => void
  readonly #close: () => void
  #events: ExitEvents | null = null
  readonly #unanswered = new Set<OrderedLane>(ORDERED_LANES)
  readonly #heard = new Set<Leave['lane']>()

  constructor(send: (frame: Leave) => void, close: () => void) {
    this.#send = send
    this.#close = close
  }

  /**
   * Whether this end has begun to leave. From then on the link gets no new traffic, apart from
   * control frames.
   */
  get hasBegun(): boolean {
    return this.#events !== null
  }

  begin(events: ExitEvents): void {
    this.#events = events
    for (const lane of ORDERED_LANES) this.#send({ type: 'leave', lane, isAnswer: false })
  }

  receive({ lane, isAnswer }: Leave): void {
    if (!isAnswer) {
      // Each `leave` is answered only once, because answers bypass the queue limit.
      if (this.#heard.has(lane)) return
      this.#heard.add(lane)
      if (lane !== 'done') this.#send({ type: 'leave', lane, isAnswer: true })
    } else if (this.#events !== null && lane !== 'done' && this.#unanswered.delete(lane)) {
      this.#events.arrived(lane)
      if (this.#unanswered.size > 0) return
      this.#events.emptied()
      this.#send({ type: 'leave', lane: 'done', isAnswer: false })
    }
    if (this.#unanswered.size === 0 && this.#heard.has('done')) this.#close()
  }
}
