/**
 * Logs the errors of a Worker that workerd only announces by an event: unhandled rejections, and
 * exceptions in microtasks and listeners. It has the host count these errors, and also the errors
 * of timers and of `waitUntil` tasks.
 */

import { UNCAUGHT_LINE } from '../uncaught-line.ts'
import { fullStackOf } from './causes.ts'

/**
 * A server's adapter, which is a part of its stored bundle, logs uncaught errors itself. It sets
 * this global to say so.
 */
export const LOGS_ITSELF = Symbol.for('raft-p2p.logsUncaught')
/**
 * With an older compatibility date, workerd also announces a rejection that gets its handler a few
 * microtasks later. So the log waits for this many microtasks. It cannot use a timer, which would
 * be cancelled when its request ends.
 */
const GRACE_MICROTASKS = 100

export function logUncaught(error: unknown, isRejection: boolean): void {
  const label = isRejection ? 'Uncaught (in promise)' : 'Uncaught'
  console.error(label, fullStackOf(error))
}

/** The function may replace the global. */
const print = console.log.bind(console)

export function countUncaught(error: unknown): void {
  // A task that streams to a visitor fails in this way when the visitor leaves.
  if (error instanceof Error && /Network connection lost/.test(error.message)) return
  if (!(LOGS_ITSELF in globalThis)) print(UNCAUGHT_LINE)
}

/** workerd logs what a timer's callback throws, but announces it by no event. */
function countThrowsOf(name: 'setTimeout' | 'setInterval'): void {
  const counting: ProxyHandler<() => void> = {
    apply(callback, self, args): unknown {
      try {
        return Reflect.apply(callback, self, args)
      } catch (error) {
        fullStackOf(error)
        countUncaught(error)
        throw error
      }
    },
  }
  const starting: ProxyHandler<object> = {
    apply(start: () => void, self, [callback, ...rest]): unknown {
      const isCounted = typeof callback === 'function' && !(LOGS_ITSELF in globalThis)
      const run = isCounted ? new Proxy(callback, counting) : callback
      return Reflect.apply(start, self, [run, ...rest])
    },
  }
  Reflect.set(globalThis, name, new Proxy(globalThis[name], starting))
}

/**
 * Adds the causes to the errors of a service worker's handler, which reach workerd through
 * `respondWith`.
 */
function keepCausesOfResponses(): void {
  const { prototype } = Reflect.get(globalThis, 'FetchEvent')
  const { respondWith } = prototype
  prototype.respondWith = function (answer: unknown): void {
    if (answer instanceof Promise) answer.catch(fullStackOf)
    respondWith.call(this, answer)
  }
}

export function logUncaughtErrors(): void {
  keepCausesOfResponses()
  countThrowsOf('setTimeout')
  countThrowsOf('setInterval')
  const unhandled = new WeakSet<object>()
  addEventListener('error', ({ error }) => {
    if (LOGS_ITSELF in globalThis) return
    logUncaught(error, false)
    countUncaught(error)
  })
  addEventListener('rejectionhandled', ({ promise }) => void unhandled.delete(promise))
  addEventListener('unhandledrejection', async ({ promise, reason }) => {
    if (LOGS_ITSELF in globalThis || globalThis.process?.listenerCount?.('unhandledRejection'))
      return
    unhandled.add(promise)
    for (let turn = 0; turn < GRACE_MICROTASKS; turn++) await null
    if (!unhandled.has(promise)) return
    logUncaught(reason, true)
    countUncaught(reason)
  })
}
