/**
 * A process may hold two copies of this library: an ES module and CommonJS, two bundles of one
 * server, or two versions. Then `instanceof` would silently be false for an error from the other
 * copy.
 */

/**
 * Makes `instanceof type` also accept instances of the class that another copy registered under the
 * same `name`. Subclasses keep the usual check.
 */
export function shareClass(type: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`raft-p2p.${name}`)
  Object.defineProperty(type.prototype, brand, { value: true })
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value)
      return typeof value === 'object' && value !== null && brand in value
    },
  })
}
