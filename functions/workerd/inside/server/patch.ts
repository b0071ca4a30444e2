/**
 * Changes workerd's own objects for a deployed Node, Deno or Bun server. All importers of a module
 * share these objects.
 */

export type Call = (...args: unknown[]) => unknown

/** Like `Object.assign`, but also replaces properties that have only a getter. */
export function define<T extends object>(owner: T, values: object): T {
  for (const [name, value] of Object.entries(values)) {
    const property = { value, writable: true, configurable: true, enumerable: true }
    if (!Reflect.defineProperty(owner, name, property)) Object.assign(owner, { [name]: value })
  }
  return owner
}

/** Puts `around` in the place of a function. `call` is the original, bound to the same `this`. */
export function wrap(
  owner: object,
  name: string,
  around: (call: Call, args: unknown[]) => unknown,
): void {
  const original = Reflect.get(owner, name)
  if (original === undefined) return
  const apply = (_: Call, self: unknown, args: unknown[]) => around(original.bind(self), args)
  define(owner, { [name]: new Proxy(original, { apply }) })
}
