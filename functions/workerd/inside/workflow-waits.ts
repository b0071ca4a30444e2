/**
 * Runs inside workerd, and lets the steps beside a long wait run.
 *
 * The engine ends a run at a wait of over a minute, unless another step has begun. So it never
 * reaches the second step of `Promise.race([step.sleep(...), step.waitForEvent(...)])`. When such a
 * step arrives, the run begins again, and a short sleep before that wait keeps it in memory.
 */
import type { Step, Storage } from 'workerd-workflows'

const SHORT_SLEEP = 'raft-p2p keeps this run in memory'

export type Send = (method: keyof Step, args: unknown[]) => Promise<unknown>

export function isAbort(error: unknown): boolean {
  return (error as Error | null)?.name === 'WorkflowAbortedError'
}

/** The record and the events of the short sleep must not be stored: subscribers would see them. */
export function isOfShortSleep(value: unknown): boolean {
  const { name, stepName } = Object(value)
  return `${stepName ?? name}`.startsWith(SHORT_SLEEP)
}

/** Watches the steps of one run. */
export class ParallelWaits {
  /** The waits that had steps beside them in earlier runs. Another process finds them again. */
  readonly #known: Set<string>
  readonly #kv: Storage['kv']
  readonly #wake: () => void
  #endingWait: string | undefined

  constructor(known: Set<string>, kv: Storage['kv'], wake: () => void) {
    this.#known = known
    this.#kv = kv
    this.#wake = wake
  }

  /** Makes one call of a step through `send`. */
  async call(send: Send, method: keyof Step, args: unknown[]): Promise<unknown> {
    const id = `${method}:${args[0]}`
    if (this.#known.has(id)) send('sleep', [SHORT_SLEEP, 1]).catch(() => {})
    try {
      return await send(method, args)
    } catch (error) {
      if (isAbort(error)) {
        this.noteProgress()
        this.#endingWait ??= id
      }
      throw error
    }
  }

  /** The code has reached another step or its end. If a wait has ended the run, it begins again. */
  noteProgress(): void {
    const wait = this.#endingWait
    if (wait === undefined || this.#known.has(wait)) return
    const meta = this.#kv.get('meta')
    if (meta?.dormant === undefined) return
    this.#known.add(wait)
    // A time in the past makes the run due.
    this.#kv.put('meta', { ...meta, dormant: 0 })
    this.#wake()
  }
}
