/**
 * Tracks the deadline of every open call with a single timer. Most calls are answered long before
 * their deadline, and a timer per call would cost more than the rest of its bookkeeping.
 */
import type { ClientCall, DeadlineSlot } from './call.ts'

/** The width of a slot, a bucket of deadlines. A call times out up to this much late. */
const SLOT_MS = 10
/** The longest delay that setTimeout accepts. For a later deadline the timer is set again. */
const TIMER_MS_MAX = 2 ** 31 - 1

export class CallDeadlines {
  readonly #expire: (call: ClientCall) => void
  /**
   * The slots, the newest last. There are few. It is an array, because the deleted entries of a
   * busy Map survive minor garbage collections (base/churn-map.ts).
   */
  readonly #slots: DeadlineSlot[] = []
  #timer: ReturnType<typeof setTimeout> | null = null
  /** When the timer fires. */
  #wakeMs = Number.POSITIVE_INFINITY

  constructor(expire: (call: ClientCall) => void) {
    this.#expire = expire
  }

  /** The open calls, in the order in which they were made. */
  get calls(): ClientCall[] {
    const calls = this.#slots.flatMap((slot) => slot.calls)
    return calls.sort((a, b) => a.order - b.order)
  }

  get isEmpty(): boolean {
    return this.#slots.length === 0
  }

  add(call: ClientCall): void {
    const number = Math.ceil(call.deadlineMs / SLOT_MS)
    const newest = this.#slots.at(-1)
    let slot = newest?.number === number ? newest : this.#slots.find((one) => one.number === number)
    if (slot === undefined) {
      slot = { number, calls: [] }
      this.#slots.push(slot)
      if (number * SLOT_MS < this.#wakeMs) this.#wakeAt(number * SLOT_MS)
    }
    call.slot = slot
    call.slotIndex = slot.calls.length
    slot.calls.push(call)
  }

  remove({ slot, slotIndex }: ClientCall): void {
    const last = slot?.calls.pop()
    if (slot === null || last === undefined) return
    if (slot.calls.length === 0) this.#slots.splice(this.#slots.indexOf(slot), 1)
    // The last call of the slot fills the gap.
    else if (slotIndex < slot.calls.length) {
      slot.calls[slotIndex] = last
      last.slotIndex = slotIndex
    }
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }

  #wakeAt(dueMs: number): void {
    this.stop()
    this.#wakeMs = dueMs
    const waitMs = Math.min(Math.max(0, dueMs - performance.now()), TIMER_MS_MAX)
    this.#timer = setTimeout(() => this.#wake(), waitMs)
  }

  #wake(): void {
    const nowMs = performance.now()
    let nextMs = Number.POSITIVE_INFINITY
    this.#timer = null
    this.#wakeMs = nextMs
    // Several slots are due after the process was paused.
    const slots = [...this.#slots].sort((a, b) => a.number - b.number)
    for (const { number, calls } of slots) {
      if (number * SLOT_MS <= nowMs) for (const call of [...calls]) this.#expire(call)
      else nextMs = Math.min(nextMs, number * SLOT_MS)
    }
    // `expire` may have added a call again, and set the timer for it.
    if (nextMs < this.#wakeMs) this.#wakeAt(nextMs)
  }
}
