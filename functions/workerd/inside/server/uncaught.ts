/**
 * Passes the errors that a program does not catch to the listeners of `process`, or else to the
 * log. Unlike on its own runtime, the program then runs on.
 */
import type { EventEmitter } from 'node:events'
import { ClientRequest, IncomingMessage, Server, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import process from 'node:process'
import { LOGS_ITSELF, logUncaught } from '../uncaught-log.ts'

/** `process.exit` throws this, to end the code that has called it. */
export class Exit extends Error {}

const events: EventEmitter = process
/**
 * The errors that have just been reported. A stream that an exception has destroyed throws it again
 * as its `error` event, which must not be reported twice.
 */
const rethrown = new WeakSet<object>()

export function isReported(error: unknown): boolean {
  return rethrown.has(error as object)
}

function report(error: unknown, origin: 'uncaughtException' | 'unhandledRejection'): void {
  if (error instanceof Exit || isReported(error)) return
  try {
    events.emit('uncaughtExceptionMonitor', error, origin)
    if (events.emit('uncaughtException', error, origin)) return
  } catch (second) {
    if (!(second instanceof Exit)) logUncaught(second, false)
  }
  logUncaught(error, origin === 'unhandledRejection')
}

function markReported(error: unknown): void {
  if (!(error instanceof Object)) return
  rethrown.add(error)
  // A program may throw the same object again later.
  setTimeout(() => rethrown.delete(error))
}

/** Returns a function that reports an exception of the callback instead of throwing it. */
export function guarded<A extends unknown[]>(callback: (...args: A) => unknown) {
  return function (this: unknown, ...args: A): void {
    try {
      callback.apply(this, args)
    } catch (error) {
      reportError(error)
    }
  }
}

/** workerd emits these events inside a `try`, and takes an exception for a failed connection. */
function reportThrowsOf({ prototype }: { prototype: EventEmitter }, names: string[]): void {
  const { emit } = prototype
  prototype.emit = function (name, ...args) {
    try {
      return emit.call(this, name, ...args)
    } catch (error) {
      if (!names.includes(name as string)) throw error
      report(error, 'uncaughtException')
      markReported(error)
      throw error
    }
  }
}

function catchRejectedHandlers(): void {
  const rejected = (error: unknown, name: string, _: unknown, response: ServerResponse): void => {
    if (name === 'request') response.destroy(response.headersSent ? undefined : (error as Error))
    const promise = Promise.reject(error)
    promise.catch(() => {})
    if (!events.emit('unhandledRejection', error, promise)) report(error, 'unhandledRejection')
    markReported(error)
  }
  Reflect.set(Server.prototype, Symbol.for('nodejs.rejection'), rejected)
}

export function catchUncaught(): void {
  Reflect.set(globalThis, LOGS_ITSELF, true)
  addEventListener('error', ({ error }) => report(error, 'uncaughtException'))
  addEventListener('unhandledrejection', ({ reason }) => {
    // If the program listens for `unhandledRejection`, workerd calls those listeners itself.
    if (events.listenerCount('unhandledRejection') === 0) report(reason, 'unhandledRejection')
  })
  reportThrowsOf(Socket, ['connect', 'ready', 'secureConnect', 'data', 'readable'])
  reportThrowsOf(IncomingMessage, ['data', 'readable'])
  reportThrowsOf(ClientRequest, ['response'])
  reportThrowsOf(ServerResponse, ['finish'])
  reportThrowsOf(Server, ['connection', 'request', 'upgrade'])
  catchRejectedHandlers()
}
