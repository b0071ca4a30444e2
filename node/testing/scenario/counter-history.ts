/**
 * The history of the clients' calls on one counter, checked at each answer: could a single counter
 * have given these answers (linearizability)? An addition answers with the new value, so the values
 * name the only possible order, and the check needs no search. It must never look into a node.
 */

export interface CounterCall {
  readonly client: number
  readonly kind: 'add' | 'read'
  readonly startMs: number
  /** The highest value that any client had got when this call began. */
  readonly floor: number
  /** Null while the client waits. */
  endMs: number | null
  /**
   * The answer, or null without one. An addition without an answer may take effect at any later
   * time, or never.
   */
  value: number | null
  isWrong: boolean
}

export class CounterHistory {
  readonly calls: CounterCall[] = []
  answers = 0
  /** Why the first wrong answer is wrong. */
  violation: string | null = null
  #highest = 0
  /** Additions without an answer, oldest first. */
  readonly #open = new Set<CounterCall>()
  /** The values from 1 to `#highest` that no addition has returned so far, in ascending order. */
  readonly #unclaimed = new Set<number>()

  begin(begun: Pick<CounterCall, 'client' | 'kind' | 'startMs'>): CounterCall {
    const call = { ...begun, floor: this.#highest, endMs: null, value: null, isWrong: false }
    this.calls.push(call)
    if (call.kind === 'add') this.#open.add(call)
    return call
  }

  end(call: CounterCall, { endMs, value }: Pick<CounterCall, 'endMs' | 'value'>): void {
    Object.assign(call, { endMs, value })
    if (value === null) return
    const violation = this.#judge(call, value)
    this.answers++
    this.violation ??= violation
    call.isWrong = violation !== null
  }

  #judge(call: CounterCall, value: number): string | null {
    const isAdd = this.#open.delete(call)
    const got = `${isAdd ? 'an addition' : 'a read'} got ${value}`
    if (value < call.floor + (isAdd ? 1 : 0)) return `${got} after a client had got ${call.floor}`
    if (!(value <= this.calls.length)) return `${got}, which no addition explains`
    while (this.#highest < value) this.#unclaimed.add(++this.#highest)
    if (isAdd && !this.#unclaimed.delete(value)) return `two additions got ${value}`
    // Each value in `#unclaimed` must come from a different unanswered addition, which began before
    // any client saw that value or a higher one.
    const open = [...this.#open]
    const isExplained = [...this.#unclaimed].every((made, at) => (open[at]?.floor ?? made) < made)
    return isExplained ? null : `${got}, which no addition explains`
  }
}
