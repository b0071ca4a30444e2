/**
 * A command that does random things to a JSON state, and the same function on a plain deep copy to
 * compare a machine with.
 */
import { Dice } from '../../node/testing/dice.ts'

type Container = Record<string, unknown>

const KEYS = [
  'a',
  'b',
  'c',
  'length',
  'toJSON',
  'constructor',
  '__proto__',
  '0',
  '7',
  '-1',
  '01',
  'ü',
]
const PRIMITIVES = [null, true, false, 0, -0, 1, 2.5, -7, 1e21, '', '1', 'tea', '\ud800"']
const NOT_JSON = [undefined, Number.NaN, Number.POSITIVE_INFINITY, new Map(), () => {}]
const STEPS_MAX = 8
const DEPTH_MAX = 64
/** A larger state is cut back, because aliases double it. */
const CONTAINERS_MAX = 40

export const INITIAL: Container = { a: { b: [1, { c: 2 }], 7: 'x' }, b: [[], {}, 3], c: 0 }

export const RANDOM_COMMANDS = {
  initial: INITIAL,
  commands: { scramble },
  queries: { all: (state: unknown): unknown => state },
}

/**
 * Reads, moves, aliases and changes parts of the state. Returns what it saw, with references to the
 * state.
 */
export function scramble(state: unknown, seed: number, argument: unknown): unknown {
  const dice = new Dice(seed)
  const seen: unknown[] = []
  // Also those that have left the state since.
  const held = containersIn([state, argument]).slice(1)
  const value = (): unknown => {
    const kind = dice.below(100)
    if (kind < 40) return dice.pick(PRIMITIVES)
    if (kind < 65) return dice.pick<unknown>(held.length > 1 ? held.slice(1) : PRIMITIVES)
    if (kind < 66) return dice.pick(NOT_JSON)
    const made = dice.below(2) === 0 ? [value(), 1] : { z: value(), 3: 0 }
    held.push(made as Container)
    return made
  }
  const isLarge = held.length > CONTAINERS_MAX
  for (let steps = dice.between(1, STEPS_MAX); steps > 0; steps--) {
    const target = dice.pick(held)
    const step = Array.isArray(target) ? arrayStep : objectStep
    seen.push(step(target as never, dice, value))
    seen.push(held.indexOf(dice.pick(Object.values(target).concat(null)) as Container))
    seen.push(Reflect.ownKeys(target).join())
  }
  if (isLarge)
    for (const key of Object.keys(state as Container)) Reflect.set(state as Container, key, [])
  if (dice.below(12) === 0) throw new Error('refused')
  return dice.below(4) === 0 ? [seen, state] : seen
}

function objectStep(object: Container, dice: Dice, value: () => unknown): unknown {
  const key = dice.pick(KEYS)
  const put = (item: unknown): unknown => {
    // It is a key like any other in the state, and not in a plain object of Node.
    const attributes = { writable: true, enumerable: true, configurable: true }
    if (key === '__proto__')
      return Reflect.defineProperty(object, key, { value: item, ...attributes })
    // JSON.stringify would call it.
    object[key] = key === 'toJSON' && typeof item === 'function' ? 0 : item
    return null
  }
  return dice.pick<() => unknown>([
    () => put(value()),
    () => put(value()),
    () => put({ ...object }),
    () => delete object[key],
    () => [delete object[key], put(value())],
    () => [put(value()), delete object[key]],
    () => Object.assign(object, { c: value(), 2: value() }) === object,
    () => [Object.hasOwn(object, key), 'a' in object, 'toString' in object],
    () => Object.entries(object),
  ])()
}

function arrayStep(array: unknown[], dice: Dice, value: () => unknown): unknown {
  const at = (): number => dice.below(array.length + 1)
  const rank = (item: unknown): number => (typeof item === 'number' && item > 0 ? item : 0)
  return dice.pick<() => unknown>([
    () => array.push(value()),
    () => array.push(value(), value()),
    () => array.pop(),
    () => array.shift(),
    () => [array.shift(), array.push(value()), array.shift()],
    () => array.unshift(value()),
    () => array.splice(at(), dice.below(3)),
    () => array.splice(at(), dice.below(2), value(), value()),
    () => array.reverse() === array,
    () => array.sort((one, other) => Math.sign(rank(one) - rank(other)) || 0) === array,
    () => array.fill(value(), at()) === array,
    () => array.copyWithin(at(), at()) === array,
    () => Reflect.set(array, at(), value()),
    () => Reflect.set(array, 'length', at()),
    () => [Reflect.set(array, 'length', at() + 1), array.fill(0, dice.below(2)).length],
    () => [Reflect.set(array, array.length + 1, 1), Reflect.set(array, array.length - 2, 2)],
    () => dice.below(4) === 0 && delete array[at()],
    () =>
      array.push(
        array.filter((item) => item !== null),
        array.slice(1).concat(array),
      ),
    () => [array.at(-1), array.includes(value()), [...array.keys()], array.flat().length],
  ])()
}

function containersIn(root: unknown): Container[] {
  const found = new Set([root as Container])
  for (const container of found) {
    for (const item of Object.values(container)) {
      if (typeof item === 'object' && item !== null) found.add(item as Container)
    }
  }
  return [...found]
}

/** What a machine of RANDOM_COMMANDS must do. It shares no code with the machine. */
export class PlainCopy {
  /** The state as JSON. */
  text: string

  constructor(text = JSON.stringify(INITIAL)) {
    this.text = text
  }

  /** Returns the result as JSON; null: the command is refused. */
  scramble(seed: number, argument: unknown): string | null {
    const state: unknown = JSON.parse(this.text)
    const stored = new Set(containersIn(state))
    try {
      const result = JSON.stringify(scramble(state, seed, JSON.parse(JSON.stringify(argument))))
      checkJson(state, stored, 0)
      this.text = JSON.stringify(state)
      return result
    } catch {
      return null
    }
  }
}

/** Holes are refused in the `stored` arrays only. */
function checkJson(value: unknown, stored: ReadonlySet<unknown>, depth: number): void {
  if (depth > DEPTH_MAX || NOT_JSON.includes(value as never)) throw new Error('not JSON')
  if (typeof value !== 'object' || value === null) return
  const items = Array.isArray(value) && stored.has(value) ? [...value] : Object.values(value)
  for (const item of items) checkJson(item, stored, depth + 1)
}

/** Of the bytes that a machine answers, in the form of `PlainCopy.scramble`. */
export function resultText(bytes: Uint8Array): string | null {
  const answer = JSON.parse(new TextDecoder().decode(bytes)) as { readonly value?: unknown }
  return 'value' in answer ? JSON.stringify(answer.value) : null
}
