/**
 * Runs inside workerd, and lets the steps beside a long wait run.
 *
 * The engine ends a run at a wait of over a minute, unless another step has begun. So it never
 * reaches the second step of `Promise.race([step.sleep(...), step.waitForEvent(...)])`. When such a
 * step arrives, the run begins again, and a short sleep before that wait keeps it in memory.
 */
import type { Step, Storage } from 'workerd-workflows'

const SHORT_SLEEP = 'raft-p2p keeps this run in memory'

type Call = (method: keyof Step, args: unknown[]) => Promise<unknown>

export function isAbort(error: unknown): boolean {
  return (error as Error | null)?.name === 'WorkflowAbortedError'
}

/** The record and the events of the short sleep must not be stored: subscribers would see them. */
export function isOfShortSleep(value: unknown): boolean {
  const { name, stepName } = Object(value)
  return `${stepName ?? name}`.startsWith(SHORT_SLEEP)
}

export class ParallelWaits {
  /** The waits that have steps beside them. Another process finds them again in its replay. */
  readonly #known = new Set<string>()
  readonly #kv: Storage['kv']
  readonly #wake: () => void

  constructor(kv: Storage['kv'], wake: () => void) {
    this.#kv = kv
    this.#wake = wake
  }

  /** Wraps the calls of one run. */
  around(call: Call): Call {
    let endingWait: string | undefined
    return async (method, args) => {
      const id = `${method}:${args[0]}`
      if (this.#known.has(id)) call('sleep', [SHORT_SLEEP, 1]).catch(() => {})
      try {
        return await call(method, args)
      } catch (error) {
        if (!isAbort(error)) throw error
        if (endingWait === undefined) endingWait = id
        else this.#runAgain(endingWait)
        throw error
      }
    }
  }

  #runAgain(wait: string): void {
    const meta = this.#kv.get('meta')
    if (meta?.dormant === undefined || this.#known.has(wait)) return
    this.#known.add(wait)
    // A time in the past makes the run due.
    this.#kv.put('meta', { ...meta, dormant: 0 })
    this.#wake()
  }
}
