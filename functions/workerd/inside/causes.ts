/**
 * Of an error that leaves a handler, workerd logs only `stack`, and it announces that by no event.
 * So the causes are appended to the stack as the error leaves the function's code.
 */
import { CAUSE_LABEL, causesText } from '../../error-causes.ts'

type Class = new (...args: unknown[]) => object

/**
 * Appends the error's causes to its `stack`, and returns that. A thrown value without a stack is
 * returned as it is.
 */
export function fullStackOf(error: unknown): unknown {
  const stack = (error as Error | null)?.stack
  if (typeof stack !== 'string' || stack.includes(`\n${CAUSE_LABEL}`)) return stack ?? error
  const full = stack + causesText(error)
  if (full !== stack) Reflect.set(error as Error, 'stack', full)
  return full
}

function rethrow(error: unknown): never {
  fullStackOf(error)
  throw error
}

/** Runs code that workerd has called. A promise of RPC stays as it is, for its pipelining. */
export function keepingCauses(run: () => unknown): unknown {
  try {
    const result = run()
    return result instanceof Promise && result.constructor === Promise
      ? result.catch(rethrow)
      : result
  } catch (error) {
    return rethrow(error)
  }
}

/**
 * Wraps the handlers so that their errors include the causes. Only workerd gets the wrapper, so the
 * function's own calls of its methods are unchanged.
 */
export function handlersWithCauses<T>(handlers: T): T {
  if (typeof handlers !== 'object' || handlers === null) return handlers
  return new Proxy(handlers, {
    get(target, key) {
      const value = Reflect.get(target, key)
      if (!(value instanceof Function) || key === 'constructor') return value
      // A proxy must return the very value of a frozen property.
      const own = Reflect.getOwnPropertyDescriptor(target, key)
      if (own?.configurable === false && !own.writable) return value
      const apply = (_: unknown, __: unknown, args: unknown[]): unknown =>
        keepingCauses(() => Reflect.apply(value, target, args))
      return new Proxy(value, { apply })
    },
  })
}

export function classWithCauses(given: Class): Class {
  if (typeof given !== 'function') return given
  return new Proxy(given, {
    construct: (_, args) => handlersWithCauses(keepingCauses(() => new given(...args)) as object),
  })
}
