/**
 * An async generator that pulls its values from a synchronous producer. Like `async function*`, it
 * starts at the first `next()` and settles calls in order. But a value costs one promise instead of
 * four. That overhead is a third of a client's CPU time in watch fan-out.
 */

export interface Producer<T> {
  /**
   * Returns the next value, or null when there is none yet. After null it calls `wake` or `fail` of
   * its Consumer once. Throwing ends the loop.
   */
  take(): T | null
  /** Called when the loop has ended. */
  end(): void
}

export interface Consumer {
  /** Tells the loop to call `take` again. */
  readonly wake: () => void
  /** Ends the loop with this error. */
  readonly fail: (error: unknown) => void
}

type Resolve<T> = (result: IteratorResult<T, never>) => void

/**
 * A pending call of `next`, `return` or `throw`. It is a class, because V8 would pretenure
 * long-lived object literals into the old generation, where each would retain its value until a
 * full garbage collection.
 */
class Step<T> {
  /** True for `return` and `throw`. */
  readonly isEnd: boolean
  readonly resolve: Resolve<T>
  readonly reject: (error: unknown) => void
  next: Step<T> | null = null

  constructor(isEnd: boolean, resolve: Resolve<T>, reject: (error: unknown) => void) {
    this.isEnd = isEnd
    this.resolve = resolve
    this.reject = reject
  }
}

/** For `await using`. Older runtimes lack the symbol. */
const ASYNC_DISPOSE =
  (Symbol as { readonly asyncDispose?: symbol }).asyncDispose ?? Symbol.for('Symbol.asyncDispose')

export function pullLoop<T>(
  open: (consumer: Consumer) => Promise<Producer<T>>,
): AsyncGenerator<T, never, undefined> {
  return new PullLoop(open) as AsyncIterator<T, never> as AsyncGenerator<T, never, undefined>
}

class PullLoop<T> {
  readonly #open: (consumer: Consumer) => Promise<Producer<T>>
  #first: Step<T> | null = null
  #last: Step<T> | null = null
  #producer: Producer<T> | null = null
  #state: 'ready' | 'waiting' | 'ended' = 'ready'

  constructor(open: (consumer: Consumer) => Promise<Producer<T>>) {
    this.#open = open
  }

  next(): Promise<IteratorResult<T, never>> {
    return this.#step(false)
  }

  async return(value: PromiseLike<never>): Promise<IteratorResult<T, never>> {
    await this.#step(true)
    return { value: await value, done: true }
  }

  async throw(error: unknown): Promise<never> {
    await this.#step(true)
    throw error
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async [ASYNC_DISPOSE](): Promise<void> {
    await this.#step(true)
  }

  get [Symbol.toStringTag](): string {
    return 'AsyncGenerator'
  }

  readonly #wake = (): void => {
    this.#state = 'ready'
    this.#serve()
  }

  readonly #fail = (error: unknown): void => {
    this.#end()
    this.#shift()?.reject(error)
    this.#serve()
  }

  #step(isEnd: boolean): Promise<IteratorResult<T, never>> {
    return new Promise((resolve, reject) => {
      const step = new Step(isEnd, resolve, reject)
      if (this.#last === null) this.#first = step
      else this.#last.next = step
      this.#last = step
      this.#serve()
    })
  }

  #shift(): Step<T> | null {
    const step = this.#first
    this.#first = step?.next ?? null
    if (this.#first === null) this.#last = null
    return step
  }

  #serve(): void {
    while (this.#first !== null && this.#state !== 'waiting') {
      if (this.#first.isEnd) this.#end()
      if (this.#state === 'ended') {
        this.#shift()?.resolve({ value: undefined as never, done: true })
        continue
      }
      this.#state = 'waiting'
      if (this.#producer === null) return this.#begin()
      try {
        const value = this.#producer.take()
        if (value === null) return
        this.#state = 'ready'
        this.#shift()?.resolve({ value, done: false })
      } catch (error) {
        return this.#fail(error)
      }
    }
  }

  #begin(): void {
    this.#open({ wake: this.#wake, fail: this.#fail }).then((producer) => {
      this.#producer = producer
      this.#wake()
    }, this.#fail)
  }

  #end(): void {
    this.#state = 'ended'
    this.#producer?.end()
    this.#producer = null
  }
}
