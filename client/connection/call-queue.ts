/**
 * A queue of calls in the order in which they were made. A call that must be sent again returns to
 * its old position.
 */
import type { ClientCall } from './call.ts'

/**
 * Dequeued calls stay in the array until it is drained, or until there are this many and they fill
 * half of it.
 */
const COMPACT_AT = 1024

export class CallQueue {
  /**
   * The calls that were put back for a retry. Once sorted, the oldest is at the end of the array,
   * and is sent first.
   */
  #returned: ClientCall[] = []
  #sorted = true
  #calls: ClientCall[] = []
  #head = 0

  get isEmpty(): boolean {
    return this.#returned.length === 0 && this.#calls.length === 0
  }

  push(call: ClientCall): void {
    this.#calls.push(call)
  }

  putBack(calls: readonly ClientCall[]): void {
    if (calls.length === 0) return
    for (const call of calls) this.#returned.push(call)
    this.#sorted = false
  }

  /** The next call that is not settled, or null. */
  peek(): ClientCall | null {
    this.#sort()
    for (;;) {
      const call = this.#returned.at(-1) ?? this.#calls[this.#head]
      if (call === undefined) return null
      if (!call.settled) return call
      this.drop()
    }
  }

  /** Removes the call that `peek` returned. */
  drop(): void {
    if (this.#returned.pop() !== undefined) return
    this.#head++
    // Usually one flush drains the queue. Clearing the array right then drops its references to the
    // calls, which the garbage collector would otherwise have to keep and copy.
    const isEmpty = this.#head === this.#calls.length
    if (isEmpty || (this.#head >= COMPACT_AT && this.#head * 2 >= this.#calls.length)) {
      this.#calls.splice(0, this.#head)
      this.#head = 0
    }
  }

  /** Every call that is not settled, in order. */
  all(): ClientCall[] {
    this.#sort()
    return [...[...this.#returned].reverse(), ...this.#calls.slice(this.#head)].filter(
      (call) => !call.settled,
    )
  }

  /** Sorts the returned calls lazily, because they often come back one by one. */
  #sort(): void {
    if (!this.#sorted) this.#returned.sort((a, b) => b.order - a.order)
    this.#sorted = true
  }
}
