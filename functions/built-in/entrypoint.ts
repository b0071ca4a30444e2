/**
 * The forms in which a module gives its handlers: an object, a class, or listeners as in a service
 * worker.
 */
import type { ExecutionContext } from './context.ts'

/** `email` never runs. It is listed so that `deploy` can say so. */
const HANDLERS = ['fetch', 'scheduled', 'changed', 'email'] as const
type Name = (typeof HANDLERS)[number]
type Handlers = Record<string, (...given: unknown[]) => unknown>

export interface Entrypoint {
  readonly exports: readonly Name[]
  /** Calls a handler. `about` is the request or the event. */
  readonly call: (name: Name, about: object, ctx: ExecutionContext) => unknown
}

const listeners = new Map<string, ((event: object) => unknown)[]>()

/**
 * Defines the global `addEventListener`, and copies `globals` to the global scope: a service worker
 * finds its bindings there, not in `env`.
 */
export function acceptListeners(globals: object): void {
  const others = 'addEventListener' in globalThis ? globalThis : new EventTarget()
  for (const name of ['removeEventListener', 'dispatchEvent'] as const) {
    Object.assign(globalThis, { [name]: others[name].bind(others) })
  }
  const addOther = others.addEventListener.bind(others) as (...given: unknown[]) => void
  const addEventListener = (type: string, listener: () => unknown, options?: unknown): void => {
    if (type !== 'fetch' && type !== 'scheduled') return addOther(type, listener, options)
    listeners.set(type, [...(listeners.get(type) ?? []), listener])
  }
  Object.assign(globalThis, { addEventListener })
  for (const [name, value] of Object.entries(globals)) {
    if (!(name in globalThis)) Object.assign(globalThis, { [name]: value })
  }
}

/**
 * Finds the handlers of the default export. Never resolve a promise with `exported`: a router that
 * is a Proxy would be taken for a thenable.
 */
export function entrypointOf(exported: unknown, env: object): Entrypoint {
  if (typeof exported === 'function' && !('fetch' in exported) && exported.prototype) {
    const Class = exported as new (ctx: ExecutionContext, env: object) => Handlers
    return {
      exports: handlersOf(Class.prototype),
      call: (name, about, ctx) => new Class(ctx, env)[name]?.(about),
    }
  }
  if (exported instanceof Object || (typeof exported === 'object' && exported !== null)) {
    const handlers = exported as Handlers
    const exports = handlersOf(handlers)
    if (exports.length > 0 || (typeof exported === 'object' && listeners.size === 0)) {
      return { exports, call: (name, about, ctx) => handlers[name]?.(about, env, ctx) }
    }
  }
  if (listeners.size === 0)
    throw new Error('the module has no default export with a fetch, scheduled or changed handler')
  return { exports: HANDLERS.filter((name) => listeners.has(name)), call: dispatch }
}

function handlersOf(handlers: Handlers): Name[] {
  // A router that is a Proxy returns a route-adding method for every name, so it would seem to have
  // all handlers. Use `in` for such an object.
  const hasAll = handlers.noSuchHandler !== undefined
  return HANDLERS.filter((name) => (hasAll ? name in handlers : handlers[name] !== undefined))
}

function dispatch(type: Name, about: object, ctx: ExecutionContext): unknown {
  let response: unknown
  const event = {
    type,
    ...(type === 'fetch' ? { request: about } : about),
    waitUntil: (work: unknown) => ctx.waitUntil(work),
    passThroughOnException: () => ctx.passThroughOnException(),
    respondWith(given: unknown) {
      response = given
    },
  }
  for (const listener of listeners.get(type) ?? []) {
    const result = listener(event)
    if (result instanceof Promise) ctx.waitUntil(result)
    if (response !== undefined) break
  }
  return response
}
