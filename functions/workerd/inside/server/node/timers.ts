/** Gives timers their `this` and their promisified forms, and reports what a callback throws. */
import timers from 'node:timers'
import promises from 'node:timers/promises'
import { promisify } from 'node:util'
import { define } from '../patch.ts'
import { guarded } from '../uncaught.ts'

export function completeTimers(): void {
  for (const name of ['setTimeout', 'setInterval', 'setImmediate'] as const) {
    const original = globalThis[name]
    const start = (callback: unknown, ...rest: unknown[]): unknown => {
      const run =
        typeof callback === 'function'
          ? guarded((...args: unknown[]) => callback.apply(timer, args))
          : callback
      const timer: unknown = Reflect.apply(original, globalThis, [run, ...rest])
      return timer
    }
    if (name !== 'setInterval') Reflect.set(start, promisify.custom, promises[name])
    for (const owner of [globalThis, timers]) define(owner, { [name]: start })
  }
}
