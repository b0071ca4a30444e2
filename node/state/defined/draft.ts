/**
 * A *draft* is what a function of `defineMachine` gets in place of a *branch*, an object or array
 * of the state (json-tree.ts). It is a proxy that behaves like the plain value and collects writes
 * in an overlay (overlays.ts), which is committed to the branch when the command has returned. New
 * values stay the function's own objects until then, so two references to one of them behave as
 * usual. Pure.
 */
import { notJson } from './json-state.ts'
import type { Branch } from './json-tree.ts'
import { ABSENT, ArrayOverlay, ObjectOverlay, type Overlay } from './overlays.ts'

/** One call of a command or query, shared by its drafts. */
export interface DraftScope {
  /**
   * In the phase `answering` the function has returned, and its result and its changes are being
   * read.
   */
  phase: 'command' | 'query' | 'answering' | 'ended'
  hasWritten: boolean
}

export const NAMED_ELEMENT = 'a named property of an array'
export const SYMBOL_KEY = 'an object with a symbol as a key'

/**
 * Once a query has read this many child branches of one branch, it gets the others as frozen
 * copies, which are faster to scan than drafts.
 */
const SCAN_CHILDREN = 64

const DRAFT = Symbol('draft')
/**
 * Makes `console.log` print a draft's content. It would otherwise bypass the traps and print the
 * proxy's empty target.
 */
const SHOWN = {
  [Symbol.for('nodejs.util.inspect.custom')](this: object): object {
    return Array.isArray(this) ? [...this] : { ...this }
  },
}
const OBJECT_TARGET: object = { ...SHOWN }
const ARRAY_TARGET: object = Object.assign([], SHOWN)

export function draftOf(value: unknown): Draft | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const draft = (value as { readonly [DRAFT]?: Draft })[DRAFT]
  // An object whose prototype is a draft inherits the DRAFT property, but is not a draft itself.
  return draft?.proxy === value ? draft : undefined
}

export class Draft implements ProxyHandler<object> {
  readonly proxy: object
  readonly branch: Branch
  readonly overlay: Overlay
  /** The nesting depth at which the branch is stored, or 0 for the root. */
  readonly depth: number
  readonly #call: DraftScope
  readonly #parent: Draft | null
  readonly #key: string | number

  constructor(call: DraftScope, branch: Branch, parent: Draft | null, key: string | number) {
    const isArray = Array.isArray(branch.items)
    let opened = 0
    const open = (child: Branch, at: string | number): object => {
      const isScan = call.phase === 'query' && ++opened > SCAN_CHILDREN
      return isScan ? child.frozen : new Draft(call, child, this, at).proxy
    }
    this.proxy = new Proxy(isArray ? ARRAY_TARGET : OBJECT_TARGET, this)
    this.branch = branch
    this.overlay = isArray ? new ArrayOverlay(branch, open) : new ObjectOverlay(branch, open)
    this.depth = parent === null ? 0 : parent.depth + 1
    this.#call = call
    this.#parent = parent
    this.#key = key
  }

  get(target: object, key: string | symbol): unknown {
    const value = this.#own(key)
    const { phase, hasWritten } = this.#call
    // JSON.stringify reads an unchanged branch many times faster than its draft.
    if (key === 'toJSON' && phase === 'answering' && !hasWritten) return () => this.branch.toJSON()
    if (value !== ABSENT) return value
    if (key === DRAFT) return this
    if (key === 'shift' && target === ARRAY_TARGET) return Draft.#shift
    return isInherited(target, key) ? Reflect.get(target, key) : undefined
  }

  has(target: object, key: string | symbol): boolean {
    return this.#own(key) !== ABSENT || isInherited(target, key)
  }

  ownKeys(): string[] {
    this.#checkOpen()
    return this.overlay.keys()
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    const value = this.#own(key)
    if (value === ABSENT) return undefined
    const isField = !isLength(target, key)
    return { value, writable: true, enumerable: isField, configurable: isField }
  }

  set(_: object, key: string | symbol, value: unknown, receiver: object): boolean {
    if (receiver === this.proxy) return this.#write(key, value)
    return Reflect.set(Object.create(null), key, value, receiver)
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    return !isLength(target, key) && (typeof key === 'symbol' || this.#write(key, ABSENT))
  }

  defineProperty(_: object, key: string | symbol, given: PropertyDescriptor): boolean {
    const isThere = this.#own(key) !== ABSENT
    const { writable = isThere, enumerable = isThere, configurable = isThere } = given
    if ('value' in given && writable && enumerable && configurable) {
      return this.#write(key, given.value)
    }
    throw notJson(`${this.#where}.${String(key)}`, 'a property with attributes')
  }

  setPrototypeOf(): never {
    throw notJson(this.#where, 'an object with a class of its own')
  }

  preventExtensions(): never {
    throw notJson(this.#where, 'frozen or sealed')
  }

  /** Replaces `Array.prototype.shift`, which would move every element through the proxy. */
  static #shift = function shift(this: unknown[]): unknown {
    const draft = draftOf(this)
    if (!(draft?.overlay instanceof ArrayOverlay)) return Array.prototype.shift.call(this)
    const first = this[0]
    draft.#beginWrite()
    draft.overlay.shift()
    return first
  }

  get #where(): string {
    return this.#parent === null ? `${this.#key}` : `${this.#parent.#where}.${this.#key}`
  }

  #own(key: string | symbol): unknown {
    this.#checkOpen()
    return typeof key === 'string' ? this.overlay.get(key) : ABSENT
  }

  #write(key: string | symbol, value: unknown): true {
    this.#beginWrite()
    if (typeof key === 'symbol') throw notJson(this.#where, SYMBOL_KEY)
    if (!this.overlay.set(key, value)) throw notJson(`${this.#where}.${key}`, NAMED_ELEMENT)
    return true
  }

  #beginWrite(): void {
    this.#checkOpen()
    const { phase } = this.#call
    if (phase === 'query') throw new TypeError('a query cannot change the state')
    if (phase === 'answering') throw new Error('a getter or toJSON cannot change the state')
    this.#call.hasWritten = true
  }

  #checkOpen(): void {
    if (this.#call.phase !== 'ended') return
    throw new Error(
      'a part of the state was kept from an earlier call: read it from the state again',
    )
  }
}

/** `__proto__` is an ordinary key of the state: runtimes disagree on whether objects inherit it. */
function isInherited(target: object, key: string | symbol): boolean {
  return key !== '__proto__' && key in (target === ARRAY_TARGET ? Array : Object).prototype
}

function isLength(target: object, key: string | symbol): boolean {
  return key === 'length' && target === ARRAY_TARGET
}
