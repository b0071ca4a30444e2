/**
 * Runs inside workerd, and tells the host before a call that may delete or overwrite the files of
 * *facets*, the child objects of a Durable Object. The host takes any other change of such a file
 * for its loss (folder/file-guard.ts).
 */
import { FACETS_LINE } from '../facets-line.ts'

type ObjectClass = new (state: unknown, env: unknown) => object
type Methods = Record<string, ((...args: unknown[]) => unknown) | undefined>

/** The function may replace the method. */
const print = console.log.bind(console)
const changed = new WeakSet<object>()

/**
 * Wraps the deleting methods when an object is constructed, because their prototypes can be reached
 * only from an instance. An object shares those prototypes with its facets.
 */
export function withAnnouncedDeletes(given: ObjectClass): ObjectClass {
  if (typeof given !== 'function') return given
  return new Proxy(given, {
    construct(_, [state, env]) {
      announce(state?.facets, ['delete', 'clone'])
      announce(state?.storage, ['deleteAll'])
      return new given(state, env)
    },
  })
}

function announce(instance: object | undefined, names: readonly string[]): void {
  const prototype: Methods | undefined = instance && Object.getPrototypeOf(instance)
  if (prototype === undefined || changed.has(prototype)) return
  changed.add(prototype)
  for (const name of names) {
    const method = prototype[name]
    if (method === undefined) continue
    prototype[name] = function (...args) {
      print(FACETS_LINE)
      return method.apply(this, args)
    }
  }
}
