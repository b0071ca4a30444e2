/**
 * Runs beside a Workflow's code, and finds out which of its steps anybody still waits for. A wait
 * that has lost its race must not take an event, unless the code awaits it again later.
 *
 * `await`, `then` and `return` all read a promise's `constructor`, so a getter there sees each use.
 * `Promise.race` and its relatives are replaced, to see their members. A member that comes from
 * `then` or from an async function hides its step. Such members form a *group*, and the latest uses
 * are assumed to be theirs, as are the steps that the code goes on to from those.
 */
import type { Turn } from './link.ts'

interface Traced {
  readonly owner: Awaited
  uses: Use[]
  isSettled: boolean
}

interface Use {
  readonly of: Traced
  /** The value of `tick` when it was made. */
  readonly tick: number
  /** A new promise gets a use in advance, because `return` reads it only in a later microtask. */
  isReal: boolean
  /** The result of the combinator that has the promise itself as a member. */
  by?: Traced
  group: Group | null
}

interface Group {
  readonly members: readonly Traced[]
  readonly uses: Use[]
}

type Combinator = (this: unknown, values: Iterable<unknown>) => Promise<unknown>

/** `doubtful`: fewer members of the group are awaited than it has steps. */
const [LOST, PROBABLY_LOST, DOUBTFUL, AWAITED] = [0, 1, 2, 3]

type Levels = Map<Traced | Group, number>

const traced = new WeakMap<object, Traced>()
const { then } = Promise.prototype
/** The run whose code has used a step in the present synchronous stretch, which `tick` counts. */
let active: Awaited | null = null
let tick = 0
let isOwnUse = false
let areCombinatorsReplaced = false

function unobserved<T>(work: () => T): T {
  const before = isOwnUse
  isOwnUse = true
  try {
    return work()
  } finally {
    isOwnUse = before
  }
}

export function replaceCombinators(): void {
  if (areCombinatorsReplaced) return
  areCombinatorsReplaced = true
  for (const name of ['race', 'any', 'all', 'allSettled']) {
    const original: Combinator = Reflect.get(Promise, name)
    const apply = (_: unknown, self: unknown, [values]: [Iterable<unknown>]): Promise<unknown> => {
      let members: unknown[]
      try {
        members = [...values]
      } catch (error) {
        return Promise.reject(error)
      }
      let owner = active
      for (const member of members) owner ??= traced.get(member as object)?.owner ?? null
      if (owner === null) return original.call(self, members)
      const result = unobserved(() => original.call(self, members))
      owner.combine(result, members)
      return result
    }
    Reflect.set(Promise, name, new Proxy(original, { apply }))
  }
}

export class Awaited {
  readonly #changed: () => void
  /** The unsettled steps and combinators. Each combinator has its members. */
  readonly #pending = new Map<Traced, readonly Traced[]>()
  readonly #waits = new Map<Traced, { readonly call: number; readonly type: unknown }>()
  readonly #newestWaits = new Map<unknown, number>()
  /** The uses that a group may claim. */
  #uses: Use[] = []
  /** The group in which the code that is running belongs. */
  #group: Group | null = null

  constructor(changed: () => void) {
    this.#changed = changed
  }

  addStep(
    promise: Promise<unknown>,
    wait?: { readonly call: number; readonly type: unknown },
  ): void {
    const step = this.#trace(promise)
    this.#pending.set(step, [])
    this.#addUse(step, false)
    if (wait === undefined) return
    this.#waits.set(step, wait)
    this.#newestWaits.set(wait.type, wait.call)
  }

  combine(promise: Promise<unknown>, values: readonly unknown[]): void {
    const promises = values.filter((value) => value instanceof Promise)
    const hiding = promises.flatMap((one) => (traced.has(one) ? [] : this.#trace(one)))
    const members = promises.flatMap((one) => traced.get(one) ?? [])
    const own = members.filter(({ owner, isSettled }) => owner === this && !isSettled)
    const result = this.#trace(promise)
    for (const member of own) {
      const unused = member.uses.find(({ isReal }) => !isReal)
      Object.assign(unused ?? this.#addUse(member, true), { isReal: true, by: result })
    }
    const group: Group = { members: hiding, uses: [] }
    for (let at = this.#uses.length - 1; at >= 0 && group.uses.length < hiding.length; at--) {
      const use = this.#uses[at] as Use
      if (use.by !== undefined || use.of.isSettled || use.group !== this.#group) continue
      use.group = group
      group.uses.push(use)
    }
    this.#pending.set(result, own)
    this.#addUse(result, false)
  }

  /** Call it when no microtask of the code is left. */
  endTurn(): Omit<Turn, 'seen'> {
    this.#group = null
    for (const { of, isReal } of this.#uses)
      if (!isReal) of.uses = of.uses.filter((use) => use.isReal)
    this.#uses = this.#uses.filter(({ of, by, isReal }) => isReal && !by && !of.isSettled)
    const levels: Levels = new Map()
    const [lost, probablyLost]: [number[], number[]] = [[], []]
    for (const [wait, { call, type }] of this.#waits) {
      const level = levelOf(wait, levels)
      // In a loop, the wait of the next round replaces one about which there is any doubt.
      const isReplaced = level < AWAITED && this.#newestWaits.get(type) !== call
      if (level === LOST || isReplaced) lost.push(call)
      else if (level === PROBABLY_LOST) probablyLost.push(call)
    }
    // `run` itself waits for one thing, and so does each open member of a combinator. If the steps
    // and combinators are too few for that, something else is awaited.
    const open = new Set<Traced>()
    let explained = 0
    for (const [one, members] of this.#pending) {
      if (levelOf(one, levels) < DOUBTFUL) continue
      explained += one.uses.filter((use) => levelOfUse(use, levels) >= DOUBTFUL).length
      for (const member of members) if (!member.isSettled) open.add(member)
    }
    return { lost, probablyLost, isBusy: explained < open.size + 1 }
  }

  #trace(promise: Promise<unknown>): Traced {
    const one: Traced = { owner: this, uses: [], isSettled: false }
    traced.set(promise, one)
    const settled = (): void => {
      one.isSettled = true
      this.#pending.delete(one)
      this.#waits.delete(one)
      this.#group = one.uses.findLast(({ by }) => by === undefined)?.group ?? null
      this.#changed()
    }
    then.call(promise, settled, settled)
    const { constructor: type } = promise
    const get = (): unknown => {
      if (!isOwnUse && !one.isSettled) this.#noteUse(one)
      return type
    }
    Reflect.defineProperty(promise, 'constructor', { get, configurable: true })
    return one
  }

  #noteUse(one: Traced): void {
    // `finally` reads the property twice.
    const known = one.uses.findLast((use) => !use.isReal || (use.tick === tick && !use.by))
    if (known === undefined) this.#addUse(one, true)
    else known.isReal = true
    this.#changed()
  }

  #addUse(of: Traced, isReal: boolean): Use {
    if (active === null)
      queueMicrotask(() => {
        active = null
        tick++
      })
    active = this
    const use = { of, tick, isReal, group: this.#group }
    for (const uses of [of.uses, this.#uses, this.#group?.uses]) uses?.push(use)
    return use
  }
}

/** A promise that nobody has used yet may be awaited later, so it counts as awaited. */
function levelOf(one: Traced, known: Levels): number {
  if (one.isSettled) return LOST
  if (!known.has(one)) {
    // A wrong assumption can make a cycle.
    known.set(one, LOST)
    const best = one.uses.reduce((most, use) => Math.max(most, levelOfUse(use, known)), LOST)
    known.set(one, one.uses.length === 0 ? AWAITED : best)
  }
  return known.get(one) as number
}

function levelOfUse({ by, group }: Use, known: Levels): number {
  if (by !== undefined) return levelOf(by, known)
  if (group === null) return AWAITED
  if (!known.has(group)) known.set(group, levelOfGroup(group, known))
  return known.get(group) as number
}

function levelOfGroup(group: Group, known: Levels): number {
  const levels = group.members.flatMap((one) => (one.isSettled ? [] : levelOf(one, known)))
  const awaited = levels.filter((level) => level >= DOUBTFUL).length
  if (awaited === levels.length) return Math.min(AWAITED, ...levels)
  const uses = group.uses.filter(
    (use) => use.group === group && use.isReal && !use.by && !use.of.isSettled,
  )
  if (uses.length > (awaited || levels.length)) return DOUBTFUL
  return Math.max(PROBABLY_LOST, ...levels)
}
