/**
 * What a machine of `defineMachine` needs of its state, and the rules that all feature levels
 * share. Pure.
 */

export interface JsonState {
  /** Runs a command and returns a JSON copy of its result. When it throws, nothing has changed. */
  change(command: (state: unknown) => unknown): unknown
  /** Runs a query and returns a JSON copy of its answer. */
  read(query: (state: unknown) => unknown): unknown
  /** The whole state as ASCII JSON. */
  encode(): Uint8Array
  hash(): string
}

/**
 * The limit on the nesting depth. A deeper value could overflow the stack on one member and not on
 * another.
 */
export const DEPTH_MAX = 64

/** Returns a copy made through JSON, which is the value that a snapshot would restore. */
export function asJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null))
}

export function isJsonPrimitive(value: unknown): value is null | string | boolean | number {
  if (typeof value === 'number') return Number.isFinite(value)
  return value === null || typeof value === 'string' || typeof value === 'boolean'
}

export function isPlain(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return Array.isArray(value) || prototype === Object.prototype || prototype === null
}

export function tooDeep(): Error {
  return new Error(`a state has at most ${DEPTH_MAX} levels`)
}

/**
 * Returns the error for a value that JSON cannot hold. `where` is its path, such as
 * `state.seats.0`, and `what` describes the value.
 */
export function notJson(where: string, what: string): Error {
  return new Error(`${where} would be ${what}, which JSON cannot hold`)
}

export function kindOf(value: unknown): string {
  return typeof value === 'object' ? 'an object with a class of its own' : `${value}`
}
