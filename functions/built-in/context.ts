/**
 * The `ctx` that a Workers handler gets with a request or event, and the module
 * `cloudflare:workers`.
 */

import { stayFor } from '../host-link.ts'
import type { Exports } from './load.ts'
import { logError } from './log-error.ts'

export class ExecutionContext {
  readonly props = {}
  readonly #keep: (work: unknown) => void

  constructor(keep: (work: unknown) => void = waitUntil) {
    this.#keep = keep
  }

  waitUntil(work: unknown): void {
    this.#keep(work)
  }

  /** A function has no origin server behind it, so an exception still gives 500. */
  passThroughOnException(): void {}
}

export function waitUntil(work: unknown): void {
  stayFor(Promise.resolve(work).catch((error) => logError(error, 'waitUntil:')))
}

/** Runs an event to its end, which includes `ctx.waitUntil`. Rejects with the first failure. */
export async function runEvent(handler: (ctx: ExecutionContext) => unknown): Promise<void> {
  const errors: unknown[] = []
  const open: Promise<unknown>[] = []
  const keep = (work: unknown): void => {
    const noted = Promise.resolve(work).catch((error) => {
      logError(error)
      errors.push(error)
    })
    open.push(noted)
  }
  keep((async () => handler(new ExecutionContext(keep)))())
  // `waitUntil` may add to the array during the loop.
  for (const work of open) await work
  if (errors.length > 0) throw errors[0]
}

class WorkerEntrypoint {
  readonly ctx: ExecutionContext
  readonly env: object

  constructor(ctx: ExecutionContext, env: object) {
    this.ctx = ctx
    this.env = env
  }
}

export function workersModule(env: object): Exports {
  // These classes are unsupported, but need stubs that throw when constructed: libraries extend
  // them even if an app never uses them.
  const missing = ['DurableObject', 'WorkflowEntrypoint', 'RpcTarget'].map((name) => [
    name,
    class {
      constructor() {
        throw new Error(`${name} is not supported by raft-p2p's functions`)
      }
    },
  ])
  return { env, waitUntil, WorkerEntrypoint, ...Object.fromEntries(missing) }
}
